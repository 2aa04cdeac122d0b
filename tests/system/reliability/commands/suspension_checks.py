"""Suspends commands as Ctrl-Z does, and checks that others can still write. tests/limits times the writes."""

from __future__ import annotations

import os
import signal
import subprocess
import sys
from collections.abc import Callable, Iterator
from contextlib import AbstractContextManager, contextmanager, nullcontext
from pathlib import Path

from bleepstore.metadata.sqlite.store import SqliteStore
from tests.conftest import StartServer
from tests.support.file_locks import is_locked
from tests.support.waiting import PATIENCE_S, let_pass
from tests.system.reliability.commands.moving import COPY_BLOB
from tests.system.reliability.instrumented import INSTRUMENTED, paused_at, resume, wait_for_pause

# How long the write lock is held after the signal. A process that stopped immediately would still hold it.
TURN_S = 1.0
STOPS, OBJECTS_BETWEEN = 12, 30
Around = Callable[[], AbstractContextManager[object]]
# A program that takes the write lock, releases it after one line of input, and takes it again after another.
COMMAND = f"""
import sys, time
from bleepstore.bootstrap.suspend import deferring_suspend
from bleepstore.metadata.sqlite.store import SqliteStore

store = SqliteStore(sys.argv[1], reserve_bytes=0)
store.open()
with deferring_suspend(store):
    write_lock = store._write_lock
    write_lock.enter()
    print("in its turn", flush=True)
    sys.stdin.readline()
    time.sleep({TURN_S})
    write_lock.leave()
    sys.stdin.readline()
    write_lock.enter()
    print("in its turn", flush=True)
"""


@contextmanager
def running(*arguments: str, environ: dict[str, str] | None = None) -> Iterator[subprocess.Popen[str]]:
    # Use a new process group. The kernel does not stop a group that nobody could resume, as is the case in a service.
    with subprocess.Popen(
        [sys.executable, *arguments], env=environ, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True, process_group=0
    ) as process:  # fmt: skip
        try:
            yield process
        finally:
            process.kill()


def is_free_when_stopped(program: str, path: Path, stopping: Around = nullcontext) -> bool:
    """Return whether the write lock is free after a process was suspended while holding it."""
    store = SqliteStore(str(path), reserve_bytes=0)
    store.migrate()
    with running("-c", program, str(path)) as process:
        assert process.stdout is not None
        assert process.stdout.readline() == "in its turn\n"
        with stopping():
            process.send_signal(signal.SIGTSTP)
            resume(process)
            _wait_until_stopped(process)
        free = [not is_locked(f"{path}.{name}") for name in ("next", "turn")]
        process.send_signal(signal.SIGCONT)
        resume(process)
        assert process.stdout.readline() == "in its turn\n"  # the process has resumed
        return all(free)


def _wait_until_stopped(process: subprocess.Popen[str]) -> None:
    _, status = os.waitpid(process.pid, os.WUNTRACED)
    assert os.WIFSTOPPED(status)


def write_beside_a_stopped_move(start_server: StartServer, tmp_path: Path, writing: Around = nullcontext) -> None:
    """Suspend `move-bucket` STOPS times, and write to the server each time.

    Injected pauses keep the command from finishing before the last suspension.
    """
    cold = tmp_path / "cold"
    config = tmp_path / "b.yaml"
    config.write_text(f"storage: {{backends: {{cold: {{backend: local, local: {{root_dir: {cold}}}}}}}}}\n")
    server = start_server("--config", str(config))
    client = server.client()
    client.create_bucket(Bucket="bucket")
    pauses = range(1, (STOPS + 1) * OBJECTS_BETWEEN, OBJECTS_BETWEEN)
    for number in range(pauses[-1]):
        client.put_object(Bucket="bucket", Key=f"k{number:03}", Body=os.urandom(70_000))
    arguments = ["move-bucket", "--data-dir", str(server.data_dir), "--config", str(config), "bucket", "cold"]
    with running(
        "-m", INSTRUMENTED, *arguments, environ=server.environment() | paused_at(COPY_BLOB, pauses)
    ) as process:
        for number in range(STOPS):
            wait_for_pause(process)
            resume(process)
            let_pass(0.003 * number)  # vary the timing
            process.send_signal(signal.SIGTSTP)
            _wait_until_stopped(process)
            with writing():
                client.put_object(Bucket="bucket", Key="beside", Body=b"written")
            process.send_signal(signal.SIGCONT)
        wait_for_pause(process)
        resume(process)
        assert process.wait(PATIENCE_S) == 0
