"""Tests `auth.enabled: false`: every request is allowed however it is signed, but bodies are still verified."""

from __future__ import annotations

import http.client
import urllib.request
from collections.abc import Iterator
from typing import Any

import pytest
from botocore.exceptions import ClientError

from tests.support.servers import RunningServer, boto_client
from tests.support.waiting import PATIENCE_S


@pytest.fixture(scope="module")
def open_server(tmp_path_factory: pytest.TempPathFactory) -> Iterator[RunningServer]:
    server = RunningServer(tmp_path_factory.mktemp("open") / "data", ("--auth.enabled", "false"))
    try:
        yield server.start()
    finally:
        server.kill9()


def test_unsigned_requests_have_the_owners_permissions(open_server: RunningServer) -> None:
    connection = http.client.HTTPConnection(open_server.host, open_server.port, timeout=PATIENCE_S)
    for method, path, body, status in (
        ("PUT", "/open", b"", 200),
        ("PUT", "/open/key", b"bytes", 200),
        ("GET", "/open/key", b"", 200),
        ("GET", "/open/missing", b"", 404),
        ("GET", "/open?list-type=2", b"", 200),
        ("DELETE", "/open/key", b"", 204),
        ("DELETE", "/open", b"", 204),
    ):
        connection.request(method, path, body)
        answer = connection.getresponse()
        answer.read()
        assert (method, path, answer.status) == (method, path, status)
    connection.close()


def test_signatures_from_unknown_keys_are_not_verified(open_server: RunningServer) -> None:
    s3: Any = boto_client(open_server.endpoint, "nobody", "wrong-secret-0123")
    before = [bucket["Name"] for bucket in s3.list_buckets()["Buckets"]]
    s3.create_bucket(Bucket="anyone")
    s3.put_object(Bucket="anyone", Key="key", Body=b"bytes")
    assert s3.get_object(Bucket="anyone", Key="key")["Body"].read() == b"bytes"
    assert [bucket["Name"] for bucket in s3.list_buckets()["Buckets"]] == sorted([*before, "anyone"])


def test_presigned_urls_work_with_both_signature_versions(open_server: RunningServer) -> None:
    """boto3 presigns URLs with Signature Version 2 unless it is configured otherwise."""
    s3: Any = boto_client(open_server.endpoint, "nobody", "wrong-secret-0123")
    s3.create_bucket(Bucket="linked")
    s3.put_object(Bucket="linked", Key="key", Body=b"bytes")
    for version, parameter in (("s3", "AWSAccessKeyId="), ("s3v4", "X-Amz-Algorithm=")):
        signer = boto_client(open_server.endpoint, "nobody", "wrong-secret-0123", signature_version=version)
        url = signer.generate_presigned_url("get_object", {"Bucket": "linked", "Key": "key"})
        assert parameter in url
        with urllib.request.urlopen(url, timeout=PATIENCE_S) as answer:
            assert answer.read() == b"bytes"


def test_chunk_signatures_are_ignored_and_the_payload_is_stored(open_server: RunningServer) -> None:
    connection = http.client.HTTPConnection(open_server.host, open_server.port, timeout=PATIENCE_S)
    connection.request("PUT", "/chunks", b"")
    connection.getresponse().read()
    signature = b"0" * 64
    body = b"5;chunk-signature=%b\r\nhello\r\n0;chunk-signature=%b\r\n\r\n" % (signature, signature)
    headers = {"x-amz-content-sha256": "STREAMING-AWS4-HMAC-SHA256-PAYLOAD", "x-amz-decoded-content-length": "5"}
    connection.request("PUT", "/chunks/key", body, headers)
    answer = connection.getresponse()
    assert (answer.status, answer.read()) == (200, b"")
    connection.request("GET", "/chunks/key")
    assert connection.getresponse().read() == b"hello"
    connection.close()


def test_a_wrong_checksum_is_still_rejected(open_server: RunningServer) -> None:
    s3: Any = boto_client(open_server.endpoint, "nobody", "wrong-secret-0123")
    s3.create_bucket(Bucket="checked")
    with pytest.raises(ClientError) as refused:
        s3.put_object(Bucket="checked", Key="key", Body=b"bytes", ContentMD5="AAAAAAAAAAAAAAAAAAAAAA==")
    assert refused.value.response["Error"]["Code"] == "BadDigest"
