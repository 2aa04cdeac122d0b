"""What the dialog for many objects asks before it acts, and what it reports afterwards."""

from __future__ import annotations

import io
import tarfile

import pytest

from bleepstore.console.objects.deleting import DELETE_KEYS
from tests.api.console.site import ROOT, at
from tests.support.iam_users import ALLOW_ALL, policy
from tests.support.jobs import allow
from tests.support.waiting import wait_until

pytestmark = pytest.mark.full

MANY = DELETE_KEYS + 20


def with_many(site):
    bucket, archive = site.bucket(), io.BytesIO()
    with tarfile.open(fileobj=archive, mode="w") as tar:
        for number in range(MANY):
            tar.addfile(tarfile.TarInfo(f"many/{number:04}"))
    site.s3.put_object(Bucket=bucket, Key="a.tar", Body=archive.getvalue(), Metadata={"snowball-auto-extract": "true"})
    return bucket


def test_what_was_already_gone_is_not_counted_as_deleted(site, new_tab):
    bucket = site.bucket({"a": b"1", "b": b"22"}, versioned=True)
    tab = new_tab(site.url).log_in(ROOT, at(bucket))
    site.s3.delete_object(Bucket=bucket, Key="a")
    tab.press("Select all", "checkbox")
    tab.press("Delete")
    tab.see("1 object with 2 B")
    tab.press("Delete")
    tab.see("Deleted 1 object. 1 was already gone.")
    markers = site.s3.list_object_versions(Bucket=bucket)["DeleteMarkers"]
    assert [each["Key"] for each in markers] == ["a", "b"]
    tab.go(at(bucket, "/object", key="a"))
    site.s3.delete_object(Bucket=bucket, Key="a", VersionId=markers[0]["VersionId"])
    tab.submit("Delete", {}, "Delete", "This version was already gone.")


@pytest.mark.parametrize(("action", "fields"), [("Delete", {}), ("Move", {"To folder": "to"})])
def test_closing_the_dialog_reports_the_exact_count(site, new_tab, action, fields):
    bucket, held = with_many(site), []
    tab = new_tab(site.url).log_in(ROOT, at(bucket))
    tab.page.route("**/do/*", lambda route: held.append(route))  # noqa: PLW0108 - Playwright rejects a built-in
    tab.press("Select many", "checkbox")
    tab.press(action)
    tab.fill(fields)
    tab.find(action).click()
    tab.find("Close").click()
    tab.page.locator("#bulk").wait_for(state="hidden")
    wait_until(lambda: tab.page.title() and held, "the first step")[0].continue_()
    notice = tab.page.locator("#notices p").text_content()
    left = site.s3.list_objects_v2(Bucket=bucket, Prefix="many/")["KeyCount"]
    assert f"{action}d {MANY - left} object" in notice
    assert ("You closed the dialog." in notice, len(held)) == (left > 0, 1)  # a fast machine moves all in one step


def test_lost_connection_keeps_the_count_and_the_work_can_go_on(site, new_tab):
    bucket = with_many(site)
    tab = new_tab(site.url).log_in(ROOT, at(bucket))
    tab.page.route("**/do/*", lambda route: route.abort() if "after=" in route.request.post_data else route.continue_())
    tab.press("Select many", "checkbox")
    tab.press("Delete")
    tab.find("Delete").click()
    tab.see("The server cannot be reached.")
    tab.see(f"Deleted {DELETE_KEYS} objects.")
    tab.page.unroute("**/do/*")
    tab.find("Delete").click()
    tab.see(f"Deleted {MANY} objects.")


def test_refusal_by_a_lock_names_the_lock_and_the_count(site, new_tab):
    bucket, until = site.bucket({"a/free": b""}, ObjectLockEnabledForBucket=True), "2099-01-02T00:00:00Z"
    site.s3.put_object(Bucket=bucket, Key="a/held", Body=b"", ObjectLockLegalHoldStatus="ON")
    for mode in ("COMPLIANCE", "GOVERNANCE"):
        site.s3.put_object(
            Bucket=bucket, Key=f"a/{mode}", Body=b"", ObjectLockMode=mode, ObjectLockRetainUntilDate=until
        )
    tab = new_tab(site.url).log_in(ROOT, at(bucket))
    tab.press("Select a", "checkbox")
    tab.press("Delete")
    tab.submit("Remove all versions instead", {}, "Delete", "3 versions could not be deleted.")
    tab.see("Deleted 1 version.")
    tab.see("a/held: This version is under a legal hold.")
    tab.see("a/COMPLIANCE: This version is retained until 2099-01-02 00:00 UTC, in compliance mode.")
    tab.go(at(bucket, "/object", key="a/GOVERNANCE"))
    tab.find("Versions", "group").get_by_role("button", name="Delete").click()
    tab.press("Delete")
    tab.see("retained until 2099-01-02 00:00 UTC, in governance mode.")
    tab.go(at(bucket, "/object", key="a/COMPLIANCE"))
    tab.submit("Edit retention", {"Until": "2098-01-01"}, "Save", "Nobody can shorten that.")


@pytest.mark.parametrize(
    ("action", "fields", "taken"),
    [("Rename", {"New name": "b"}, "b"), ("Move", {"To folder": "b"}, "b/a"), ("Copy", {"New name": "b"}, "b")],
)
def test_folders_are_merged_only_if_the_visitor_agrees(site, new_tab, action, fields, taken):
    objects = {"a/x": b"1", f"{taken}/in/y": b"2"}
    bucket = site.bucket(objects)
    tab = new_tab(site.url).log_in(ROOT, at(bucket))
    tab.press("Select a", "checkbox")
    tab.submit(action, fields, action, f"The folder {bucket}/{taken}/ already exists.")
    assert site.contents(bucket) == objects
    tab.press(f"{action} and merge")
    tab.page.locator("#notices p").wait_for()
    assert site.contents(bucket)[f"{taken}/x"] == b"1"


def test_a_session_that_ends_midway_keeps_the_count(site, new_tab):
    bucket = with_many(site)
    user = site.user(ALLOW_ALL)
    tab = new_tab(site.url).log_in(user, at(bucket))

    def end_before_the_second_step(route):
        if "after=" in route.request.post_data:
            assert site.admin.ask("DELETE", f"/admin/credentials/{user.access_key}").status in (200, 204)
        route.continue_()

    tab.page.route("**/do/*", end_before_the_second_step)
    tab.press("Select many", "checkbox")
    tab.press("Delete")
    tab.find("Delete").click()
    tab.see("Stopped before the end. Your session has ended, because its access key")
    tab.see(f"Deleted {DELETE_KEYS} objects.")
    tab.press("Close")
    tab.page.get_by_label("Secret key").wait_for()


def test_a_rename_says_that_the_policy_stays_and_a_copy_names_a_missing_bucket(site, new_tab):
    bucket = site.bucket({"site/a": b"1"})
    public = allow("s3:GetObject", f"arn:aws:s3:::{bucket}/site/*") | {"Principal": "*"}
    site.s3.put_bucket_policy(Bucket=bucket, Policy=policy(public))
    tab = new_tab(site.url).log_in(ROOT, at(bucket))
    tab.press("Select site", "checkbox")
    tab.press("Rename")
    tab.see("It does not follow to the new name")
    tab.press("Close")
    tab.submit("Copy", {"To bucket": "no-such"}, "Copy", "There is no bucket no-such.")
