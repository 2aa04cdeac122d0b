"""Tests requests from generic signers, which sign the body's hash but do not send it in x-amz-content-sha256."""

from __future__ import annotations

import http.client
import socket
import subprocess
from collections.abc import Iterator
from contextlib import suppress
from pathlib import Path
from typing import Any

import pytest
from botocore.auth import SigV4Auth
from botocore.awsrequest import AWSRequest
from botocore.credentials import Credentials

from bleepstore.auth.payload_mode import PayloadHashMissing
from bleepstore.domain.errors import RequestTimeout, SlowDown
from bleepstore.s3.parsing.unhashed_body import BODIES_MAX_BYTES, BODY_MAX_BYTES, TIME_MAX_S, UnhashedBodies
from tests.api.s3.raw import Reply
from tests.support.components import require
from tests.support.servers import RunningServer
from tests.support.waiting import PATIENCE_S

NAME = "unhashed"


@pytest.fixture(scope="module", params=["true", pytest.param("false", marks=pytest.mark.ci)])
def place(request: pytest.FixtureRequest, tmp_path_factory: pytest.TempPathFactory) -> Iterator[RunningServer]:
    """A server with one bucket, once with the fast path and once without it."""
    server = RunningServer(tmp_path_factory.mktemp("unhashed") / "data", ("--server.short_way", request.param))
    try:
        server.start().client().create_bucket(Bucket=NAME)
        yield server
    finally:
        server.kill9()


def signed(place: RunningServer, method: str, target: str, body: bytes, **keys: str) -> dict[str, str]:
    """Return the headers that botocore creates for services that do not require the hash in a header."""
    request = AWSRequest(method, f"http://{place.host}:{place.port}{target}", data=body)
    names = {"access_key": place.access_key, "secret_key": place.secret_key, **keys}
    SigV4Auth(Credentials(**names), "s3", "us-east-1").add_auth(request)
    assert "x-amz-content-sha256" not in request.headers
    return dict(request.headers.items())


def ask(place: RunningServer, method: str, target: str, body: bytes = b"", sent: Any = None, **keys: str) -> Reply:
    """Sign `body`, and send it, or `sent` if that is given. An iterable is sent in HTTP chunks."""
    connection = http.client.HTTPConnection(place.host, place.port, timeout=PATIENCE_S)
    try:
        headers = signed(place, method, target, body, **keys)
        with suppress(BrokenPipeError, ConnectionResetError):  # the server may reject the request before the body ends
            connection.request(method, target, body if sent is None else sent, headers)
        answer = connection.getresponse()
        return Reply(answer.status, {name.lower(): value for name, value in answer.getheaders()}, answer.read())
    finally:
        connection.close()


def test_small_bodies_are_accepted_without_the_hash_header(place: RunningServer) -> None:
    for body in (b"", b"small", b"x" * BODY_MAX_BYTES):
        assert ask(place, "PUT", f"/{NAME}/k", body).status == 200
        assert ask(place, "GET", f"/{NAME}/k").body == body
    assert ask(place, "PUT", f"/{NAME}/k", b"in chunks", iter([b"in ", b"chunks"])).status == 200
    assert ask(place, "GET", f"/{NAME}/k").body == b"in chunks"
    tags = b"<Tagging><TagSet><Tag><Key>a</Key><Value>b</Value></Tag></TagSet></Tagging>"
    assert ask(place, "PUT", f"/{NAME}/k?tagging=", tags).status == 200
    assert ask(place, "HEAD", f"/{NAME}/k").headers["x-amz-tagging-count"] == "1"
    assert ask(place, "DELETE", f"/{NAME}/k").status == 204


def test_larger_bodies_need_the_hash_header(place: RunningServer) -> None:
    body = b"x" * (BODY_MAX_BYTES + 1)
    for sent in (None, iter([body[:70_000], body[70_000:]])):
        reply = ask(place, "PUT", f"/{NAME}/k", body, sent)
        assert (reply.status, reply.code) == (400, "InvalidRequest")
        assert "x-amz-content-sha256" in reply.text("Message")
    assert ask(place, "HEAD", f"/{NAME}/k").status == 404


