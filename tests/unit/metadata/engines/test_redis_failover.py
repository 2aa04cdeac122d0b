"""Redis after FAILOVER: the old primary keeps its connections, while the address points to the new primary."""

from __future__ import annotations

import tempfile
from collections.abc import Iterator
from contextlib import ExitStack, closing
from pathlib import Path
from typing import Any

import pytest

from bleepstore.metadata.base import MetadataUnavailable
from bleepstore.metadata.kv.keyspace import Batch, Keyspace
from tests.contract.patience import lift
from tests.support.components import require_python
from tests.support.databases import Redis
from tests.support.waiting import wait_until

pytestmark = pytest.mark.full

S = b"scope"


class Pair:
    """A primary and its replica. `address` is a symlink to the socket of either, and is repointed like a DNS name."""

    def __init__(self, folder: Path, stack: ExitStack) -> None:
        self.address = folder / "address"
        self.old, self.new = (self._start(folder / name, stack) for name in ("old", "new"))
        self.point_to("old")
        self.new.replicaof("127.0.0.1", self.old.info()["tcp_port"])
        wait_until(lambda: self.old.info().get("slave0", {}).get("state") == "online", "the replica")

    def point_to(self, name: str) -> None:
        self.address.unlink(missing_ok=True)
        self.address.symlink_to(f"{name}/socket")

    def fail_over(self) -> None:
        """Fail over to the replica. The old primary then receives no more changes, like a lagging replica."""
        self.old.execute_command("FAILOVER")
        wait_until(lambda: self.old.info()["master_failover_state"] == "no-failover", "the failover")
        assert self.new.info()["role"] == "master"
        self.old.replicaof("127.0.0.1", self.old.info()["tcp_port"])

    def keyspace(self) -> Keyspace:
        from bleepstore.metadata.engines.redis import RedisKeyspace

        return RedisKeyspace(f"unix://{self.address}")

    def _start(self, folder: Path, stack: ExitStack) -> Any:
        folder.mkdir()
        server = Redis(folder)
        stack.callback(server.kill9)
        server.start("--unixsocket", str(folder / "socket"), "--repl-diskless-sync-delay", "0")
        return stack.enter_context(require_python(Redis.package).from_url(server.url))


@pytest.fixture
def pair(monkeypatch: pytest.MonkeyPatch) -> Iterator[Pair]:
    require_python(Redis.package)
    from bleepstore.metadata.engines import redis as engine

    lift(monkeypatch, engine, "REPLY_MAX_S", "CHECK_MAX_S")
    with tempfile.TemporaryDirectory() as folder, ExitStack() as stack:  # a socket's path has to be short
        yield Pair(Path(folder), stack)


@pytest.fixture
def keyspace(pair: Pair) -> Iterator[Keyspace]:
    """Yield a keyspace that is still connected to the old primary."""
    with closing(pair.keyspace()) as keyspace:
        keyspace.commit(S, Batch({}, {b"key": b"old"}))
        assert keyspace.check().ok
        pair.fail_over()
        yield keyspace


@pytest.mark.parametrize("serves_stale", ["yes", "no"])
@pytest.mark.parametrize("read", ["get", "get_many", "scan"])
def test_reads_see_another_servers_writes_to_the_new_primary(
    pair: Pair, keyspace: Keyspace, read: str, serves_stale: str
) -> None:
    pair.old.config_set("replica-serve-stale-data", serves_stale)
    pair.point_to("new")
    with closing(pair.keyspace()) as other:
        other.commit(S, Batch({}, {b"key": b"new"}))
        arguments = {"get": (b"key",), "get_many": ([b"key"],), "scan": (b"a", b"z", 10)}[read]
        assert getattr(keyspace, read)(S, *arguments) == getattr(other, read)(S, *arguments)


def test_the_commit_after_a_rejected_one_goes_to_the_new_primary(pair: Pair, keyspace: Keyspace) -> None:
    pair.point_to("new")
    with pytest.raises(MetadataUnavailable):
        keyspace.commit(S, Batch({b"next": None}, {b"next": b"1"}))
    keyspace.commit(S, Batch({b"next": None}, {b"next": b"1"}))
    assert keyspace.check().ok


def test_an_idle_server_becomes_ready_again_after_a_failover(pair: Pair, keyspace: Keyspace) -> None:
    pair.point_to("new")
    assert [keyspace.check().ok for _ in range(2)] == [False, True]


def test_reads_fail_until_the_address_points_to_the_new_primary(pair: Pair, keyspace: Keyspace) -> None:
    with pytest.raises(MetadataUnavailable) as refused:
        keyspace.get(S, b"key")
    assert "name the primary" in refused.value.advice
    pair.point_to("new")
    assert keyspace.get(S, b"key") is not None
