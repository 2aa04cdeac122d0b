"""Runs real databases with durable commits, each in its own process on a free port of 127.0.0.1."""

from __future__ import annotations

import contextlib
import json
import os
import shutil
import signal
import subprocess
import tempfile
import urllib.error
import urllib.request
from abc import ABC, abstractmethod
from collections.abc import Iterator, Mapping, Sequence
from pathlib import Path
from typing import TYPE_CHECKING, Any, Self

from tests.support.components import require_database, require_python
from tests.support.emulators import wait_for
from tests.support.ports import free_port
from tests.support.process_tree import tree
from tests.support.servers import METADATA_PREFIX
from tests.support.waiting import PATIENCE_S, attempts, wait_until

if TYPE_CHECKING:
    from bleepstore.metadata.rqlite.client import RqliteClient

NOBODY = 65534


class Database(ABC):
    """A database that can be killed and restarted. It stores its data under `folder`."""

    package = ""  # the Python client package that BleepStore needs for this database
    url: str
    environ: Mapping[str, str]  # environment variables that make BleepStore use this database

    def __init__(self, folder: Path) -> None:
        if self.package:
            require_python(self.package)
        self.port = free_port()
        self._process: subprocess.Popen[bytes] | None = None

    @classmethod
    @contextlib.contextmanager
    def running(cls, folder: Path) -> Iterator[Self]:
        server = cls(folder)
        try:
            server.start()
            yield server
        finally:
            server.kill9()
            server.remove()

    def start(self, *args: str) -> None:
        """Start the database. `args` are extra arguments for this start only."""
        self._process = self.launch(args)
        wait_for(self._process, type(self).__name__, self.port)

    @property
    def pid(self) -> int:
        assert self._process is not None, "not started"
        return self._process.pid

    def kill9(self) -> None:
        """Kill all of the database's processes at once."""
        if self._process is not None:
            self._signal(signal.SIGKILL)
            self._process.wait()
            self._process = None

    @contextlib.contextmanager
    def frozen(self) -> Iterator[None]:
        """Suspend the database for the duration of the block.

        The kernel still accepts connections and data, so clients get neither a reply nor an error.
        """
        self._signal(signal.SIGSTOP)
        try:
            yield
        finally:
            self._signal(signal.SIGCONT)

    def _signal(self, number: int) -> None:
        for pid in tree(self.pid):
            with contextlib.suppress(ProcessLookupError):
                os.kill(pid, number)

    @abstractmethod
    def launch(self, args: Sequence[str]) -> subprocess.Popen[bytes]: ...

    @abstractmethod
    def dump(self) -> bytes:
        """Return all data, in the format of the database's own backup tool."""

    @abstractmethod
    def load(self, dump: bytes) -> None:
        """Load a dump. The database must be running and empty."""

    def remove(self) -> None:  # noqa: B027 - most have nothing there
        """Delete any data that is stored outside `folder`."""


class Redis(Database):
    package = "redis"

    def __init__(self, folder: Path) -> None:
        super().__init__(folder)
        self._snapshot = folder / "dump.rdb"
        self._command = [
            require_database("redis-server"), "--bind", "127.0.0.1", "--port", str(self.port), "--dir", str(folder),
            "--save", "", "--appendonly", "yes", "--appendfsync", "always",
        ]  # fmt: skip
        self.url = f"redis://127.0.0.1:{self.port}/0"
        self.environ = {f"{METADATA_PREFIX}ENGINE": "redis", f"{METADATA_PREFIX}REDIS_URL": self.url}

    def start(self, *args: str) -> None:
        """Start Redis and wait until it replies, because it listens before it has loaded its data."""
        super().start(*args)
        redis = require_python(self.package)
        for _ in attempts():
            with contextlib.suppress(redis.ConnectionError), redis.Redis.from_url(self.url) as client:
                client.ping()
                return
        raise AssertionError("Redis does not answer")

    def launch(self, args: Sequence[str]) -> subprocess.Popen[bytes]:
        return _quietly([*self._command, *args])

    def dump(self) -> bytes:
        with require_python(self.package).Redis.from_url(self.url) as client:
            client.save()
        return self._snapshot.read_bytes()

    def load(self, dump: bytes) -> None:
        """Restart Redis from the snapshot. Redis reads one only at startup, and only without an append-only file."""
        self.kill9()
        self._snapshot.write_bytes(dump)
        self.start("--appendonly", "no")
        with require_python(self.package).Redis.from_url(self.url) as client:
            client.config_set("appendonly", "yes")
            wait_until(lambda: not client.info()["aof_rewrite_in_progress"], "Redis to write its append-only file")


