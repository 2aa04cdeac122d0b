"""R-35: a long-running request lets other requests proceed, and stops when its client disconnects."""

from __future__ import annotations

import bz2
import json
import os
import signal
import socket
import tarfile
from typing import Any

import boto3
import pytest

from bleepstore.core.archives.download import INCOMPLETE
from tests.api.s3.naming import fresh_name
from tests.api.s3.tars import entry, tar
from tests.conftest import StartServer
from tests.support.iam_users import long_policy
from tests.support.servers import RunningServer, boto_client
from tests.support.signing import Draft, Keys, sign
from tests.support.waiting import PATIENCE_S

UNPACK = [("x-amz-meta-snowball-auto-extract", "true")]


@pytest.fixture(scope="module")
def own(shared_server: StartServer) -> RunningServer:
    """A server with one worker, which these tests pause briefly."""
    return shared_server(workers=1)


@pytest.fixture
def s3(own: RunningServer) -> Any:
    return own.client()


def sent(server: RunningServer, draft: Draft) -> socket.socket:
    connection = socket.create_connection(("127.0.0.1", server.port), PATIENCE_S)
    connection.sendall(sign(draft, Keys(server.access_key, server.secret_key)).wire())
    return connection


def answer_after_leaving(server: RunningServer, draft: Draft) -> bytes:
    """Send a request and half-close the connection before the server starts on it. Return the server's response."""
    [worker] = server.worker_pids()
    os.kill(worker, signal.SIGSTOP)
    try:
        connection = sent(server, draft)
        connection.shutdown(socket.SHUT_WR)
    finally:
        os.kill(worker, signal.SIGCONT)
    with connection, connection.makefile("rb") as answer:
        return answer.read()


def zeros(mib: int) -> bytes:
    """Return a compressed tar with one file, followed by `mib` MiB of zeros."""
    return bz2.compress(entry(tarfile.REGTYPE)) + bz2.compress(bytes(8 << 20)) * (mib // 8)


@pytest.mark.full
def test_client_disconnect_aborts_unpacking_a_large_archive_but_not_a_small_one(
    own: RunningServer, s3: Any, bucket: str
) -> None:
    """The test fails if the server never checks for a disconnect, and also if it checks from the first byte on."""
    assert b"closed the connection" in answer_after_leaving(own, Draft("PUT", f"/{bucket}/t", UNPACK, zeros(32)))
    assert s3.list_objects_v2(Bucket=bucket)["KeyCount"] == 0
    assert b" 200 " in answer_after_leaving(own, Draft("PUT", f"/{bucket}/t", UNPACK, tar([("1", b"")])))


@pytest.mark.full
def test_archive_downloads_stop_when_the_client_disconnects(own: RunningServer, s3: Any, bucket: str) -> None:
    """The test fails without `_while_connected`.

    The GET also fails if the body reader has no reference to its connection.
    """
    keys = [str(number) for number in range(1_100)]
    packed = tar((key, b"") for key in keys)
    s3.put_object(Bucket=bucket, Key="t", Body=packed, Metadata={"snowball-auto-extract": "true"})
    target = f"/{bucket}?bleepstore-archive=tar"
    assert INCOMPLETE.encode() in answer_after_leaving(own, Draft("GET", target))
    for more, listed in (("", keys), ("&unreadable=skip", ["absent"] * 1_100)):
        answer = answer_after_leaving(own, Draft("POST", target + more, body=json.dumps(listed).encode()))
        assert answer.startswith(b"HTTP/1.1 400")
        assert b"closed the connection" in answer


@pytest.mark.full
def test_user_with_many_policies_can_read_a_cached_object(own: RunningServer, s3: Any, bucket: str) -> None:
    """A cached read starts in an event loop callback. The test fails if `Yielder` tries to wait there."""
    keys = {"aws_access_key_id": own.access_key, "aws_secret_access_key": own.secret_key}
    iam, user = boto3.client("iam", "us-east-1", endpoint_url=own.endpoint, **keys), fresh_name()
    iam.create_user(UserName=user)
    key = iam.create_access_key(UserName=user)["AccessKey"]
    reader = boto_client(own.endpoint, key["AccessKeyId"], key["SecretAccessKey"])
    s3.put_object(Bucket=bucket, Key="k", Body=b"bytes")
    iam.attach_user_policy(UserName=user, PolicyArn="arn:aws:iam::aws:policy/AmazonS3ReadOnlyAccess")
    for _ in range(3):
        assert reader.get_object(Bucket=bucket, Key="k")["Body"].read() == b"bytes"
    for number in range(19):
        made = iam.create_policy(PolicyName=f"{user}-{number}", PolicyDocument=long_policy(f"b{number}"))
        iam.attach_user_policy(UserName=user, PolicyArn=made["Policy"]["Arn"])
    for _ in range(3):
        assert reader.get_object(Bucket=bucket, Key="k")["Body"].read() == b"bytes"
