"""Whatever the console calls public or private is checked with a request that has no key."""

from __future__ import annotations

import html
import json
import re
from urllib.parse import quote, urlencode

import pytest
import requests

from bleepstore.console.objects.bulk import EXAMINED_STEP
from bleepstore.core.buckets.policy import with_canned
from tests.api.console.site import ROOT, Client, ConsoleServer, action_on, at, hidden, in_folder, names, settings
from tests.system.migration.slashes.stores import Administered

REMOVED = "Removed the public access."
QUESTION = "This makes objects public"
HERE = {"Condition": {"IpAddress": {"aws:SourceIp": "127.0.0.0/24"}}}
ANONYMOUS = {"Condition": {"StringEquals": {"aws:PrincipalType": "Anonymous"}}}
WITH_REFERER = {"Condition": {"StringLike": {"aws:Referer": "https://app.test/*"}}}


class Bucket:
    """A bucket with empty objects, as the root user's console and an anonymous client see it."""

    def __init__(self, site, console, *keys):
        self.site, self.console, self.name = site, console, site.bucket(dict.fromkeys(keys, b""))
        self.url = f"{site.server.endpoint}/{self.name}"

    def statement(self, effect, pattern, action="s3:GetObject", **more):
        resource = f"arn:aws:s3:::{self.name}" + ("" if pattern is None else f"/{pattern}")
        return {"Effect": effect, "Principal": "*", "Action": action, "Resource": resource, **more}

    def set_policy(self, *statements):
        text = json.dumps({"Version": "2012-10-17", "Statement": statements})
        self.site.s3.put_bucket_policy(Bucket=self.name, Policy=text)

    def block(self, switch):
        self.site.s3.put_public_access_block(Bucket=self.name, PublicAccessBlockConfiguration={switch: True})

    def downloads(self, key, **headers):
        return requests.get(f"{self.url}/{quote(key)}", headers=headers).ok

    def lists(self, prefix):
        return requests.get(self.url, params={"prefix": prefix}).ok

    def page(self, path="", **query):
        response = self.console.get(at(self.name, path, **query))
        assert response.ok, response.text
        return response

    def share(self, prefix, **fields):
        return html.unescape(self.console.post(at(self.name, "/share/folder", prefix=prefix), **fields).text)

    def switch(self, **fields):
        return message(self.console.post(action_on(self.page("/settings/access"), "settings/public"), **fields))

    def remove(self, pattern):
        query = urlencode({"folder": pattern}, safe="/*")
        return message(self.console.post(action_on(self.page("/settings/access"), f'{re.escape(query)}(?=")')))

    def rows(self):
        rows = re.findall(r"<tr>\s*<td>(.*?)</td>\s*<td>(.*?)</td>", self.page("/settings/access").text, re.DOTALL)
        return [
            tuple(re.sub("<small>.*</small>|<.*?>", "", each.replace("\n", "")).strip() for each in row) for row in rows
        ]

    def marks(self, path="", **query):
        return marks(self.page(path, **query))


def marks(page):
    return {
        names(row)[0]: found[1] for row in page.text.split("<tr") if (found := re.search('badge warning">(.*?)<', row))
    }


def message(response):
    return response.text or json.loads(response.headers["HX-Trigger"])["done"]["message"]


@pytest.fixture
def new(site, root):
    made = []

    def create(*keys):
        made.append(Bucket(site, root, *keys))
        return made[-1]

    yield create
    for each in made:  # a public bucket would be on the start page of every other test's user
        site.s3.delete_bucket_policy(Bucket=each.name)
        site.s3.put_bucket_acl(Bucket=each.name, ACL="private")


