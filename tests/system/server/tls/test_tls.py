"""What is special about TLS: records, handshakes and sessions. Every test that uses `app_server` also runs over TLS."""

from __future__ import annotations

import contextlib
import random
import ssl
from pathlib import Path

import pytest

from bleepstore.runtime import DISK_THREADS
from tests.support.waiting import attempts, eventually, takes_at_least
from tests.system.server.certificates import self_signed
from tests.system.server.conftest import SHORT_MS, SHORT_S, begin, paused
from tests.system.server.http.body_checks import BODY, MIB, sha256, waiting_bytes
from tests.system.server.http.response_checks import stop_reading
from tests.system.server.wire import Wire, get

RECORD = 1 << 14


class Records(Wire):
    """A TLS client that can send any part of a record."""

    def __init__(self, server, receive_buffer=0, *, session=None, context=None):
        super().__init__(server.port, receive_buffer=receive_buffer)
        self._input, self._output = ssl.MemoryBIO(), ssl.MemoryBIO()
        context = context or ssl.create_default_context(cafile=server.certificate)
        self.tls = context.wrap_bio(self._input, self._output, server_hostname="localhost", session=session)
        self._complete(self.tls.do_handshake)
        self.sock.sendall(self._output.read())

    def sealed(self, data):
        self.tls.write(data)
        return self._output.read()

    def send(self, data):
        self.sock.sendall(self.sealed(data))

    def close_notify(self):
        with contextlib.suppress(ssl.SSLWantReadError):
            self.tls.unwrap()
        return self._output.read()

    def _received(self):
        return self._complete(lambda: self.tls.read(RECORD))

    def _complete(self, step):
        while True:
            with contextlib.suppress(ssl.SSLWantReadError):
                return step()
            if self._output.pending:
                self.sock.sendall(self._output.read())
            self._input.write(super()._received())


@pytest.fixture
def server(shared_app, app_certificate):
    return shared_app(certificate=app_certificate)


@pytest.fixture
def impatient_server(shared_app, app_certificate):
    return shared_app(certificate=app_certificate, limits={"head_timeout_ms": SHORT_MS})


@pytest.fixture
def large_file(tmp_path):
    (tmp_path / "file").write_bytes(BODY * 5)
    return get(f"/span?path={tmp_path}/file&length={5 * len(BODY)}")


@pytest.mark.parametrize("target", ["/x?piece=1000", "/take?room=5000", "/take"])
@pytest.mark.parametrize("is_chunked", [False, True])
def test_records_need_not_match_requests_chunks_or_segments(server, target, is_chunked):
    chance, body = random.Random(1), BODY[:200_000]

    def cut(data):
        while data:
            size = chance.choice([1, 2, 7, 1_000, RECORD - 1, RECORD, 50_000])
            yield data[:size]
            data = data[size:]

    put = get(target, method="PUT", body=body)
    if is_chunked:
        framed = b"".join(b"%x\r\n%b\r\n" % (len(each), each) for each in cut(body)) + b"0\r\nA: b\r\n\r\n"
        put = get(target, "Transfer-Encoding: chunked", method="PUT", body=framed)
    with Records(server) as wire, server.wire() as other:
        for segment in cut(b"".join(map(wire.sealed, cut(put + get("/y") + put)))):
            wire.sock.sendall(segment)
            other.send(get("/turn"))  # so that the worker sees the segments one by one
            other.answer()
        assert [wire.answer().json["sha256"] for _ in range(3)] == [sha256(body), sha256(b""), sha256(body)]


def test_the_last_byte_of_a_half_read_record_wakes_the_server(server):
    """OpenSSL holds the rest of the record, so the kernel never has as many bytes as the body lacks."""
    with Records(server) as wire:
        begin(wire, "/take", 4 * RECORD)
        records = wire.sealed(BODY[: 4 * RECORD])
        wire.sock.sendall(records[:-1])
        assert eventually(lambda: waiting_bytes(server.port, wire.sock.getsockname()[1]) == 0)
        wire.sock.sendall(records[-1:])
        assert wire.answer().json["sha256"] == sha256(BODY[: 4 * RECORD])


def test_a_thread_gives_way_after_many_tiny_records(server):
    with Records(server) as wire:
        begin(wire, "/take", 2_500)
        with server.paused():
            wire.sock.sendall(b"".join(wire.sealed(b"x") for _ in range(2_500)))
            wire.wait_until_delivered()
        answer = wire.answer().json
        assert (answer["sha256"], answer["jobs"]) == (sha256(b"x" * 2_500), 2)


def test_a_slow_reader_gets_a_file_intact(server, large_file):
    with server.wire(receive_buffer=32_768) as wire:
        wire.send(large_file + get("/y"))
        server.catch_up()
        assert wire.answer().body == BODY * 5
        assert wire.answer().json["environ"]["wsgi.url_scheme"] == "https"


@pytest.mark.parametrize("target", ["/x", "/take"])
@pytest.mark.parametrize(("missing", "status"), [(0, 200), (1, 400)])
@pytest.mark.parametrize("notifies", [False, True])
def test_a_half_closed_client_gets_its_response(server, target, missing, status, notifies):
    with Records(server) as wire:
        records = wire.sealed(get(target, f"Content-Length: {50_000 + missing}", method="PUT", body=BODY[:50_000]))
        wire.sock.sendall(records + (wire.close_notify() if notifies else b""))
        wire.half_close()
        assert wire.answer().status == status


