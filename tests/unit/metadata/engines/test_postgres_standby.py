"""PostgreSQL with an unavailable synchronous standby: commits wait in the server, whatever their clients do."""

from __future__ import annotations

import os
import socket
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing, suppress
from typing import Any

import pytest

from bleepstore.metadata.base import MetadataUnavailable, OutcomeUnknown
from bleepstore.metadata.kv.keyspace import Batch, Keyspace
from tests.support.components import require_python
from tests.support.databases import Database, Postgres
from tests.support.waiting import PATIENCE_S, eventually, wait_until
from tests.unit.metadata.engines.keyspaces import S, keyspace_of, patient, server

__all__ = ["patient", "server"]  # fixtures

pytestmark = [
    pytest.mark.full,
    pytest.mark.usefixtures("patient"),
    pytest.mark.parametrize("server", [Postgres], indirect=True),
]

ENGINE = "bleepstore.metadata.engines.postgres"
CONNECTIONS_MAX, WRITERS_MAX = 4, 3


class Admin:
    """Runs each statement on a new connection, so that it sees the latest settings."""

    def __init__(self, url: str) -> None:
        self.url = url

    def run(self, statement: str) -> list[Any]:
        with require_python(Postgres.package).connect(self.url, autocommit=True) as connection:
            cursor = connection.execute(statement)
            return list(cursor) if cursor.description else []

    def require_standby(self, name: str) -> None:
        self.run(f"ALTER SYSTEM SET synchronous_standby_names = '{name}'")
        self.run("SELECT pg_reload_conf()")
        wait_until(lambda: self.run("SHOW synchronous_standby_names") == [(name,)], "the setting")
        self.run("CHECKPOINT")  # the checkpointer process also applies the setting

    def waiting(self) -> dict[int, int]:
        """Return the client port of each PostgreSQL process that waits for the standby, keyed by process id."""
        return dict(self.run("SELECT pid, client_port FROM pg_stat_activity WHERE wait_event = 'SyncRep'"))

    def connections(self) -> int:
        return len(self.run("SELECT 1 FROM pg_stat_activity WHERE client_port > 0 AND pid <> pg_backend_pid()"))


@pytest.fixture
def admin(server: Database) -> Admin:
    return Admin(server.url)


@pytest.fixture
def threads(admin: Admin) -> Iterator[ThreadPoolExecutor]:
    with ThreadPoolExecutor(8) as pool:
        yield pool
        admin.require_standby("")


@pytest.fixture
def keyspace(admin: Admin) -> Iterator[Keyspace]:
    from bleepstore.metadata.engines.postgres import PostgresKeyspace

    with closing(PostgresKeyspace(admin.url, connections_max=CONNECTIONS_MAX)) as keyspace:
        keyspace.prepare()
        keyspace.commit(S, Batch({}, {b"there": b"1"}))
        yield keyspace


def cut(port: int) -> None:
    """Shut down this process's connection from the given port, as a timeout would."""
    for name in os.listdir("/proc/self/fd"):
        with suppress(OSError):
            if os.readlink(f"/proc/self/fd/{name}").startswith("socket:"):
                with socket.socket(fileno=os.dup(int(name))) as found:
                    if found.getsockname() == ("127.0.0.1", port):
                        found.shutdown(socket.SHUT_RDWR)


def test_abandoned_commits_count_towards_the_connection_limit_and_reads_continue(
    admin: Admin, keyspace: Keyspace, threads: ThreadPoolExecutor, monkeypatch: pytest.MonkeyPatch
) -> None:
    """The second round fails if the first round's PostgreSQL processes still count after they have exited."""
    monkeypatch.setattr(f"{ENGINE}.UNKNOWN_MAX_S", 0.2)
    for _ in range(2):
        admin.require_standby("away")
        commits = [threads.submit(keyspace.commit, S, Batch({}, {b"%d" % n: b""})) for n in range(CONNECTIONS_MAX + 1)]
        wait_until(lambda: len(admin.waiting()) >= WRITERS_MAX, "commits to wait")
        assert threads.submit(keyspace.get, S, b"there").result(PATIENCE_S) is not None
        for port in admin.waiting().values():
            cut(port)
        assert {type(each.exception(PATIENCE_S)) for each in commits} <= {OutcomeUnknown, MetadataUnavailable}

        with pytest.raises(MetadataUnavailable) as refused:
            keyspace.commit(S, Batch({}, {b"refused": b""}))
        assert "synchronous standby" in refused.value.advice
        assert all(threads.map(lambda _: keyspace.get(S, b"there"), range(200)))
        assert "synchronous standby" in keyspace.trouble()
        assert len(admin.waiting()) == WRITERS_MAX
        assert eventually(lambda: admin.connections() <= CONNECTIONS_MAX)

        admin.require_standby("")
        wait_until(lambda: not admin.waiting(), "commits to end")
        keyspace.commit(S, Batch({b"refused": None}, {b"there": b"2"}))
        assert keyspace.trouble() == ""


def test_another_server_rejects_commits_while_one_is_stuck_waiting_for_the_standby(
    server: Database,
    admin: Admin,
    keyspace: Keyspace,
    threads: ThreadPoolExecutor,
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    admin.require_standby("away")
    threads.submit(keyspace.commit, S, Batch({}, {b"first": b""}))
    wait_until(admin.waiting, "the commit to wait")
    with closing(keyspace_of(server)) as other:
        assert other.check().ok  # a short wait is normal
        monkeypatch.setattr(f"{ENGINE}_pool.REPLY_MAX_S", 0)
        assert "synchronous standby" in other.check().detail
        for refused in (other.prepare, lambda: other.commit(S, Batch({}, {b"second": b""}))):
            with pytest.raises(MetadataUnavailable):
                refused()
        assert len(admin.waiting()) == 1


@pytest.mark.parametrize("function", ["pg_cancel_backend", "pg_terminate_backend"])
def test_a_commit_whose_wait_is_interrupted_is_not_acknowledged_without_the_standby(
    admin: Admin, keyspace: Keyspace, threads: ThreadPoolExecutor, function: str
) -> None:
    """I9: such a commit is visible on the primary at once, but a failover would lose it."""
    admin.require_standby("away")
    commit = threads.submit(keyspace.commit, S, Batch({b"key": None}, {b"key": b""}))
    (pid,) = wait_until(admin.waiting, "the commit to wait")
    admin.run(f"SELECT {function}({pid})")
    wait_until(lambda: commit.done() or admin.waiting().keys() - {pid}, "another wait for the standby")
    assert not commit.done()
    admin.require_standby("")
    commit.result(PATIENCE_S)
    assert keyspace.get(S, b"key") is not None


def test_a_user_without_access_to_pg_stat_activity_can_write(admin: Admin) -> None:
    from bleepstore.metadata.engines.postgres import PostgresKeyspace

    admin.run("CREATE USER plain; CREATE SCHEMA bleepstore AUTHORIZATION plain")
    admin.run("REVOKE SELECT ON pg_stat_activity FROM PUBLIC")
    with closing(PostgresKeyspace(admin.url.replace("test@", "plain@"))) as keyspace:
        keyspace.prepare()
        keyspace.commit(S, Batch({}, {b"key": b""}))
        assert keyspace.check().ok