def test_folder_has_one_row_and_removing_it_removes_all_its_statements(new):
    it = new("a/x", "b/x")
    it.set_policy(it.statement("Allow", "a/*"), it.statement("Allow", "a/*", ["s3:GetObject", "s3:PutObject"]))
    it.share("a/", listed="1")
    it.share("b/", listed="1")
    assert it.rows() == [("a/", "Download, upload, list the names"), ("b/", "Download, list the names")]
    assert it.remove("a/*") == REMOVED
    assert [it.downloads("a/x"), it.lists("a/"), requests.put(f"{it.url}/a/y").ok] == [False] * 3
    assert (it.downloads("b/x"), it.lists("b/")) == (True, True)


def test_folder_is_taken_out_of_statements_that_it_shares_with_others(new):
    it = new("a/x", "b/x")
    listing = {"Condition": {"StringEquals": {"s3:prefix": ["a/", "b/"]}}}
    it.set_policy(
        it.statement("Allow", None, "s3:GetBucketLocation"),
        it.statement("Allow", None, "s3:ListBucket", **listing),
        it.statement("Allow", "", Resource=[f"arn:aws:s3:::{it.name}/{each}/*" for each in "ab"]),
    )
    assert [name for name, _ in it.rows()] == ["a/", "b/"]
    assert it.remove("a/*") == REMOVED
    assert [it.downloads("a/x"), it.lists("a/"), it.downloads("b/x"), it.lists("b/")] == [False, False, True, True]
    assert it.remove("b/*") == REMOVED
    assert not requests.get(f"{it.url}?location").ok


def test_names_stay_public_through_the_buckets_own_row(new):
    it = new("a/x")
    resources = [f"arn:aws:s3:::{it.name}{each}" for each in ("", "/a/*")]
    it.set_policy(it.statement("Allow", "", ["s3:GetObject", "s3:ListBucket"], Resource=resources))
    assert "can still list the names" in it.remove("a/*")
    assert (it.downloads("a/x"), it.lists("a/")) == (False, True)


@pytest.mark.parametrize(("removed", "other"), [("a/b/*", "a/*"), ("a/*", "a/b/*"), ("a/b/*", "*/x"), ("a/b/*", "a*")])
def test_removal_names_the_row_through_which_the_folder_stays_public(new, removed, other):
    it = new("a/b/x")
    it.set_policy(it.statement("Allow", removed), it.statement("Allow", other))
    assert re.search(f"can still download in .* through {it.name}/{re.escape(other)}", it.remove(removed))
    assert it.downloads("a/b/x")
    assert it.remove(other) == REMOVED
    assert not it.downloads("a/b/x")


def test_switching_off_names_whatever_else_admits_anonymous_clients(site, new):
    it = new("x")
    it.set_policy(it.statement("Allow", "*"), it.statement("Allow", "*", **HERE))
    assert ("through a statement with conditions" in it.switch(), it.downloads("x")) == (True, True)
    assert "if they meet its conditions" in it.page("/settings/access").text

    it.set_policy(it.statement("Allow", "*"))
    site.s3.put_bucket_acl(Bucket=it.name, ACL="public-read")
    assert ("through the bucket's ACL" in it.switch(), it.lists("")) == (True, True)

    site.s3.put_bucket_acl(Bucket=it.name, ACL="private")
    site.s3.put_object_acl(Bucket=it.name, Key="x", ACL="public-read")
    it.switch(on="1")
    assert ("public ACL of their own stay public, such as x" in it.switch(), it.downloads("x")) == (True, True)

    it.block("IgnorePublicAcls")  # as in the buckets of `bleepstore server`
    assert ("Everyone can now" in it.switch(on="1"), it.downloads("x")) == (True, True)
    assert (it.switch(), it.downloads("x")) == (REMOVED, False)


@pytest.mark.parametrize("prefix", ["", "a/"])
@pytest.mark.parametrize("by_mc", [False, True])
def test_sharing_again_without_listing_hides_the_names(site, new, prefix, by_mc):
    it = new("a/x")
    if by_mc:
        site.s3.put_bucket_policy(Bucket=it.name, Policy=with_canned(None, "download", it.name, prefix))
    else:
        it.share(prefix, listed="1")
    assert it.lists(prefix)
    assert "still be listed" not in it.share(prefix)
    assert (it.downloads("a/x"), it.lists(prefix)) == (True, False)
    assert not re.search('name="listed"[^>]*checked', it.page(prefix=prefix).text)


