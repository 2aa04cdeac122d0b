"""Deleted folders, undeleting with and without the right to remove a delete marker, and the list of versions."""

from __future__ import annotations

import pytest

from bleepstore.console.access import presets
from tests.api.console.site import ROOT, at, in_folder

pytestmark = pytest.mark.full

OBJECTS = {f"team/{key}": key.encode() for key in ("a", "gone/b", "gone/in/c", "half/d", "half/e", "z")}


def with_deleted(site, *keys):
    bucket = site.bucket(OBJECTS, versioned=True)
    for key in keys:
        site.s3.delete_object(Bucket=bucket, Key=f"team/{key}")
    return bucket


def preset_user(site, preset, bucket):
    return site.user(*presets.document(preset, bucket, "team/")["Statement"])


def marked(tab):
    return tab.page.locator("#rows tr", has_text="Deleted").locator("a.name").all_text_contents()


@pytest.mark.parametrize("who", ["root", "write"])
def test_folder_and_selection_are_undeleted(site, new_tab, who):
    bucket = with_deleted(site, "a", "a", "gone/b", "gone/in/c", "half/d", "z", "never")
    keys = ROOT if who == "root" else preset_user(site, who, bucket)
    tab = new_tab(site.url).log_in(keys, at(bucket, prefix="team/"))
    tab.press("Show deleted", "link")
    assert marked(tab) == ["gone", "a", "never", "z"]
    tab.press("gone", "link")
    assert marked(tab) == ["in", "b"]
    tab.go(at(bucket, prefix="team/", deleted=1, sort="-name"))
    tab.press("Select a", "checkbox")  # the row's button must ignore it
    tab.press("Undelete gone")
    tab.see("2 objects with 15 B")
    tab.press("Undelete")
    tab.see("Undeleted 2 objects.")
    assert marked(tab) == ["z", "never", "a"]
    for name in ("a", "half", "never"):
        tab.press(f"Select {name}", "checkbox")
    tab.submit("Undelete", {}, "Undelete", "Undeleted 2 objects.")
    tab.page.locator("dialog#bulk").wait_for(state="detached")
    assert site.contents(bucket) == {key: body for key, body in OBJECTS.items() if key != "team/z"}
    assert len(site.s3.list_object_versions(Bucket=bucket)["Versions"]) == len(OBJECTS) + (0 if who == "root" else 4)


def test_read_and_write_undeletes_by_a_copy_and_gets_no_false_warning(site, new_tab):
    bucket, kept = with_deleted(site), {"ServerSideEncryption": "AES256", "Metadata": {"by": "x"}, "ContentType": "a/b"}
    site.s3.put_object(Bucket=bucket, Key="team/a", Body=b"newest", Tagging="t=1", **kept)
    site.s3.put_object_annotation(
        Bucket=bucket, Key="team/a", AnnotationName="beyond-the-preset", AnnotationPayload=b"1"
    )
    tab = new_tab(site.url).log_in(preset_user(site, "write", bucket), at(bucket, "/object", key="team/a"))
    tab.press("Delete")
    tab.see("so you can undelete them later")
    tab.press("Delete")
    tab.see("Deleted 1 object.")
    tab.press("Show deleted", "link")
    tab.press("Undelete a")
    tab.see("The object is back.")
    found = site.s3.get_object(Bucket=bucket, Key="team/a")
    assert ({**kept, "TagCount": 1}.items() <= found.items(), found["Body"].read()) == (True, b"newest")


