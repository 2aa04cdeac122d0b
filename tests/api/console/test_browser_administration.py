"""Bucket settings, identities and the overview in Chromium."""

from __future__ import annotations

import os
import subprocess
import sys
from pathlib import Path

import pytest
import requests

from tests.api.admin.api import Keys
from tests.api.console.site import ROOT, at, in_folder, unique
from tests.support.components import require, require_aws_cli
from tests.support.jobs import allow
from tests.support.waiting import wait_until

pytestmark = pytest.mark.full


@pytest.fixture
def tab(site, new_tab):
    return new_tab(site.url).log_in(ROOT)


@pytest.mark.parametrize("is_root", [True, False])
def test_bucket_from_creation_to_deletion(site, new_tab, webhook, is_root):
    bucket = unique("made")
    s3, it, url = site.s3, {"Bucket": bucket}, f"{site.server.endpoint}/{bucket}/logs/a"
    tab = new_tab(site.url).log_in(ROOT if is_root else site.user(allow("s3:*", f"arn:aws:s3:::{bucket}*")))
    tab.submit("Create bucket", {"Name": bucket}, "Create", "Created the bucket")
    s3.put_object(**it, Key="logs/a", Body=b"12345")
    tab.press("Settings", "link")
    tab.press("Versioning", "switch")
    tab.see("Versioning is enabled.")
    tab.fill({"Method": "SSE-S3"})
    tab.press("Save encryption")
    tab.see("Saved the encryption")
    assert s3.put_object(**it, Key="b")["ServerSideEncryption"] == "AES256"
    tab.fill({"Default retention": "Governance", "Period": "3"})
    tab.submit("Enable Object Lock", {}, "Continue", "Saved Object Lock.")
    assert s3.get_object_lock_configuration(**it)["ObjectLockConfiguration"]["Rule"]["DefaultRetention"]["Days"] == 3
    assert tab.find("Save quota").count() == is_root

    tab.press("Access", "link")
    for outcome, status in (("Everyone can now download", 200), ("Removed the public access.", 403)):
        tab.press("Public access", "switch")
        tab.press("Continue")
        tab.see(outcome)
        assert requests.get(url).status_code == status

    tab.press("CORS and website", "link")
    tab.submit("Add rule", {"Origins": "https://app.test/"}, "Add", "Added the CORS rule.")
    assert requests.options(url, headers={"Origin": "https://app.test", "Access-Control-Request-Method": "GET"}).ok
    tab.press("Enable website")
    tab.see("Saved the website.")
    assert s3.get_bucket_website(**it)["IndexDocument"] == {"Suffix": "index.html"}

    other = {
        "ID": "other",
        "Status": "Disabled",
        "Filter": {"Tag": {"Key": "a", "Value": "b"}},
        "Expiration": {"Days": 9},
    }
    s3.put_bucket_lifecycle_configuration(**it, LifecycleConfiguration={"Rules": [other]})
    tab.press("Lifecycle", "link")
    tab.submit("Add rule", {"Name": "logs", "Prefix": "logs/", "Objects": "7"}, "Preview", "Later: 1 item with 5 B.")
    assert s3.get_bucket_lifecycle_configuration(**it)["Rules"] == [other]
    tab.press("Add this rule")
    tab.see("Added the lifecycle rule.")
    kept, added = s3.get_bucket_lifecycle_configuration(**it)["Rules"]
    assert (kept, added["Filter"], added["Expiration"]) == (other, {"Prefix": "logs/"}, {"Days": 7})

    tab.press("Notifications", "link")
    tab.submit("Add rule", {}, "Add", "Added the notification rule.")
    tab.press("Send test")
    tab.see("has accepted the test event")
    assert webhook.wait_for(1)[-1]["Bucket"] == bucket
    tab.submit("Remove", {}, "Remove", "Removed the rule.")
    assert "QueueConfigurations" not in s3.get_bucket_notification_configuration(**it)

    tab.press("General", "link")
    tab.submit("Delete bucket", {}, "Delete bucket", "not empty")
    tab.submit("Empty bucket", {"Type the bucket's name to confirm": bucket}, "Delete", "Deleted 2 versions.")
    tab.submit("Delete bucket", {}, "Delete bucket", "Deleted the bucket")
    assert s3.list_buckets(Prefix=bucket)["Buckets"] == []


