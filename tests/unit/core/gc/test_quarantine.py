"""Orphans are kept for seven days after they are found. Deleting many at once needs the operator's confirmation."""

from __future__ import annotations

import dataclasses
from pathlib import Path

import pytest

from bleepstore.config import load_config
from bleepstore.core.clock import store_clock
from bleepstore.core.gc import quarantine
from bleepstore.core.gc.sweep import Sweeper
from bleepstore.core.maintenance.fsck import fsck
from bleepstore.core.maintenance.lost_and_found import BUCKET as LOST_AND_FOUND, adopt_orphans
from bleepstore.core.store import Limits
from bleepstore.domain.errors import ServiceUnavailable
from bleepstore.domain.types import BlobRef, Content
from bleepstore.metadata import properties
from bleepstore.metadata.base import MetadataStore
from bleepstore.storage.base import MAIN
from tests.contract.storage_contract import put, read_all
from tests.support.faulty import Countdown, faulty
from tests.unit.core.gc.orphans import DAY_S, GRACE_S, WEEK_S, assert_suspended
from tests.unit.core.gc.sweeping import Town, sweep
from tests.unit.core.world import OWNER, md5


@pytest.fixture
def town(metadata: MetadataStore) -> Town:
    town = Town(metadata)
    town.store = dataclasses.replace(town.store, limits=Limits(orphan_keep_s=WEEK_S))
    return town


def orphans(town: Town, count: int, name: str = MAIN) -> list[BlobRef]:
    """Create blobs that no row refers to, and age them past the grace period."""
    blobs = [put(town.storage.members()[name], b"orphan") for _ in range(count)]
    town.later(GRACE_S)
    return blobs


# -- seven days ------------------------------------------------------------------------------------------------------


def test_each_orphan_is_kept_for_a_week_after_discovery_regardless_of_age(town: Town) -> None:
    """Fails if `Census.conclude` returns all orphans as due."""
    orphans(town, 1)
    town.later(8 * DAY_S)
    assert sweep(town.store).orphans_found == 1
    town.later(DAY_S - GRACE_S)
    second = orphans(town, 1)
    assert sweep(town.store).orphans_found == 1
    town.later(6 * DAY_S - 1)
    assert sweep(town.store).orphans_deleted == 0
    town.later(1)
    assert sweep(town.store).orphans_deleted == 1
    assert town.blobs() == set(second)
    assert quarantine.read(town.metadata, MAIN).orphans == 1
    town.later(DAY_S)
    sweep(town.store)
    assert town.blobs() == set()


@pytest.mark.parametrize("loses_clock", [False, True])
def test_a_clock_that_jumps_does_not_end_a_quarantine(town: Town, loses_clock: bool) -> None:
    """Fails if `Census.conclude` trusts timestamps from before the store clock started."""
    blobs = orphans(town, 1)
    sweep(town.store)
    census = quarantine.Census(town.store, MAIN, store_clock.StoreClock(town.store).read())
    census.add(1, blobs)
    if loses_clock:
        town.metadata.put_note(properties.CLOCK.name, "", town.metadata.note(properties.CLOCK.name))
    town.jump(30 * DAY_S)
    assert census.conclude(store_clock.StoreClock(town.store).read())[2] == []


def test_an_orphan_leaves_quarantine_when_a_row_refers_to_it_again(town: Town) -> None:
    (blob,) = orphans(town, 1)
    sweep(town.store)
    town.later(6 * DAY_S)
    town.publish("returned", Content(blob=blob), 6, md5(b"orphan"))
    town.later(2 * DAY_S)
    assert sweep(town.store).orphans_deleted == 0
    assert town.read("returned") == b"orphan"
    assert quarantine.read(town.metadata, MAIN).orphans == 0


