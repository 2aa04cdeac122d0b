"""A repair command that is refused changes nothing. tests/unit/healing has further refusals of the disk commands."""

from __future__ import annotations

import tempfile
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import replace
from pathlib import Path

import pytest

from bleepstore import managed_rqlite
from bleepstore.cluster.greetings import hello
from bleepstore.cluster.node import state
from bleepstore.cluster.recovery import continuation
from tests.support.cluster import Cluster, RunningNode
from tests.support.data_files import changes_nothing, paths_below
from tests.support.one_machine import Machine
from tests.support.ports import free_port
from tests.support.waiting import attempts
from tests.system.cluster.operating import assert_serves, fails, fill, gives_up, healthy, set_zones, succeeds

pytestmark = pytest.mark.timeout(900)

RECOVER = ("cluster", "recover", "--accept-data-loss")


@contextmanager
def keeps_its_state(cluster: Cluster) -> Iterator[None]:
    """Like `changes_nothing`, for running nodes. It leaves out what they change by themselves, such as counters."""

    def state_of(node: RunningNode) -> object:
        kept = ("layout.json", "disk/disk.json", "disk/documents/layout")
        return (
            replace(node.state(), counter=0, raft_counter=0, seen={}),
            [path.read_bytes() for name in kept for path in node.directory.glob(name)],
            sorted(path.name for name in ("raft*", "takeover", "converting*") for path in node.directory.glob(name)),
            paths_below(node.disk / "fragments"),
        )

    def snapshot() -> list[object]:
        notes = "SELECT * FROM notes WHERE name IN ('layout', 'store', 'restoring', 'loading_metadata')"
        return [*map(state_of, cluster.nodes), rows("SELECT * FROM versions"), rows(notes)]

    def rows(sql: str) -> object:
        return next(found for _ in attempts() if (found := cluster.leader().query(sql)))

    before = snapshot()
    yield
    assert snapshot() == before


def test_refusals_leave_a_running_cluster_as_it_was(unformed: Cluster, tmp_path: Path) -> None:
    cluster, (first, second, third) = unformed, unformed.nodes
    set_zones(cluster.nodes, ["rack-a", "rack-b", "rack-c"])
    objects = fill(cluster.start().nodes[0], "kept", 3)
    succeeds(first, "backup", backup := str(tmp_path / "backup"))
    set_zones([third, newcomer := cluster.add_node()], ["Rack-b", "Rack-a"])
    newcomer.start(wait=False).reason("cluster join")
    healthy(third.restart())
    (empty := tmp_path / "empty").mkdir()
    for words, message in (
        (("cluster", "join", newcomer.address), "the zone Rack-a of node4 differs from the zone rack-a only in case"),
        (("cluster", "join", f"127.0.0.1:{free_port()}"), "Start the new node first"),
        (("cluster", "replace", "node2", "--address", newcomer.address), "is running with its data"),
        (("cluster", "leave", "node3"), "--reduce-redundancy"),
        (("cluster", "rebalance"), "the zone Rack-b of node3 differs from the zone rack-b only in case"),
        (("cluster", "init"), "belongs to a cluster already"),
        (RECOVER, "Stop the server first"),
        (("disk", "add", str(first.disk)), "is already a disk"),
        (("disk", "replace", str(empty)), "no disk of this machine is missing"),
        (("disk", "remove", str(first.disk)), "could not keep the redundancy"),
        (("disk", "remove", "--force", str(first.disk)), "can be drained"),
        (("restore", backup), "has buckets or users already"),
    ):
        with keeps_its_state(cluster), changes_nothing(empty):
            assert message in gives_up(first, *words)

    newcomer.kill9()
    set_zones([newcomer], ["rack-d"])
    joined = succeeds(first, "cluster", "join", newcomer.start(wait=False).address)
    assert "the new zone rack-d. The other zones are rack-a, rack-b, rack-c." in joined
    second.wipe()
    set_zones([second], ["RACK-B"])
    second.start(wait=False).reason("cluster replace")
    with changes_nothing(second.disk):
        assert "only in case" in fails(first, "cluster", "replace", "node2")
    assert_serves(newcomer, objects)


