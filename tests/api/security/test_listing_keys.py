"""S-09: Tests that the condition keys of a listing have no value in a decision on an object. It fails on 0.12.1."""

from __future__ import annotations

import json

import pytest

from tests.api.iam.conftest import Account
from tests.api.s3 import raw


@pytest.mark.ci
@pytest.mark.parametrize("by", ["own policy", "bucket policy"])
def test_a_condition_on_the_prefix_allows_a_listing_but_no_archive_of_its_objects(server, s3, bucket, by):
    account = Account(server, Account(server, None).client(server.access_key, server.secret_key))
    user, arn = account.user(), f"arn:aws:s3:::{bucket}"
    s3.put_object(Bucket=bucket, Key="plans/a", Body=b"the content")
    below = {"StringLike": {"s3:prefix": "plans/*"}}
    if by == "own policy":
        user.allow(account, "s3:*", Condition=below)
    else:
        statement = {
            "Effect": "Allow",
            "Principal": "*",
            "Action": "s3:*",
            "Resource": [arn, f"{arn}/*"],
            "Condition": below,
        }
        s3.put_bucket_policy(Bucket=bucket, Policy=json.dumps({"Statement": [statement]}))
    archive = raw.request(
        server, "GET", f"/{bucket}?bleepstore-archive=tar&prefix=plans%2F&unreadable=skip", keys=user.keys
    )
    assert (archive.status, b"the content" in archive.body) == (200, False)
