"""What the recipient of a shared object or folder gets, in a browser that is not logged in."""

from __future__ import annotations

import os
import subprocess
from datetime import datetime, timedelta
from urllib.parse import parse_qsl, urlsplit

import pytest
import requests

from tests.api.console.site import ROOT, at
from tests.support.components import require_aws_cli
from tests.support.waiting import let_pass

pytestmark = pytest.mark.full

TEXT = "Un café à Zürich"


def shared(tab, bucket, key):
    tab.go(at(bucket, "/object", key=key))
    tab.submit("Share", {}, "Create link", "Anyone with this link")
    return tab.snippet("URL")


def text_at(tab, url):
    tab.page.goto(url)
    return tab.page.locator("body").inner_text()


def test_public_folder_has_no_link_and_what_it_offers_works(site, new_tab, tmp_path):
    bucket = site.bucket({"it's open/a": b"1", "closed": b""})
    tab = new_tab(site.url, keyboard_only=True).log_in(ROOT, at(bucket, prefix="it's open/"))
    tab.upload({"name": "é #1.txt", "mimeType": "text/plain", "buffer": TEXT.encode()})
    tab.see("Uploaded: 1 of 1")
    tab.submit("Share", {}, "Make public", "so it has no link")
    assert tab.page.locator("#share figure, #share [role=img]").count() == 0
    tab.press("Let them list the names too", "checkbox")
    tab.press("Make public")
    command = tab.snippet("Download everything without a key").replace("aws", require_aws_cli(), 1)
    subprocess.run(command, shell=True, check=True, cwd=tmp_path, env={**os.environ, "NO_PROXY": "127.0.0.1"})
    assert sorted(each.name for each in (tmp_path / "it's open").iterdir()) == ["a", "é #1.txt"]
    tab.go(at(bucket, "/object", key="it's open/é #1.txt"))
    assert text_at(new_tab(site.url), tab.snippet("Public link")) == TEXT
    tab.go(at(bucket, "/object", key="closed"))
    assert tab.page.get_by_text("Public link").count() == 0
    assert requests.get(f"{site.server.endpoint}/{bucket}/closed").status_code == 403
    site.s3.delete_bucket_policy(Bucket=bucket)  # or it would be on the start page of every other test's user


def test_shared_text_keeps_its_accents(site, new_tab):
    bucket, tab, recipient = site.bucket(), new_tab(site.url).log_in(ROOT), new_tab(site.url)
    for encoding in ("utf-8", "utf-16", "cp1252"):
        site.s3.put_object(Bucket=bucket, Key=encoding, Body=TEXT.encode(encoding), ContentType="text/plain")
        assert text_at(recipient, shared(tab, bucket, encoding)) == TEXT, encoding
    tab.go(at(bucket))
    tab.upload({"name": "old.txt", "mimeType": "text/plain", "buffer": TEXT.encode("cp1252")})
    tab.see("Uploaded: 1 of 1")
    assert site.s3.head_object(Bucket=bucket, Key="old.txt")["ContentType"] == "text/plain"


def test_link_expires_at_the_time_that_the_dialog_names(site, new_tab):
    bucket, tab, recipient = site.bucket(), new_tab(site.url).log_in(ROOT), new_tab(site.url)
    site.s3.put_object(Bucket=bucket, Key="a", Body=b"shared", ContentType="text/plain")
    tab.go(at(bucket, "/object", key="a"))
    tab.press("Share")
    tab.page.get_by_label("Valid for").evaluate("field => field.add(new Option('1 second', 1))")
    links = []
    for label, valid_s in {"10 minutes": 600, "1 second": 1}.items():
        tab.fill({"Valid for": label})
        tab.press("Create link")
        links.append(tab.snippet("URL"))
        signed = datetime.fromisoformat(dict(parse_qsl(urlsplit(links[-1]).query))["X-Amz-Date"])
        named = datetime.fromisoformat(tab.page.locator(".shared time").get_attribute("datetime"))
        assert named - signed == timedelta(seconds=valid_s)
    let_pass(2)
    assert text_at(recipient, links[0]) == "shared"
    refused = recipient.page.goto(links[1])
    assert (refused.status in (400, 403), "expired" in recipient.page.content()) == (True, True)