def test_sharing_says_what_other_statements_change(new):
    it = new("a/b/x", "c/x", "c/secret/x")
    it.set_policy(
        it.statement("Deny", "c/secret/*"),
        it.statement("Deny", None, "s3:ListBucket", Condition={"StringLike": {"s3:prefix": "c/*"}}),
    )
    it.share("a/", listed="1")
    assert ("can still be listed" in it.share("a/b/"), it.lists("a/b/")) == (True, True)
    assert re.search("partly public.*names cannot be listed", it.share("c/", listed="1"), re.DOTALL)
    assert [it.downloads("c/x"), it.downloads("c/secret/x"), it.lists("c/")] == [True, False, False]


@pytest.mark.parametrize("cause", ["RestrictPublicBuckets", "BlockPublicPolicy", "Requester Pays", "Deny"])
def test_sharing_that_would_have_no_effect_is_refused_and_stores_nothing(site, new, cause):
    it = new("a/x")
    it.set_policy(it.statement("Deny", "*" if cause == "Deny" else "other"))
    if cause == "Requester Pays":
        site.s3.put_bucket_request_payment(Bucket=it.name, RequestPaymentConfiguration={"Payer": "Requester"})
    elif cause != "Deny":
        it.block(cause)
    for answer in (it.share("a/", listed="1"), it.switch(on="1")):
        assert (cause in answer, " now " in answer) == (True, False)
    assert (it.downloads("a/x"), it.rows()) == (False, [])


@pytest.mark.parametrize("cause", ["block", "payer", "deny"])
def test_folder_that_was_closed_later_is_nowhere_called_public(site, root, new, cause):
    it = new("a/x")
    it.share("a/")
    assert marks(root.get("/", params={"after": it.name[:-1]}))[it.name] == "Public"
    if cause == "block":
        it.block("RestrictPublicBuckets")
    elif cause == "payer":
        site.s3.put_bucket_request_payment(Bucket=it.name, RequestPaymentConfiguration={"Payer": "Requester"})
    else:
        it.set_policy(it.statement("Allow", "a/*"), it.statement("Deny", "a*"))
    assert not it.downloads("a/x")
    assert (it.rows(), it.marks(), it.marks(prefix="a/")) == ([("a/", "Blocked")], {}, {})
    assert it.name not in marks(root.get("/", params={"after": it.name[:-1]}))
    assert "is public" not in it.page(prefix="a/").text + it.page("/object", key="a/x").text


def test_lists_mark_what_can_be_downloaded(site, new):
    keys = ("all/x", "all-private/x", "deep/er/x", "hole/x", "hole/secret/x", "linked/x", "st*r/x", "star/x", "top")
    it = new(*keys)
    site.s3.put_object(Bucket=it.name, Key="acl", ACL="public-read")
    it.set_policy(
        *(it.statement("Allow", each) for each in ("all/*", "deep/er/*", "hole/*", "st${*}r/*")),
        it.statement("Deny", "hole/secret/*"),
        it.statement("Allow", "linked/*", **WITH_REFERER),
        it.statement("Allow", "*", Condition={"StringEquals": {"aws:username": "ann"}}),
    )
    partly = dict.fromkeys(("deep", "hole", "linked"), "Partly public")
    assert it.marks() == {"all": "Public", "st*r": "Public", "acl": "Public", **partly}
    public = {key: "Public" for key in (*keys, "acl") if it.downloads(key)}
    assert len(public) == 5
    assert it.marks("/search/hits") == {**public, "linked/x": "Public with conditions"}
    assert it.downloads("linked/x", Referer="https://app.test/")
    assert "meet the conditions" in it.page("/object", key="linked/x").text
    assert ["folder is public" in it.page(prefix=each).text for each in ("all/", "hole/")] == [True, False]