@pytest.mark.parametrize("target", ["/x", "/take"])
def test_a_damaged_record_ends_the_connection(server, target):
    with Records(server) as wire:
        begin(wire, target, 50_000)
        records = wire.sealed(BODY[:50_000])
        wire.sock.sendall(records[:-1] + bytes([records[-1] ^ 1]))
        with pytest.raises(ssl.SSLError, match="BAD_RECORD_MAC"):
            wire.answer()


@pytest.mark.ci
@pytest.mark.parametrize("kind", ["handshake", "head", "body", "chunk", "reader", "half-closed reader"])
def test_stalled_clients_hold_no_thread(server, opened, large_file, kind):
    """There are more clients than threads, and none of the server's timeouts expires. Senders stop within a record."""
    put = get("/take", method="PUT", body=BODY)
    chunk = get("/take", "Transfer-Encoding: chunked", method="PUT", body=b"%x\r\n" % len(BODY) + BODY[:MIB])
    for _ in range(DISK_THREADS + 2):
        wire = opened.enter_context(Wire(server.port) if kind == "handshake" else Records(server, 4_096))
        if kind == "handshake":
            wire.send(b"\x16\x03\x01")
        elif kind.endswith("reader"):
            wire.send(large_file)
        else:
            wire.sock.sendall(wire.sealed({"head": put[:20], "body": put[:MIB], "chunk": chunk}[kind])[:-1])
        if kind.startswith("half-closed"):
            wire.half_close()
    server.catch_up()
    assert server.ask(put, "PUT").json["sha256"] == sha256(BODY)


@pytest.mark.full
@pytest.mark.parametrize("target", ["/x", "/take"])
def test_a_body_that_never_completes_its_record_times_out(shared_app, app_certificate, target):
    server = shared_app(certificate=app_certificate, limits={"body_stall_ms": SHORT_MS})
    with Records(server) as wire, takes_at_least(SHORT_S):
        begin(wire, target, RECORD)
        for byte, _ in zip(wire.sealed(BODY[:RECORD])[:-1], attempts(), strict=False):
            if wire.has_input():
                break
            wire.sock.sendall(bytes([byte]))
        assert wire.has_input(), "each byte prolonged the deadline"
        assert wire.answer().code == "RequestTimeout"


@pytest.mark.full
def test_a_stalled_reader_is_disconnected(start_app, app_certificate, large_file):
    server = start_app(certificate=app_certificate, limits={"send_stall_ms": SHORT_MS})
    for request in (large_file, get("/pieces?count=100&size=1000000")):
        stop_reading(server, request)


@pytest.mark.ci
@pytest.mark.parametrize("version", [ssl.TLSVersion.TLSv1_2, ssl.TLSVersion.TLSv1_3])
def test_a_session_from_one_worker_is_resumed_by_another(shared_app, app_certificate, version):
    server, session, served = shared_app(certificate=app_certificate, workers=2), None, []
    context = ssl.create_default_context(cafile=app_certificate)
    context.maximum_version = version
    first, second = server.worker_pids()
    for other in (second, first):
        with paused(other), Records(server, session=session, context=context) as wire:
            wire.send(get("/x"))
            served.append((wire.answer().json["pid"], wire.tls.session_reused))
            session = wire.tls.session
    assert served == [(first, False), (second, True)]


@pytest.mark.full
def test_a_handshake_that_fills_the_socket_completes(start_app, tmp_path: Path):
    pem = self_signed(tmp_path)
    text = pem.read_text()
    pem.write_text(text + 200 * text[text.index("-----BEGIN CERTIFICATE") :])
    with start_app(certificate=str(pem)).wire(receive_buffer=1_024) as wire:
        wire.send(get("/x"))
        assert wire.answer().status == 200


def test_plain_http_on_the_tls_port_gets_an_error_that_mentions_https(server):
    with Wire(server.port) as wire:
        wire.send(get("/x"))
        answer = wire.answer()
    assert (answer.status, answer.code) == (400, "BadRequest")
    assert b"HTTPS" in answer.body


@pytest.mark.full
def test_a_handshake_in_single_bytes_times_out(impatient_server):
    """Each byte arrives promptly, but the handshake as a whole takes too long."""
    with Wire(impatient_server.port) as wire, pytest.raises(ConnectionError):
        _drip(wire, b"\x16\x03\x01\x40\x00" + bytes(RECORD))


def _drip(wire, data):
    for byte, _ in zip(data, attempts(), strict=False):
        wire.send(bytes([byte]))


def test_a_broken_handshake_ends_the_connection(server):
    _wait_for_the_end(server, b"\x16\x03\x01\x00\x05hello")


@pytest.mark.full
@pytest.mark.parametrize("opening", [b"\x16", b""])
def test_a_missing_handshake_ends_the_connection(impatient_server, opening):
    _wait_for_the_end(impatient_server, opening)


def _wait_for_the_end(server, opening):
    with Wire(server.port) as wire, contextlib.suppress(ConnectionResetError):
        wire.send(opening)
        while wire.sock.recv(4_096):
            pass  # the server may send a TLS alert
