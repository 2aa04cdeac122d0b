"""A condition on s3:prefix lets a search or a watch show keys, but not the tags or metadata of their objects."""

from __future__ import annotations

import pytest

from tests.api.s3.notified import heard, listening
from tests.support.jobs import allow

pytestmark = pytest.mark.parametrize("may_read", [False, True])

PREFIX = "plans/"
OBJECT = {"Key": f"{PREFIX}a", "Metadata": {"price": "confidential"}, "Tagging": "stage=draft"}


@pytest.fixture
def keys(site, may_read):
    below = allow("s3:*", Condition={"StringLike": {"s3:prefix": f"{PREFIX}*"}})
    return site.user(below, allow("s3:GetObject*")) if may_read else site.user(below)


def test_search_matches_tags_and_metadata_only_for_a_reader(site, keys, may_read):
    bucket, client = site.bucket(), site.client(keys)
    site.s3.put_object(Bucket=bucket, **OBJECT)
    searches = {"name": "a"}, {"tag": "stage"}, {"metadata": "price"}
    assert [bool(client.search(bucket, prefix=PREFIX, **each)) for each in searches] == [True, may_read, may_read]


def test_watch_shows_metadata_only_to_a_reader(site, keys, may_read):
    bucket = site.bucket()
    with listening(site.server, bucket, keys=keys, prefix=PREFIX) as watch:
        site.s3.put_object(Bucket=bucket, **OBJECT)
        shown = next(heard(watch))["Records"][0]["s3"]["object"]
    assert (shown["key"], "confidential" in str(shown)) == (OBJECT["Key"], may_read)
