"""Fixtures that run the test WSGI application under BleepStore's worker, with the limits that each test needs.

No timeout of these servers ever expires unless a test shortens it.
"""

from __future__ import annotations

import json
import os
import signal
import ssl
import sys
from collections.abc import Callable, Iterator
from contextlib import AbstractContextManager, ExitStack, contextmanager, nullcontext
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

import pytest

from tests.support.servers import RunningServer
from tests.support.waiting import NEVER_S, PATIENCE_S, wait_until
from tests.system.server.application import READY
from tests.system.server.certificates import self_signed
from tests.system.server.wire import Wire, get

DEADLINES = (
    "head_timeout_ms", "idle_timeout_ms", "body_stall_ms", "body_window_ms", "send_stall_ms", "linger_timeout_ms",
    "fresh_grace_ms", "evictable_after_ms",
)  # fmt: skip
SHORT_MS = 200  # for the one timeout that a test waits for
SHORT_S = SHORT_MS / 1_000

# A scenario wraps a step in this context manager, so that a benchmark in tests/limits can pass in a stopwatch.
Timed = AbstractContextManager[object]
UNTIMED: Timed = nullcontext()


@dataclass
class AppServer(RunningServer):
    """A master and workers that serve tests/system/server/application.py.

    `limits` are fields of WireLimits, and `settings` are Gunicorn settings. `constants` override module constants in
    bleepstore.server, for example {"worker.HEARTBEAT_S": 5}. The application stores nothing, so `data_dir` only
    determines where the log is written.
    """

    shutdown_timeout_s: int = NEVER_S
    certificate: str = ""
    shared: bool = True
    limits: dict[str, int] = field(default_factory=dict)
    settings: dict[str, Any] = field(default_factory=dict)
    constants: dict[str, float] = field(default_factory=dict)
    descriptors: int = 0

    def command(self) -> list[str]:
        options = {
            "port": self.port, "workers": self.workers, "shutdown_timeout_s": self.shutdown_timeout_s,
            "certificate": self.certificate, "shared": self.shared, "constants": self.constants,
            "limits": dict.fromkeys(DEADLINES, NEVER_S * 1_000) | self.limits, "settings": {"timeout": NEVER_S} | self.settings,
        }  # fmt: skip
        command = [sys.executable, "-m", "tests.system.server.application", json.dumps(options)]
        if self.descriptors:
            command = ["sh", "-c", f'ulimit -n {self.descriptors}; exec "$@"', "sh", *command]
        return command

    def environment(self) -> dict[str, str]:
        return dict(os.environ)

    def is_ready(self) -> bool:
        """Check the log for readiness, because a probe would open a connection that the test does not expect."""
        return self.log().count(READY) >= (self.workers if self.shared else 1)

    def ask(self, data: bytes, method: str = "GET") -> Any:
        with self.wire() as wire:
            wire.send(data)
            return wire.answer(method)

    def get(self, path: str, *headers: str, **options: Any) -> Any:
        return self.ask(get(path, *headers, **options), options.get("method", "GET"))

    def wire(self, receive_buffer: int = 0) -> Wire:
        tls = ssl.create_default_context(cafile=self.certificate) if self.certificate else None
        return Wire(self.port, tls, receive_buffer)

    def catch_up(self) -> None:
        """Wait until the only worker has seen everything sent so far. Two responses take two event loop iterations."""
        with self.wire() as wire:
            for _ in range(2):
                wire.send(get("/turn"))
                wire.answer()

    def paused(self) -> AbstractContextManager[None]:
        """Pause the only worker during the block. On resuming, it finds everything that was sent meanwhile at once."""
        (pid,) = self.worker_pids()
        return paused(pid)

    def wait(self) -> int:
        """Wait for the master to exit, and return its exit code."""
        assert self.process is not None
        return self.process.wait(PATIENCE_S)


StartApp = Callable[..., AppServer]


def state_of(pid: int) -> str:
    """Return the kernel's state letter for a process: "T" if it is stopped, "Z" for a zombie, "" if it is gone."""
    try:
        return Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()[0]
    except OSError:
        return ""


@contextmanager
def paused(*pids: int) -> Iterator[None]:
    """Pause these processes with SIGSTOP during the block."""
    try:
        for pid in pids:
            os.kill(pid, signal.SIGSTOP)
        wait_until(lambda: all(state_of(pid) == "T" for pid in pids), "the processes to stop")
        yield
    finally:
        for pid in pids:
            os.kill(pid, signal.SIGCONT)


def connect_with(server: RunningServer, sent: bytes) -> Wire:
    """Open a connection whose first bytes arrive before a worker accepts it, so that it cannot time out as silent."""
    with paused(*server.worker_pids()):
        wire = Wire(server.port)
        wire.send(sent)
    return wire


def announced(target: str, length: int = 0) -> bytes:
    """Return a request head that gets 100 Continue as soon as the application starts to handle it."""
    return get(target, "Expect: 100-continue", f"Content-Length: {length}", method="PUT")


def begin(wire: Wire, target: str, length: int = 0) -> Wire:
    """Send a request head, wait until the application starts to handle it, and return the connection."""
    wire.send(announced(target, length))
    assert wire.answer().status == 100
    return wire


@pytest.fixture
def start_app(tmp_path: Path) -> Iterator[StartApp]:
    """Yield a function that starts servers for this test alone. All are killed when the test ends."""
    running: list[AppServer] = []

    def start(**fields: Any) -> AppServer:
        running.append(AppServer(tmp_path / f"server{len(running)}", **fields))
        return running[-1].start()

    yield start
    for each in running:
        each.kill9()


@pytest.fixture(scope="session")
def shared_app(tmp_path_factory: pytest.TempPathFactory) -> Iterator[StartApp]:
    """Yield a function like `start_app`, but tests with the same arguments share a server and must not stop it."""
    running: dict[str, AppServer] = {}

    def share(**fields: Any) -> AppServer:
        configuration = json.dumps(fields, sort_keys=True)
        if configuration not in running:
            server = AppServer(tmp_path_factory.mktemp("app") / "server", **fields)
            stack.callback(server.kill9)
            running[configuration] = server.start()
        return running[configuration]

    with ExitStack() as stack:
        yield share


@pytest.fixture(scope="session")
def app_certificate(tmp_path_factory: pytest.TempPathFactory) -> str:
    return str(self_signed(tmp_path_factory.mktemp("tls")))


@pytest.fixture(params=["plain", pytest.param("tls", marks=pytest.mark.ci)])
def app_server(request: pytest.FixtureRequest, shared_app: StartApp, app_certificate: str) -> AppServer:
    """A shared server with one worker, without TLS and with it."""
    return shared_app(certificate=app_certificate) if request.param == "tls" else shared_app()


@pytest.fixture
def opened() -> Iterator[ExitStack]:
    """Yield an ExitStack that closes connections when the test ends: `opened.enter_context(server.wire())`."""
    with ExitStack() as stack:
        yield stack
