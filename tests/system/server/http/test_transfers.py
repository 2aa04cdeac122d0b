"""Tests for long transfers on a real server: the memory that they share, and bodies that break."""

from __future__ import annotations

import contextlib
import io
import json
import os
import re
import signal
import tarfile
from collections.abc import Iterator
from typing import Any

import pytest
from botocore.exceptions import ClientError

from tests.conftest import StartServer
from tests.support import storages
from tests.support.damage import download, flip
from tests.support.data_files import blob_files
from tests.support.metrics import metric
from tests.support.servers import RunningServer
from tests.support.waiting import wait_until
from tests.system.server.wire import Wire, get

MIB = 1 << 20
PART_BYTES = 9 * MIB  # too long to be verified before its first byte is sent
CONTENT = os.urandom(2 * PART_BYTES + 1_000)
ENVIRON = {
    "BLEEPSTORE_SERVER_LIMITS_TRANSFER_MEMORY_BYTES": str(16 * MIB),
    "BLEEPSTORE_ENCRYPTION_KEYS": "test:" + "A" * 43 + "=",
    "BLEEPSTORE_ENCRYPTION_BY_DEFAULT": "false",
}
ENCRYPTED = {"ServerSideEncryption": "AES256"}
CLIENTS_MAX = 200
each_path = pytest.mark.parametrize("short_way", ["true", pytest.param("false", marks=pytest.mark.full)])


def filled(server: RunningServer, **options: Any) -> Any:
    """Store CONTENT as `whole` and as `parts`, and return a client."""
    s3, where = server.client(signature_version="s3v4"), {"Bucket": "films", "Key": "parts"}
    s3.create_bucket(Bucket="films")
    where["UploadId"] = s3.create_multipart_upload(**where, **options)["UploadId"]
    parts = [
        {"PartNumber": n, "ETag": s3.upload_part(**where, PartNumber=n, Body=CONTENT[at : at + PART_BYTES])["ETag"]}
        for n, at in enumerate(range(0, len(CONTENT), PART_BYTES), 1)
    ]
    s3.complete_multipart_upload(**where, MultipartUpload={"Parts": parts})
    s3.put_object(Bucket="films", Key="whole", Body=CONTENT, **options)
    return s3


def begin(server: RunningServer, s3: Any, key: str, method: str = "GET", *headers: str, times: int = 1) -> Wire:
    """Send a request's head, and wait for the first bytes of a response."""
    url = s3.generate_presigned_url(f"{method.lower()}_object", {"Bucket": "films", "Key": key})
    wire = Wire(server.port, receive_buffer=65_536)
    request = get(url.removeprefix(server.endpoint), *headers, method=method)
    wire.send(request.replace(b"localhost", f"{server.host}:{server.port}".encode()) * times)
    wire.rest = wire.sock.recv(100)
    return wire


@contextlib.contextmanager
def exhausted(server: RunningServer, s3: Any, *request: str) -> Iterator[list[Wire]]:
    """Begin transfers until one gets SlowDown, and yield the others."""
    with contextlib.ExitStack() as stack:
        wires: list[Wire] = []
        while b" 503 " not in (wire := stack.enter_context(begin(server, s3, *request))).rest:
            wires.append(wire)
            assert len(wires) < CLIENTS_MAX
        assert wire.answer().code == "SlowDown"
        yield wires


def exhausted_by_uploads(server: RunningServer, s3: Any) -> contextlib.AbstractContextManager[list[Wire]]:
    return exhausted(server, s3, "new", "PUT", f"Content-Length: {MIB}", "Expect: 100-continue")


def small_archive() -> bytes:
    """Return a small archive with a large file, which must not be refused once the archive has been admitted."""
    archive, member = io.BytesIO(), tarfile.TarInfo("unpacked")
    member.size = MIB
    with tarfile.open(fileobj=archive, mode="w:gz") as tar:
        tar.addfile(member, io.BytesIO(bytes(MIB)))
    return archive.getvalue()


def wait_until_released(server: RunningServer) -> None:
    wait_until(lambda: metric(server, "transfer_memory_bytes") == 0, "the memory to be released")


