"""The marks in the list of buckets, and the order of long folders."""

from __future__ import annotations

import html
import json
import re
from contextlib import closing

import pytest
import requests

from bleepstore.console.objects import sorting
from bleepstore.metadata.sqlite.connections import open_writer
from loadtests.support import filling
from tests.api.console.site import ROOT, at, names
from tests.support.jobs import allow

pytestmark = pytest.mark.full


def test_public_buckets_are_marked_for_those_who_may_know(start_site):
    site, office = start_site(), {"Condition": {"IpAddress": {"aws:SourceIp": "192.0.2.0/24"}}}
    for name, statement, acl, block in (
        ("private", None, "private", ""),
        ("office", office, "private", ""),
        ("open-policy", {}, "private", "IgnorePublicAcls"),
        ("open-acl", None, "public-read", "RestrictPublicBuckets"),
        ("open-already", {}, "private", "BlockPublicPolicy"),
        ("restricted", {}, "public-read", "RestrictPublicBuckets"),
        ("ignored", None, "public-read", "IgnorePublicAcls"),
    ):
        site.bucket(name=name, ACL=acl, ObjectOwnership="ObjectWriter")
        if statement is not None:
            listing = {**allow("s3:ListBucket"), "Principal": "*", "Resource": f"arn:aws:s3:::{name}", **statement}
            site.s3.put_bucket_policy(Bucket=name, Policy=json.dumps({"Statement": [listing]}))
        if block:
            site.s3.put_public_access_block(Bucket=name, PublicAccessBlockConfiguration={block: True})
        assert requests.get(f"{site.server.endpoint}/{name}").ok == name.startswith("open")

    def marked(keys):
        page = site.client(keys).get("/").text
        assert len(names(page)) == 7
        return [names(row)[0] for row in page.split("<tr>") if ">Public<" in row]

    assert marked(ROOT) == ["open-acl", "open-already", "open-policy"]
    one = {**allow("s3:GetBucketPolicyStatus"), "Resource": "arn:aws:s3:::open-acl"}
    assert marked(site.user(allow("s3:ListAllMyBuckets"), one)) == ["open-acl"]


def test_long_folder_is_sorted_as_a_whole(visit):
    logs = [f"{'lL'[n % 2]}og:{n}" for n in range(120)]
    tab, _ = visit({f"team/{name}": bytes(n) for n, name in enumerate(logs)} | {"team/": b"", "team/a/b": b""})
    for column, direction, expected in (
        ("Size", "ascending", ["a", *logs]),
        ("Size", "descending", [*logs[::-1], "a"]),
        ("Name", "ascending", ["a", *logs]),
    ):
        tab.press(column, "link")
        tab.page.locator(f"th[aria-sort={direction}]", has_text=column).wait_for()
        first = tab.names()
        tab.find("Next page", "link").click()
        tab.see("First page")
        assert first + tab.names() == expected


def test_sorted_pages_have_each_row_once_despite_ties_and_old_versions(site, root):
    keys = [f"{n:03}" for n in range(105)]
    bucket = site.bucket(dict.fromkeys(keys, b"x"), versioned=True)
    site.s3.delete_object(Bucket=bucket, Key=keys[-1])
    first = root.get(at(bucket, sort="size", deleted=1)).text
    second = root.get(at(bucket) + html.unescape(re.findall(r'href="\?(.*?)">Next page', first)[0])).text
    assert names(first + second) == [keys[-1], *keys[:-1]]
    assert root.get(at(bucket, sort="colour")).status_code == 400
    assert names(site.client(site.user()).get(at(bucket, sort="size")).text) == []


def test_folder_beyond_the_limit_says_that_it_is_not_sorted(start_site):
    site = start_site()
    site.server.terminate()
    database = site.server.data_dir / "metadata.db"
    filling.fill(database, "keys", 0, sorting.ENTRIES_MAX)
    with closing(open_writer(str(database), "normal")) as connection:
        connection.execute("UPDATE versions SET key = substr(key, -10, 6)")  # all in one folder, named by their numbers
    site.server.start()
    client, path = site.client(), at(filling.BUCKET, sort="-name")
    assert names(client.get(path).text)[0] == "099999"
    site.s3.put_object(Bucket=filling.BUCKET, Key="one more")
    page = client.get(client.get(path).headers["Location"]).text
    assert (names(page)[0], "is not sorted" in page, "aria-sort" in page) == ("000000", True, False)
