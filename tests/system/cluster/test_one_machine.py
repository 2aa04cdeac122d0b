"""`bleepstore server /disk{1...4}` keeps a voter on each of three disks, and survives the loss of any one disk."""

from __future__ import annotations

import json
import os
import shutil
import subprocess
import sys
from collections.abc import Iterator
from contextlib import suppress
from dataclasses import replace
from pathlib import Path

import pytest

from tests import ROOT
from tests.support.advice import advised
from tests.support.cluster import SAMPLE, free_range
from tests.support.one_machine import Machine
from tests.support.waiting import wait_until

pytestmark = pytest.mark.timeout(900)  # a recovery starts the server several times, and runs a dozen commands


@pytest.fixture
def machine(request: pytest.FixtureRequest, tmp_path: Path) -> Iterator[Machine]:
    server = Machine(tmp_path / "data", count=getattr(request, "param", 4))
    try:
        server.start().store_sample()
        yield server
    finally:
        server.kill9()


@pytest.mark.parametrize(
    ("lost", "is_running"),
    [
        (1, True),
        (1, False),
        (2, True),
        (4, False),
        *(pytest.param(*each, marks=pytest.mark.nightly) for each in [(2, False), (4, True)]),
    ],
)
def test_any_disk_may_be_lost(machine: Machine, tmp_path: Path, lost: int, is_running: bool) -> None:
    """The first disk has the leader, the second a follower, and the fourth no voter."""
    assert machine.voters() == machine.disks[:3]
    if not is_running:
        machine.wipe()  # everything that matters is on the disks
    disk = machine.disks[lost - 1]
    disk.rename(tmp_path / "unmounted")
    disk.mkdir()
    if not is_running:
        machine.start()
    machine.wait_for_voters(*sorted({1, 2, 3, 4} - {lost}))
    machine.assert_intact()
    machine.restart().assert_intact()
    assert list(disk.iterdir()) == []

    machine.kill9()
    disk.rmdir()
    (tmp_path / "unmounted").rename(disk)  # a former voter returns, and must stay out
    machine.start().assert_intact()
    assert len(machine.rqlited_pids()) == 3
    assert disk not in machine.voters()


def test_commands_find_the_ports_of_the_voters_by_themselves(machine: Machine, tmp_path: Path) -> None:
    elsewhere = replace(machine, address=f"127.0.0.1:{free_range(7)}")
    assert "The metadata is on 3 of the disks" in elsewhere.run("disk", "status").stdout
    for words in (["export"], ["import", "--replace"]):
        done = elsewhere.run(*words, str(tmp_path / "file"))
        assert done.returncode == 0, done.stderr


def test_commands_without_the_disks_create_no_second_store(machine: Machine, tmp_path: Path) -> None:
    """Later backups without the disks would save that store, and `--keep` would remove the real snapshots."""
    backup, export = str(tmp_path / "backup"), str(tmp_path / "export")
    assert [machine.run(*each).returncode for each in (("backup", backup), ("export", export))] == [0, 0]
    in_its_directory = {"cwd": machine.data_dir.parent, "env": {"PYTHONPATH": str(ROOT / "app")}}
    before = sorted(machine.data_dir.iterdir())
    for words in (["restore", backup], ["import", export], ["backup", backup], ["fsck"]):
        done = subprocess.run(
            [sys.executable, "-m", "bleepstore", *words], capture_output=True, text=True, **in_its_directory
        )
        assert (done.returncode, "BLEEPSTORE_STORAGE_ERASURE_DISKS" in done.stderr) == (2, True), (words, done.stderr)
    assert sorted(machine.data_dir.iterdir()) == before


def test_founders_that_crashed_before_the_roster_recorded_their_votes_elect_a_leader(machine: Machine) -> None:
    machine.kill9()
    for path in (disk / "raft/voters.json" for disk in machine.disks):
        roster = json.loads(path.read_bytes())
        roster["is_formed"] = roster["seats"][1]["has_joined"] = roster["seats"][2]["has_joined"] = False
        path.write_text(json.dumps(roster))
    machine.start().assert_intact()
    assert machine.voters() == machine.disks[:3]


@pytest.mark.parametrize("machine", [3], indirect=True)
def test_a_replaced_disk_gets_a_new_voter(machine: Machine) -> None:
    first, second, _ = machine.disks
    machine.kill9()
    shutil.rmtree(first)
    first.mkdir()
    machine.start().assert_intact()
    assert "metadata.voter_lost" in machine.log()
    done = machine.run("disk", "replace", str(first))
    assert done.returncode == 0, done.stderr
    machine.wait_for_voters(1, 2, 3)
    machine.kill9()
    shutil.rmtree(second)
    machine.start().assert_intact()


