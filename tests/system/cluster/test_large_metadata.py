"""Joins and restores when the metadata takes time to copy, or is too large for one entry of the Raft log."""

from __future__ import annotations

import io
import json
import shutil
import signal
import urllib.request
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, contextmanager
from pathlib import Path
from typing import NamedTuple

import pytest

from bleepstore.bootstrap import destination
from bleepstore.cluster.greetings import hello
from bleepstore.cluster.voters.rqlite_files import SNAPSHOTS
from bleepstore.domain.errors import ServiceUnavailable
from bleepstore.metadata.rqlite.admin import LOAD_MAX_BYTES, SMALL_MAX_BYTES, RqliteAdmin
from bleepstore.metadata.sqlite import rqlite_format
from loadtests.clusters.large_metadata import compare, generate, prove, traffic
from tests.support.advice import advised
from tests.support.cluster import Cluster, RunningNode, have_ended
from tests.support.databases import Rqlite, RqliteCluster
from tests.support.disks import mount_tmpfs, unmount
from tests.support.one_machine import Machine
from tests.support.waiting import PATIENCE_S, wait_until
from tests.system.cluster.operating import Objects, assert_serves, fails, fill, kill_at, status, succeeds

pytestmark = pytest.mark.timeout(900)

MIB = (SMALL_MAX_BYTES >> 20) + 2
UNFINISHED = "A restore into this store has not finished"


class Backup(NamedTuple):
    place: str
    total: int
    objects: Objects


@pytest.fixture(scope="module")
def backup(tmp_path_factory: pytest.TempPathFactory) -> Backup:
    folder = tmp_path_factory.mktemp("large")
    made = Backup(str(folder / "backup"), *generate(embedded := RunningNode(folder / "embedded"), MIB))
    succeeds(embedded, "backup", made.place)
    return made


def test_a_cluster_is_backed_up_restored_and_joined_without_a_failed_request(tmp_path: Path) -> None:
    assert prove(tmp_path, MIB) == []


def test_one_voter_serves_while_the_second_lacks_the_database_or_dies_in_its_promotion(unformed: Cluster) -> None:
    first, second, _ = unformed.nodes
    peers, first.peers = first.peers, ()
    objects = fill(first.start(), "mixed")
    first.kill9()
    first.peers = peers
    succeeds(first, "cluster", "init")
    unformed.start(first)
    python, _, _, *arguments = second.command()
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(
            second, "command", lambda: [python, "-m", "tests.system.cluster.killed", "add_member", *arguments]
        )
        second.start(wait=False).wait_for(hello.WAITING, "not a member")

    with ThreadPoolExecutor() as threads:
        with _withheld_snapshot(first.directory / "raft"), traffic(first) as before:
            joining = threads.submit(succeeds, first, "cluster", "join", second.address)
            wait_until(lambda: len(first.raft_members()) == 2, "the node to join Raft")
            objects |= fill(first, "meanwhile")
            second.wait_for(hello.WAITING, "catching up")
            assert [each["is_voter"] for each in status(first)["nodes"]] == [True, False]
            pids = second.pids()
        assert second.process is not None
        assert second.process.wait(PATIENCE_S) == -signal.SIGKILL
        wait_until(lambda: have_ended(pids), "the node's processes to end")
        assert len(first.raft_members()) == 1
        with traffic(first, has_blobs=False) as seen:  # a blob needs both nodes
            unformed.start(second)
            joining.result()
    assert before.failures + seen.failures == []
    assert [each.is_voter for each in first.raft_members()] == [True, True]
    assert second.log().count("rqlited.started") == 2  # a promotion needs no restart
    assert_serves(second, objects | before.written | seen.written)


def test_a_joining_node_whose_snapshot_does_not_list_it_still_gets_its_vote(tmp_path: Path) -> None:
    with Cluster(tmp_path, 1).running() as cluster, ThreadPoolExecutor() as threads:
        first, second = cluster.nodes[0], cluster.add_node()
        objects = fill(first, "kept")
        python, _, _, *arguments = second.command()
        with pytest.MonkeyPatch.context() as patch:
            patch.setattr(
                second, "command", lambda: [python, "-m", "tests.system.cluster.killed", "Joiner._rejoin", *arguments]
            )
            second.start(wait=False).wait_for(hello.WAITING, "not a member")
        joining = threads.submit(first.run, "cluster", "join", second.address)
        assert second.process.wait(4 * PATIENCE_S) == -signal.SIGKILL
        second.kill9()
        first.client().create_bucket(Bucket="later")
        first.take_raft_snapshot()
        shutil.rmtree(snapshots := second.directory / "raft" / SNAPSHOTS)
        shutil.copytree(first.directory / "raft" / SNAPSHOTS, snapshots)
        (path,) = snapshots.glob("*/meta.json")
        description = json.loads(path.read_text())
        del description["Configuration"]["Servers"][1]
        path.write_text(json.dumps(description))

        cluster.start(second)
        joining.result()
        assert [each.is_voter for each in first.raft_members()] == [True, True]
        assert_serves(second, objects)


