"""Bodies received in pool threads behave like those received on the gevent hub: bytes, timeouts and connections."""

from __future__ import annotations

import gc
import itertools
import socket
import weakref
from collections.abc import Iterator
from contextlib import contextmanager

import gevent
import pytest

from bleepstore.auth.parsed_signature import Authenticated
from bleepstore.auth.payload_mode import UNSIGNED
from bleepstore.domain.errors import BadRequest, IncompleteBody, RequestTimeout
from bleepstore.s3.parsing.body import RequestPayload
from bleepstore.s3.request import Headers
from bleepstore.server.http import receiver
from bleepstore.server.http.body import BodyReader as BodyWire
from bleepstore.server.http.limits import WireLimits
from bleepstore.server.http.next_tick import NextTick
from bleepstore.server.http.parser import HeadReader
from bleepstore.server.http.transport import Transport
from tests.support.waiting import NEVER_S, eventually, takes_at_least
from tests.system.server.conftest import SHORT_MS, SHORT_S, AppServer, StartApp, begin
from tests.system.server.http.body_checks import (
    BODY,
    MIB,
    SENT_BEFORE_SILENCE,
    SHORT_STALL,
    ask_during_a_fast_body,
    assert_left_in_the_kernel,
    drip_bodies,
    fall_silent,
    sha256,
    upload_beside_paused_clients,
)
from tests.system.server.wire import get
from tests.unit.auth.examples import OWNER


@pytest.mark.parametrize("room", [1, 4_095, MIB])
@pytest.mark.parametrize("size", [0, 1, 65_537, len(BODY)])
def test_a_body_arrives_whole_off_the_hub(app_server: AppServer, size: int, room: int) -> None:
    body = BODY[: min(size, room * 3_000)]
    answer = app_server.get(f"/take?room={room}", f"Content-Length: {len(body)}", method="PUT", body=body).json
    assert answer["sha256"] == sha256(body)
    assert sum(answer["pieces"]) == len(body)
    assert not answer["on_the_hub"]


def test_a_chunked_body_arrives_whole(app_server: AppServer) -> None:
    chunks = b"".join(b"%x\r\n%b\r\n" % (len(piece), piece) for piece in (BODY[:5], BODY[5:70_000], BODY[70_000:]))
    answer = app_server.get("/take", "Transfer-Encoding: chunked", method="PUT", body=chunks + b"0\r\n\r\n").json
    assert answer["sha256"] == sha256(BODY)


def test_requests_after_a_large_body_are_served(app_server: AppServer) -> None:
    """Requests follow the body both pipelined and after a response. A single byte must wake the server again."""
    put = get("/take", method="PUT", body=BODY)
    with app_server.wire() as wire:
        wire.send(put + get("/y") + put)
        assert wire.answer().json["sha256"] == sha256(BODY)
        assert wire.answer().json["target"] == "/y"
        assert wire.answer().json["sha256"] == sha256(BODY)
        wire.send(get("/z"))
        assert wire.answer().json["target"] == "/z"


def test_request_after_a_partly_read_body_is_served(app_server: AppServer) -> None:
    """The rest of the body has arrived and is discarded. Afterwards a single byte must wake the server again."""
    body = BODY[:100_000]
    with app_server.wire() as wire:
        begin(wire, "/take?enough=1&room=65536", len(body))
        app_server.catch_up()  # the worker now waits for the whole body
        with app_server.paused():
            wire.send(body)
            wire.wait_until_delivered()
        assert sum(wire.answer().json["pieces"]) < len(body)
        wire.send(get("/y"))
        assert wire.answer().json["target"] == "/y"


def test_body_sent_with_pauses_arrives_intact(app_server: AppServer) -> None:
    """Some chunks are too small to wake a thread, and the last bytes arrive on their own."""
    with app_server.wire() as wire:
        wire.send(get("/take", "Content-Length: 400100", method="PUT"))
        for count in (1, 99_999, 300_000, 99, 1):
            wire.send(BODY[:count])
            app_server.catch_up()
        sent = b"".join(BODY[:count] for count in (1, 99_999, 300_000, 99, 1))
        assert wire.answer().json["sha256"] == sha256(sent)


def test_100_continue_is_sent_before_waiting_for_the_body(app_server: AppServer) -> None:
    with app_server.wire() as wire:
        wire.send(get("/take", "Expect: 100-continue", f"Content-Length: {len(BODY)}", method="PUT"))
        assert wire.answer().status == 100
        wire.send(BODY)
        assert wire.answer().json["sha256"] == sha256(BODY)


@pytest.mark.parametrize("sent", [0, 10, 100_000, 2 * MIB])
def test_a_body_that_stops_early_is_incomplete(app_server: AppServer, sent: int) -> None:
    with app_server.wire() as wire:
        wire.send(get("/take", f"Content-Length: {len(BODY)}", method="PUT") + BODY[:sent])
        wire.half_close()
        answer = wire.answer()
        assert (answer.status, answer.code) == (400, "IncompleteBody")


@pytest.mark.full
@pytest.mark.parametrize("sent", SENT_BEFORE_SILENCE)
def test_stalled_body_times_out(shared_app: StartApp, sent: int) -> None:
    server = shared_app(limits=SHORT_STALL)
    with takes_at_least(SHORT_S):
        fall_silent(server, get("/take", f"Content-Length: {len(BODY)}", method="PUT") + BODY[:sent])