def test_a_node_whose_recovery_was_refused_rejoins(formed: Cluster, tmp_path: Path) -> None:
    damaged, sound, stranded = formed.nodes
    formed.terminate()
    for node in (damaged, stranded):
        (node.directory / "raft/incomplete").touch()
    with changes_nothing(*(node.data_dir for node in formed.nodes)):
        assert "is damaged, or lacks commits" in fails(damaged, *RECOVER)
        assert "was not found" in fails(sound, *RECOVER, "--cluster.rqlited", str(tmp_path / "missing"))
        assert "--accept-data-loss" in fails(sound, "cluster", "recover", status=2)
        assert "No member answers" in gives_up(sound, "cluster", "move")

    # Earlier releases left the plan of a refused recovery behind.
    layout = managed_rqlite.load_layout(str(stranded.directory))
    assert layout is not None
    (stranded.directory / continuation.PLAN_FILE).write_bytes(replace(layout, version=continuation.VERSION_STEP).dump())
    succeeds(sound, *RECOVER)
    formed.start()
    for node in formed.nodes:
        node.assert_intact()
    assert "cluster.takeover_dropped" in stranded.log()


def test_a_node_keeps_its_metadata_if_its_disk_is_refused(formed: Cluster, tmp_path: Path) -> None:
    first, _, third = formed.nodes
    third.kill9()
    (third.directory / "raft/stamp").unlink()
    third.start(wait=False).wait_for(hello.REFUSED, "cluster replace")
    third.disk.rename(tmp_path / "unmounted")
    third.disk.mkdir()
    (third.disk / "photo.jpg").touch()
    incarnation = third.state().incarnation
    with changes_nothing(third.directory / "raft"):
        assert "cannot use its disks" in gives_up(first, "cluster", "replace", "node3")
    assert third.state().incarnation == incarnation


def test_a_refused_recovery_leaves_the_log_from_before_a_continuation_aside(formed: Cluster) -> None:
    node = formed.nodes[0]
    formed.kill9()
    (node.directory / "raft/incomplete").touch()
    continuation.follow(state.StateFile(str(node.directory), node.state()), "0" * 32)
    with changes_nothing(node.data_dir):
        assert "raft.former is damaged" in fails(node, *RECOVER)


def test_a_refused_recovery_leaves_the_disks_of_one_machine_as_they_were(tmp_path: Path) -> None:
    machine = Machine(tmp_path / "data")
    try:
        machine.start().store_sample()
        machine.kill9()
        (machine.disks[3] / "raft/voters.json").unlink()  # a running server would write it again
        with changes_nothing(machine.data_dir, *machine.disks):
            assert "which is enough" in fails(machine, *RECOVER)
        for voter in (each for disk in machine.disks for each in disk.glob("raft/voter-*")):
            (voter / "incomplete").touch()
        with changes_nothing(machine.data_dir, *machine.disks):
            assert "has a current voter (damaged, replaced or restored from an older copy: voter-" in fails(
                machine, *RECOVER
            )
    finally:
        machine.kill9()


def test_refusals_leave_an_embedded_store_as_it_was(unformed: Cluster, tmp_path: Path) -> None:
    first = unformed.nodes[0]
    plain = RunningNode(first.data_dir)
    try:
        objects = fill(plain.start(), "kept", 3)
        succeeds(plain, "backup", backup := str(tmp_path / "backup"))
        assert "Stop the server first" in fails(plain, "fsck", "--renew-checksums")
        plain.terminate()
        first.directory.mkdir()  # for the lock
        (used := tmp_path / "used").mkdir()
        (used / "photo.jpg").touch()
        init = ("cluster", "init", "--storage.erasure.disks")
        with tempfile.TemporaryDirectory(dir="/dev/shm") as elsewhere:
            for node, words, message in (
                (first, ("cluster", "init", "--cluster.rqlited", str(tmp_path / "missing")), "was not found"),
                (first, (*init, f"{first.disk},{used}"), "photo.jpg"),
                (first, (*init, f"{elsewhere}/disk"), "cannot be renamed"),
                (plain, ("restore", backup), "exists already"),
            ):
                with changes_nothing(first.data_dir, used, Path(elsewhere)):
                    assert message in fails(node, *words)

        for path in plain.data_dir.glob("metadata.db*"):
            path.unlink()
        succeeds(plain, "restore", "--metadata-only", backup)
        with changes_nothing(first.directory):  # the embedded store has had its start-up checks
            assert "has suspended deletes" in fails(first, "cluster", "init")
        assert_serves(plain.start(), objects)
    finally:
        plain.kill9()


def test_a_refused_rebuild_leaves_the_directory_as_it_was(tmp_path: Path) -> None:
    """The command refuses before it contacts the cold tier."""
    (node := RunningNode(tmp_path / "data")).data_dir.mkdir()
    (node.data_dir / "metadata.db").write_bytes(b"of another store")
    cold = ("--storage.aws.bucket", "cold", "--storage.aws.endpoint_url", f"http://127.0.0.1:{free_port()}")
    with changes_nothing(node.data_dir):
        said = fails(node, "tier", "rebuild", "--storage.backend", "tiered", "--storage.tiered.cold", "aws", *cold)
    assert "exists already" in said
