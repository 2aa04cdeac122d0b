"""The fair write lock between processes."""

from __future__ import annotations

import os
import signal
import subprocess
import sys
import threading
from collections.abc import Iterator
from contextlib import closing, contextmanager
from pathlib import Path

import pytest

from bleepstore.domain.errors import SlowDown
from bleepstore.metadata.sqlite.write_lock import FairWriteLock
from tests import ROOT
from tests.support.file_locks import is_locked
from tests.support.waiting import PATIENCE_S, eventually, takes_at_least, wait_until
from tests.unit.metadata.sqlite.faults import impatient
from tests.unit.metadata.sqlite.scenarios import made_store

STOP_WITH_THE_TURN = """
import os, signal, sys
from bleepstore.metadata.sqlite.write_lock import FairWriteLock
FairWriteLock(sys.argv[1]).enter()
os.kill(os.getpid(), signal.SIGSTOP)
"""


@contextmanager
def stopped_holder(path: str) -> Iterator[subprocess.Popen[bytes]]:
    """Yield a process that is suspended while it holds the write lock. It exits when it is resumed."""
    with subprocess.Popen([sys.executable, "-c", STOP_WITH_THE_TURN, path], cwd=ROOT) as holder:
        try:
            assert os.WIFSTOPPED(os.waitpid(holder.pid, os.WUNTRACED)[1])
            yield holder
        finally:
            holder.kill()


def wait_for_a_waiter(path: str) -> None:
    wait_until(lambda: is_locked(f"{path}.next"), "somebody to wait for the turn")


def enter(write_lock: FairWriteLock, entered: threading.Event) -> None:
    write_lock.enter()
    entered.set()


def test_the_write_lock_is_exclusive(tmp_path: Path) -> None:
    path = str(tmp_path / "db")
    one, two = FairWriteLock(path), FairWriteLock(path)
    one.enter()
    entered = threading.Event()
    waiting = threading.Thread(target=enter, args=(two, entered))
    waiting.start()
    wait_for_a_waiter(path)
    assert not entered.is_set()
    one.leave()
    assert entered.wait(PATIENCE_S)
    waiting.join()
    two.close()
    one.close()


def test_the_write_lock_is_released_when_its_process_dies(tmp_path: Path) -> None:
    path = str(tmp_path / "db")
    mine, got = FairWriteLock(path), threading.Event()
    waiting = threading.Thread(target=enter, args=(mine, got))
    with stopped_holder(path):
        waiting.start()
        wait_for_a_waiter(path)
        assert not got.is_set()
    assert got.wait(PATIENCE_S)
    waiting.join()
    mine.close()


def test_a_waiter_gets_the_write_lock_before_the_holder_can_retake_it(tmp_path: Path) -> None:
    """With a single lock, the releasing process would win it again, and a waiter could miss hundreds of rounds."""
    path = str(tmp_path / "db")

    def take_a_turn(write_lock: FairWriteLock, entered: threading.Event) -> None:
        enter(write_lock, entered)
        write_lock.leave()

    with closing(FairWriteLock(path)) as greedy, closing(FairWriteLock(path)) as other:
        greedy.enter()
        for _ in range(10):
            entered = threading.Event()
            waiting = threading.Thread(target=take_a_turn, args=(other, entered))
            waiting.start()
            wait_for_a_waiter(path)
            greedy.leave()
            greedy.enter()
            assert entered.is_set()
            waiting.join()


def test_child_processes_do_not_inherit_the_write_lock(tmp_path: Path) -> None:
    write_lock = FairWriteLock(str(tmp_path / "db"))
    write_lock.enter()
    command = [sys.executable, "-c", "import sys; print(flush=True); sys.stdin.read()"]
    with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, close_fds=False) as child:
        assert child.stdout is not None
        child.stdout.readline()
        write_lock.is_held = False  # close without unlocking, as a process exit does
        write_lock.close()
        assert not is_locked(str(tmp_path / "db.turn"))


def test_a_stopped_lock_holder_is_reported_by_pid_and_writes_get_slow_down(tmp_path: Path) -> None:
    store = made_store(tmp_path)
    store.open()
    with closing(store), stopped_holder(store.path) as holder:
        with impatient(store, 0.2):
            with takes_at_least(0.2), pytest.raises(SlowDown):
                store.put_note("a", "b", None)
            wait_until(lambda: store.check().detail and store.trouble(), "the writer to report its wait")
            details = store.check().detail, store.trouble()
        for detail in details:
            assert f"held by process {holder.pid} (" in detail
            assert f"which is stopped: continue it (kill -CONT {holder.pid}) or end it" in detail
        os.kill(holder.pid, signal.SIGCONT)
        assert store.put_note("a", "b", None)
        assert eventually(lambda: store.trouble() == "")
