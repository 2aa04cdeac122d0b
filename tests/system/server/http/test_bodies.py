"""Tests for request bodies: lengths, chunked coding, timeouts and 100 Continue (I10; R-08, R-09, R-19).

The server sends 100 Continue only when the application reads the body.
"""

from __future__ import annotations

import contextlib
import hashlib
import random
import socket
import ssl
import struct

import pytest

from tests.support.waiting import eventually, takes_at_least
from tests.system.server.conftest import SHORT_MS, SHORT_S, AppServer, StartApp, begin, connect_with
from tests.system.server.http.body_checks import (
    SHORT_STALL,
    SILENT_BODIES,
    cut_anywhere,
    drip_bodies,
    drip_head,
    fall_silent,
)
from tests.system.server.wire import get

CONTINUE = b"HTTP/1.1 100 Continue\r\n\r\n"


@pytest.mark.parametrize("size", [0, 1, 65_535, 65_536, 65_537, 1 << 20, 5_000_001])
def test_body_with_content_length_arrives_intact(app_server: AppServer, size: int) -> None:
    body = random.Random(size).randbytes(size)
    answer = app_server.get("/x", f"Content-Length: {size}", method="PUT", body=body).json
    assert answer["sha256"] == hashlib.sha256(body).hexdigest()
    assert (answer["length"], answer["is_chunked"]) == (size, False)


@pytest.mark.parametrize("chunk", [1, 7, 1_000, 65_536, 300_000])
def test_a_chunked_body_arrives_whole(app_server: AppServer, chunk: int) -> None:
    body = random.Random(chunk).randbytes(min(300_000, chunk * 3_000))
    parts = [body[at : at + chunk] for at in range(0, len(body), chunk)]
    framed = b"".join(b"%x\r\n%b\r\n" % (len(part), part) for part in parts) + b"0\r\n\r\n"
    with app_server.wire() as wire:
        wire.send(get("/x", "Transfer-Encoding: chunked", method="PUT", body=framed) + get("/behind"))
        answer = wire.answer().json
        assert answer["sha256"] == hashlib.sha256(body).hexdigest()
        assert (answer["length"], answer["is_chunked"]) == (None, True)
        assert wire.answer().json["target"] == "/behind"
    assert len(answer["pieces"]) < 1 + len(body) // 1_000, "small chunks are joined"


def test_chunk_extensions_and_trailers_are_ignored(app_server: AppServer) -> None:
    framed = b'3;a=b;c="d e"\r\nabc\r\n00A \t;x\r\n0123456789\r\n0;last\r\nX-Trailer: y\r\nZ:\r\n\r\n'
    with app_server.wire() as wire:
        wire.send(get("/x", "Transfer-Encoding: Chunked", method="PUT", body=framed) + get("/behind"))
        assert wire.answer().json["sha256"] == hashlib.sha256(b"abc0123456789").hexdigest()
        assert wire.answer().json["target"] == "/behind"


def test_a_put_without_length_or_coding_has_no_body(app_server: AppServer) -> None:
    with app_server.wire() as wire:
        wire.send(get("/x", method="PUT") + get("/behind"))
        answer = wire.answer().json
        assert (answer["length"], answer["is_chunked"], answer["pieces"]) == (None, False, [])
        assert wire.answer().json["target"] == "/behind"


def test_large_bodies_are_read_in_large_chunks(app_server: AppServer) -> None:
    with app_server.wire() as wire:
        begin(wire, "/x", 200_000 + (32 << 20))
        with app_server.paused():
            wire.send(bytes(200_000))
        wire.send(bytes(32 << 20))
        assert max(wire.answer().json["pieces"]) > 65_536


def test_an_application_may_read_wsgi_input(app_server: AppServer) -> None:
    assert app_server.get("/input", method="POST", body=b"one\ntwo\nthree").json == ["one\n", "two\n", "three"]


# -- Expect ------------------------------------------------------------------------------------------------------


