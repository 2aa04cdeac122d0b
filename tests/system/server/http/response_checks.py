"""Checks large responses to clients that read slowly or stop reading. tests/limits also times them."""

from __future__ import annotations

import contextlib
import socket
from pathlib import Path

from tests.support.waiting import eventually, let_pass
from tests.system.server.conftest import AppServer
from tests.system.server.wire import get

LARGE_ANSWERS = ["/span?path={file}&length=50000000", "/pieces?count=500&size=100000"]


def large_answer(target: str, directory: Path) -> bytes:
    """Return the request for one of LARGE_ANSWERS."""
    file = directory / "large"
    with open(file, "wb") as sparse:
        sparse.truncate(50_000_000)
    return get(target.format(file=file))


def stop_reading(server: AppServer, request: bytes) -> None:
    """Send a request, and read nothing until the server has aborted the response and closed its descriptors."""
    before, cuts = server.get("/x").json["fds"], server.log().count("TooSlow")
    with server.wire() as wire:
        wire.send(request)
        assert eventually(lambda: server.log().count("TooSlow") > cuts)
        assert eventually(lambda: server.get("/x").json["fds"] <= before)
        received = 0
        with contextlib.suppress(ConnectionResetError):
            while piece := wire.sock.recv(1 << 20):
                received += len(piece)
        assert received < 50_000_000


def read_slowly(server: AppServer, directory: Path, pause_s: float) -> None:
    file = directory / "large"
    file.write_bytes(bytes(8_000_000))
    with server.wire() as wire:
        wire.sock.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 65_536)
        wire.send(get(f"/span?path={file}&length=8000000"))
        received = 0
        while received < 8_000_000:
            piece = wire.sock.recv(1_000_000)
            assert piece
            received += len(piece)
            let_pass(pause_s)
