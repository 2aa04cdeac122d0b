"""Checks a master and its workers that are stopped, killed or flooded. tests/limits also times these scenarios."""

from __future__ import annotations

import os
import signal
import socket
from contextlib import ExitStack
from functools import partial
from pathlib import Path

import pytest

from tests.support.process_tree import open_files
from tests.support.waiting import NEVER_S, eventually, wait_until
from tests.system.server.conftest import UNTIMED, AppServer, Timed, begin, state_of
from tests.system.server.wire import Truncated, get


def is_alive(pid: int) -> bool:
    """Return whether the process exists and is not a zombie."""
    return state_of(pid) not in ("", "Z")


def targets(pid: int) -> list[str]:
    """Return the targets of a process's file descriptors."""
    return [target for _, target in open_files(pid)]


def stop_in_flight(server: AppServer, file: Path, until_closed: Timed = UNTIMED, until_ended: Timed = UNTIMED) -> None:
    """Send SIGTERM during requests of all kinds. The slow ones wait until `file` exists."""
    with ExitStack() as opened:
        idle, upload, large, *others = (opened.enter_context(server.wire()) for _ in range(28))
        slow, downloads = others[:20], others[20:]
        idle.send(get("/x"))
        assert idle.answer().status == 200
        begin(upload, "/x", 20).send(b"0123456789")
        begin(large, "/take", 3_000_000).send(bytes(1_000_000))
        for wire in slow:
            begin(wire, f"/slow?until={file}")
        for wire in downloads:
            wire.send(get("/pieces?count=100&size=200000"))
        wait_until(lambda: all(wire.has_input() for wire in downloads), "the downloads to begin")
        with until_ended:
            with until_closed:
                os.kill(server.pid, signal.SIGTERM)
                assert idle.is_closed()
            assert eventually(lambda: refuses_connections(server.port))
            upload.send(b"0123456789")
            large.send(bytes(2_000_000))
            file.touch()
            for wire in (upload, large, *slow):
                answer = wire.answer()
                assert (answer.status, answer.header("connection")) == (200, "close")
            for wire in downloads:
                assert wire.answer().status == 200
            opened.close()
            assert server.wait() == 0, "the end comes with the last answer, not with the deadline"


def interrupt(server: AppServer, pid: int, *, signal_number: int, view: str = "/slow") -> None:
    """Send a signal during a request that would never end, and wait until its connection closes without a response."""
    with server.wire() as wire:
        begin(wire, f"{view}?seconds={NEVER_S}")
        os.kill(pid, signal_number)
        with pytest.raises(Truncated):
            wire.answer()


def refuses_connections(port: int) -> bool:
    with socket.socket() as probe:
        return probe.connect_ex(("127.0.0.1", port)) != 0


def kill_workers(server: AppServer, timed: Timed = UNTIMED) -> None:
    for _ in range(3):
        victim, survivor = server.worker_pids()
        with timed:
            os.kill(victim, signal.SIGKILL)
            _wait_for_the_end(victim)
            for _ in range(5):
                assert server.get("/x").json["pid"] != victim
            assert eventually(partial(_has_workers, server, 2, victim))
        assert is_alive(survivor)


def kill_the_master(server: AppServer) -> None:
    pids = server.worker_pids()
    os.kill(server.pid, signal.SIGKILL)
    server.wait()
    _wait_for_the_end(*pids)
    assert refuses_connections(server.port)


def stand_still(server: AppServer) -> None:
    """Block the only worker's hub, and wait until the master has replaced it."""
    (pid,) = wait_until(server.worker_pids, "a worker")
    with server.wire() as wire:
        wire.send(get(f"/stuck?seconds={NEVER_S}"))
        _wait_for_the_end(pid)
    assert eventually(partial(_has_workers, server, 1, pid))


def _wait_for_the_end(*pids: int) -> None:
    wait_until(lambda: not any(map(is_alive, pids)), "the workers to end")


def _has_workers(server: AppServer, count: int, gone: int) -> bool:
    return len(set(server.worker_pids()) - {gone}) == count


def flood(server: AppServer, timed: Timed = UNTIMED) -> None:
    (pid,) = server.worker_pids()
    with ExitStack() as opened:
        for _ in range(500):
            opened.enter_context(server.wire())
        with timed:
            assert server.get("/x").status == 200
        assert len(targets(pid)) < 200
    assert eventually(lambda: len(targets(pid)) < 30)
    assert server.get("/x").json["pid"] == pid
