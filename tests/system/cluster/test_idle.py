"""Which steps an idle supervisor skips, and what ends that. The tests take its steps, and move its clock."""

from __future__ import annotations

import json
import os
import signal
from collections.abc import Callable, Iterator, Sequence
from contextlib import closing, suppress
from dataclasses import dataclass, field
from pathlib import Path

import pytest

from bleepstore import managed_rqlite
from bleepstore.cluster.greetings import neighbours
from bleepstore.cluster.machine import disk_voters as machine
from bleepstore.cluster.node import state
from bleepstore.cluster.node.idle import IDLE_STEPS, IDLE_WRITE_EVERY_S, SKIP_MAX_S, WRITE_EVERY_S, Activity
from bleepstore.cluster.node.state import Refusal, Waiting
from bleepstore.cluster.node.steps import ClusterNode
from bleepstore.cluster.voters import repair, rqlite_api, voter
from bleepstore.cluster.voters.rqlite_api import RqliteApi
from bleepstore.config import Config
from bleepstore.storage.peers import credentials
from bleepstore.util import voter_flags
from tests.support.cluster import Cluster, have_ended
from tests.support.one_machine import Machine
from tests.support.waiting import NEVER_S, PATIENCE_S, wait_until

pytestmark = pytest.mark.timeout(300)

Services = machine.Machine | ClusterNode


@dataclass
class Rig:
    """Supervisors' steps with real rqlited, but without an S3 server. They share a clock that only `pass_s` moves."""

    folder: Path
    now_s: float = 1_000.0
    services: list[Services] = field(default_factory=list)
    activities: list[Activity] = field(default_factory=list)
    configs: list[Config] = field(default_factory=list)

    def add(self, kind: Callable[[Config, Activity], Services], config: Config) -> Services:
        self.activities.append(activity := Activity(lambda: self.now_s))
        self.services.append(services := kind(config, activity))
        self.configs.append(config)
        services.server.start()
        return services

    def step(self) -> bool:
        """Take one step of each supervisor, and return whether all may serve."""
        passed = 0
        for each in self.services:
            with suppress(Waiting):
                each.step()
                passed += 1
        return passed == len(self.services)

    def pass_s(self, seconds: float, *, clients_of: Sequence[int] = ()) -> None:
        for _ in range(int(seconds)):
            self.now_s += 1
            for number in clients_of:
                self.activities[number].note()
            self.step()

    def until_idle(self, calls: list[str]) -> None:
        """Step until a step calls no rqlited, just after the idle probes. Nothing is then due for a while."""

        def is_idle() -> bool:
            before = len(calls)
            return self.step() and len(calls) == before

        wait_until(self.step, "the voters to join")
        for seconds in (WRITE_EVERY_S, WRITE_EVERY_S, IDLE_WRITE_EVERY_S, IDLE_WRITE_EVERY_S):
            self.now_s += seconds
            wait_until(lambda: is_idle() and is_idle(), "the supervisors to skip their steps")

    def writes(self, seconds: float, *, clients_of: Sequence[int] = ()) -> dict[str, set[int]]:
        """Let time pass, and return in how many steps each of the supervisors' files is written, by its name."""
        paths = [path for name in ("stamp", "probe", "node.json", "voters.json") for path in self.folder.rglob(name)]
        counts = dict.fromkeys(paths, 0)
        for _ in range(int(seconds)):
            for path in paths:
                os.utime(path, (0, 0))
            self.pass_s(1, clients_of=clients_of)
            counts = {path: count + bool(path.stat().st_mtime) for path, count in counts.items()}
        written = {path.name for path in paths if counts[path]}
        return {name: {counts[path] for path in paths if path.name == name} for name in written}

    def commit(self) -> None:
        """Commit without a request, as a command does, and wait until every voter has applied that."""
        config = self.configs[0] if self.configs[0].is_cluster else managed_rqlite.on_loopback(self.configs[0])
        addresses = config.cluster.peers or managed_rqlite.seat_addresses(config)
        login = managed_rqlite.certificates(config).ca, credentials.password(config.cluster.secret)
        with closing(RqliteApi(addresses[0], *login)) as api:
            api._request("POST", "/db/execute", json.dumps(["CREATE TABLE news AS SELECT 1"]))
        for address in addresses:
            with closing(RqliteApi(address, *login)) as api:
                wait_until(lambda: api.query([["SELECT * FROM news"]])[0], "the commit")


@pytest.fixture
def calls(monkeypatch: pytest.MonkeyPatch) -> list[str]:
    """Provide the directories of the voters whose gap checks have run, and lengthen the steps' real timeouts."""
    found: list[str] = []
    guard = repair.CheckedProcess.guard

    def counted(self, others):
        found.append(self.directory)
        guard(self, others)

    monkeypatch.setattr(repair.CheckedProcess, "guard", counted)
    monkeypatch.setattr(repair, "AMPLE_BYTES", 0)  # the test's disk may be small
    for module, name in ((machine, "FILE_VERSIONS_MAX_S"), (neighbours, "ROUND_MAX_S"), (rqlite_api, "REPLY_MAX_S")):
        monkeypatch.setattr(module, name, PATIENCE_S)
    for module in (machine, voter):
        monkeypatch.setattr(module, "DISK_MAX_S", NEVER_S)
    return found


