"""Canned anonymous access for one prefix of a bucket."""

from __future__ import annotations

import json

import pytest

from bleepstore.core.buckets.policy import canned, with_canned

READ = {"Effect": "Allow", "Principal": "*", "Action": "s3:GetObject", "Resource": "arn:aws:s3:::one/*"}
LIST = READ | {"Action": "s3:ListBucket", "Resource": "arn:aws:s3:::one"}


@pytest.mark.parametrize("name", ["download", "upload", "public"])
def test_setting_and_removing_a_prefix_restores_the_policy(name: str) -> None:
    before = canned(name, "one")
    assert with_canned(None, name, "one", "") == before
    assert with_canned(with_canned(before, "public", "one", "a/"), None, "one", "a/") == before
    assert with_canned(before, None, "one", "") is None


def test_removing_the_whole_buckets_access_keeps_only_the_rights_of_prefixes() -> None:
    prefix_only = with_canned(None, "download", "one", "a/")
    assert with_canned(with_canned(prefix_only, "public", "one", ""), None, "one", "") == prefix_only


def test_a_bucket_that_can_be_read_but_not_listed_gains_no_listing() -> None:
    assert 'ListBucket"' not in str(with_canned(json.dumps({"Statement": READ}), "upload", "one", "in/"))


@pytest.mark.parametrize(
    "statement",
    [
        READ | {"Effect": "Deny"},
        READ | {"Principal": {"AWS": ["ann"]}},
        READ | {"Action": "s3:*"},
        READ | {"Resource": "arn:aws:s3:::one/file"},
        READ | {"Condition": {"IpAddress": {"aws:SourceIp": "10.0.0.0/8"}}},
        READ | {"Condition": {"StringEquals": {"s3:prefix": "a/"}}},
        LIST | {"Condition": {"StringEquals": {"s3:prefix": []}}},
        LIST | {"Condition": {"StringEquals": {"s3:prefix": ""}}},
        LIST | {"Condition": {"StringEquals": {"s3:prefix": ["", "a/"]}}},
        LIST | {"Condition": {"StringEquals": {"s3:prefix": [1]}}},
        LIST | {"Condition": {"StringEquals": {"s3:prefix": "a/", "s3:delimiter": "/"}}},
        {"Effect": "Allow", "Principal": "*", "NotAction": "s3:PutObject", "Resource": "arn:aws:s3:::one/*"},
    ],
)
def test_a_policy_with_another_kind_of_statement_is_refused(statement: dict[str, object]) -> None:
    with pytest.raises(ValueError, match="left as it is"):
        with_canned(json.dumps({"Statement": [READ, statement]}), "download", "one", "b/")
