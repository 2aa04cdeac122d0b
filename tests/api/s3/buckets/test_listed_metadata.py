"""Tests listings with MinIO's parameter `metadata=true`: their elements, permissions and page sizes."""

from __future__ import annotations

import json
from contextlib import closing
from typing import Any
from urllib.parse import urlencode

import pytest
from botocore.auth import HmacV1QueryAuth
from botocore.awsrequest import AWSRequest
from botocore.credentials import Credentials

from tests.api.s3 import raw
from tests.api.s3.conftest import Crowd
from tests.api.s3.endpoint import own_server_only
from tests.api.s3.naming import fresh_name
from tests.api.s3.tars import tar

pytestmark = own_server_only

GET, TAGS = "s3:GetObject", "s3:GetObjectTagging"


@pytest.mark.each_engine
@pytest.mark.parametrize("listing", ["list-type=2", "versions", "marker"])
def test_entries_have_minios_elements(server: Any, bucket: str, listing: str) -> None:
    stored = {"content-type": "text/plain", "cache-control": "no-cache", "x-amz-storage-class": "STANDARD_IA"}
    own = {"x-amz-meta-team_x-y9z": "<a>", "x-amz-meta-a!b": "1", "x-amz-tagging": "keep=y%20%2B&z="}
    assert raw.request(server, "PUT", f"/{bucket}/k", b"x", stored | own).body == b""
    page = raw.request(server, "GET", f"/{bucket}?{listing}&metadata=true").xml
    found = {each.tag.removeprefix(raw.NAMESPACE): each.text for each in page.find(".//{*}UserMetadata")}
    assert found == stored | {"X-Amz-Meta-Team_x-Y9z": "<a>", "X-Amz-Meta-A_x0021_b": "1"}
    assert page.findtext(".//{*}UserTags") == "keep=y%20%2B&z="
    assert b"<User" not in raw.request(server, "GET", f"/{bucket}?{listing}&metadata=false").body


@pytest.mark.parametrize(
    ("actions", "condition", "query", "status", "visible"),
    [
        ([], {}, "prefix=plain", 403, ""),
        ([GET], {}, "prefix=plain", 200, "plain"),
        ([GET, "s3:GetObjectLegalHold"], {}, "prefix=plain", 200, "plain hold"),
        ([GET], {}, "list-type=2", 403, "plain new"),
        ([GET, TAGS], {}, "list-type=2", 200, "plain new tag"),
        ([GET, TAGS], {"StringEquals": {"s3:ExistingObjectTag/a": "new"}}, "list-type=2", 403, "new tag"),
        (["s3:*"], {"StringEquals": {"s3:prefix": "k"}}, "prefix=k", 403, ""),
        ([GET, TAGS], {}, "versions", 403, "plain new tag"),
        (["s3:GetObjectVersion*"], {}, "versions", 200, "plain new tag old"),
    ],
)
def test_denied_values_are_left_out_or_fail_the_page_on_request(
    crowd: Crowd, actions: list[str], condition: Any, query: str, status: int, visible: str
) -> None:
    s3, bucket = crowd.alice.s3, fresh_name()
    s3.create_bucket(Bucket=bucket, ObjectLockEnabledForBucket=True)
    s3.put_object(Bucket=bucket, Key="plain", Metadata={"m": "is-plain"}, ObjectLockLegalHoldStatus="OFF")
    s3.delete_object(Bucket=bucket, Key="k")
    for age in ("old", "new"):
        s3.put_object(Bucket=bucket, Key="k", Metadata={"m": f"is-{age}"}, Tagging=f"a={age}")
    arn = f"arn:aws:s3:::{bucket}"
    allow = {"Effect": "Allow", "Principal": {"CanonicalUser": crowd.bob.id}, "Resource": [arn, f"{arn}/*"]}
    reads = allow | {"Action": ["s3:PutObject", *actions]} | ({"Condition": condition} if condition else {})
    s3.put_bucket_policy(Bucket=bucket, Policy=json.dumps({"Statement": [allow | {"Action": "s3:List*"}, reads]}))

    target = f"/{bucket}?{query}&metadata=true"
    for value, expected in (("fail", status), ("fial", 400)):
        headers = {"x-bleepstore-denied-metadata": value}
        assert crowd.request("GET", target, by=crowd.bob, headers=headers).status == expected
    with_gaps = crowd.request("GET", target, by=crowd.bob)
    signs = {"plain": b"is-plain", "new": b"is-new", "tag": b"a=new", "old": b"is-old", "hold": b"legal-hold"}
    assert with_gaps.status == 200
    assert [name for name, sign in signs.items() if sign in with_gaps.body] == visible.split()


def test_the_parameter_cannot_be_added_to_a_url_with_signature_version_2(server: Any, bucket: str) -> None:
    listing = AWSRequest("GET", f"{server.endpoint}/{bucket}/")
    HmacV1QueryAuth(Credentials(server.access_key, server.secret_key)).add_auth(listing)
    for added, status in (("", 200), ("&metadata=true", 403)):
        with closing(raw.connect(server)) as connection:
            connection.request("GET", listing.url.removeprefix(server.endpoint) + added)
            assert connection.getresponse().status == status


@pytest.mark.full
@pytest.mark.parametrize(
    ("listing", "markers"),
    [
        ("list-type=2", {"continuation-token": "NextContinuationToken"}),
        ("versions", {"key-marker": "NextKeyMarker", "version-id-marker": "NextVersionIdMarker"}),
    ],
)
def test_large_entries_shorten_pages_without_loss(server: Any, bucket: str, listing: str, markers: Any) -> None:
    names = [f"{number:03}{'' if number % 10 else '/'}" for number in range(150)]
    headers = {"x-amz-meta-snowball-auto-extract": "true", "x-amz-meta-a": '"' * 2000}
    raw.request(server, "PUT", f"/{bucket}/a.tar", tar((name.replace("/", "/k"), b"") for name in names), headers)
    target = f"/{bucket}?{listing}&metadata=true&delimiter=%2F"
    first = raw.request(server, "GET", target)
    assert (first.text("IsTruncated"), first.text("MaxKeys")) == ("true", "250")
    position = urlencode({parameter: first.text(element) for parameter, element in markers.items()})
    pages = first.xml, raw.request(server, "GET", f"{target}&{position}").xml
    found = [each.text for page in pages for path in ("*/{*}Key", "*/{*}Prefix") for each in page.findall(path)]
    assert sorted(found) == names
