"""The sweep and fsck with several backends.

An unavailable backend does not delay the others, and nothing is deleted from a backend that has the wrong name.
"""

from __future__ import annotations

import logging

import pytest

from bleepstore.core.gc.sweep import Sweeper
from bleepstore.core.maintenance.fsck import Severity, fsck
from bleepstore.domain.errors import InternalError, ServiceUnavailable
from bleepstore.metadata.base import MetadataStore
from bleepstore.storage.base import MAIN
from tests.contract.storage_contract import put
from tests.unit.core.gc.sweeping import Loop, Service, Town, sweep


@pytest.fixture
def town(metadata: MetadataStore) -> Town:
    return Town(metadata)


def test_each_backend_is_swept(town: Town) -> None:
    kept = {town.put_at(name, f"kept-{name}") for name in (MAIN, "cold")}
    for name in (MAIN, "cold"):
        put(town.storage.members()[name], b"orphan")
        town.put_at(name, f"gone-{name}")
        town.delete(f"gone-{name}")
    town.later(4_000)
    report = sweep(town.store)
    assert (report.blobs_deleted, report.orphans_deleted) == (2, 2)
    assert town.blobs() == kept


def test_an_unavailable_backend_is_tried_once_per_step_and_delays_no_other(town: Town) -> None:
    for number in range(250):
        town.put_at("cold", f"c{number}")
        town.delete(f"c{number}")
    for number in range(5):
        town.put_at(MAIN, f"m{number}")
        town.delete(f"m{number}")
    put(town.main, b"orphan")
    town.later(4_000)
    town.cold.is_away = True
    sweeper = Sweeper(town.store, "test")
    with pytest.raises(ServiceUnavailable):
        sweeper.run_once()
    assert sweeper.report.blobs_deleted == 5
    assert sweeper.report.orphans_deleted == 1
    assert len(list(town.main.scan(1 << 60))) == 0
    assert town.cold.asked == 2  # one deletion, one scan
    town.cold.is_away = False
    sweep(town.store)
    assert town.blobs() == set()
    assert town.garbage_count() == 0


def test_named_backends_are_swept_while_the_main_backend_is_unavailable(town: Town) -> None:
    town.put_at(MAIN, "m")
    town.put_at("cold", "c")
    for key in ("m", "c"):
        town.delete(key)
    town.later(4_000)
    main = Service(now_ms=town.now_ms)
    main._blobs, main.is_away = town.main._blobs, True
    with pytest.raises(ServiceUnavailable):
        sweep(town.store_over(main, cold=town.cold))
    assert [len(list(each.scan(1 << 60))) for each in (town.main, town.cold)] == [1, 0]
    assert sweep(town.store).blobs_deleted == 1
    assert town.blobs() == set()


@pytest.mark.ci
def test_the_loop_keeps_sweeping_other_backends_while_one_is_unavailable(
    town: Town, caplog: pytest.LogCaptureFixture
) -> None:
    town.cold.is_away = True
    loop = Loop(town, storage=town.store.storage)
    town.put_at("cold", "c")
    town.delete("c")
    with caplog.at_level(logging.INFO, "bleepstore.sweep"):
        for number in range(10):
            town.put_at(MAIN, f"m{number}")
            town.delete(f"m{number}")
            loop.run(100)
    assert loop.sweeper.report.blobs_deleted >= 8
    failed = {vars(record)["step"] for record in caplog.records if record.message == "sweep.failed"}
    assert failed == {"garbage", "orphans.cold"}


@pytest.mark.parametrize("engine", ["renamed", "main now", "exchanged"])
def test_blobs_of_a_renamed_backend_are_not_mistaken_for_orphans(town: Town, engine: str) -> None:
    """Otherwise an operator who moves everything to "cold" and makes it the main backend would lose all data."""
    town.put_at("cold", "c")
    town.put_at(MAIN, "m")
    sweep(town.store)
    town.later(4_000)
    before = len(list(town.main.scan(1 << 60))), len(list(town.cold.scan(1 << 60)))
    store = {
        "renamed": lambda: town.store_over(town.main, archive=town.cold),
        "main now": lambda: town.store_over(town.cold),
        "exchanged": lambda: town.store_over(town.cold, hot=town.main),
    }[engine]()
    with pytest.raises(InternalError, match="on record under the name"):
        sweep(store)
    assert (len(list(town.main.scan(1 << 60))), len(list(town.cold.scan(1 << 60)))) == before
    report = fsck(store)
    assert report.counts["name"] >= 1
    assert any("renamed" in finding.detail for finding in report.findings)
    assert sweep(town.store).orphans_deleted == 0
    assert fsck(town.store).exit_code == 0


def test_orphans_are_deleted_when_backend_names_are_unchanged(town: Town) -> None:
    town.put_at("cold", "c")
    orphan = put(town.storage.members()["cold"], b"orphan")
    sweep(town.store)
    town.later(4_000)
    assert sweep(town.store).orphans_deleted == 1
    assert orphan not in town.blobs()


def test_fsck_reports_objects_on_an_unavailable_or_unconfigured_backend(town: Town) -> None:
    town.put_at("cold", "c")
    town.put_at(MAIN, "m")
    town.cold.is_away = True
    report = fsck(town.store)
    errors = {(each.kind, each.where) for each in report.findings if each.severity is Severity.ERROR}
    assert errors == {("unreadable", "bucket/c version null"), ("unreadable", "back end cold")}
    report = fsck(town.store_over(town.main))
    assert [(each.kind, each.where) for each in report.findings] == [("unreadable", "bucket/c version null")]
    assert "backend cold, which has the bytes, is not configured" in report.findings[0].detail