def test_orphans_beyond_the_list_limit_start_their_quarantine_once_listed(
    town: Town, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(quarantine, "LISTED_MAX", 110)
    orphans(town, 130)
    assert_suspended(town.store)
    assert quarantine.confirm(town.store) == 130
    town.later(WEEK_S)
    assert sweep(town.store).orphans_deleted == 110
    report = sweep(town.store)
    assert (report.orphans_found, report.orphans_deleted) == (0, 0)
    town.later(WEEK_S)
    assert sweep(town.store).orphans_deleted == 20


def test_a_failed_deletion_is_retried_without_suspending_deletes(town: Town) -> None:
    """Fails if the orphan scan keeps its census after concluding it."""
    orphans(town, 120)
    assert_suspended(town.store)
    quarantine.confirm(town.store)
    town.later(WEEK_S)
    failing = faulty(town.metadata, Countdown(2, error=ServiceUnavailable), ["condemn_orphans"])
    sweeper = Sweeper(dataclasses.replace(town.store, metadata=failing), "test")
    with pytest.raises(ServiceUnavailable):
        sweeper.run_once()
    assert len(town.blobs()) == 20
    sweeper.run_once()
    assert town.blobs() == set()


@pytest.mark.parametrize(
    ("given", "keep_s"),
    [
        ({}, WEEK_S),
        ({"storage.orphan_grace_s": "3600"}, WEEK_S),
        ({"storage.orphan_grace_s": "3600", "storage.orphan_keep_s": "5"}, 5),
    ],
)
def test_the_orphan_grace_period_does_not_change_the_quarantine(
    given: dict[str, str], keep_s: int, tmp_path: Path
) -> None:
    storage = load_config(given, {}, current=str(tmp_path)).storage
    assert (storage.orphan_grace_s, storage.orphan_keep_s) == (3_600, keep_s)


# -- many at once ----------------------------------------------------------------------------------------------------


@pytest.mark.parametrize(
    ("blobs", "most"), [(1, 1), (2, 1), (8, 4), (20, 10), (1_000, 10), (20_000, 200), (50_000, 500), (10**9, 500)]
)
def test_the_suspension_threshold_matches_the_documentation(blobs: int, most: int) -> None:
    assert quarantine.suspension_threshold(blobs) == most


def test_occasional_orphans_within_the_threshold_do_not_suspend_deletes(town: Town) -> None:
    for number in range(20):
        town.put(f"k{number}", b"kept")
    for _ in range(3):
        orphans(town, 10)
        assert sweep(town.store).orphans_found == 10
    orphans(town, 11)
    assert_suspended(town.store)


def test_many_orphans_suspend_all_backends_until_they_are_confirmed(town: Town) -> None:
    """Fails if the orphan scan's `_delete` does not check for suspensions. Each sweep acts as a new process."""
    orphans(town, 1)
    orphans(town, 2, "cold")
    assert_suspended(town.store)
    town.put("k", b"garbage")
    town.delete("k")
    town.later(2 * WEEK_S)
    assert_suspended(town.store)
    assert_suspended(dataclasses.replace(town.store, limits=Limits()))
    assert len(town.blobs()) == 3
    assert quarantine.confirm(town.store) == 2
    assert sweep(town.store).orphans_deleted == 3


def test_a_confirmation_neither_skips_the_quarantine_nor_covers_later_orphans(town: Town) -> None:
    orphans(town, 5)
    assert_suspended(town.store)
    quarantine.confirm(town.store)
    assert sweep(town.store).orphans_deleted == 0
    orphans(town, 11)
    assert_suspended(town.store)


def test_a_suspension_ends_when_all_rows_have_returned(town: Town) -> None:
    blobs = orphans(town, 3)
    for blob in blobs:
        assert_suspended(town.store)
        town.publish(blob, Content(blob=blob), 6, md5(b"orphan"))
    sweep(town.store)


def test_fsck_reports_quarantined_orphans_and_can_adopt_them(town: Town) -> None:
    orphans(town, 3)
    assert_suspended(town.store)
    findings = fsck(town.store).findings
    assert [each.kind for each in findings] == ["suspended", "orphan", "orphan", "orphan"]
    assert all("fsck --adopt" in each.detail for each in findings)
    town.later(2 * WEEK_S)
    assert adopt_orphans(town.store, OWNER).salvaged == 3
    assert fsck(town.store).findings == []
    assert sweep(town.store).orphans_deleted == 0
    rows = town.metadata.scan_versions(0, 10)
    assert {row.bucket for row in rows} == {LOST_AND_FOUND}
    assert [read_all(town.storage.read(row.content.blob or BlobRef(""))) for row in rows] == [b"orphan"] * 3


def test_garbage_left_on_an_unconfigured_backend_is_exempt_from_the_threshold_once(town: Town) -> None:
    """Fails if the collector does not call `quarantine.expect`."""
    for number in range(30):
        town.put_at("cold", f"k{number}")
        town.delete(f"k{number}")
    town.later(GRACE_S)
    sweep(town.store_over(town.main))
    assert sweep(town.store).orphans_found == 30
    orphans(town, 11, "cold")
    assert_suspended(town.store)