@pytest.fixture
def rig(request: pytest.FixtureRequest, tmp_path: Path, calls: list[str]) -> Iterator[Rig]:
    rig = Rig(tmp_path)
    try:
        if request.param == "nodes":
            for node in Cluster(tmp_path).nodes:
                rig.add(ClusterNode, node.config())
        else:
            (tmp_path / "data/cluster").mkdir(parents=True)
            rig.add(machine.Machine, Machine(tmp_path / "data").config())
        rig.until_idle(calls)
        calls.clear()
        yield rig
    finally:
        for each in rig.services:
            each.stop()


BOTH = pytest.mark.parametrize("rig", ["disks", "nodes"], indirect=True)


def test_a_hung_disk_is_noticed_within_a_minute():
    assert IDLE_WRITE_EVERY_S + machine.DISK_MAX_S + 1 < 60 > IDLE_WRITE_EVERY_S + voter.DISK_MAX_S + 1


@BOTH
def test_only_requests_keep_the_checks_and_probes_frequent(rig, calls):
    assert rig.writes(2 * IDLE_WRITE_EVERY_S) == {"probe": {2}}
    assert (
        2 * IDLE_WRITE_EVERY_S / SKIP_MAX_S <= len(calls) / 3 <= 2 * (IDLE_WRITE_EVERY_S / SKIP_MAX_S + IDLE_STEPS + 1)
    )

    # The requests come to one node, but may wait for the disk of any.
    rig.pass_s(WRITE_EVERY_S)
    assert rig.writes(3, clients_of=[0])["stamp"] == {1}
    calls.clear()
    assert rig.writes(4 * WRITE_EVERY_S, clients_of=[0])["stamp"] == {4}
    assert len(calls) == 3 * 4 * WRITE_EVERY_S


@BOTH
def test_a_commit_or_a_suspicion_is_checked_at_the_next_step(rig, calls):
    """N7"""
    rig.commit()
    rig.step()
    assert len({*calls}) == 3
    rig.until_idle(calls)
    voter_flags.put(directory := rig.configs[0].cluster.data_dir, voter_flags.SUSPECT, value=True)
    rig.step()
    assert not voter_flags.is_set(directory, voter_flags.SUSPECT)


@BOTH
def test_a_dead_rqlited_is_noticed_at_the_next_step(rig, caplog):
    with caplog.at_level("ERROR"):
        pid = next(iter(_processes(rig.services[-1]))).pid
        os.kill(pid, signal.SIGKILL)
        wait_until(lambda: have_ended([pid]), "rqlited to end")
        os.waitid(os.P_PID, pid, os.WEXITED | os.WNOWAIT)
        rig.step()
    assert "rqlited.exited" in caplog.messages


@pytest.mark.parametrize("rig", ["disks"], indirect=True)
def test_a_disk_that_disappears_is_noticed_at_the_next_step(rig, tmp_path, caplog):
    (tmp_path / "disk2").rename(tmp_path / "unmounted")
    rig.step()
    assert "metadata.voter_lost" in caplog.messages


@pytest.mark.parametrize("rig", ["nodes"], indirect=True)
@pytest.mark.parametrize(("clients_of", "seconds"), [([0], 1), ([], 3)], ids=["requests", "idle"])
def test_a_node_that_stops_is_noticed(rig, caplog, clients_of, seconds):
    rig.services.pop().stop()
    rig.pass_s(seconds, clients_of=clients_of)
    assert "cluster.node_unreachable" in caplog.messages


@pytest.mark.parametrize("rig", ["nodes"], indirect=True)
def test_a_copy_from_before_a_commit_is_recognised_as_soon_as_without_skipped_steps(rig):
    """N3"""
    config = rig.configs[-1]
    rig.pass_s(WRITE_EVERY_S)
    old = state.load(config.cluster.data_dir)
    rig.commit()
    rig.pass_s(WRITE_EVERY_S + 2)
    for each in rig.configs[:-1]:  # the witnesses would also know after a restart
        assert state.load(each.cluster.data_dir).seen[old.incarnation] > old.counter

    rig.services.pop().stop()
    state.save(config.cluster.data_dir, old)
    with pytest.raises(Refusal, match="restored from a snapshot"):
        rig.add(ClusterNode, config).step()


def test_a_node_tells_the_others_while_it_has_a_client(unformed):
    first, *_ = unformed.start().nodes
    wait_until(lambda: not first.hello().has_clients, "the node to be idle")
    with closing(first._connection(PATIENCE_S)) as connection:
        connection.request("GET", "/healthz")
        wait_until(lambda: first.hello().has_clients, "the worker to report its client")
    wait_until(lambda: not first.hello().has_clients, "the node to be idle again")


def _processes(services: Services):
    checked = [services._voter._process] if isinstance(services, ClusterNode) else services._processes.values()
    return [each._process for each in checked]
