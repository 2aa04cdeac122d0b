"""Tests for the HTTP layer over TLS: bodies, files, timeouts and handshakes."""

from __future__ import annotations

import contextlib
import hashlib
import random
import ssl
from collections.abc import Iterator
from pathlib import Path

import pytest

from tests.server.certificates import self_signed
from tests.server.conftest import SHORT_MS, SHORT_S, AppServer, StartApp, begin
from tests.server.wire import Truncated, Wire, get
from tests.support.waiting import attempts, takes_at_least


@pytest.fixture(scope="module")
def certificate(tmp_path_factory: pytest.TempPathFactory) -> str:
    return str(self_signed(tmp_path_factory.mktemp("tls")))


@pytest.fixture
def secure_server(shared_app: StartApp, certificate: str) -> AppServer:
    return shared_app(certificate=certificate)


@pytest.fixture
def impatient_server(shared_app: StartApp, certificate: str) -> AppServer:
    """A server with a short handshake timeout."""
    return shared_app(certificate=certificate, limits={"head_timeout_ms": SHORT_MS})


def connect(server: AppServer) -> Wire:
    return Wire(server.port, ssl.create_default_context(cafile=server.certificate))


@pytest.fixture
def secure_wire(secure_server: AppServer) -> Iterator[Wire]:
    with connect(secure_server) as wire:
        yield wire


def test_request_bodies_and_pipelining_work_over_tls(secure_wire: Wire) -> None:
    body = random.Random(1).randbytes(3_000_000)
    secure_wire.send(get("/x", method="PUT", body=body) + get("/y"))
    answer = secure_wire.answer().json
    assert answer["sha256"] == hashlib.sha256(body).hexdigest()
    assert answer["environ"]["wsgi.url_scheme"] == "https"
    assert secure_wire.answer().json["target"] == "/y"


def test_pool_threads_receive_a_tls_body_in_large_chunks(secure_server: AppServer, secure_wire: Wire) -> None:
    """TLS records that have already arrived are read several at a time."""
    body = random.Random(3).randbytes(3_000_017)
    begin(secure_wire, "/take", len(body))
    with secure_server.paused():
        secure_wire.send(body[:200_000])
    secure_wire.send(body[200_000:] + get("/y"))
    answer = secure_wire.answer().json
    assert answer["sha256"] == hashlib.sha256(body).hexdigest()
    assert max(answer["pieces"]) > 1 << 16
    assert secure_wire.answer().json["target"] == "/y"


def test_files_arrive_intact_and_failing_bodies_are_truncated_over_tls(secure_wire: Wire, tmp_path: Path) -> None:
    content = random.Random(2).randbytes(4_000_000)
    (tmp_path / "file").write_bytes(content)
    secure_wire.send(get(f"/span?path={tmp_path}/file&offset=7&length=3999000"))
    assert secure_wire.answer().body == content[7:3_999_007]
    secure_wire.send(get("/pieces?count=9&size=100000&fail=5"))
    with pytest.raises((Truncated, ssl.SSLEOFError)):
        secure_wire.answer()


def test_100_continue_and_early_responses_work_over_tls(secure_wire: Wire) -> None:
    secure_wire.send(get("/x", "Expect: 100-continue", "Content-Length: 5", method="PUT"))
    assert secure_wire.answer().status == 100
    secure_wire.send(b"hello")
    assert secure_wire.answer().status == 200
    secure_wire.send(get("/deny", "Content-Length: 5000000", method="PUT"))
    assert secure_wire.answer().header("connection") == "close"


@pytest.mark.full
def test_stalled_body_times_out(start_app: StartApp, certificate: str) -> None:
    server = start_app(certificate=certificate, limits={"body_stall_ms": SHORT_MS})
    with connect(server) as wire, takes_at_least(SHORT_S):
        wire.send(get("/x", "Content-Length: 5", method="PUT") + b"he")
        assert wire.answer().code == "RequestTimeout"


def test_plain_http_on_the_tls_port_gets_an_error_that_mentions_https(secure_server: AppServer) -> None:
    answer = secure_server.get("/x")
    assert (answer.status, answer.code) == (400, "BadRequest")
    assert b"HTTPS" in answer.body


@pytest.mark.full
def test_a_handshake_in_single_bytes_times_out(impatient_server: AppServer) -> None:
    """Each byte arrives promptly, but the handshake as a whole takes too long."""
    with impatient_server.wire() as wire, pytest.raises(ConnectionError):
        _drip(wire, b"\x16\x03\x01\x40\x00" + bytes(1 << 14))


def _drip(wire: Wire, data: bytes) -> None:
    for byte, _ in zip(data, attempts(), strict=False):
        wire.send(bytes([byte]))


def test_a_broken_handshake_ends_the_connection(secure_server: AppServer) -> None:
    _wait_for_the_end(secure_server, b"\x16\x03\x01\x00\x05hello")


@pytest.mark.full
@pytest.mark.parametrize("opening", [b"\x16", b""])
def test_a_missing_handshake_ends_the_connection(impatient_server: AppServer, opening: bytes) -> None:
    _wait_for_the_end(impatient_server, opening)


def _wait_for_the_end(server: AppServer, opening: bytes) -> None:
    with server.wire() as wire, contextlib.suppress(ConnectionResetError):
        wire.send(opening)
        while wire.sock.recv(4_096):
            pass  # the server may send a TLS alert