def test_with_two_voters_missing_the_server_waits_and_creates_nothing(machine: Machine, tmp_path: Path) -> None:
    machine.kill9()
    for disk in machine.disks[:2]:
        disk.rename(tmp_path / f"unmounted-{disk.name}")
    machine.start(wait=False)
    wait_until(lambda: "the metadata needs 2 of its 3 voters, but the disks have 1" in machine.log(), "the reason")
    assert (machine.probe("/healthz"), machine.probe("/readyz")) == (200, 503)
    (tmp_path / "unmounted-disk2").rename(machine.disks[1])
    machine.wait_until_ready()
    machine.assert_intact()


@pytest.mark.parametrize("machine", [3, pytest.param(4, marks=pytest.mark.nightly)], indirect=True)
def test_the_last_voter_recovers_the_metadata_after_two_disks_are_lost(machine: Machine, tmp_path: Path) -> None:
    """With three disks, the last voter must serve alone, because `disk replace` needs the metadata."""
    recover = ("cluster", "recover", "--accept-data-loss")
    assert "survives the loss of only one of them" in machine.run("disk", "status").stdout
    assert "Stop the server first" in machine.run(*recover).stderr
    machine.kill9()
    assert "which is enough" in machine.run(*recover).stderr
    for disk in machine.disks[:2]:
        disk.rename(tmp_path / f"lost-{disk.name}")
        disk.mkdir()
    machine.start(wait=False)
    wait_until(lambda: "lost for good" in machine.log(), "the advice")
    machine.kill9()
    warned = machine.run(*recover[:2])
    assert warned.returncode == 2
    for command in (
        advised(machine.log(), "cluster recover", "stop the server and run"),
        advised(warned.stderr, "cluster recover", "the remaining voter did not receive"),
    ):
        recovered = machine.run(*command)
        assert recovered.returncode == 0, recovered.stderr
    before = len(machine.log())
    machine.start(wait=False)  # with a single disk, the server accepts no writes and is not ready
    wait_until(lambda: "node.serving" in machine.log()[before:], "the server")
    assert machine.client().get_object(Bucket="sample", Key="first")["Body"].read() == SAMPLE
    for disk in machine.disks[:2]:
        done = machine.run(*advised(recovered.stdout, "disk replace", "Start the server, and run", PATH=disk))
        assert done.returncode == 0, done.stderr
    wait_until(lambda: len(machine.voters()) == 3, "three voters")
    machine.run("scrub")
    machine.kill9()
    shutil.rmtree(machine.disks[2])
    machine.start().assert_intact()


def test_lost_voters_that_return_after_a_recovery_stay_out(machine: Machine, tmp_path: Path) -> None:
    """The returning disks have the newer roster, because they served for a while without the others."""
    machine.kill9()

    def keep_only(*numbers: int) -> None:
        for number, disk in enumerate(machine.disks, 1):
            away = tmp_path / f"away{number}"
            with suppress(FileNotFoundError):
                os.rename(*((away, disk) if number in numbers else (disk, away)))

    keep_only(1, 2)
    machine.start().restart().restart().kill9()
    keep_only(3, 4)
    assert machine.run("cluster", "recover", "--accept-data-loss").returncode == 0
    machine.start().client().create_bucket(Bucket="recovered")
    machine.kill9()
    keep_only(1, 2, 3, 4)
    machine.start().assert_intact()
    machine.client().head_bucket(Bucket="recovered")


def test_commands_say_why_they_cannot_reach_the_metadata(machine: Machine) -> None:
    machine.kill9()
    assert "the server must be running" in machine.run("scrub").stderr
    assert "set it to raft" in machine.run("fsck", "--storage.backend", "erasure").stderr


def test_a_voter_on_a_disk_restored_from_a_snapshot_is_replaced(machine: Machine, tmp_path: Path) -> None:
    first = machine.disks[0]
    machine.kill9()
    shutil.copytree(first, tmp_path / "snapshot", symlinks=True)
    (old,) = (path.name for path in first.glob("raft/voter-*"))
    machine.start().kill9()
    shutil.rmtree(first)
    (tmp_path / "snapshot").rename(first)
    before = len(machine.log())
    machine.start().assert_intact()
    wait_until(lambda: "metadata.voter_joined" in machine.log()[before:], "a new voter")
    assert f"raft_id={old} directory" not in machine.log()[before:]


def test_other_ports_are_refused(machine: Machine) -> None:
    machine.kill9()
    port, machine.address = machine.address.partition(":")[2], f"127.0.0.1:{free_range(7)}"
    assert f"Set cluster.bind_addr to :{port}" in machine.refusal()


def test_a_backup_is_restored_while_the_server_is_paused(machine: Machine, tmp_path: Path) -> None:
    done = machine.run("backup", str(tmp_path / "backup"))
    assert done.returncode == 0, done.stderr
    machine.wipe()
    for disk in machine.disks:
        shutil.rmtree(disk)
    assert machine.run("restore", str(tmp_path / "backup")).returncode == 1  # the server runs the voters
    machine.start().terminate()
    assert "the server must be running" in machine.run("restore", str(tmp_path / "backup")).stderr
    done = machine.start().run("restore", str(tmp_path / "backup"))
    assert done.returncode == 0, done.stderr
    machine.wait_until_ready()
    machine.assert_intact()