def test_undelete_loses_no_newer_object_no_null_version_and_no_tags(site, new_tab):
    bucket = site.bucket({"team/null": b"only here"})
    site.s3.put_bucket_versioning(Bucket=bucket, VersioningConfiguration={"Status": "Enabled"})
    for key in ("team/null", "team/rewritten", "team/tagged"):
        site.s3.put_object(Bucket=bucket, Key=key, Body=b"deleted", Tagging="secret=1" * (key == "team/tagged"))
        site.s3.delete_object(Bucket=bucket, Key=key)
    site.s3.put_bucket_versioning(Bucket=bucket, VersioningConfiguration={"Status": "Suspended"})
    keys = site.user(*in_folder(bucket, "team/", ["s3:GetObject", "s3:GetObjectVersion", "s3:PutObject"]))
    tab = new_tab(site.url).log_in(keys, at(bucket, prefix="team/", deleted=1))
    site.s3.put_object(Bucket=bucket, Key="team/rewritten", Body=b"meanwhile")
    for name, reason in {
        "rewritten": "exists again",
        "null": "replace an older one",
        "tagged": "with its tags",
    }.items():
        tab.press(f"Undelete {name}")
        tab.see(reason)
    assert site.contents(bucket) == {"team/rewritten": b"meanwhile"}
    assert site.s3.get_object(Bucket=bucket, Key="team/null", VersionId="null")["Body"].read() == b"only here"


@pytest.mark.parametrize("actions", [presets.ACTIONS["read"], ("s3:GetObject", "s3:PutObject", "s3:DeleteObject")])
def test_visitor_who_cannot_undelete_is_not_offered_it(site, new_tab, actions):
    bucket = with_deleted(site, "a", "gone/b", "gone/in/c")
    tab = new_tab(site.url).log_in(site.user(*in_folder(bucket, "team/", list(actions))))
    for path in (at(bucket, prefix="team/", deleted=1), at(bucket, "/object", key="team/a")):
        tab.go(path)
        tab.see("Deleted")
        assert tab.page.locator("button:has-text('Undelete'), button:has-text('Restore')").count() == 0


def test_undelete_into_a_public_folder_warns(site, root, new_tab):
    bucket = with_deleted(site, "gone/b", "gone/in/c")
    assert root.post(at(bucket, "/share/folder", prefix="team/gone/")).ok
    tab = new_tab(site.url).log_in(ROOT, at(bucket, prefix="team/", deleted=1))
    tab.press("Undelete gone")
    site.s3.delete_bucket_policy(Bucket=bucket)  # or it would be on the start page of every other test's user
    tab.see("What comes back can then be downloaded without a key.")


def test_versions_of_one_moment_differ_even_on_a_phone(site, new_tab):
    bucket = site.bucket(versioned=True)
    ids = [site.s3.put_object(Bucket=bucket, Key="a")["VersionId"] for _ in range(3)]
    tab = new_tab(site.url, viewport={"width": 390, "height": 800}, timezone_id="UTC")
    tab.log_in(ROOT, at(bucket, "/object", key="a", version=ids[1]))
    rows = tab.find("Versions", "group").locator("tbody tr").all_inner_texts()
    for row, version in zip(rows, site.s3.list_object_versions(Bucket=bucket)["Versions"], strict=True):
        assert f"{version['LastModified']:%H:%M:%S}" in row
        assert version["VersionId"][-8:] in row
    assert ["Shown" in row for row in rows] == [False, True, False]


def test_undeleting_a_public_object_says_so(site, new_tab):
    bucket = site.bucket(versioned=True)
    site.s3.put_object(Bucket=bucket, Key="a", Body=b"1", ACL="public-read")
    site.s3.delete_object(Bucket=bucket, Key="a")
    tab = new_tab(site.url).log_in(ROOT, at(bucket, deleted=1))
    tab.press("Undelete a")
    tab.see("The object is back. It is public")


def test_an_upload_asks_before_it_replaces_a_deleted_version_for_good(site, new_tab):
    bucket = site.bucket({"a.txt": b"old"})
    site.s3.put_bucket_versioning(Bucket=bucket, VersioningConfiguration={"Status": "Enabled"})
    site.s3.delete_object(Bucket=bucket, Key="a.txt")
    site.s3.put_bucket_versioning(Bucket=bucket, VersioningConfiguration={"Status": "Suspended"})
    tab = new_tab(site.url).log_in(ROOT, at(bucket))
    tab.upload([{"name": "a.txt", "mimeType": "text/plain", "buffer": b"new"}])
    tab.see("this would replace a version with this name")
    assert site.s3.get_object(Bucket=bucket, Key="a.txt", VersionId="null")["Body"].read() == b"old"
    tab.press("Replace")
    tab.find("a.txt", "link").wait_for()
    assert site.contents(bucket) == {"a.txt": b"new"}
