"""Forms refuse what cannot work. Their messages name the field as it is labelled, and the cause."""

from __future__ import annotations

import json

import pytest

from tests.api.console.site import ROOT, at, unique
from tests.support.jobs import allow
from tests.support.waiting import wait_until

pytestmark = pytest.mark.full


def assert_refuses(tab, button, *cases, confirmation=""):
    for values, expected in cases:
        assert expected in tab.refusal(values, button, confirmation)


def policy(action="s3:GetObject", resource="*", **more):
    return json.dumps({"Version": "2012-10-17", "Statement": [allow(action, resource) | more]})


def test_names_of_only_spaces(root_tab):
    for path, opener in (("/", "Create bucket"), ("/users", "Create user"), ("/groups", "Create group")):
        root_tab.go(path)
        root_tab.press(opener)
        assert root_tab.refusal({"Name": "  "}, "Create") == "Name has only spaces."


@pytest.mark.parametrize(("path", "button"), [("/policies/new", "Create policy"), ("/keys/new", "Create key")])
def test_new_policies(site, root_tab, path, button):
    tab, name = root_tab, site.user().access_key
    tab.go(path)
    tab.fill(({"User": name} if "keys" in path else {"Name": unique("new")}) | {"Access": "Read"})
    assert_refuses(
        tab,
        button,
        ({"Bucket": "Team-A"}, 'Bucket: "Team-A" matches no bucket'),
        ({"Bucket": "a, b"}, "Bucket takes one name"),
        ({"Bucket": " "}, "Bucket has only spaces"),  # which must not mean all buckets
        ({"Bucket": "photos", "Folder": " "}, "Folder has only spaces"),
        ({"Bucket": "photos", "Folder": "../up"}, '".." cannot be a name'),
        ({"JSON": " "}, "JSON has only spaces"),
        ({"JSON": "{"}, "JSON: Policies must be valid JSON: line 1"),
        ({"JSON": policy("s3:GetObjct")}, "JSON: no request has the action 's3:GetObjct'; did you mean s3:GetObject?"),
        ({"JSON": "\ufeff" + policy("s3:Gte*")}, "no request has the action 's3:Gte*'"),
        ({"JSON": policy("admin:ListUser")}, "did you mean admin:ListUsers?"),
        ({"JSON": policy("iam:CreateAcessKey")}, "did you mean iam:CreateAccessKey?"),
        ({"JSON": policy("GetObject")}, "needs its service in front"),
        ({"JSON": policy(resource="arn:aws:s3:::Team-A/*")}, '"Team-A" matches no bucket'),
        ({"JSON": policy(Condition={"StringLike": {"s3:prefx": "a"}})}, "did you mean s3:prefix?"),
    )
    actions = ["S3:get*", "admin:*", "iam:*AccessKey*", "kms:Decrypt", "ec2:RunInstances"]
    resources = ["arn:aws:s3:::*", "arn:aws:s3:::team-*/*", "arn:aws:s3:::${aws:PrincipalTag/team}-data/*"]
    tab.fill({"JSON": policy(actions, resources)})
    tab.press(button)
    tab.see("Copy the secret key now" if "keys" in path else "Created the policy")


def test_stored_policy_may_keep_an_unknown_action_but_gets_no_new_one(site, root_tab):
    tab, name = root_tab, unique("imported")
    assert site.admin.ask("PUT", f"/admin/policies/{name}", json.loads(policy("admin:ServerTrace"))).status == 200
    tab.go(f"/policy?name={name}")
    assert "s3:PutObjcet" in tab.refusal({"JSON": policy(["admin:ServerTrace", "s3:PutObjcet"])}, "Save policy")
    tab.fill({"JSON": policy(["admin:ServerTrace", "s3:PutObject"])})
    tab.press("Save policy")
    tab.see("Saved the policy.")


def test_expiry_of_a_key_and_check_of_access(site, root_tab):
    tab, user, bucket = root_tab, site.user().access_key, site.bucket()
    tab.go(f"/keys/new?user={user}")
    assert tab.refusal({"Expires": "2001-01-01"}, "Create key") == "Expires must be a day after today."
    tab.go(f"/check?user={user}")
    for path, message in ((bucket, "Path must name an object"), ("/", "Path must begin"), ("nil/a", "no such bucket")):
        tab.fill({"Path": path})
        tab.press("Check")
        tab.see(message)


def test_general_settings_and_bucket_policy(site, root_tab):
    tab, bucket = root_tab, site.bucket()
    tab.go(at(bucket, "/settings"))
    assert_refuses(tab, "Save quota", ({"Size": "1,5 GB"}, "Size must be"), ({"Objects": "1,000"}, "digits only"))
    mode = {"Default retention": "Governance"}
    assert_refuses(
        tab,
        "Enable Object Lock",
        (mode, "Period is required"),
        (mode | {"Period": "9" * 15}, "Period must be a whole number from 1 to 36500"),
        (mode | {"Period": "101", "Unit": "Years"}, "from 1 to 100"),
        (mode | {"Period": "1"}, "Switch on Versioning first"),
        confirmation="Continue",
    )
    tab.press("Access", "link")
    arn = f"arn:aws:s3:::{bucket}/*"
    assert_refuses(
        tab,
        "Save policy",
        ({"JSON": policy("s3:GetObjct", arn, Principal="*")}, "did you mean s3:GetObject?"),
        ({"JSON": policy("s3:ListBucket", arn, Principal="*")}, "the others need the bucket"),
        ({"JSON": policy(resource="arn:aws:s3:::other/*", Principal="*")}, "must be this bucket"),
    )


