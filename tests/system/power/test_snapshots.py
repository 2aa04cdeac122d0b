"""The power fails during Raft snapshots, and just after them."""

from __future__ import annotations

import itertools
from collections import Counter
from functools import partial
from pathlib import Path

import pytest

from bleepstore.cluster.voters.rqlite_files import FULL_NEEDED, SNAPSHOTS
from tests.support.components import require_stock_rqlited
from tests.system.power.disks import Kept
from tests.system.power.gate import HOLD, PASS, Call
from tests.system.power.sites import FOUR_DISKS, THREE_NODES, Installation
from tests.system.power.snapshots import snapshot, snapshot_all, voters_of

pytestmark = pytest.mark.timeout(3_600)

SNAPSHOT_STEPS_MIN = 8


def cut_in_snapshots(site: Installation, step: int, *, is_full: bool) -> bool:
    """Cut the power when all three voters are at this step. Return false if their snapshots have fewer steps."""
    voters, steps = voters_of(site), Counter[str]()
    directories = [Path(each.usage().directory) for each in voters]
    for directory in directories if is_full else ():
        (directory / FULL_NEEDED).touch()

    def rule(call: Call) -> int:
        voter, is_in_snapshot, _ = call.path.partition(f"/{SNAPSHOTS}")
        steps[voter] += bool(is_in_snapshot)
        return HOLD if is_in_snapshot and steps[voter] > step else PASS

    site.gate.set_rule(rule)
    with site.load.running(site.servers):
        taken = [site.gate.submit(partial(site.wait, partial(snapshot, each), "a snapshot")) for each in voters]
        try:
            for done, directory in zip(taken, directories, strict=True):
                own = str(directory.relative_to(site.folder))
                site.wait(lambda: done.done() or any(each.path.startswith(own) for each in site.gate.held), "the step")  # noqa: B023
            assert not [each.exception() for each in taken if each.done() and each.exception()]
        finally:
            site.kill()
    was_held = bool(site.gate.held)
    site.cut(None if was_held else Kept.NAMES)
    for each in taken:
        each.exception()
    return was_held


@pytest.mark.parametrize(
    ("setup", "file_system", "kind"),
    [
        (FOUR_DISKS, "ext4", "incremental"),
        (FOUR_DISKS, "xfs", "full"),
        (THREE_NODES, "xfs", "incremental"),
        (THREE_NODES, "ext4", "full"),
    ],
)
def test_each_step_of_a_snapshot(tmp_path: Path, setup: str, file_system: str, kind: str) -> None:
    with Installation.built(setup, tmp_path, file_system) as site:
        site.start()
        for step in itertools.count():
            snapshot_all(site)  # removes what the last cut has left, so that the steps are always the same
            site.load.fill(site.servers[0].client(), 5)
            was_held = cut_in_snapshots(site, step, is_full=kind == "full")
            site.assert_returns_whole()
            if not was_held:
                break
        assert step >= SNAPSHOT_STEPS_MIN
        site.wait_until_healthy()


def cut_after_two_snapshots(site: Installation) -> None:
    site.start()
    for _ in range(2):
        snapshot_all(site)
    site.cut(Kept.NAMES)
    site.assert_returns_whole()


@pytest.mark.ci
def test_a_cut_just_after_a_snapshot(tmp_path: Path) -> None:
    with Installation.built(FOUR_DISKS, tmp_path) as site:
        cut_after_two_snapshots(site)


def test_a_stock_rqlited_fails_that(tmp_path: Path) -> None:
    with Installation.built(FOUR_DISKS, tmp_path) as site:
        site.servers[0].environ |= {"BLEEPSTORE_CLUSTER_RQLITED": require_stock_rqlited()}
        site.servers[0].environ |= {"BLEEPSTORE_METADATA_ACCEPT_WEAK_DURABILITY": "true"}
        with pytest.raises(AssertionError, match="a voter is damaged|lost: "):
            cut_after_two_snapshots(site)
        assert site.cuts