def test_marks_follow_a_deny_with_not_resource_and_a_condition_on_tags(site, new):
    it = new("open/x", "closed/x")
    deny = {
        "Effect": "Deny",
        "Principal": "*",
        "Action": "s3:GetObject",
        "NotResource": f"arn:aws:s3:::{it.name}/open/*",
    }
    it.set_policy(it.statement("Allow", "*"), deny)
    assert (it.marks(), it.downloads("open/x"), it.downloads("closed/x")) == ({"open": "Public"}, True, False)
    it.set_policy(it.statement("Allow", "open/*", Condition={"StringEquals": {"s3:ExistingObjectTag/is": "open"}}))
    site.s3.put_object(Bucket=it.name, Key="open/tagged", Tagging="is=open")
    assert (it.marks(), it.marks(prefix="open/")) == ({"open": "Partly public"}, {"tagged": "Public"})
    assert (it.downloads("open/tagged"), it.downloads("open/x")) == (True, False)


def test_bucket_that_admits_every_key_is_not_called_public(site, root, new):
    it = new()
    site.s3.put_bucket_acl(Bucket=it.name, ACL="authenticated-read")
    assert (marks(root.get("/", params={"after": it.name[:-1]}))[it.name], it.lists("")) == ("Open to all users", False)


@pytest.mark.full
def test_folder_is_shared_on_the_server_command_although_it_ignores_public_acls(tmp_path):
    environ = {**settings(tmp_path), "MINIO_BROWSER": "on"}
    with Administered(tmp_path / "data", environ=environ).running() as server:
        site = ConsoleServer(server)
        it = Bucket(site, site.client(), "a/x")
        site.s3.put_object(Bucket=it.name, Key="acl", ACL="public-read")
        assert "now public" in it.share("a/")
        assert (it.marks(), it.downloads("a/x"), it.downloads("acl")) == ({"a": "Public"}, True, False)
        assert (it.remove("a/*"), it.downloads("a/x")) == (REMOVED, False)


@pytest.mark.full
def test_server_without_authentication_calls_nothing_private(start_site):
    site = start_site("--auth.enabled", "false")
    client = Client(site.url)
    client.get("/login")
    client.csrf = hidden(client.get("/connect").text)["csrf"]
    it = Bucket(site, client, "a/x")
    it.share("a/")
    assert ("everything stays public" in it.remove("a/*"), it.downloads("a/x")) == (True, True)
    assert it.marks() == {"a": "Public"}


@pytest.mark.parametrize(
    ("action", "item", "fields", "published"),
    [
        ("rename", "private/", {"new_name": "open"}, "open/x"),
        ("rename", "private/", {"new_name": "deep"}, "deep/z/x"),
        ("move", "private/x", {"to_folder": "open"}, "open/x"),
        ("copy", "private/", {"to_folder": "open"}, "open/private/x"),
        ("rename", "private/x", {"new_name": "x.jpg"}, "private/x.jpg"),
        ("move", "denied/acl", {"to_folder": "private"}, "private/acl"),
    ],
)
def test_nothing_becomes_public_without_a_question(site, root, new, action, item, fields, published):
    it = new("private/x", "private/z/x")
    site.s3.put_object(Bucket=it.name, Key="denied/acl", ACL="public-read")
    allowed = ("*.jpg",) if published.endswith(".jpg") else ("open/*", "deep/z/*")
    it.set_policy(*(it.statement("Allow", each) for each in allowed), it.statement("Deny", "denied/*", **ANONYMOUS))
    before = site.contents(it.name)
    assert f"{QUESTION}, such as {it.name}/{published}." in root.bulk(
        it.name, action, item, to_bucket=it.name, **fields
    )
    assert site.contents(it.name) == before
    root.bulk(it.name, action, item, to_bucket=it.name, publish="1", **fields)
    assert it.downloads(published)