@pytest.mark.full
def test_body_below_the_minimum_rate_times_out(shared_app: StartApp) -> None:
    """The client never stalls for long, but stays far below the minimum rate."""
    drip_bodies(shared_app(limits={"body_window_ms": SHORT_MS}), "/take", 1)


@contextmanager
def body_in_process(framing: bytes) -> Iterator[tuple[BodyWire, socket.socket]]:
    """Yield the server's view of a request's body, with the default limits, and the client's socket."""
    limits, (ours, theirs) = WireLimits(), socket.socketpair()
    with ours, theirs:
        ours.setblocking(False)
        head = HeadReader(limits).read(b"PUT /x HTTP/1.1\r\nHost: localhost\r\n" + framing)
        yield BodyWire(Transport(ours, NextTick(gevent.get_hub())), head, limits), theirs


@pytest.mark.parametrize("reader", ["hub", "thread"])
def test_body_times_out_only_when_its_rate_falls_below_the_minimum(
    monkeypatch: pytest.MonkeyPatch, reader: str
) -> None:
    """The server enforces a minimum rate, not a total time. On this fake clock, each wait takes a tenth of a window."""
    monkeypatch.setattr(receiver, "monotonic", itertools.count(0, WireLimits().body_window_ms / 10_000).__next__)
    with body_in_process(b"Content-Length: 1000000") as (wire, client):

        def pass_on(pieces: int, size: int) -> None:
            for _ in range(pieces):
                client.sendall(BODY[:size])
                room = memoryview(bytearray(size + 1))
                received = wire.receive(MIB) if reader == "hub" else wire.wait() and room[: wire.read_into(room)]
                assert received == BODY[:size]

        pass_on(25, 4_000)
        with pytest.raises(RequestTimeout):
            pass_on(25, 2_000)  # below the minimum rate


def test_a_chunked_payload_is_complete_after_the_read_that_reaches_its_end() -> None:
    """A thread whose turn ends with that read does not read again."""
    with body_in_process(b"Transfer-Encoding: chunked") as (wire, client):
        payload = RequestPayload(wire, Authenticated(OWNER, UNSIGNED), Headers([]))
        client.sendall(b"5\r\nhello\r\n0\r\n\r\n")
        assert payload.read_into(memoryview(bytearray(100))) == 5
        assert payload.is_ended
        assert payload.finish() == {}


@pytest.mark.parametrize("sent", [b"5\r\nabcd", b"4\r\nabcd", b"2\r\nab\r\n2\r\ncd\r\n0\r\n"])
def test_a_truncated_chunked_payload_counts_the_bytes_that_arrived_with_the_close(sent: bytes) -> None:
    with body_in_process(b"Transfer-Encoding: chunked") as (wire, client):
        payload = RequestPayload(wire, Authenticated(OWNER, UNSIGNED), Headers([]))
        client.sendall(sent)
        client.shutdown(socket.SHUT_WR)
        room = memoryview(bytearray(100))
        assert payload.read_into(room) == payload.received_bytes == 4
        with pytest.raises(IncompleteBody):
            payload.finish()
        with pytest.raises(IncompleteBody):
            payload.read_into(room)


@pytest.mark.full
def test_clients_that_pause_hold_no_thread(app_server: AppServer) -> None:
    """There are three times as many clients as threads. Each starts its body quickly and then pauses."""
    upload_beside_paused_clients(app_server)


def test_fast_upload_does_not_block_other_requests(app_server: AppServer) -> None:
    """The hub keeps serving requests while a thread receives a body at full speed."""
    ask_during_a_fast_body(app_server)


@pytest.mark.full
def test_data_from_a_slow_client_is_drained_from_the_socket_buffer(app_server: AppServer) -> None:
    assert_left_in_the_kernel(app_server, sent=100_000, left=0)


@pytest.mark.full
def test_data_from_a_fast_client_accumulates_in_the_socket_buffer(start_app: StartApp) -> None:
    assert_left_in_the_kernel(start_app(constants={"http.receiver.FAST_S": NEVER_S}), sent=100_000, left=100_000)


class Memory(bytearray):
    """A bytearray that supports weak references, so that a test can check whether it was freed."""


@pytest.mark.parametrize("length", [b"Content-Length: 10", b"Transfer-Encoding: chunked"])
def test_buffer_of_a_failed_body_is_freed_without_the_cycle_collector(length: bytes) -> None:
    """Each buffer is a megabyte, so memory adds up quickly if only the cycle collector can free it."""
    with body_in_process(length) as (wire, theirs):
        theirs.sendall(b"bad\r\n")
        theirs.shutdown(socket.SHUT_WR)
        memory = Memory(10)
        gone = weakref.ref(memory)
        gc.disable()
        try:
            for _ in range(3):
                with pytest.raises((IncompleteBody, BadRequest)):
                    fail(wire, memory)
            del memory
            assert gone() is None
        finally:
            gc.enable()


def fail(wire: BodyWire, memory: Memory) -> None:
    room = memoryview(memory)
    while wire.read_into(room) is not None or wire.receive(5):
        pass


def test_connection_resets_leak_no_file_descriptors(app_server: AppServer) -> None:
    before, errors = app_server.get("/x").json["fds"], app_server.log().count("Traceback")
    for number in range(40):
        wire = app_server.wire()
        wire.sock.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, b"\1\0\0\0\0\0\0\0")
        wire.send(get("/take", f"Content-Length: {len(BODY)}", method="PUT") + BODY[: number * 40_000])
        wire.close()
    assert eventually(lambda: app_server.get("/x").json["fds"] <= before + 2)
    assert app_server.log().count("Traceback") == errors
