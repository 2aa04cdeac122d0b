"""Tests that empty ACL, grant, tagging and storage class headers count as absent, and other empty headers do not.

tests/api/security/test_ways_to_write.py tests the same for permissions and conditions, with every way to write an object.
"""

from __future__ import annotations

from typing import Any
from urllib.parse import urlsplit

import pytest
from botocore.auth import S3SigV4QueryAuth
from botocore.awsrequest import AWSRequest
from botocore.credentials import Credentials

from tests.api.s3 import raw
from tests.api.s3.naming import fresh_name
from tests.api.security.ways_to_write import UNSET
from tests.support.servers import RunningServer

SSE = "x-amz-server-side-encryption"


@pytest.mark.parametrize("ownership", ["ObjectWriter", "BucketOwnerEnforced"])
def test_empty_acl_tagging_and_storage_class_headers_set_nothing(s3: Any, ownership: str) -> None:
    bucket = fresh_name()
    s3.create_bucket(Bucket=bucket, ACL="", GrantRead="", ObjectOwnership=ownership)
    s3.put_object(Bucket=bucket, Key="k", ACL="", GrantFullControl="", Tagging="", StorageClass="")
    assert not {"TagCount", "StorageClass"} & s3.head_object(Bucket=bucket, Key="k").keys()
    for acl in (s3.get_bucket_acl(Bucket=bucket), s3.get_object_acl(Bucket=bucket, Key="k")):
        assert [(each["Grantee"]["ID"], each["Permission"]) for each in acl["Grants"]] == [
            (acl["Owner"]["ID"], "FULL_CONTROL")
        ]


def test_empty_acl_headers_do_not_conflict_with_another_acl(server: RunningServer, s3: Any, bucket: str) -> None:
    s3.put_object(Bucket=bucket, Key="k", ACL="public-read", GrantRead="")
    assert raw.request(server, "GET", f"/{bucket}/k", is_anonymous=True).status == 200
    owner = s3.get_bucket_acl(Bucket=bucket)["Owner"]
    s3.put_object_acl(Bucket=bucket, Key="k", ACL="", AccessControlPolicy={"Owner": owner, "Grants": []})
    assert raw.request(server, "GET", f"/{bucket}/k", is_anonymous=True).status == 403
    assert raw.request(server, "PUT", f"/{bucket}/k?acl", headers=UNSET).code == "MissingSecurityHeader"


def test_empty_headers_do_not_count_as_a_change_in_a_self_copy(server: RunningServer, s3: Any, bucket: str) -> None:
    s3.put_object(Bucket=bucket, Key="k")
    reply = raw.request(server, "PUT", f"/{bucket}/k", headers={**UNSET, "x-amz-copy-source": f"{bucket}/k"})
    assert reply.code == "InvalidRequest"


def test_empty_headers_are_accepted_as_presigned_url_parameters(server: RunningServer, bucket: str) -> None:
    request = AWSRequest("PUT", f"{server.endpoint}/{bucket}/k", params=UNSET)
    S3SigV4QueryAuth(Credentials(server.access_key, server.secret_key), "s3", raw.region_of(server)).add_auth(request)
    url = urlsplit(request.url)
    assert "x-amz-acl=&" in url.query
    unhashed = {"x-amz-content-sha256": "UNSIGNED-PAYLOAD"}
    assert raw.request(server, "PUT", f"{url.path}?{url.query}", headers=unhashed, is_anonymous=True).status == 200


@pytest.mark.parametrize(
    ("name", "code"),
    [
        ("if-match", "PreconditionFailed"),
        ("if-none-match", "InvalidArgument"),
        ("x-amz-copy-source", "InvalidArgument"),
        ("content-md5", "InvalidDigest"),
        ("x-amz-checksum-crc32", "InvalidRequest"),
        ("x-amz-checksum-algorithm", "InvalidRequest"),
        (SSE, "InvalidArgument"),
        (f"{SSE}-customer-algorithm", "InvalidArgument"),
        ("x-amz-object-lock-mode", "InvalidArgument"),
        ("x-amz-object-lock-legal-hold", "InvalidArgument"),
        ("x-amz-expected-bucket-owner", "AccessDenied"),
    ],
)
def test_empty_condition_checksum_encryption_and_lock_headers_are_rejected(
    server: RunningServer, s3: Any, bucket: str, name: str, code: str
) -> None:
    """An empty value may come from an unset variable, while the client relies on the protection that it requested."""
    s3.put_object(Bucket=bucket, Key="k", Body=b"kept")
    assert raw.request(server, "PUT", f"/{bucket}/k", headers={name: ""}).code == code
    assert raw.request(server, "GET", f"/{bucket}/k").body == b"kept"


def test_empty_metadata_is_stored(s3: Any, bucket: str) -> None:
    s3.put_object(Bucket=bucket, Key="k", Metadata={"note": ""})
    assert s3.head_object(Bucket=bucket, Key="k")["Metadata"] == {"note": ""}
