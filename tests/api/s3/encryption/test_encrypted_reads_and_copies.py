"""Tests which encryption headers a read requires or forbids, and copies that encrypt an object in place."""

from __future__ import annotations

from typing import Any

import pytest

from tests.api.iam.conftest import code_of
from tests.api.s3 import raw
from tests.api.s3.conftest import customer_key, ring
from tests.api.s3.naming import fresh_name
from tests.conftest import StartServer
from tests.support.servers import RunningServer

SSE = "x-amz-server-side-encryption"


def new_bucket(s3: Any) -> str:
    name = fresh_name()
    s3.create_bucket(Bucket=name)
    return name


@pytest.mark.parametrize("method", ["GET", "HEAD"])
def test_read_with_a_server_side_encryption_header_is_rejected(
    server: RunningServer, s3: Any, bucket: str, method: str
) -> None:
    s3.put_object(Bucket=bucket, Key="k", Body=b"x")
    for kind, status in (("", 200), ("AES256", 400), ("aws:kms", 400)):
        assert raw.request(server, method, f"/{bucket}/k").status == 200  # so that the response is cached
        assert raw.request(server, method, f"/{bucket}/k", headers={SSE: kind}).status == status


def test_get_object_attributes_needs_the_sse_c_key(encrypting: RunningServer) -> None:
    s3 = encrypting.client()
    where = {"Bucket": new_bucket(s3), "Key": "k"}
    key = customer_key(b"k")
    s3.put_object(**where, Body=b"secret", **key)
    asked = {**where, "ObjectAttributes": ["Checksum", "ObjectSize"]}
    assert code_of(s3.get_object_attributes, **asked) == "InvalidRequest"
    assert code_of(s3.get_object_attributes, **asked, **customer_key(b"o")) == "AccessDenied"
    assert s3.get_object_attributes(**asked, **key)["ObjectSize"] == 6


@pytest.mark.each_backend
def test_a_copy_onto_itself_applies_the_buckets_encryption(encrypting: RunningServer) -> None:
    s3 = encrypting.client()
    where = {"Bucket": new_bucket(s3), "Key": "k"}
    s3.put_object(**where, Body=b"old", Metadata={"a": "b"})
    assert code_of(s3.copy_object, **where, CopySource=where) == "InvalidRequest"
    for kind in ("AES256", "AES256", "aws:kms"):
        rules = [{"ApplyServerSideEncryptionByDefault": {"SSEAlgorithm": kind}}]
        s3.put_bucket_encryption(Bucket=where["Bucket"], ServerSideEncryptionConfiguration={"Rules": rules})
        s3.copy_object(**where, CopySource=where)
        found = s3.get_object(**where)
        assert (found["ServerSideEncryption"], found["Metadata"], found["Body"].read()) == (kind, {"a": "b"}, b"old")


@pytest.mark.full
def test_a_copy_onto_itself_applies_the_servers_encryption_once(shared_server: StartServer) -> None:
    environ = {"BLEEPSTORE_ENCRYPTION_KEYS": ring("first"), "BLEEPSTORE_ENCRYPTION_BY_DEFAULT": "true"}
    s3 = shared_server(environ=environ).client()
    where = {"Bucket": new_bucket(s3), "Key": "k"}
    s3.put_object(**where, Body=b"old", ServerSideEncryption="aws:kms")
    assert s3.copy_object(**where, CopySource=where)["ServerSideEncryption"] == "AES256"
    assert code_of(s3.copy_object, **where, CopySource=where) == "InvalidRequest"
