"""C-08. Stores that share one machine read without a quorum, and still never go back in time."""

# ruff: noqa: F811 - tests take the imported fixtures as parameters

from __future__ import annotations

import json
import os
import subprocess
import sys
from collections.abc import Callable
from dataclasses import dataclass
from functools import partial
from pathlib import Path

import pytest

from bleepstore import runtime
from bleepstore.config import load_config
from bleepstore.domain.errors import BucketNotEmpty
from bleepstore.domain.types import BucketQuery, ListQuery, Versioning
from bleepstore.metadata import polled_generation
from bleepstore.metadata.base import OutcomeUnknown
from bleepstore.metadata.features.identities import IdentityEdit
from bleepstore.metadata.properties import TICKS
from bleepstore.metadata.rqlite import machine as rqlite_machine
from bleepstore.metadata.rqlite.cache import LIFETIME_S
from bleepstore.metadata.rqlite.store import RqliteStore
from bleepstore.metadata.sql.operations import NEWEST
from tests.contract.metadata.scene import Scene, inline
from tests.support.fault_proxy import Fault, answer
from tests.support.waiting import NEVER_S, wait_until
from tests.unit.metadata.engines.rqlite_scenes import Rig, node, rig  # noqa: F401 - fixtures

pytestmark = pytest.mark.ci

QUORUM, LEADER = "level=linearizable", "level=weak"


@dataclass
class Machine:
    """A bucket with the key "k". The store of `rig` ignores the shared file, like a command of an earlier release."""

    rig: Rig
    directory: Path
    now_s: float = 0.0

    def __post_init__(self) -> None:
        self.bucket = self.rig.scene.bucket()
        self.rig.scene.put(self.bucket, "k", inline(b"old"))

    def process(self) -> RqliteStore:
        relative = os.path.relpath(self.directory)  # as the default is, while the certificate's path is absolute
        settings = {"cluster.data_dir": relative, "metadata.raft.ca_file": str(self.directory / "tls/ca")}
        config = load_config(settings, environ={})
        store = self.rig.another(url=self.rig.proxy.url, cache_max_bytes=1 << 20, config=config)
        if store._machine is not None:
            store._machine._monotonic = lambda: self.now_s
        return store

    def writer(self) -> Scene:
        scene = Scene(self.process())
        scene._numbers = self.rig.scene._numbers
        return scene

    def reader(self) -> RqliteStore:
        """Return a process that has "k" in its cache."""
        store = self.process()
        for _ in range(3):  # the first read confirms, and may have to start a new epoch
            self.body(store)
        assert store.known(self.bucket, "k", inline=True) is not None
        return store

    def body(self, store: RqliteStore, key: str = "k") -> bytes | None:
        version = store.look_up(self.bucket, key, inline=True).version
        return None if version is None else version.content.inline

    def queries(self, read: Callable[[], object]) -> tuple[int, int]:
        """Return how many queries a read sends to a quorum, and to the leader alone."""
        self.rig.proxy.seen.clear()
        read()
        return self.rig.proxy.count(contains=QUORUM), self.rig.proxy.count(contains=LEADER)


@pytest.fixture
def machine(rig: Rig, tmp_path: Path) -> Machine:
    return Machine(rig, tmp_path)


def test_a_process_asks_a_quorum_at_its_first_read_and_then_once_a_second(machine: Machine) -> None:
    store = machine.process()
    assert machine.queries(lambda: machine.body(store, "a")) == (1, 0)
    assert machine.queries(lambda: machine.body(store, "b")) == (0, 1)
    assert machine.queries(lambda: [machine.body(store) for _ in range(5)]) == (0, 1)
    machine.now_s += LIFETIME_S
    assert machine.queries(lambda: [machine.body(store) for _ in range(5)]) == (1, 0)


def test_a_write_by_another_process_invalidates_only_what_it_has_changed(machine: Machine) -> None:
    reader, writer = machine.reader(), machine.writer()
    writer.put(machine.bucket, "other")
    writer.store.put_note("any", "text", None)  # a commit outside a group
    assert machine.queries(lambda: machine.body(reader)) == (0, 0)
    writer.put(machine.bucket, "k", inline(b"new"))
    assert machine.body(reader) == b"new"
    writer.enable(machine.bucket)
    assert reader.look_up(machine.bucket, "k").bucket.versioning is Versioning.ENABLED


@pytest.mark.parametrize(
    "witness", ["look-up", "listing", "short query", "query", "commit", "group", "rejection", "lone rejection"]
)
def test_once_any_process_has_seen_an_unannounced_commit_all_do(machine: Machine, witness: str) -> None:
    """Such a commit had an unknown outcome, or its writer was killed."""
    reader, other, bucket = machine.reader(), machine.writer(), machine.bucket
    machine.body(other.store, "absent")
    machine.rig.scene.put(bucket, "k", inline(b"late"))
    assert machine.body(reader) == b"old"

    def be_rejected() -> None:
        with pytest.raises(BucketNotEmpty):
            other.delete_bucket(bucket)

    {
        "look-up": lambda: machine.body(other.store),
        "listing": lambda: other.store.list_current(ListQuery(bucket)),
        "short query": lambda: other.store.identity("user", "any"),
        "query": lambda: other.store.note("any"),
        "commit": lambda: other.store.put_note("any", "text", None),
        "group": lambda: other.put(bucket, "other"),
        "rejection": be_rejected,
        "lone rejection": lambda: other.store.change_identities([IdentityEdit("user", "any", "other", None)]),
    }[witness]()
    assert machine.body(reader) == b"late"