def test_the_signature_covers_the_body(place: RunningServer) -> None:
    assert ask(place, "PUT", f"/{NAME}/k", b"signed", b"forged").code == "SignatureDoesNotMatch"
    assert ask(place, "PUT", f"/{NAME}/k", b"signed", secret_key="wrong").code == "SignatureDoesNotMatch"
    assert ask(place, "HEAD", f"/{NAME}/k").status == 404


def test_unknown_access_key_is_rejected_before_the_body_is_requested(place: RunningServer) -> None:
    for keys, line in (({}, b"HTTP/1.1 100 "), ({"access_key": "unknown"}, b"HTTP/1.1 403 ")):
        headers = signed(place, "PUT", f"/{NAME}/k", b"body", **keys) | {
            "Content-Length": "4",
            "Expect": "100-continue",
        }
        head = "".join(f"{name}: {value}\r\n" for name, value in headers.items())
        host = "" if "Host" in headers else f"Host: {place.host}:{place.port}\r\n"
        with socket.create_connection((place.host, place.port), timeout=PATIENCE_S) as client:
            client.sendall(f"PUT /{NAME}/k HTTP/1.1\r\n{host}{head}\r\n".encode())
            assert client.recv(len(line), socket.MSG_WAITALL) == line


@pytest.mark.each_path
@pytest.mark.full
def test_requests_signed_by_curl_are_accepted(place: RunningServer, tmp_path: Path) -> None:
    (tmp_path / "file").write_bytes(b"from a file")

    def curl(*arguments: str) -> str:
        signs = ("--aws-sigv4", "aws:amz:us-east-1:s3", "--user", f"{place.access_key}:{place.secret_key}")
        command = [
            require("curl"),
            "--silent",
            "--show-error",
            "--fail",
            "--max-time",
            str(PATIENCE_S),
            *signs,
            *arguments,
        ]
        return subprocess.run(command, check=True, capture_output=True, text=True).stdout

    url = f"{place.endpoint}/{NAME}"
    curl("--request", "PUT", "--data-binary", f"@{tmp_path}/file", f"{url}/k")
    assert curl(f"{url}/k") == "from a file"
    assert "<Key>k</Key>" in curl(f"{url}/")
    curl("--request", "DELETE", f"{url}/k")
    assert "<Key>k</Key>" not in curl(f"{url}/")


# -- limits ------------------------------------------------------------------------------------------------------


class Clock:
    now_s = 0.0

    def __call__(self) -> float:
        return self.now_s


class Sender:
    """A request body that arrives in chunks, each after a given number of seconds."""

    is_chunked = True
    length = None
    is_consumed = awaits_continue = False

    def __init__(self, pieces: Iterator[bytes], clock: Clock, pause_s: float = 0.0) -> None:
        self._pieces, self._clock, self._pause_s = pieces, clock, pause_s

    def receive(self, max_bytes: int) -> bytes:
        self._clock.now_s += self._pause_s
        return next(self._pieces, b"")

    def wait(self) -> bool:
        return True

    def read_into(self, room: memoryview) -> int | None:
        return None


def test_slow_body_times_out() -> None:
    clock = Clock()
    with pytest.raises(RequestTimeout), UnhashedBodies(clock).received(Sender(iter([b"x"] * 100), clock, 1.0)):
        pass
    assert clock.now_s == TIME_MAX_S + 1


def test_total_size_of_buffered_bodies_is_limited() -> None:
    clock = Clock()
    bodies, size_bytes = UnhashedBodies(clock), BODY_MAX_BYTES

    def hold(count: int) -> None:
        with bodies.received(Sender(iter([b"x" * size_bytes]), clock)):
            if count > 1:
                hold(count - 1)

    for _ in range(2):
        hold(BODIES_MAX_BYTES // size_bytes)
        with pytest.raises(SlowDown):
            hold(BODIES_MAX_BYTES // size_bytes + 1)
    with pytest.raises(PayloadHashMissing), bodies.received(Sender(iter([b"x" * size_bytes, b"x"]), clock)):
        pass