def test_a_restore_may_be_killed_at_any_step(unformed: Cluster, backup: Backup) -> None:
    first, second, third = unformed.start().nodes
    kill_at("RqliteAdmin.boot", first, "restore", backup.place)
    unformed.kill9()
    for node in unformed.nodes:
        node.start(wait=False)
    alone = unformed.leader()
    removed = [node for node in unformed.nodes if node is not alone]
    reasons = [node.wait_for(hello.WAITING, "a restore is loading the metadata").reason for node in removed]
    wait_until(lambda: UNFINISHED in alone.log(), "the single voter to refuse")
    assert not alone.is_ready()
    wait_until(lambda: "A restore has not finished" in fails(alone, "cluster", "status"), "the status to say so")

    kill_at("Loading._wait_for_members", removed[0], "restore", backup.place)
    kill_at("Loading._finish", third, "restore", backup.place)
    succeeds(second, *advised(reasons[0], "restore", "If it was interrupted", PLACE=backup.place))
    assert [each.is_voter for each in unformed.leader().raft_members()] == [True] * 3
    assert not list(unformed.folder.glob("node2/cluster/backup.tmp"))
    for node in unformed.nodes:
        node.wait_until_ready(2 * PATIENCE_S)
    assert "has buckets or users already" in fails(first, "restore", backup.place)
    unformed.leader().wipe()
    compare(unformed.leader(), backup.total, backup.objects)


def test_one_machine_restores_and_serves_while_it_gets_new_voters(tmp_path: Path, backup: Backup) -> None:
    with ExitStack() as stack:
        stack.callback((machine := Machine(tmp_path / "data")).kill9)
        kill_at("RqliteAdmin.boot", machine.start(), "restore", backup.place)
        machine.kill9()
        machine.start(wait=False)
        wait_until(lambda: UNFINISHED in machine.log(), "the single voter to refuse")
        succeeds(machine, "restore", backup.place)
        machine.kill9()

        for disk in machine.disks[:2]:
            (disk / "raft").rename(tmp_path / f"lost-{disk.name}")
        machine.start(wait=False)
        wait_until(lambda: "lost for good" in machine.log(), "the server's advice")
        machine.kill9()
        succeeds(machine, *advised(machine.log(), "cluster recover", "If they are lost for good, stop the server"))
        with traffic(machine.start()) as seen:
            wait_until(lambda: len(machine.voters()) == 3, "two new voters")
        assert seen.failures == []
        compare(machine, backup.total, backup.objects | seen.written)


def test_disk_space_is_checked_before_anything_is_copied(unformed: Cluster, backup: Backup, tmp_path: Path) -> None:
    first, _, third = unformed.nodes
    with ExitStack() as stack:
        for place, size in ((small := tmp_path / "small", "16m"), (third.directory / "raft", "64m")):
            place.mkdir(parents=True)
            mount_tmpfs(place, size)
            stack.callback(unmount, place)
        stack.callback(unformed.kill9)
        unformed.start()
        for flags in ((), ("--verify",)):
            assert "with --scratch" in fails(first, "restore", backup.place, "--scratch", str(small), *flags)
        refusal = fails(first, "restore", backup.place)
        assert "cluster.data_dir of node3 has" in refusal
        assert "restoring objects" not in refusal
        assert "Make room" in fails(RunningNode(small), "restore", backup.place)
        first.wait_until_ready(PATIENCE_S)


def test_an_external_rqlite_takes_any_size_only_as_a_single_node(tmp_path: Path, backup: Backup) -> None:
    with RqliteCluster.running(tmp_path) as three:
        config = RunningNode(tmp_path / "refused", environ=three.nodes[0].environ).config()
        with pytest.raises(ServiceUnavailable, match="Start one new rqlite node"):
            rqlite_format.loader(config.metadata.raft, LOAD_MAX_BYTES + 1)
        assert "Start one new rqlite node" in destination.advice(config, LOAD_MAX_BYTES + 1)
    with ExitStack() as stack:
        stack.callback((one := Rqlite(tmp_path)).kill9)
        one.start()
        stack.callback((gateway := RunningNode(tmp_path / "gateway", environ=one.environ)).kill9)
        rqlite_format.loader(gateway.config().metadata.raft, LOAD_MAX_BYTES + 1)
        succeeds(gateway, "restore", backup.place)
        compare(gateway.start(), backup.total, backup.objects)
        with urllib.request.urlopen(f"{one.url}/db/backup") as unread:  # rqlite refuses a second copy until it ends
            RqliteAdmin(gateway.config().metadata.raft, one.url).download(copy := io.BytesIO(), unread.close)
        assert copy.tell() > SMALL_MAX_BYTES
        (small := tmp_path / "small").mkdir()
        mount_tmpfs(small, "16m")
        stack.callback(unmount, small)
        assert "with --scratch" in fails(gateway, "backup", str(tmp_path / "second"), "--scratch", str(small))


@contextmanager
def _withheld_snapshot(directory: Path) -> Iterator[None]:
    """Keep a leader from sending its database, as if the transfer took as long as the block."""
    (snapshot,) = directory.glob("rsnapshots/*.db")
    hidden = snapshot.rename(directory / "hidden")
    try:
        yield
    finally:
        hidden.rename(snapshot)