def test_a_write_by_an_earlier_release_is_seen_within_a_second(machine: Machine) -> None:
    reader = machine.reader()
    machine.rig.scene.put(machine.bucket, "k", inline(b"new"))
    machine.now_s += LIFETIME_S
    assert machine.body(reader, "absent") is None
    assert machine.body(reader) == b"new"


def test_a_leader_that_lacks_an_acknowledged_write_is_not_believed(machine: Machine) -> None:
    """It has been deposed without knowing, or is new and still applies its log."""
    reader, position = machine.reader(), machine.rig.client.query(NEWEST, {})[0][0]
    machine.writer().put(machine.bucket, "k", inline(b"new"))
    stale = json.dumps({"results": [{"values": [[position, None, None, None]]}]}).encode()
    fault = machine.rig.proxy.add(Fault(answer(200, stale), contains=(LEADER,)))
    assert machine.body(reader) == b"new"
    assert fault.met == 1


def test_other_reads_need_no_quorum_and_no_query_until_the_next_commit(machine: Machine) -> None:
    reader, writer = machine.reader(), machine.writer()
    bucket = reader.bucket(machine.bucket)
    assert machine.queries(lambda: reader.list_current(ListQuery(bucket.name, bucket_id=bucket.id))) == (0, 1)
    assert machine.queries(lambda: reader.list_buckets(BucketQuery(None))) == (0, 1)
    assert machine.queries(lambda: [reader.bucket_quota(bucket) for _ in range(3)]) == (0, 1)
    before = reader.bucket_quota(bucket)
    writer.put(bucket.name, "other", inline(b"x"))
    assert reader.bucket_quota(bucket).size_bytes == before.size_bytes + 1
    machine.rig.scene.put(bucket.name, "unannounced", inline(b"x"))
    machine.now_s += LIFETIME_S
    assert reader.bucket_quota(bucket).size_bytes == before.size_bytes + 2


def test_a_change_to_identities_reaches_every_process_without_a_wait(
    machine: Machine, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(polled_generation, "LIFETIME_S", NEVER_S)
    monkeypatch.setattr(polled_generation, "REFRESH_S", NEVER_S)
    reader = machine.process()
    wait_until(lambda: not reader.identities_generation() & 1, "the only poll")
    before = reader.identities_generation()
    assert not machine.process().change_identities([IdentityEdit("user", "ann", "other", "text")])
    assert reader.identities_generation() == before
    assert machine.process().change_identities([IdentityEdit("user", "ann", None, "text")])
    assert reader.identities_generation() == before + 2


def test_the_sweep_always_asks_a_quorum(machine: Machine) -> None:
    reader = machine.reader()
    blobs = [machine.rig.scene.blob()]
    for read in (partial(reader.garbage, 0, 1), partial(reader.unreferenced, blobs), partial(TICKS.text, reader)):
        assert machine.queries(read) == machine.queries(read) == (1, 0)


def test_a_listing_from_a_leader_that_lacks_an_acknowledged_write_is_not_believed(machine: Machine) -> None:
    """The leader catches up just after the listing, which is too late."""
    reader, position = machine.reader(), machine.rig.client.query(NEWEST, {})[0][0]
    machine.writer().bucket()
    stale = json.dumps({"results": [{"values": [[position]]}, {}, {"values": [[position + 2]]}]}).encode()
    fault = machine.rig.proxy.add(Fault(answer(200, stale), contains=(LEADER,)))
    assert len(reader.list_buckets(BucketQuery(None)).entries) == 2
    assert fault.met == 1


def test_after_the_metadata_has_gone_back_the_cache_is_discarded_and_works_again(machine: Machine) -> None:
    machine.writer().put(machine.bucket, "other")
    reader = machine.reader()
    machine.rig.client.execute([("DELETE FROM versions", {}), ("DELETE FROM operations WHERE number > 1", {})])
    assert machine.body(reader, "other") is None
    assert machine.body(reader) is None
    assert machine.queries(lambda: machine.body(reader)) == (0, 1)


def test_a_process_that_cannot_use_the_file_waits_until_the_others_ask_a_quorum(
    machine: Machine, monkeypatch: pytest.MonkeyPatch
) -> None:
    def sleep(seconds: float) -> None:
        machine.now_s += seconds

    def refuse(*_: object) -> None:
        raise PermissionError

    reader = machine.reader()
    monkeypatch.setattr(runtime, "sleep", sleep)
    with monkeypatch.context() as patch:
        patch.setattr(rqlite_machine.os, "open", refuse)
        writer = machine.writer()
    writer.put(machine.bucket, "k", inline(b"new"))
    assert machine.body(reader) == b"new"


def test_a_commit_is_not_acknowledged_while_a_suspended_process_has_the_lock(
    machine: Machine, monkeypatch: pytest.MonkeyPatch
) -> None:
    reader, writer = machine.reader(), machine.writer()
    monkeypatch.setattr(rqlite_machine, "LOCK_MAX_S", 0.0)
    hold = "import fcntl, sys; f = open(sys.argv[1], 'r+'); fcntl.lockf(f, fcntl.LOCK_EX); print(flush=True); input()"
    command = [sys.executable, "-c", hold, str(machine.directory / "voters.slots")]
    with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE) as holder:
        holder.stdout.readline()
        with pytest.raises(OutcomeUnknown):
            writer.put(machine.bucket, "k", inline(b"new"))
        holder.kill()
    assert machine.body(machine.process()) == machine.body(reader) == b"new"
