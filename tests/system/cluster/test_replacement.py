"""Replacing nodes. The tests share one cluster, and each leaves it with three healthy nodes."""

from __future__ import annotations

import shutil
from pathlib import Path

import pytest

from bleepstore.cluster.greetings import hello
from tests.support.advice import advised
from tests.support.cluster import free_address
from tests.support.commands import start_command
from tests.support.waiting import LONG_PATIENCE_S, wait_until
from tests.system.cluster.filled import Filled
from tests.system.cluster.operating import (
    copies_on,
    fails,
    fill,
    gives_up,
    kill_at,
    status,
    succeeds,
)

pytestmark = pytest.mark.timeout(900)


def test_a_wiped_node_is_replaced_and_loses_nothing(filled: Filled) -> None:
    """C-11. Without the `replace`, or with a healer that skips new disks, the node has no copies."""
    first, _, third = filled.nodes
    third.wipe()
    wait_until(lambda: status(first)["spare_voters"] == 0, "a leader")
    filled.objects.update(fill(first, "meanwhile"))
    command = advised(third.start(wait=False).reason("cluster replace"), "cluster replace", "another data directory")
    assert command == advised(fails(first, "cluster", "join", third.address), "cluster replace", "that member has lost")
    assert not copies_on(third)
    succeeds(first, *command)
    filled.assert_whole()


def test_replace_outlasts_a_silent_address_and_another_node_at_it(filled: Filled) -> None:
    """An old answer from DNS leads to one or the other."""
    first, _, third = filled.nodes
    third.wipe()
    wait_until(lambda: status(first)["spare_voters"] == 0, "a leader")
    third.name = "stranger"
    third.start(wait=False).reason("cluster join")
    command = advised(fails(first, "cluster", "join", third.address), "cluster replace", "in that member's place")
    with start_command(first, *command) as process:
        try:
            assert process.stderr is not None
            assert "has the id stranger" in process.stderr.readline()
            third.kill9()
            assert any("Start the new node first" in line for line in process.stderr)
            third.name = "node3"
            third.start(wait=False)
            assert process.wait(LONG_PATIENCE_S) == 0, process.stderr.read()
        finally:
            process.kill()
    filled.assert_whole()


@pytest.mark.parametrize("damaged", ["raft/stamp", "raft/raft.db", "node.json"])
def test_a_node_with_a_damaged_file_is_replaced_as_it_advises(filled: Filled, damaged: str) -> None:
    first, _, third = filled.nodes
    third.kill9()
    (third.directory / damaged).write_bytes(b"x" * 65_536)
    wait_until(lambda: status(first)["spare_voters"] == 0, "a leader")
    if damaged == "node.json":
        assert "Rename it and start the node" in third.refusal()
        (third.directory / damaged).rename(third.directory / "damaged")
        third.start(wait=False).reason("cluster replace")
        command = advised(fails(first, "disk", "status"), "cluster replace", "data directory that the cluster knows")
    elif damaged == "raft/stamp":
        command = advised(
            third.start(wait=False).wait_for(hello.REFUSED).reason, "cluster replace", "the right one back"
        )
    else:
        command = advised(
            third.start(wait=False).wait_for(hello.REFUSED).reason, "cluster replace", "rebuild its metadata"
        )
    succeeds(first, *command)
    filled.assert_whole()


def test_a_new_machine_replaces_a_dead_one_although_the_command_is_killed_at_every_step(
    filled: Filled, tmp_path: Path
) -> None:
    first, second, _ = filled.nodes
    second.kill9()
    second.data_dir.rename(tmp_path / "dead")
    old_address = second.address
    wait_until(lambda: status(first)["spare_voters"] == 0, "a leader")
    assert "Start the new node first" in gives_up(first, "cluster", "replace", "node2")
    second.address = free_address()
    command = advised(second.start(wait=False).reason("cluster replace"), "cluster replace")
    for function in ("change", "Pool.publish", "Membership._remove_former_members"):
        kill_at(function, first, *command)
    done = first.run(*command)  # the node may have done the rest by itself
    assert done.returncode == 0 or "nothing to replace" in done.stderr, done.stderr
    filled.assert_whole()

    second.wipe()  # the new machine dies, and the old one has been repaired
    (tmp_path / "dead").rename(second.data_dir)
    second.address = old_address
    wait_until(lambda: status(first)["spare_voters"] == 0, "a leader")
    refusal = second.start(wait=False).wait_for(hello.REFUSED).reason
    succeeds(first, *advised(refusal, "cluster replace", "If its successor is lost"))
    filled.assert_whole()


def test_a_node_restored_from_a_snapshot_keeps_its_blobs(filled: Filled, tmp_path: Path) -> None:
    first, second, third = filled.nodes
    third.kill9()
    shutil.copytree(third.data_dir, tmp_path / "snapshot", symlinks=True)
    counter = third.state().counter
    filled.cluster.start(third)
    wait_until(lambda: second.state().seen.get(third.state().incarnation, 0) > counter, "the node to be seen again")
    filled.objects.update(fill(first, "later"))
    third.wipe()
    (tmp_path / "snapshot").rename(third.data_dir)
    inodes = {path: path.lstat().st_ino for path in (third.disk / "fragments/copies").glob("*/*/*")}
    third.start(wait=False).wait_for(hello.REFUSED, "restored from a snapshot")
    wait_until(lambda: status(first)["spare_voters"] == 0, "a leader")
    succeeds(first, *advised(fails(first, "cluster", "status"), "cluster replace", "restored from a snapshot"))
    filled.assert_whole()
    assert inodes == {path: path.lstat().st_ino for path in inodes}