class Postgres(Database):
    """A PostgreSQL server.

    PostgreSQL refuses to run as root, so root runs it as the user `nobody`. That user cannot enter a test's directory,
    so the data is stored elsewhere.
    """

    package = "psycopg"

    def __init__(self, folder: Path) -> None:
        super().__init__(folder)
        self._programs = Path(require_database("postgres")).resolve().parent
        self._folder = Path(tempfile.mkdtemp(prefix="postgres-"))
        self._user = NOBODY if os.getuid() == 0 else None
        if self._user is not None:
            os.chown(self._folder, self._user, -1)
        self.url = f"postgresql://test@127.0.0.1:{self.port}/postgres"
        self.environ = {f"{METADATA_PREFIX}ENGINE": "postgres", f"{METADATA_PREFIX}POSTGRES_URL": self.url}
        code = self._run("initdb", "--auth", "trust", "--username", "test", "--encoding", "UTF8", "--no-sync").wait()
        assert code == 0, f"initdb failed. May the user {self._user or os.getuid()} read {self._programs.parent}?"

    def start(self, *args: str) -> None:
        """Start PostgreSQL, retrying until it accepts a connection.

        PostgreSQL exits immediately while a killed process still holds its shared memory. It also listens for a while
        before it accepts clients.
        """
        psycopg = require_python(self.package)
        for _ in attempts():
            if self._process is None or self._process.poll() is not None:
                with contextlib.suppress(AssertionError):
                    super().start(*args)
            with contextlib.suppress(psycopg.OperationalError), psycopg.connect(self.url):
                return
        raise AssertionError("PostgreSQL does not answer")

    def launch(self, args: Sequence[str]) -> subprocess.Popen[bytes]:
        """Launch the server. `args` are settings, such as "fsync=off"."""
        places = [f"port={self.port}", "listen_addresses=127.0.0.1", f"unix_socket_directories={self._folder}"]
        return self._run("postgres", *[flag for setting in (*places, *args) for flag in ("-c", setting)])

    def dump(self) -> bytes:
        return subprocess.check_output([self._programs / "pg_dump", "--no-owner", self.url])

    def load(self, dump: bytes) -> None:
        command = [str(self._programs / "psql"), "--no-psqlrc", "--quiet", "--set", "ON_ERROR_STOP=1", self.url]
        subprocess.check_output(command, input=dump)

    def remove(self) -> None:
        shutil.rmtree(self._folder)

    def _run(self, program: str, *args: str) -> subprocess.Popen[bytes]:
        command = [str(self._programs / program), "-D", str(self._folder / "data"), *args]
        return _quietly(command, cwd=self._folder, user=self._user)


class Rqlite(Database):
    """An rqlite node. In a cluster of several nodes, `others` lists the Raft addresses of all of them."""

    def __init__(
        self, folder: Path, name: str = "one", raft: str = "", others: Sequence[str] = (), *, program: str = ""
    ) -> None:
        super().__init__(folder)
        self.name = name
        self.url = f"http://127.0.0.1:{self.port}"
        self.environ = {f"{METADATA_PREFIX}ENGINE": "raft", f"{METADATA_PREFIX}RAFT_URLS": self.url}
        joining = ("-bootstrap-expect", str(len(others)), "-join", ",".join(others)) if others else ()
        self._command = [
            program or require_database("rqlited"), "-node-id", name, "-http-addr", f"127.0.0.1:{self.port}",
            "-raft-addr", raft or f"127.0.0.1:{free_port()}", *joining,
        ]  # fmt: skip
        self._data = str(folder / name)

    def start(self, *args: str) -> None:
        super().start(*args)
        if "-join" not in self._command:
            wait_for_leader(self.url)

    def launch(self, args: Sequence[str]) -> subprocess.Popen[bytes]:
        return _quietly([*self._command, *args, self._data])

    def dump(self) -> bytes:
        """Return a copy of the database. Wait while rqlite takes a Raft snapshot, during which it refuses."""
        for _ in attempts():
            try:
                with urllib.request.urlopen(f"{self.url}/db/backup", timeout=PATIENCE_S) as answer:
                    return bytes(answer.read())
            except urllib.error.HTTPError as error:
                with error:
                    reason = error.read().decode()
            if "CAS conflict" not in reason:
                break
        raise AssertionError(f"rqlite refuses a backup: {reason}")

    def load(self, dump: bytes) -> None:
        request = urllib.request.Request(f"{self.url}/db/load", dump, {"Content-Type": "application/octet-stream"})
        urllib.request.urlopen(request, timeout=PATIENCE_S).close()


class RqliteCluster:
    """An rqlite cluster of three nodes on this machine."""

    def __init__(self, folder: Path) -> None:
        places = [f"127.0.0.1:{free_port()}" for _ in range(3)]
        self.nodes = [Rqlite(folder, f"node{number}", place, places) for number, place in enumerate(places)]
        self.urls = [node.url for node in self.nodes]

    @classmethod
    @contextlib.contextmanager
    def running(cls, folder: Path) -> Iterator[Self]:
        cluster = cls(folder)
        try:
            for node in cluster.nodes:
                node.start()
            for url in cluster.urls:
                wait_for_leader(url)
            yield cluster
        finally:
            for node in cluster.nodes:
                node.kill9()

    def leader(self) -> Rqlite:
        """Return the leader, as reported by any node."""
        for _ in attempts():
            for url in self.urls:
                with contextlib.suppress(OSError), urllib.request.urlopen(f"{url}/nodes?ver=2", timeout=2) as answer:
                    for found in json.load(answer)["nodes"]:
                        if found.get("leader"):
                            return next(node for node in self.nodes if node.name == found["id"])
        raise AssertionError("there is no leader")


def wait_for_leader(url: str) -> None:
    """Wait until this rqlite node knows the leader."""
    for _ in attempts():
        with contextlib.suppress(OSError), urllib.request.urlopen(f"{url}/readyz", timeout=2):
            return
    raise AssertionError(f"{url} has no leader")


def drop_tables(client: RqliteClient) -> None:
    tables = client.query("SELECT name FROM sqlite_master WHERE type = 'table'", {})
    if tables:
        client.execute([(f"DROP TABLE {name}", {}) for (name,) in tables if not name.startswith("sqlite_")])


def _quietly(command: Sequence[str], **options: Any) -> subprocess.Popen[bytes]:
    quiet = subprocess.DEVNULL
    return subprocess.Popen(command, stdin=quiet, stdout=quiet, stderr=quiet, start_new_session=True, **options)
