"""Tests for the data directory lock: shared by workers, exclusive for recovery, and denied to a second server."""

from __future__ import annotations

import itertools
import os
import signal
import subprocess
import sys
from collections.abc import Iterator
from itertools import chain, repeat
from pathlib import Path
from types import SimpleNamespace
from typing import Any

import pytest

from bleepstore.runtime.data_lock import DataLock, DataLocked, lock_holders
from tests import ROOT
from tests.conftest import StartServer
from tests.support import engines
from tests.support.servers import ServerDied
from tests.support.waiting import NEVER_S, PATIENCE_S, eventually, wait_until
from tests.system.server.processes.lock_checks import LOCAL, kill_the_master_alone, lock_of, start_twice


@pytest.fixture
def claimed(tmp_path: Path) -> Path:
    """Return a directory that server "a1" has recovered."""
    with DataLock(tmp_path).exclusive() as lock:
        lock.claim("a1", 4242)
    return tmp_path


def ticking() -> Iterator[float]:
    """Return a fake clock that advances two seconds on every reading, so that no test really waits."""
    return itertools.count(0.0, 2.0)


def test_workers_of_one_server_share_the_lock(claimed: Path) -> None:
    first, second = DataLock(claimed), DataLock(claimed)
    first.share("a1")
    second.share("a1")
    assert lock_holders(os.stat(claimed / ".lock").st_ino) == [os.getpid()]
    first.release()
    second.release()


def test_worker_of_another_server_is_denied_the_lock(claimed: Path) -> None:
    with pytest.raises(DataLocked, match="belongs to another server.*process 4242"):
        DataLock(claimed).share("b2")


def test_tool_can_share_the_lock_with_any_server(claimed: Path) -> None:
    lock = DataLock(claimed)
    lock.share(None)
    lock.release()


def test_recovery_fails_and_names_the_worker_that_holds_the_lock(claimed: Path) -> None:
    worker = DataLock(claimed)
    worker.share("a1")
    clock = ticking()
    with pytest.raises(DataLocked) as refusal, DataLock(claimed, clock.__next__).exclusive():
        pytest.fail("two had it at once")
    assert f"held by process {os.getpid()}" in str(refusal.value)
    assert "master is process 4242" in str(refusal.value)
    worker.release()


def test_recovery_waits_for_an_orphaned_worker_to_release_the_lock(claimed: Path) -> None:
    orphan = DataLock(claimed)
    orphan.share("a1")

    def clock() -> Iterator[float]:
        yield from (0.0, 1.0, 2.0)  # read once for the deadline, and after each failed attempt
        orphan.release()
        yield 3.0

    looks = clock()
    with DataLock(claimed, looks.__next__).exclusive() as lock:
        lock.claim("b2", 1)
    assert next(looks, None) is None, "it had the lock before the orphan released it"
    with pytest.raises(DataLocked):
        DataLock(claimed).share("a1")


def test_a_lock_ends_with_its_process_and_is_not_inherited(claimed: Path) -> None:
    code = (
        "import subprocess, sys; from bleepstore.runtime.data_lock import DataLock\n"
        f"DataLock({str(claimed)!r}).share('a1')\n"
        f"subprocess.Popen(['sleep', '{NEVER_S}'], close_fds=False); print('held', flush=True); sys.stdin.read()\n"
    )
    holder = subprocess.Popen(
        [sys.executable, "-c", code], cwd=ROOT, stdin=subprocess.PIPE, stdout=subprocess.PIPE, start_new_session=True
    )
    with holder:
        try:
            assert holder.stdout is not None
            assert holder.stdout.readline() == b"held\n"
            assert lock_holders(os.stat(claimed / ".lock").st_ino) == [holder.pid]
            holder.kill()
            holder.wait()
            with DataLock(claimed).exclusive(wait_ms=int(PATIENCE_S * 1_000)):
                os.killpg(holder.pid, 0)  # its child is still alive, but does not hold the lock
        finally:
            os.killpg(holder.pid, signal.SIGKILL)


def test_lock_holders_are_parsed_from_the_kernel_lock_table(tmp_path: Path) -> None:
    table = tmp_path / "locks"
    table.write_text(
        "1: POSIX  ADVISORY  WRITE 11 fe:01:77 0 EOF\n"
        "2: FLOCK  ADVISORY  READ  22 fe:01:77 0 EOF\n"
        "2: -> FLOCK  ADVISORY  WRITE 33 fe:01:77 0 EOF\n"
        "3: FLOCK  ADVISORY  READ  44 fe:01:777 0 EOF\n"
        "4: FLOCK  ADVISORY  READ  -1 fe:01:77 0 EOF\n"
    )
    assert lock_holders(77, table) == [22]
    assert lock_holders(77, tmp_path / "absent") == []


def test_a_holder_is_found_although_the_kernel_skipped_its_line_once() -> None:
    readings = chain([""], repeat("1: FLOCK  ADVISORY  WRITE 22 fe:01:77 0 EOF\n"))
    table: Any = SimpleNamespace(read_text=lambda encoding: next(readings))
    assert lock_holders(77, table) == [22]


# -- The real server ---------------------------------------------------------------------------------------------


@pytest.mark.ci
def test_second_server_on_the_same_data_fails_and_reports_the_lock_holder(start_server: StartServer) -> None:
    start_twice(start_server)


@pytest.mark.full
def test_second_server_over_a_database_is_told_which_directory_it_may_share(
    start_server: StartServer, tmp_path: Path
) -> None:
    with engines.running("redis", tmp_path) as environ:
        first = start_server(environ=dict(environ))
        with pytest.raises(ServerDied, match=r"is in use: .* may share storage\.local\.root_dir, but not"):
            start_server(environ=dict(environ), data_dir=first.data_dir)
        first.kill9()


@pytest.mark.ci
def test_a_restart_after_kill_9_gets_the_lock(start_server: StartServer) -> None:
    server = start_server(*LOCAL)
    kill_the_master_alone(server)
    wait_until(lambda: not lock_holders(os.stat(lock_of(server)).st_ino), "the worker to end by itself")
    assert server.start().client().list_buckets()["Buckets"] == []


@pytest.mark.full
def test_replacement_of_a_killed_worker_serves_requests(start_server: StartServer) -> None:
    server = start_server(*LOCAL)
    (worker,) = server.worker_pids()
    os.kill(worker, signal.SIGKILL)
    assert eventually(lambda: server.worker_pids() not in ([], [worker]))
    assert server.client().list_buckets()["Buckets"] == []