def test_100_continue_is_sent_once_on_the_first_read(app_server: AppServer) -> None:
    with app_server.wire() as wire:
        wire.send(get("/x", "Expect: 100-Continue", "Content-Length: 5", method="PUT"))
        assert wire.sock.recv(len(CONTINUE)) == CONTINUE
        wire.send(b"hello")
        assert sum(wire.answer().json["pieces"]) == 5
        wire.send(get("/again"))
        assert wire.answer().status == 200


def test_early_response_skips_100_continue_and_closes_the_connection(app_server: AppServer) -> None:
    with app_server.wire() as wire:
        wire.send(get("/deny", "Expect: 100-continue", "Content-Length: 5000000000", method="PUT"))
        answer = wire.answer()
        assert (answer.status, answer.header("connection")) == (403, "close")
        assert wire.is_closed()


def test_a_client_that_does_not_wait_gets_no_100_continue(app_server: AppServer) -> None:
    answer = app_server.get("/x", "Expect: 100-continue", method="PUT", body=b"hello")
    assert answer.status == 200


@pytest.mark.parametrize("value", ["", "200-ok", "100-continue, x", "banana", "100-continue=1"])
def test_other_expectations_are_ignored(app_server: AppServer, value: str) -> None:
    with app_server.wire() as wire:
        wire.send(get("/x", f"Expect: {value}", "Content-Length: 5", method="PUT"))
        app_server.catch_up()
        wire.send(b"hello")
        assert wire.answer().status == 200


def test_expect_header_is_ignored_for_http_1_0(app_server: AppServer) -> None:
    with app_server.wire() as wire:
        wire.send(
            get("/x", "Expect: 100-continue", "Content-Length: 5", method="PUT").replace(b"HTTP/1.1", b"HTTP/1.0")
        )
        app_server.catch_up()
        wire.send(b"hello")
        assert wire.answer().status == 200


def test_100_continue_is_sent_for_an_empty_body(app_server: AppServer) -> None:
    """If botocore gets a final response instead of 100 Continue, it reuses that status for the next responses."""
    with app_server.wire() as wire:
        for _ in range(2):
            wire.send(get("/x", "Expect: 100-continue", "Content-Length: 0", method="PUT"))
            assert wire.answer().status == 100
            assert wire.answer().status == 200


def test_rejecting_an_empty_body_with_expect_closes_the_connection(app_server: AppServer) -> None:
    with app_server.wire() as wire:
        wire.send(get("/deny", "Expect: 100-continue", "Content-Length: 0", method="PUT"))
        answer = wire.answer()
        assert (answer.status, answer.header("connection")) == (403, "close")
        assert wire.is_closed()


# -- Responses without reading the body --------------------------------------------------------------------------


def test_a_small_unread_body_keeps_the_connection(app_server: AppServer) -> None:
    with app_server.wire() as wire:
        wire.send(get("/deny", method="PUT", body=bytes(10_000)) + get("/x"))
        first, second = wire.answer(), wire.answer()
        assert (first.status, first.header("connection")) == (403, None)
        assert second.json["target"] == "/x"


def test_a_large_unread_body_is_not_drained(app_server: AppServer) -> None:
    """The server responds at once, and closes the connection long before the declared bytes have been sent."""
    with app_server.wire() as wire:
        wire.send(get("/deny", "Content-Length: 5000000000", method="PUT"))
        answer = wire.answer()
        assert (answer.status, answer.header("connection")) == (403, "close")
        sent = 0
        with contextlib.suppress(ConnectionResetError, BrokenPipeError, ssl.SSLEOFError):
            while sent < 1 << 30:
                sent += wire.sock.send(bytes(1 << 16))
        assert sent < 32 << 20


def test_client_that_sends_the_whole_body_first_still_gets_the_early_response(app_server: AppServer) -> None:
    with app_server.wire() as wire:
        wire.send(get("/deny", "Content-Length: 200000", method="PUT"))
        for _ in range(10):
            wire.send(bytes(20_000))
            app_server.catch_up()
        assert wire.answer().status == 403


