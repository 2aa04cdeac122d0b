"""Sources that page their buckets or list no versions, and runs that find nothing of what was asked for."""

from __future__ import annotations

import re
from contextlib import closing

import pytest

from bleepstore.migration.identity import identify
from bleepstore.migration.service import Service
from bleepstore.s3_client.client import Client
from bleepstore.s3_client.errors import Unavailable
from tests.support.commands import command
from tests.support.comparer import assert_alike
from tests.support.fault_proxy import ALWAYS, Fault, FaultProxy, answer
from tests.system.migration.sides import ENABLED, keys_of, migrate, noted, put_parts, refusal, rewrite

pytestmark = pytest.mark.full

MORE, END = "<IsTruncated>true</IsTruncated>", "<IsTruncated>false</IsTruncated>"
NOT_IMPLEMENTED = answer(501, b"<Error><Code>NotImplemented</Code></Error>")
DENIED = answer(403, b"<Error><Code>AccessDenied</Code></Error>")
EVERYTHING = "Everything that was asked for"


def tag(name, text="t"):
    return f"<{name}>{text}</{name}>"


def buckets_in(server, first, query, second):
    """List two pages that end with `first` and `second`. Only a request with `query` gets the second page."""
    with FaultProxy(server.endpoint) as proxy, closing(Client(proxy.url, "", "us-east-1", "key", "secret")) as client:
        for name, wanted, end in (("bbb", f"?{query}", second), ("aaa", "", first)):
            page = tag("ListAllMyBucketsResult", tag("Buckets", tag("Bucket", tag("Name", name))) + end)
            proxy.add(Fault(answer(200, page.encode()), "GET", (wanted,), times=ALWAYS))
        return list(identify(Service("the source", client)).buckets)


@pytest.mark.parametrize(
    ("first", "query", "second"),
    [
        (tag("ContinuationToken"), "continuation-token=t", ""),
        (MORE + tag("NextContinuationToken"), "continuation-token=t", END + tag("ContinuationToken")),
        (tag("NextContinuationToken"), "continuation-token=t", tag("ContinuationToken")),
        (MORE + "<Marker/>" + tag("NextMarker"), "marker=t", END + tag("Marker") + tag("NextMarker", "bbb")),
        (tag("NextMarker"), "marker=t", tag("Marker")),
        (MORE + tag("Marker"), "marker=t", END),
        (MORE, "marker=aaa", END + tag("Marker", "aaa")),
    ],
)
def test_every_kind_of_paged_bucket_list_is_followed(server, first, query, second):
    assert buckets_in(server, first, query, second) == ["aaa", "bbb"]


@pytest.mark.parametrize(
    ("first", "query", "second", "reason"),
    [
        (MORE, "ignored", "", "repeats a page"),
        (tag("ContinuationToken"), "continuation-token=t", tag("ContinuationToken"), "repeats a page"),
        (MORE + tag("NextMarker"), "marker=t", MORE, "does not say where it continues"),
    ],
)
def test_a_bucket_list_that_cannot_be_followed_is_an_error(server, first, query, second, reason):
    with pytest.raises(Unavailable, match=reason):
        buckets_in(server, first, query, second)


@pytest.mark.parametrize("refuse", [NOT_IMPLEMENTED, DENIED, answer(200, b"<ListBucketResult/>")])
def test_an_unversioned_bucket_needs_no_listing_of_versions(minio, old, here, proxy, refuse):
    def run(*flags):
        return migrate(here, minio, "--bucket=plain", *flags, url=proxy.url)["counts"]

    proxy.add(Fault(refuse, "GET", ("versions=",), times=ALWAYS))
    without_tags = rewrite(lambda _, head, body: (head, re.sub(rb"<UserTags>.*?</UserTags>", b"", body)))
    proxy.add(Fault(without_tags, "GET", ("list-type=",), times=ALWAYS))  # as in the releases that list no versions
    for key in ("kept", "changed é", "deleted"):
        old.put_object(Bucket="plain", Key=key, Body=b"1", Tagging="a=b", Metadata={"c": "d"})
    put_parts(old, "plain", "parts", 7, ServerSideEncryption="AES256")
    assert (run(), run()) == ({"copied": 4}, {})
    old.put_object(Bucket="plain", Key="changed é", Body=b"2")
    old.delete_object(Bucket="plain", Key="deleted")
    assert run("--delete") == {"copied": 1, "deleted": 1}


