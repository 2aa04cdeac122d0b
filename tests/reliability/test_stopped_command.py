"""Ctrl-Z on a command that works beside a server: the server's writes do not wait for it."""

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
from tests.reliability.instrumented import INSTRUMENTED, paused_at, resume, wait_for_pause
from tests.reliability.test_move_bucket import COPY_BLOB
from tests.support.file_locks import is_locked
from tests.support.waiting import PATIENCE_S, let_pass

TURN_S = 1.0  # for which the turn goes on after the signal: a process that stopped at once would still have it
STOPS, OBJECTS_BETWEEN = 12, 30

Around = Callable[[], AbstractContextManager[object]]

# Takes the turn to write, gives it up after a line of input, and goes on after another.
COMMAND = f"""
import sys, time
from bleepstore.cli.suspend import deferring_suspend
from bleepstore.metadata.sqlite.store import SqliteStore

store = SqliteStore(sys.argv[1], reserve_bytes=0)
store.open()
with stopping_aside(store):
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
    # A group of its own: where nobody could wake a group up again, as in a service, the kernel does not stop it.
    with subprocess.Popen(
        [sys.executable, *arguments], env=environ, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True, process_group=0
    ) as process:  # fmt: skip
        try:
            yield process
        finally:
            process.kill()


def is_free_when_stopped(program: str, path: Path, stopping: Around = nullcontext) -> bool:
    """Whether others may write after a process was told to stop in the middle of its turn."""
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
        assert process.stdout.readline() == "in its turn\n"  # it goes on
        return all(free)


def _wait_until_stopped(process: subprocess.Popen[str]) -> None:
    _, status = os.waitpid(process.pid, os.WUNTRACED)
    assert os.WIFSTOPPED(status)


def test_a_command_stops_when_its_turn_to_write_is_over(tmp_path: Path) -> None:
    assert is_free_when_stopped(COMMAND, tmp_path / "metadata.db")


def test_without_the_deferral_it_would_block_everybody(tmp_path: Path) -> None:
    program = COMMAND.replace("with stopping_aside(store):", "if True:")
    assert not is_free_when_stopped(program, tmp_path / "metadata.db")


def test_a_move_that_is_stopped_at_any_moment_keeps_no_write_waiting(start_server: StartServer, tmp_path: Path) -> None:
    write_beside_a_stopped_move(start_server, tmp_path)


def write_beside_a_stopped_move(start_server: StartServer, tmp_path: Path, writing: Around = nullcontext) -> None:
    """Stop a move STOPS times, and write each time. Its pauses keep it from ending before the last stop."""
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
            let_pass(0.003 * number)  # another moment each time
            process.send_signal(signal.SIGTSTP)
            _wait_until_stopped(process)
            with writing():
                client.put_object(Bucket="bucket", Key="beside", Body=b"written")
            process.send_signal(signal.SIGCONT)
        wait_for_pause(process)
        resume(process)
        assert process.wait(PATIENCE_S) == 0
