"""A backup, an export and a restore that have exited with 0 survive a power cut, and a restore can be repeated."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

import pytest

from bleepstore.metadata.rqlite.admin import SMALL_MAX_BYTES
from loadtests.clusters.large_metadata import compare, generate
from tests.support import tiers
from tests.support.cluster import RunningNode
from tests.support.servers import RunningServer
from tests.system.cluster.operating import succeeds
from tests.system.power.disks import FILE_SYSTEMS, Kept
from tests.system.power.gate import Call
from tests.system.power.sites import FOUR_DISKS, THREE_NODES, Installation
from tests.system.power.snapshots import apart_from_snapshots

pytestmark = pytest.mark.timeout(3_600)


@contextmanager
def serving(server: RunningServer) -> Iterator[RunningServer]:
    try:
        yield server.start()
    finally:
        server.kill9()


@pytest.mark.parametrize("file_system", FILE_SYSTEMS)
@pytest.mark.parametrize("kept", [Kept.NOTHING, Kept.NAMES])
def test_a_backup_that_has_succeeded_is_complete(tmp_path: Path, file_system: str, kept: Kept) -> None:
    with Installation.built("one-disk", tmp_path, file_system) as site:
        (repository := site.add_disk("safe") / "new/folder").mkdir(parents=True)
        for name in ("first", "second"):  # the second prunes the first
            site.start(30)
            site.succeed("backup", repository, "--keep", "1")
            site.cut(kept)
            tiers.command(copy := RunningServer(tmp_path / name), "restore", str(repository))
            with serving(copy):
                assert site.load.complaints([copy]) == []


@pytest.mark.parametrize("file_system", FILE_SYSTEMS)
@pytest.mark.parametrize("kept", [Kept.NOTHING, Kept.NAMES])
def test_an_export_and_an_import_that_have_succeeded_are_complete(tmp_path: Path, file_system: str, kept: Kept) -> None:
    with Installation.built("one-disk", tmp_path, file_system) as site:
        safe = site.add_disk("safe")
        for _ in range(2):  # the second replaces the file
            site.start(30)
            site.stop()
            site.succeed("export", safe / "export.jsonl")
            site.cut(kept)
        site.servers[0].environ |= {"BLEEPSTORE_METADATA_SQLITE_PATH": str(safe / "imported/metadata.db")}
        site.stop()
        site.succeed("import", safe / "export.jsonl")
        site.cut(kept)
        site.assert_returns_whole()


def step_of_restore(call: Call) -> str:
    return call.shape if call.program == "bleepstore" and "/raft" not in call.path else apart_from_snapshots(call)


@pytest.mark.parametrize(("setup", "is_large"), [("one-disk", False), (FOUR_DISKS, True), (THREE_NODES, False)])
def test_each_step_of_a_restore(tmp_path: Path, setup: str, is_large: bool) -> None:
    """Large metadata is loaded into one voter, which the others then join."""
    original, repository = RunningNode(tmp_path / "original"), tmp_path / "repository"
    total, objects = generate(original, (SMALL_MAX_BYTES >> 20) + 2 if is_large else 1)
    repository.mkdir()
    succeeds(original, "backup", str(repository))

    def restore() -> None:
        site.wait(lambda: _has_restored(site, repository), "the restore")

    with Installation.built(setup, tmp_path / "site") as site:
        if setup != "one-disk":
            site.switch_on()
            site.wait(lambda: all(each.is_ready() for each in site.servers), "the empty store")
            site.cut(Kept.NAMES)
        site.cut_at_each_step(step_of_restore, restore, is_serving=setup != "one-disk")
        site.switch_on()
        site.wait_until_serving()
        compare(site.servers[-1], total, objects)
        site.assert_sound()


def _has_restored(site: Installation, repository: Path) -> bool:
    """A restore that was cut after its last commit is complete, and cannot be repeated."""
    done = site.run("restore", repository)
    return done.returncode == 0 or "already" in done.stdout
