"""No form undoes a change that its page did not show, or reports success for a value that it has ignored."""

from __future__ import annotations

import pytest

from tests.api.console.site import ROOT, action_on, at, unique

KEY = {"Key": "a"}


def quota(site, bucket, number=None):
    path = f"/admin/buckets/{bucket}/quota"
    if number:
        site.admin.ask("PUT", path, {"max_objects": number})
    return site.admin.ask("GET", path).body["max_objects"]


def lock(site, bucket, number=None):
    if number:
        rule = {"DefaultRetention": {"Mode": "GOVERNANCE", "Days": number}}
        site.s3.put_object_lock_configuration(
            Bucket=bucket, ObjectLockConfiguration={"ObjectLockEnabled": "Enabled", "Rule": rule}
        )
    return site.s3.get_object_lock_configuration(Bucket=bucket)["ObjectLockConfiguration"]


def encryption(site, bucket, number=None):
    if number:
        rule = {"ApplyServerSideEncryptionByDefault": {"SSEAlgorithm": "aws:kms" if number > 1 else "AES256"}}
        site.s3.put_bucket_encryption(Bucket=bucket, ServerSideEncryptionConfiguration={"Rules": [rule]})
    return site.s3.get_bucket_encryption(Bucket=bucket)["ServerSideEncryptionConfiguration"]


def website(site, bucket, number=None):
    if number:
        site.s3.put_bucket_website(Bucket=bucket, WebsiteConfiguration={"IndexDocument": {"Suffix": f"{number}.html"}})
    return site.s3.get_bucket_website(Bucket=bucket)["IndexDocument"]


def retention(site, bucket, number=None):
    if number:
        period = {"Mode": "GOVERNANCE", "RetainUntilDate": f"209{number}-01-01T00:00:00Z"}
        site.s3.put_object_retention(Bucket=bucket, **KEY, Retention=period)
    return site.s3.get_object_retention(Bucket=bucket, **KEY)["Retention"]


@pytest.mark.parametrize(
    ("setting", "page", "form", "fields"),
    [
        (quota, "/settings", "settings/quota", {"size": "1 GB"}),
        (lock, "/settings", "settings/lock", {}),
        (encryption, "/settings", "settings/encryption", {"algorithm": "AES256"}),
        (website, "/settings/web", r"settings/website(?!/)", {"index_page": "index.html"}),
        (website, "/settings/web", "settings/website/remove", {}),
        (retention, "/object", "object/retention", {"bypass": "1"}),
    ],
)
def test_stale_form_keeps_the_newer_value(site, root, setting, page, form, fields):
    bucket = site.bucket({"a": b""}, ObjectLockEnabledForBucket=True)
    setting(site, bucket, 1)
    stale = action_on(root.get(at(bucket, page, key="a")), form)
    newer = setting(site, bucket, 2)
    assert root.post(stale, **fields).status_code == 409
    assert setting(site, bucket) == newer
    assert root.post(action_on(root.get(at(bucket, page, key="a")), form), **fields).status_code == 204


@pytest.mark.parametrize(
    ("page", "form", "fields", "advice"),
    [
        ("/settings", "settings/lock", {"period": "30"}, "Choose a mode"),
        ("/settings", "settings/encryption", {"key_id": "main"}, "Choose SSE-KMS"),
        ("/settings", "settings/encryption", {"algorithm": "AES256", "key_id": "main"}, "Choose SSE-KMS"),
        ("/object", "object/retention", {"until": "2099-01-01"}, "Choose a mode"),
        ("/object", "object/tags", {"name": " ", "value": "secret"}, "needs a name"),
        ("/object", "object/metadata", {"content_type": "a/b", "name": ["By", "by"], "value": ["1", "2"]}, "same name"),
        ("/settings/replication", "settings/replication", {"access_key": "a", "secret_key": "b"}, "Endpoint"),
    ],
)
def test_value_that_would_be_ignored_is_refused(site, root, page, form, fields, advice):
    bucket, other = site.bucket({"a": b""}, ObjectLockEnabledForBucket=True), site.bucket(versioned=True)
    response = root.post(action_on(root.get(at(bucket, page, key="a")), form), destination_bucket=other, **fields)
    assert (response.status_code, advice in response.text) == (400, True)


def test_key_for_one_bucket_never_gets_all_rights_of_its_user(site, root):
    user = site.user().access_key
    response = root.post("/keys", user=user, preset="", bucket=unique("photos"))
    assert (response.status_code, "Choose the kind of access" in response.text) == (400, True)
    assert site.admin.ask("GET", f"/admin/users/{user}").body["access_keys"] == [user]


@pytest.mark.full
def test_saving_one_form_keeps_what_was_typed_into_another_and_says_so(site, new_tab):
    tab = new_tab(site.url).log_in(ROOT, at(site.bucket(versioned=True), "/settings"))
    tab.fill({"Default retention": "Governance", "Period": "30", "Objects": "5"})
    tab.press("Save quota")
    tab.see("Saved the quota. Not saved: Object Lock.")
    tab.submit("Enable Object Lock", {}, "Continue", "New versions are kept for 30 days.")
    assert "Not saved" not in tab.page.inner_text("#notices")


@pytest.mark.full
def test_bucket_and_folder_cannot_be_typed_once_they_have_no_effect_on_a_policy(site, new_tab):
    tab = new_tab(site.url).log_in(ROOT, "/policies/new")
    bucket = tab.page.get_by_label("Bucket", exact=True)
    tab.fill({"JSON": "{}"})
    assert bucket.is_disabled()
    tab.fill({"Access": "Read"})
    assert bucket.is_enabled()
