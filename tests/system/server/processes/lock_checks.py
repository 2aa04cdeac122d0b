"""Checks the lock on the data directory with a second server. tests/limits also times this."""

from __future__ import annotations

import os
from pathlib import Path

import pytest

from bleepstore.runtime.data_lock import WAIT_MS, lock_holders
from tests.conftest import StartServer
from tests.support.servers import RunningServer, ServerDied
from tests.support.waiting import takes_at_least
from tests.system.server.conftest import UNTIMED, Timed

LOCAL = ("--metadata.engine", "memory", "--storage.backend", "local")


def lock_of(server: RunningServer) -> Path:
    return server.data_dir / ".lock"


def start_twice(start_server: StartServer, timed: Timed = UNTIMED) -> None:
    first = start_server(*LOCAL)
    with (
        timed,
        takes_at_least(WAIT_MS / 1_000),
        pytest.raises(ServerDied, match=r"cannot start: .* is in use: held by process"),
    ):
        start_server(*LOCAL, data_dir=first.data_dir)
    assert first.client().list_buckets()["Buckets"] == []
    (worker,) = first.worker_pids()
    assert lock_holders(os.stat(lock_of(first)).st_ino) == [worker]


def kill_the_master_alone(server: RunningServer) -> None:
    assert server.process is not None
    server.process.kill()
    server.process.wait()