@pytest.mark.ci
@each_path
def test_files_and_small_requests_are_served_when_the_memory_is_in_use(
    start_server: StartServer, short_way: str
) -> None:
    server = start_server("--server.short_way", short_way, environ=ENVIRON, workers=2)
    s3 = filled(server)
    s3.put_object(Bucket="films", Key="secret", Body=CONTENT[:MIB], **ENCRYPTED)
    with exhausted_by_uploads(server, s3) as uploads:
        assert 15 * MIB < metric(server, "transfer_memory_bytes") <= metric(server, "transfer_memory_limit_bytes")
        assert download(s3, "films", "parts") == download(s3, "films", "whole") == CONTENT
        assert download(s3, "films", "parts", f"5-{2 * PART_BYTES + 5}") == CONTENT[5 : 2 * PART_BYTES + 6]
        s3.put_object(Bucket="films", Key="small", Body=b"small", **ENCRYPTED)
        assert download(s3, "films", "small") == b"small"
        s3.put_object(Bucket="films", Key="a.tgz", Body=small_archive(), Metadata={"snowball-auto-extract": "true"})
        assert download(s3, "films", "unpacked") == bytes(MIB)
        with pytest.raises(ClientError, match="SlowDown"):
            s3.get_object(Bucket="films", Key="secret")
        assert metric(server, 'limited_requests_total{limit="transfer_memory"}') == 2
        assert uploads[0].answer().status == 100
        uploads[0].send(CONTENT[:MIB])
        assert uploads[0].answer().status == 200
    wait_until_released(server)
    assert download(s3, "films", "secret") == CONTENT[:MIB]


@pytest.mark.parametrize(
    ("backend", "options"),
    [
        pytest.param("local", ENCRYPTED, marks=pytest.mark.ci),
        *(pytest.param(name, {}, marks=pytest.mark.full) for name in ("erasure", "aws", "sqlite")),
    ],
)
def test_downloads_get_smaller_buffers_and_then_slow_down(
    start_server: StartServer, tmp_path: Any, backend: str, options: dict[str, str]
) -> None:
    with storages.running(backend, tmp_path) as environ:
        server = start_server(environ={**ENVIRON, **environ})
        s3 = filled(server, **options)
        with exhausted(server, s3, "parts") as downloads:
            assert len(downloads) > 16
            for wire in (downloads[-1], downloads[0]):
                assert wire.answer().body == CONTENT
        wait_until_released(server)


@pytest.mark.full
def test_an_old_workers_memory_counts_until_it_is_killed(start_server: StartServer) -> None:
    server = start_server(environ=ENVIRON)
    s3, (old,) = filled(server), server.worker_pids()
    with exhausted_by_uploads(server, s3):
        os.kill(server.pid, signal.SIGHUP)
        wait_until(lambda: len(server.worker_pids()) == 2, "a new worker")
        os.kill(old, signal.SIGSTOP)
        assert metric(server, "transfer_memory_bytes") > 15 * MIB
        os.kill(old, signal.SIGKILL)
        wait_until_released(server)


@pytest.mark.ci
@each_path
def test_broken_bodies_are_logged_and_counted(start_server: StartServer, tmp_path: Any, short_way: str) -> None:
    audit = tmp_path / "audit.log"
    server = start_server("--server.short_way", short_way, "--observability.audit_file", str(audit))
    s3 = filled(server)
    for key in ("parts", "whole"):
        begin(server, s3, key, "GET", f"Range: bytes=0-{PART_BYTES - 2}").close()
    wait_until(lambda: audit.exists() and audit.read_text().count("broken_by") == 2, "the abandoned downloads")
    for path in blob_files(server.data_dir):
        flip(path, -1)  # behind the bytes that are verified before the headers are sent
    assert download(s3, "films", "parts") is download(s3, "films", "whole") is None
    wait_until(lambda: audit.read_text().count("broken_by") == 4, "the audit log")
    lines = [json.loads(line) for line in audit.read_text().splitlines() if "broken_by" in line]
    assert sorted((line["broken_by"], line["key"], line["status"], line.get("code")) for line in lines) == [
        ("client", "parts", 206, None), ("client", "whole", 206, None),
        ("server", "parts", 200, "InternalError"), ("server", "whole", 200, "InternalError"),
    ]  # fmt: skip
    for by, level in (("client", "info"), ("server", "error")):
        assert metric(server, f'broken_responses_total{{by="{by}"}}') == 2
        assert [line.split()[1] for line in server.log().splitlines() if f"broken_by={by}" in line] == [level] * 2


@pytest.mark.full
def test_a_cached_response_that_the_client_abandons_is_counted(start_server: StartServer) -> None:
    server = start_server()
    s3, left = server.client(signature_version="s3v4"), 'broken_responses_total{by="client"}'
    s3.create_bucket(Bucket="films")
    s3.put_object(Bucket="films", Key="inline", Body=CONTENT[:60_000])
    begin(server, s3, "inline", times=100).close()  # more responses than the sockets can hold
    wait_until(lambda: re.search("key=inline status=200 .* broken_by=client", server.log()), "the log line")
    assert metric(server, left) == 1