@pytest.mark.parametrize("status", ["Enabled", "Suspended"])
def test_a_versioned_bucket_fails_without_a_listing_of_versions(minio, old, here, proxy, status):
    old.put_bucket_versioning(Bucket="plain", VersioningConfiguration={"Status": status})
    old.put_object(Bucket="plain", Key="k")
    proxy.add(Fault(NOT_IMPLEMENTED, "GET", ("versions=",), times=ALWAYS))
    assert "does not list its versions" in migrate(here, minio, "--bucket=plain", url=proxy.url, status=1)["errors"]


def test_versions_are_not_lost_silently_if_the_source_hides_its_versioning(start_server, here):
    source = start_server()
    old = source.client()
    old.create_bucket(Bucket="history")
    old.put_bucket_versioning(Bucket="history", VersioningConfiguration=ENABLED)
    for body in (b"1", b"2"):
        old.put_object(Bucket="history", Key="k", Body=body)
    with FaultProxy(source.endpoint) as proxy:

        def run(status):
            return migrate(here, source, "--skip=identities,quota", url=proxy.url, status=status, compares=False)

        proxy.add(Fault(NOT_IMPLEMENTED, "GET", ("versioning",), times=ALWAYS))
        proxy.add(Fault(answer(404, b"<Error/>"), "GET", ("/minio/",), times=ALWAYS))
        assert "has 2 versions" in run(1)["errors"]
        proxy.add(Fault(DENIED, "GET", ("versions=",)))
        assert "cannot be listed" in run(1)["errors"]
        proxy.add(Fault(NOT_IMPLEMENTED, "GET", ("versions=",), times=ALWAYS))
        assert noted(run(0), "only current objects") == ["bucket history"]
    assert_alike(old, "history", here.client(), "history", ["History", "VersionId"])


def test_a_source_without_buckets_is_not_called_complete(minio, here, mc):
    assert "lists no buckets" in migrate(here, minio, status=1)["errors"]
    mc("admin user add old ann ann-secret")
    out, _ = command(here, "migrate", minio.endpoint, **keys_of(minio))
    assert "No objects were found" in out
    assert EVERYTHING not in out


def test_a_mistyped_bucket_fails_and_is_not_created(minio, old, here, proxy):
    assert "bucket plian" in migrate(here, minio, "--bucket=plian", status=1)["errors"]
    for name in ("plain/2024", ""):
        assert "--bucket: expected" in refusal(here, minio, f"--bucket={name}")
    proxy.add(Fault(NOT_IMPLEMENTED, "GET", ("/plian", "versioning"), times=ALWAYS))
    assert "bucket plian" in migrate(here, minio, "--bucket=plian", url=proxy.url, status=1)["errors"]
    assert here.client().list_buckets()["Buckets"] == []


def test_a_list_of_keys_must_name_something_that_the_source_has(minio, old, here, tmp_path):
    def run(text, *flags, status=0):
        (tmp_path / "keys.txt").write_text(text)
        return migrate(here, minio, "--keys=keys.txt", *flags, status=status, compares=False)

    hidden = ["photo/thumb", "photo/blank "]
    for key in ("photo", *hidden):
        old.put_object(Bucket="plain", Key=key, Body=b"1")
    assert "none of the 2 keys" in run("plain/foto/a\nplain/foto/a \nlocked/b\n", status=1)["errors"]
    assert noted(run("\n"), "names no keys") == ["keys.txt"]
    assert noted(run("plain/photo/thumb", "--bucket=locked"), "names no keys") == ["keys.txt"]
    assert noted(run("plain/photo/thumb \t\nplain/photo/blank \n"), "") == []
    assert_alike(old, "plain", here.client(), "plain", keys=hidden)
