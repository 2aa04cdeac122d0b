"""Runs the real server as a separate process, for tests that use it over HTTP."""

from __future__ import annotations

import contextlib
import hashlib
import http.client
import os
import signal
import socket
import subprocess
import sys
import threading
import time
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, field
from functools import cache
from pathlib import Path
from typing import Any

from tests import ROOT
from tests.support.guard import long_timeouts
from tests.support.log_scan import leaks, secrets_in
from tests.support.nowhere import NO_IDENTITY, NO_WAY_OUT
from tests.support.ports import free_port
from tests.support.waiting import PATIENCE_S, attempts

GUARD = ROOT / "tests/support/guard"
STOP_TIMEOUT_S = 30 + PATIENCE_S  # a stopping server gives its requests 30 s to finish
# The client's read timeout when the metadata is in a database, where an archive takes a thousand commits.
ENGINE_TIMEOUT_S = 280.0
ACCESS_KEY = "test-access-key"
SECRET_KEY = "test-secret-key-0123456789"
# The only variables that a server inherits from the test environment. Groups use the settings among them to run a
# whole suite without the fast path, with hooks, or with the trash.
PASSED_ON = (
    "PATH",
    "HOME",
    "LANG",
    "TMPDIR",
    "PYTHONHASHSEED",
    long_timeouts.VARIABLE,
    "BLEEPSTORE_SERVER_SHORT_WAY",
    "BLEEPSTORE_SERVER_EXTENSION",
    "BLEEPSTORE_TRASH_KEEP",
)
STORAGE_PREFIX = "BLEEPSTORE_STORAGE_"
METADATA_PREFIX = "BLEEPSTORE_METADATA_"
EMBEDDED_ENGINES = ("local", "memory", "rocksdb")  # only one process can use these
# Variables that differ for each server, as functions of the server's name (see tests/support/engines.py).
OWN: dict[str, Callable[[str], str]] = {}
# Disables the failure rate limit, because signature tests send more bad signatures per minute than any real client.
ANY_FAILURES = {"BLEEPSTORE_SERVER_LIMITS_ADDRESS_FAILURES_PER_MIN": "0"}


class ServerDied(AssertionError):
    """The server exited or never responded. The message ends with the server's log."""


def with_own_place(chosen: Mapping[str, str], name: str) -> dict[str, str]:
    """Return the variables that select a backend or an engine, with a separate namespace for the server `name`."""
    own = {each: f"{name}/" for each in chosen if each.endswith("_PREFIX")}
    return {**chosen, **own, **{each: place(name) for each, place in OWN.items()}}


