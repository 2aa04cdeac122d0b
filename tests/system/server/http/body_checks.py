"""Checks request bodies that are cut off, slow or large. tests/limits also times these scenarios."""

from __future__ import annotations

import contextlib
import hashlib
import random
from contextlib import ExitStack
from pathlib import Path

from tests.support.waiting import attempts, eventually
from tests.system.server.conftest import SHORT_MS, UNTIMED, AppServer, Timed, begin, connect_with
from tests.system.server.wire import get

# The large linger limit lets a client that exceeded the stall timeout still send the rest and read the response.
SHORT_STALL = {"body_stall_ms": SHORT_MS, "linger_max_bytes": 1 << 30}
SILENT_BODIES = ["Content-Length: 100", "Transfer-Encoding: chunked"]
MIB = 1 << 20
DISK_THREADS = 16  # bleepstore.runtime.DISK_THREADS
BODY = random.Random(3).randbytes(3 * MIB + 17)
SENT_BEFORE_SILENCE = [0, 10, 100_000, 2 * MIB]


def framings(body: bytes) -> dict[str, bytes]:
    return {
        "sized": get("/x", method="PUT", body=body),
        "chunked": get("/x", "Transfer-Encoding: chunked", method="PUT", body=b"5\r\nhello\r\n3\r\nabc\r\n0\r\nX: y\r\n\r\n"),
    }  # fmt: skip


def cut_anywhere(server: AppServer, framing: str, timed: Timed = UNTIMED) -> None:
    request = framings(b"hello, world")[framing]
    for cut in range(request.index(b"\r\n\r\n") + 4, len(request)):
        with server.wire() as wire, timed:
            wire.send(request[:cut])
            wire.half_close()
            answer = wire.answer()
            assert (answer.status, answer.code) == (400, "IncompleteBody")


def fall_silent(server: AppServer, sent: bytes) -> None:
    """Send the start of a request, and check that it times out."""
    with server.wire() as wire:
        wire.send(sent)
        answer = wire.answer()
        assert (answer.status, answer.code) == (400, "RequestTimeout")
        assert wire.is_closed()


def drip_bodies(server: AppServer, path: str, count: int, timed: Timed = UNTIMED) -> None:
    """Send bodies byte by byte until all have timed out. Another client sends a request after each round."""
    with contextlib.ExitStack() as opened:
        left = [begin(opened.enter_context(server.wire()), path, 1_000_000) for _ in range(count)]
        for _ in attempts(pause_s=0.05):
            for wire in list(left):
                if wire.has_input():
                    assert wire.answer().code == "RequestTimeout"
                    left.remove(wire)
                else:
                    wire.send(b"x")
            with timed:
                assert server.get("/healthy").status == 200
            if not left:
                break
        assert not left


def drip_head(server: AppServer) -> None:
    with connect_with(server, b"GET / HTTP/1.1\r\nX: ") as wire:
        for _ in attempts():
            if wire.has_input():
                break
            wire.send(b"y")
        assert wire.has_input(), "each byte prolonged the deadline"
        answer = wire.answer()
        assert (answer.status, answer.code) == (400, "RequestTimeout")


def sha256(data: bytes) -> str:
    return hashlib.sha256(data).hexdigest()


def upload_beside_paused_clients(server: AppServer, timed: Timed = UNTIMED) -> None:
    put = get("/take", method="PUT", body=BODY)
    with ExitStack() as opened:
        paused = [opened.enter_context(server.wire()) for _ in range(3 * DISK_THREADS)]
        for wire in paused:
            wire.send(put[: 2 * MIB])
        for _ in range(5):
            with timed:
                assert server.ask(put, "PUT").json["sha256"] == sha256(BODY)
        for wire in paused:
            wire.send(put[2 * MIB :])
        assert {wire.answer().json["sha256"] for wire in paused} == {sha256(BODY)}


def ask_during_a_fast_body(server: AppServer, timed: Timed = UNTIMED) -> None:
    with server.wire() as wire:
        wire.send(get("/take", f"Content-Length: {64 * MIB}", method="PUT"))
        for _ in range(64):
            wire.send(BODY[:MIB])
            with timed:
                assert server.get("/y").status == 200
        assert sum(wire.answer().json["pieces"]) == 64 * MIB


def assert_left_in_the_kernel(server: AppServer, sent: int, left: int) -> None:
    with server.wire() as wire:
        begin(wire, "/take", len(BODY))
        server.catch_up()  # the worker now waits for more than will be sent
        wire.send(BODY[:sent])
        wire.wait_until_delivered()
        server.catch_up()
        assert eventually(lambda: waiting_bytes(server.port, wire.sock.getsockname()[1]) == left)
        wire.send(BODY[sent:])
        assert wire.answer().json["sha256"] == sha256(BODY)


def waiting_bytes(port: int, peer_port: int) -> int | None:
    """Return the number of unread bytes on the server's end of a connection.

    Return None if the line was missed because the kernel's table changed during the read.
    """
    for line in Path("/proc/net/tcp").read_text().splitlines()[1:]:
        _, local, remote, _, queues, *_ = line.split()
        if (int(local[-4:], 16), int(remote[-4:], 16)) == (port, peer_port):
            return int(queues.split(":")[1], 16)
    return None