def test_an_unread_chunked_body_ends_the_connection(app_server: AppServer) -> None:
    with app_server.wire() as wire:
        wire.send(get("/deny", "Transfer-Encoding: chunked", method="PUT", body=b"3\r\nabc\r\n0\r\n\r\n") + get("/x"))
        assert wire.answer().header("connection") == "close"
        assert wire.is_closed()


# -- Clients that disconnect or are too slow ---------------------------------------------------------------------


@pytest.mark.parametrize("framing", ["sized", "chunked"])
def test_body_truncated_at_any_byte_returns_incomplete_body(app_server: AppServer, framing: str) -> None:
    """R-09: a cut at any byte is reported without a timeout. A short body never passes as complete (I10)."""
    cut_anywhere(app_server, framing)


@pytest.mark.full
def test_aborted_transfers_leak_no_file_descriptors(app_server: AppServer) -> None:
    """R-08: 200 uploads and downloads are reset at random bytes, and no file descriptor stays open."""
    before, errors = app_server.get("/x").json["fds"], app_server.log().count("Traceback")
    dice = random.Random(8)
    upload = get("/x", method="PUT", body=bytes(300_000))
    download = get("/pieces?count=40&size=100000")
    for number in range(200):
        wire = app_server.wire()
        wire.sock.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))  # close by reset
        if number % 2:
            wire.send(upload[: dice.randrange(1, len(upload))])
        else:
            wire.send(download)
            wire.sock.recv(dice.randrange(1, 100_000))
        wire.close()
    assert eventually(lambda: app_server.get("/x").json["fds"] <= before + 5)
    assert app_server.log().count("Traceback") == errors


@pytest.mark.parametrize("framing", SILENT_BODIES)
def test_stalled_body_times_out(shared_app: StartApp, framing: str) -> None:
    server = shared_app(limits=SHORT_STALL)
    with takes_at_least(SHORT_S):
        fall_silent(server, get("/x", framing, method="PUT") + b"5\r\nhe")


@pytest.mark.full
def test_200_unfinished_bodies_do_not_block_other_clients(app_server: AppServer, opened: contextlib.ExitStack) -> None:
    """R-19."""
    for _ in range(200):
        begin(opened.enter_context(app_server.wire()), "/x", 1_000_000).send(b"x")
    assert app_server.get("/healthy").status == 200


@pytest.mark.full
def test_200_bodies_below_the_minimum_rate_time_out_while_others_are_served(shared_app: StartApp) -> None:
    """R-19, with a short window instead of 30 seconds. No client stalls, but all are below the minimum rate."""
    server = shared_app(limits={"body_window_ms": SHORT_MS})
    with takes_at_least(SHORT_S):
        drip_bodies(server, "/x", 200)


@pytest.mark.full
def test_a_head_that_is_never_finished_times_out(shared_app: StartApp) -> None:
    """Slowloris: sending an occasional byte does not extend the deadline."""
    server = shared_app(limits={"head_timeout_ms": SHORT_MS})
    with takes_at_least(SHORT_S):
        drip_head(server)


@pytest.mark.full
def test_silent_new_connection_is_closed_without_a_response(shared_app: StartApp) -> None:
    """The timeout for a connection's first request does not apply to later ones."""
    server = shared_app(limits={"head_timeout_ms": SHORT_MS})
    with connect_with(server, get("/x")) as kept:
        assert kept.answer().status == 200
        with takes_at_least(SHORT_S), server.wire() as fresh:
            assert fresh.is_closed()
        kept.send(get("/x"))
        assert kept.answer().status == 200


@pytest.mark.full
def test_idle_connection_is_closed_without_a_response(start_app: StartApp) -> None:
    server = start_app(limits={"idle_timeout_ms": SHORT_MS})
    with server.wire() as kept, takes_at_least(SHORT_S):
        kept.send(get("/x"))
        assert kept.answer().status == 200
        assert kept.is_closed()