def test_quota_and_replication_with_its_lag(site, start_site, tab):
    remote = start_site()
    bucket, copy = site.bucket({"a": b"1"}, versioned=True), remote.bucket(versioned=True)
    tab.go(at(bucket, "/settings"))
    tab.fill({"Size": "5 GiB"})
    tab.press("Save quota")
    tab.see("Saved the quota.")
    assert site.admin.ask("GET", f"/admin/buckets/{bucket}/quota").body["max_bytes"] == 5 << 30
    tab.press("Replication", "link")
    fields = {
        "Destination bucket": copy,
        "Endpoint": remote.server.endpoint,
        "Access key": ROOT[0],
        "Secret key": ROOT[1],
    }
    tab.submit("Add rule", fields, "Add", "Added the replication rule.")
    wait_until(lambda: remote.contents(copy) == {"a": b"1"}, "the replica")
    remote.server.kill9()
    site.s3.put_object(Bucket=bucket, Key="b", Body=b"123")
    wait_until(lambda: "1 change, 3 B" in tab.page.reload().text(), "the lag")


def test_new_user_gets_a_folder_and_a_scoped_key(site, tab, tmp_path):
    bucket, name = site.bucket({"team/a": b"1"}), unique("ann")
    tab.go("/policies/new")
    tab.fill({"Name": name, "Access": "Read and write", "Bucket": bucket, "Folder": "team"})
    tab.until(f"document.querySelector('textarea').value.includes('{bucket}/team/*')")
    tab.press("Create policy")
    tab.see("Created the policy")
    tab.press("Groups", "link")
    tab.submit("Create group", {"Name": name}, "Create", "Created the group")
    tab.submit("Attach policy", {"Policy": name}, "Attach", "Attached the policy")
    tab.press("Users", "link")
    tab.submit("Create user", {"Name": name}, "Create", "Created the user")
    tab.submit("Add to group", {"Group": name}, "Add", f"Added {name}")
    tab.press("Create key", "link")
    tab.fill({"Expires": "2099-01-02", "Access": "Read"})
    tab.press("Create key")
    keys = Keys(tab.snippet("Access key"), tab.snippet("Secret key"))
    assert site.admin.ask("GET", f"/admin/credentials/{keys.access_key}").body["expires"].startswith("2099-01-02")
    client = site.client(keys)
    assert client.get(at(bucket, "/content", key="team/a")).content == b"1"
    assert client.post(at(bucket, "/folders", prefix="team/"), name="new").status_code == 403

    programs = [str(Path(each).parent) for each in (require_aws_cli(), require("rclone"))]
    environ = {"HOME": str(tmp_path), "PATH": os.pathsep.join([*programs, os.defpath])}
    for label, interpreter in (("AWS CLI", "sh"), ("boto3", sys.executable), ("rclone", "sh")):
        assert bucket in subprocess.check_output([interpreter, "-c", tab.snippet(label)], env=environ, text=True), label

    tab.press("Check access", "link")
    for key, outcome in (("team/a", f"It is allowed by the policy {name} of the group {name}."), ("b", "No policy")):
        tab.fill({"User": name, "Path": f"{bucket}/{key}"})
        tab.press("Check")
        tab.see(outcome)
    tab.go(f"/user?name={name}")
    tab.submit("Delete user", {}, "Delete user", "Deleted the user.")
    assert not client.is_logged_in


def test_overview_audit_log_and_configuration(start_site, new_tab):
    site = start_site()
    bucket = site.bucket({"a": bytes(2048)})
    tab = new_tab(site.url).log_in(ROOT, "/overview")
    for text in ("Healthy", bucket, "2.00 KiB", "PutObject"):
        tab.see(text)
    requests.get(f"{site.server.endpoint}/{bucket}/denied")
    tab.page.locator(".bars.errors").get_by_text("GetObject").wait_for()
    tab.press("Audit log", "link")
    tab.see(f"{bucket}/denied")
    tab.press("Configuration", "link")
    tab.see("BLEEPSTORE_SERVER_CONSOLE_BIND")
    assert ROOT.secret_key not in tab.page.content()


def test_narrow_user_gets_no_administration_and_is_told_when_the_session_ends(site, new_tab):
    bucket = site.bucket()
    keys = site.user(*in_folder(bucket, "team/"))
    tab = new_tab(site.url).log_in(keys, "/users")
    tab.see("is not allowed to do admin:ListUsers")
    assert tab.page.locator("#menu a").all_text_contents() == ["Buckets", "Connect"]
    tab.go("/overview")
    tab.see("is not allowed to do admin:Prometheus")
    site.admin.ask("DELETE", f"/admin/users/{keys.access_key}/sessions")
    tab.press("Buckets", "link")
    tab.see("Use the same keys")