def test_cors_rule_and_website(site, root_tab):
    tab = root_tab
    tab.go(at(site.bucket(), "/settings/web"))
    assert_refuses(
        tab,
        "Enable website",
        ({"Index page": "a/index.html"}, "Index page must be a name without a slash"),
        ({"Error page": "/404.html"}, "Error page must be an object's key"),
    )
    tab.press("Add rule")
    tab.fill({"Origins": "http://localhost:3000, http://[::1]:3000"})
    assert_refuses(
        tab,
        "Add",
        ({"Origins": " "}, "Origins is required"),
        ({"Origins": "https://a.test, b.test"}, "Origins: b.test has no scheme"),
        ({"Origins": "localhost:3000"}, "has no scheme"),
        ({"Origins": "https://a.test/app"}, "has a path"),
        ({"Origins": "https://a.test/*"}, "has a path"),
        ({"Origins": "https://*.*.test"}, "more than one *"),
        ({"Origins": "https://a.test?b"}, "is not a site's address"),
        ({"Allowed headers": "Content-Type: text/plain"}, "Allowed headers: Content-Type: is not the name"),
        ({"Exposed headers": "*"}, "Exposed headers takes no wildcards"),
    )
    tab.press("Add")
    tab.see("Added the CORS rule.")


def test_lifecycle_and_notification_rules(site, root_tab):
    tab = root_tab
    tab.go(at(site.bucket(), "/settings/lifecycle"))
    tab.submit("Add rule", {"Name": "logs", "Objects": "7"}, "Preview", "Due at once")
    tab.press("Add this rule")
    tab.see("Added the lifecycle rule.")
    tab.submit("Add rule", {"Name": "logs", "Objects": "8"}, "Preview", "Due at once")
    assert "Name is taken" in tab.refusal({}, "Add this rule")
    assert_refuses(
        tab,
        "Preview",
        ({"Name": " "}, "Name has only spaces"),
        ({"Name": "n" * 256}, "Name is longer"),
        ({"Old versions": "0"}, "Old versions must be a whole number from 1"),
        ({"Prefix": "logs/*"}, "Prefix takes no wildcards"),
        ({"Prefix": " "}, "Prefix has only spaces"),
    )
    tab.press("Close")
    tab.press("Notifications", "link")
    tab.press("Add rule")
    assert_refuses(
        tab, "Add", ({"Suffix": "*.jpg"}, "Suffix takes no wildcards"), ({"Prefix": "p" * 1025}, "Prefix is longer")
    )


def test_replication_rule(site, root_tab):
    tab, other = root_tab, site.bucket(versioned=True)
    tab.go(at(site.bucket(), "/settings/replication"))
    tab.press("Add rule")
    assert "Switch on Versioning" in tab.refusal({"Destination bucket": other}, "Add")
    tab.go(at(site.bucket(versioned=True), "/settings/replication"))
    tab.press("Add rule")
    remote = {
        "Destination bucket": other,
        "Endpoint": site.server.endpoint,
        "Access key": ROOT[0],
        "Secret key": ROOT[1],
    }
    assert_refuses(
        tab,
        "Add",
        ({"Destination bucket": "nil"}, "Destination bucket does not exist on this server"),
        (remote | {"Destination bucket": "nil"}, "does not exist on the server at Endpoint"),
        (remote | {"Access key": "nil"}, "does not know this Access key"),
        (remote | {"Secret key": "nil"}, "Secret key is wrong"),
    )


@pytest.mark.parametrize("is_answered", [True, False])
def test_json_that_grants_more_than_the_fields_say_cannot_be_kept(site, new_tab, is_answered):
    tab, held = new_tab(site.url).log_in(ROOT, "/policies/new"), []
    editor = tab.page.get_by_label("JSON", exact=True)
    assert "arn:aws:s3:::*" in editor.input_value()
    if not is_answered:
        tab.page.route("**/policies/preset*", lambda route: held.append(route))  # noqa: PLW0108 - it rejects a built-in
    tab.fill({"Bucket": "Team-A"})
    if is_answered:
        tab.see("matches no bucket")
    editor.press("x")
    assert editor.input_value() == "x"


def test_selected_json_is_replaced_even_if_the_presets_refresh_it_first(site, new_tab):
    tab, held = new_tab(site.url).log_in(ROOT, "/policies/new"), []
    editor = tab.page.get_by_label("JSON", exact=True)
    tab.page.route("**/policies/preset*", lambda route: held.append(route))  # noqa: PLW0108 - it rejects a built-in
    tab.fill({"Bucket": "photos"})
    editor.select_text()
    wait_until(lambda: tab.page.title() and held, "the request")  # Playwright calls handlers only during its own calls
    held[0].continue_()
    tab.until("document.querySelector('textarea').value.includes('photos')")
    tab.page.keyboard.insert_text("pasted")
    assert editor.input_value() == "pasted"