def test_grant_for_versions_alone_is_marked_and_gets_the_question(root, new):
    it = new("open/a", "private/b")
    it.set_policy(it.statement("Allow", "open/*", "s3:GetObjectVersion"))
    assert requests.get(f"{it.url}/open/a?versionId=null").ok
    assert (len(it.marks()), len(it.marks(prefix="open/")), len(it.marks(prefix="private/"))) == (1, 1, 0)
    assert QUESTION in root.bulk(it.name, "move", "private/b", to_folder="open")


def test_copy_into_another_bucket_asks_a_user_who_cannot_read_its_policy(site, new):
    source, target = new("team/x"), new()
    target.share("team/")
    client = site.client(site.user(*in_folder(source.name, "team/"), *in_folder(target.name, "team/")))
    assert QUESTION in client.bulk(source.name, "copy", "team/x", to_bucket=target.name, to_folder="team")
    assert site.contents(target.name) == {}


def test_changing_a_folder_gives_a_new_user_nothing_of_a_former_one(site, new):
    it, name = new("a/x", "own/x"), site.user().access_key
    it.set_policy(it.statement("Allow", "own/*", Principal={"AWS": f"arn:aws:iam::000000000000:user/{name}"}))
    it.share("a/")
    site.admin.ask("DELETE", f"/admin/users/{name}")
    assert it.remove("a/*") == REMOVED
    successor = site.client(site.user(name=name))
    assert "now public" in it.share("a/")
    assert successor.get(at(it.name, "/content", key="own/x")).status_code == 403


def test_there_is_no_question_if_nothing_becomes_public(root, new):
    it = new("open/a", "open/b", "private/a")
    it.set_policy(it.statement("Allow", "open/*"), it.statement("Allow", "*.jpg"))
    assert root.bulk(it.name, "rename", "open/a", new_name="c") == "Renamed 1 object."
    assert root.bulk(it.name, "move", "open/b", to_folder="private") == "Moved 1 object."
    assert root.bulk(it.name, "rename", "private/", new_name="closed") == "Renamed 2 objects."
    assert [it.downloads(key) for key in ("open/c", "closed/a", "closed/b")] == [True, False, False]


@pytest.mark.full
def test_later_step_asks_too_and_skips_no_object(site, root, new):
    keys = [f"a/{number:04}" for number in range(EXAMINED_STEP + 2)]
    it = new(*keys, "a/z.jpg")
    it.set_policy(it.statement("Allow", "b/*.jpg"))
    later = {"new_name": "b", "after": keys[0]}
    assert QUESTION in root.bulk(it.name, "rename", "a/", **later)
    assert not it.downloads("b/z.jpg")
    root.bulk(it.name, "rename", "a/", publish="1", **later)
    assert [each["Key"] for each in site.s3.list_objects_v2(Bucket=it.name, Prefix="a/")["Contents"]] == keys[:1]


@pytest.mark.full
@pytest.mark.parametrize("keyboard_only", [False, True])
def test_folder_is_shared_marked_and_filled_after_a_question(site, new, new_tab, keyboard_only):
    it = new("open/a", "private/b")
    tab = new_tab(site.url, keyboard_only=keyboard_only).log_in(ROOT, at(it.name, prefix="open/"))
    tab.submit("Share", {}, "Make public", "is now public")
    assert not it.lists("open/")
    tab.press("Close")
    tab.see("This folder is public.")
    tab.go(at(it.name))
    tab.page.locator("tr", has_text="open").get_by_text("Public", exact=True).wait_for()
    tab.press("Select private", "checkbox")
    tab.submit("Rename", {"New name": "open"}, "Rename", "already exists")
    tab.press("Rename and merge")
    tab.see(QUESTION)
    assert not it.downloads("open/b")
    tab.press("Rename and make public")
    tab.see("Renamed 1 object.")
    assert it.downloads("open/b")
    tab.go(at(it.name, "/settings/access"))
    tab.submit("Remove", {}, "Remove", REMOVED)
    assert (it.downloads("open/b"), it.lists("open/")) == (False, False)