@dataclass
class RunningServer:
    """A master process and its workers. The extra flags in `args` and variables in `environ` survive a restart."""

    data_dir: Path
    args: Sequence[str] = ()
    environ: Mapping[str, str] = field(default_factory=dict)
    workers: int = 1
    port: int = field(default_factory=free_port)
    host: str = "127.0.0.1"
    access_key: str = ACCESS_KEY
    secret_key: str = SECRET_KEY
    scheme: str = "http"
    module: str = "bleepstore"  # the module to run; a mutant's module accepts the same command line
    cwd: Path = ROOT
    process: subprocess.Popen[bytes] | None = None
    scanned_bytes: int = 0  # how much of the log has been scanned for secrets
    started_s: float = 0.0  # seconds from the start of the process to its first response

    def __post_init__(self) -> None:
        storage, metadata = os.environ.get(f"{STORAGE_PREFIX}BACKEND"), os.environ.get(f"{METADATA_PREFIX}ENGINE")
        if storage == "memory" or metadata in EMBEDDED_ENGINES:
            self.workers = 1  # these support only one worker

    @property
    def endpoint(self) -> str:
        return f"{self.scheme}://{self.host}:{self.port}"

    @property
    def log_path(self) -> Path:
        return self.data_dir.parent / f"{self.data_dir.name}.log"

    @property
    def pid(self) -> int:
        """The process id of the master."""
        assert self.process is not None, "not started"
        return self.process.pid

    def command(self) -> list[str]:
        return [
            sys.executable, "-m", self.module, "serve", "--data-dir", str(self.data_dir), "--host", self.host,
            "--port", str(self.port), "--workers", str(self.workers), *self.args,
        ]  # fmt: skip

    def environment(self) -> dict[str, str]:
        kept = {name: os.environ[name] for name in PASSED_ON if name in os.environ}
        keys = {"BLEEPSTORE_AUTH_ACCESS_KEY": self.access_key, "BLEEPSTORE_AUTH_SECRET_KEY": self.secret_key}
        kept |= self._storage()
        kept["XDG_STATE_HOME"] = str(self.data_dir.parent / "state")  # where a node remembers its cluster
        kept |= NO_IDENTITY | NO_WAY_OUT | ANY_FAILURES
        return kept | {"PYTHONPATH": f"{ROOT}:{ROOT}/app:{GUARD}"} | keys | dict(self.environ)

    def _storage(self) -> dict[str, str]:
        """Return the variables that select the test run's backend and engine, with a namespace for this server.

        See tests/support/storages.py and engines.py.
        """
        prefixes = (STORAGE_PREFIX, METADATA_PREFIX)
        chosen = {name: value for name, value in os.environ.items() if name.startswith(prefixes)}
        own = with_own_place(chosen, hashlib.md5(str(self.data_dir).encode(), usedforsecurity=False).hexdigest())
        if "--storage.backend" in self.args or f"{STORAGE_PREFIX}BACKEND" in self.environ:
            own.pop(f"{STORAGE_PREFIX}ERASURE_DISKS", None)  # a server rejects disks that it would not use
        return own

    def start(self, *, wait: bool = True) -> RunningServer:
        """Start the server in its own process group, so that `kill9` reaches every process, and wait for it."""
        with open(self.log_path, "ab") as log:
            self.process = subprocess.Popen(
                self.command(), cwd=self.cwd, env=self.environment(), stdin=subprocess.DEVNULL, stdout=log, stderr=log,
                start_new_session=True,
            )  # fmt: skip
        if wait:
            self.wait_until_ready()
        return self

    def wait_until_ready(self, timeout_s: float = PATIENCE_S) -> None:
        began_s = time.monotonic()  # noqa: TID251 - benchmarks read `started_s`
        for _ in attempts(timeout_s, pause_s=0.01):
            if self.process is None or self.process.poll() is not None:
                break
            if self.is_ready():
                self.started_s = time.monotonic() - began_s  # noqa: TID251
                return
        raise ServerDied(f"no answer from {self.endpoint}:\n{self.log()[-8000:]}")

    def is_ready(self) -> bool:
        # The first worker responds before the master has started the others.
        return self._answers() and len(self.worker_pids()) >= self.workers

    def worker_pids(self) -> list[int]:
        """Return the process ids of the master's living children."""
        path = f"/proc/{self.pid}/task/{self.pid}/children"
        return [int(pid) for pid in Path(path).read_text().split()]

    def kill9(self) -> None:
        """Send SIGKILL to the master and the workers at once, as a power cut would stop them."""
        if self.process is not None:
            with contextlib.suppress(ProcessLookupError):
                os.killpg(self.process.pid, signal.SIGKILL)
            self.process.wait()
            _wait_for_port(self.host, self.port)
            self._refuse_leaks()

    def terminate(self, timeout_s: float = STOP_TIMEOUT_S) -> int:
        """Send SIGTERM to the master, and return its exit code."""
        assert self.process is not None, "not started"
        self.process.terminate()
        status = self.process.wait(timeout_s)
        self._refuse_leaks()
        return status

    def _refuse_leaks(self) -> None:
        """S-14: assert that no secret, signature or token was logged since the last scan."""
        if self.log_path.exists():
            found, self.scanned_bytes = leaks(self.log_path, secrets_in(self.environment()), self.scanned_bytes)
            assert not found, f"logged: {found}"

    def restart(self) -> RunningServer:
        """Kill the server with SIGKILL, then start it on the same data and port."""
        self.kill9()
        return self.start()

    def log(self) -> str:
        return self.log_path.read_text(errors="replace") if self.log_path.exists() else ""

    def client(self, **options: Any) -> Any:
        """Return a boto3 client for this server. `options` go to its Config. Retries are off by default."""
        return boto_client(self.endpoint, self.access_key, self.secret_key, **options)

    def _connection(self, timeout_s: float) -> http.client.HTTPConnection:
        if self.scheme == "http":
            return http.client.HTTPConnection(self.host, self.port, timeout=timeout_s)
        return http.client.HTTPSConnection(self.host, self.port, timeout=timeout_s, context=_unverified())

    def _answers(self) -> bool:
        connection = self._connection(2)
        try:
            connection.request("GET", "/healthz")
            return connection.getresponse().status > 0  # an error also counts, because health_check may be off
        except (OSError, http.client.HTTPException) as error:
            return "CERTIFICATE_REQUIRED" in str(error)
        finally:
            connection.close()


def boto_client(endpoint: str, access_key: str, secret_key: str, **options: Any) -> Any:
    """Return a boto3 S3 client that uses path-style addressing.

    `verify=` takes a certificate for TLS, `region=` the signing region, and `token=` the session token of temporary
    credentials.
    """
    from botocore.config import Config

    verify, region = options.pop("verify", None), options.pop("region", "us-east-1")
    token = options.pop("token", None)
    settings = {"s3": {"addressing_style": "path"}, "retries": {"total_max_attempts": 1}, **options}
    if f"{METADATA_PREFIX}ENGINE" in os.environ or os.environ.get(f"{STORAGE_PREFIX}BACKEND") == "erasure":
        settings.setdefault("read_timeout", ENGINE_TIMEOUT_S)
    with _making_clients:
        return _boto_session().client(
            "s3", endpoint_url=endpoint, aws_access_key_id=access_key, aws_secret_access_key=secret_key,
            aws_session_token=token, region_name=region, config=Config(**settings), verify=verify,
        )  # fmt: skip


_making_clients = threading.Lock()  # boto3 sessions are not thread-safe, although clients are


@cache
def _boto_session() -> Any:
    """Return the session that all clients share. A new one takes a tenth of a second to load botocore's S3 model."""
    import boto3

    return boto3.session.Session()


def _wait_for_port(host: str, port: int) -> None:
    """Wait until nothing listens on the port. A killed master's workers exit a moment after it."""
    for _ in attempts(pause_s=0.01):
        with socket.socket() as probe:
            if probe.connect_ex((host, port)) != 0:
                return
    raise ServerDied(f"somebody still listens on {host}:{port}")


def _unverified() -> Any:
    import ssl

    context = ssl.create_default_context()
    context.check_hostname, context.verify_mode = False, ssl.CERT_NONE
    return context
