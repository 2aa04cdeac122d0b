"""Nothing is condemned or deleted on a backend whose deletes are suspended. Other backends are swept as usual."""

from __future__ import annotations

import dataclasses
import logging
from collections.abc import Callable
from pathlib import Path

import pytest

from bleepstore.core.clock.store_clock import StoreClock
from bleepstore.core.gc.delete_guard import LOG_AGAIN_S, DeleteGuard
from bleepstore.core.gc.garbage import GarbageCollector
from bleepstore.core.gc.orphans import OrphanScanner
from bleepstore.core.gc.sweep import LEASE, Sweeper
from bleepstore.core.gc.sweep_report import SweepReport
from bleepstore.core.leases import LEASE_TTL_MS
from bleepstore.domain.errors import ServiceUnavailable
from bleepstore.domain.types import Content
from bleepstore.metadata.base import BlobCondemned, MetadataStore
from bleepstore.metadata.engines.memory import MemoryStore
from bleepstore.storage.base import MAIN
from bleepstore.storage.local.backend import LocalStorage
from tests.contract.storage_contract import SHORT, put
from tests.support.waiting import wait_until
from tests.unit.core.gc.sweeping import Loop, Town
from tests.unit.core.world import BUCKET, World

REASON = "The metadata are older than its blobs."


class Doubts:
    """A delete gate that blocks the named backends, either with a reason or by raising as an unavailable service."""

    def __init__(self, *names: str) -> None:
        self.names = set(names)
        self.is_away = False

    def rejection(self, backend: str) -> str | None:
        if backend in self.names and self.is_away:
            raise ServiceUnavailable("nobody answers")
        return REASON if backend in self.names else None


def doubtful(town: Town, *names: str) -> Doubts:
    delete_gate = Doubts(*names)
    town.store = dataclasses.replace(town.store, ownership=delete_gate)
    return delete_gate


def fill(town: Town) -> None:
    """Create each kind of garbage and one orphan on both backends."""
    for name in (MAIN, "cold"):
        put(town.storage.members()[name], b"orphan")
        town.put_at(name, f"gone-{name}")
        town.delete(f"gone-{name}")
        storage, town.storage = town.storage, town.storage.members()[name]
        town.complete(f"parts-{name}", town.upload(f"parts-{name}", [b"1", b"2", b"not listed"]), [1, 2])
        town.upload(f"stale-{name}", [b"1", b"2"])
        town.storage = storage
        town.delete(f"parts-{name}")
    town.later(8 * 86_400)


def counts(town: Town) -> tuple[int, int]:
    main, cold = (len(list(each.scan(1 << 60))) for each in (town.main, town.cold))
    return main, cold


def nothing_goes_where_it_is_refused(metadata: MetadataStore) -> None:
    """Check that the sweep deletes nothing on a blocked backend, and all garbage elsewhere. Raises: AssertionError."""
    town = Town(metadata)
    fill(town)
    before = counts(town)
    delete_gate = doubtful(town, "cold")
    sweeper = Sweeper(town.store, "test")
    for _ in range(2):
        with pytest.raises(ServiceUnavailable, match=REASON):
            sweeper.run_once()
        town.later(100)
    assert counts(town) == (0, before[1])
    assert sweeper.report.uploads_expired == 1
    for blob in town.blobs():  # Nothing was condemned either, because the operator may find that all of it is needed.
        town.publish(f"again-{blob}", Content(blob=blob), 1, "e")
        town.delete(f"again-{blob}")
    delete_gate.names.clear()
    for _ in range(2):
        town.later(8 * 86_400)
        sweeper.run_once()
    assert counts(town) == (0, 0)
    assert town.garbage_count() == 0


def test_the_sweep_skips_a_backend_with_suspended_deletes_and_sweeps_the_rest(metadata: MetadataStore) -> None:
    nothing_goes_where_it_is_refused(metadata)


def asks_nobody_about_garbage(patch: pytest.MonkeyPatch) -> None:
    patch.setattr(GarbageCollector, "_is_blocked", lambda self, name: False)


def condemns_before_it_asks(patch: pytest.MonkeyPatch) -> None:
    patch.setattr(GarbageCollector, "_must_wait", lambda self, row: False)


def asks_nobody_about_orphans(patch: pytest.MonkeyPatch) -> None:
    init = OrphanScanner.__init__

    def trusting(self: OrphanScanner, *args: object) -> None:
        init(self, *args)  # type: ignore[arg-type]
        self._guard = DeleteGuard(dataclasses.replace(self._store, ownership=Doubts()))

    patch.setattr(OrphanScanner, "__init__", trusting)


def asks_nobody_about_uploads(patch: pytest.MonkeyPatch) -> None:
    patch.setattr("bleepstore.core.gc.stale_uploads.has_parts_on", lambda *_: False)


@pytest.mark.parametrize(
    "seed",
    [asks_nobody_about_garbage, condemns_before_it_asks, asks_nobody_about_orphans, asks_nobody_about_uploads],
    ids=lambda seed: seed.__name__,
)
def test_without_the_delete_gate_checks_a_blocked_backend_is_swept(
    seed: Callable[[pytest.MonkeyPatch], None], monkeypatch: pytest.MonkeyPatch
) -> None:
    seed(monkeypatch)
    with pytest.raises((AssertionError, BlobCondemned)):
        nothing_goes_where_it_is_refused(MemoryStore())


def test_parts_of_a_deleted_bucket_are_kept_while_any_backend_is_blocked(metadata: MetadataStore) -> None:
    town = Town(metadata)
    town.upload("k", [b"one", b"two"])
    town.metadata.delete_bucket(BUCKET, town.op(), town.clock_ms)
    town.later(100)
    delete_gate = doubtful(town, "cold")
    with pytest.raises(ServiceUnavailable):
        Sweeper(town.store, "test").run_once()
    assert counts(town) == (2, 0)
    delete_gate.names.clear()
    assert Sweeper(town.store, "test").run_once().blobs_deleted == 2


@pytest.mark.full
def test_a_backlog_on_a_blocked_backend_does_not_delay_other_garbage(metadata: MetadataStore) -> None:
    town = Town(metadata)
    for name, count in (("cold", 250), (MAIN, 5)):
        for number in range(count):
            town.put_at(name, f"{name}{number}")
            town.delete(f"{name}{number}")
    town.later(100)
    delete_gate = doubtful(town, "cold")
    loop = Loop(town, storage=town.store.storage)
    loop.run(30)
    assert counts(town) == (0, 250)
    loop.sleeps.clear()
    loop.run(600)
    assert len(loop.sleeps) < 300
    delete_gate.names.clear()
    loop.run(30)
    assert counts(town) == (0, 0)


def test_a_backend_keeps_its_blobs_when_the_delete_gate_check_fails(metadata: MetadataStore) -> None:
    town = Town(metadata)
    fill(town)
    before = counts(town)
    doubtful(town, "cold").is_away = True
    with pytest.raises(ServiceUnavailable, match="nobody answers"):
        Sweeper(town.store, "test").run_once()
    assert counts(town)[1] == before[1]
    assert counts(town)[0] < before[0]


def test_temporary_files_are_kept_while_deletes_are_suspended(tmp_path: Path) -> None:
    world = World(storage=LocalStorage(str(tmp_path), reserve_bytes=0))
    dead = tmp_path / "tmp" / f"1-{'d' * 16}"
    dead.mkdir()
    (dead / ("e" * 32)).write_bytes(SHORT)
    delete_gate = Doubts(MAIN)
    store = dataclasses.replace(world.store, ownership=delete_gate)
    with pytest.raises(ServiceUnavailable, match=f"backend main: {REASON}"):
        Sweeper(store, "test").run_once()
    assert (dead / ("e" * 32)).exists()
    delete_gate.names.clear()
    assert Sweeper(store, "test").run_once().temporary_removed == 1
    world.storage.close()


@pytest.mark.ci
def test_a_suspension_is_logged_when_it_starts_hourly_and_when_it_ends(caplog: pytest.LogCaptureFixture) -> None:
    town = Town(MemoryStore())
    delete_gate = doubtful(town, "cold")
    loop = Loop(town, storage=town.store.storage)
    with caplog.at_level(logging.INFO, "bleepstore.sweep"):
        loop.run(5)
        assert caplog.records == []
        loop.run(30)
        assert [(each.message, vars(each)["backend"], vars(each)["reason"]) for each in caplog.records] == [
            ("sweep.refused", "cold", REASON)
        ]
        loop.run(2 * LOG_AGAIN_S + 200)
        delete_gate.names.clear()
        loop.run(LOG_AGAIN_S)
    assert [each.message for each in caplog.records] == ["sweep.refused"] * 3 + ["sweep.allowed"]


def test_a_brief_suspension_at_start_up_is_not_logged(caplog: pytest.LogCaptureFixture) -> None:
    town = Town(MemoryStore())
    delete_gate = doubtful(town, "cold")
    loop = Loop(town, storage=town.store.storage)
    with caplog.at_level(logging.INFO, "bleepstore.sweep"):
        loop.run(5)
        delete_gate.names.clear()
        loop.run(100)
    assert caplog.records == []


def test_the_report_counts_deletions_on_unblocked_backends(metadata: MetadataStore) -> None:
    town = Town(metadata)
    doubtful(town, "cold")
    town.put_at(MAIN, "k")
    town.delete("k")
    town.later(100)
    sweeper = Sweeper(town.store, "test")
    with pytest.raises(ServiceUnavailable):
        sweeper.run_once()
    assert sweeper.report == SweepReport(blobs_deleted=1)


# -- metadata with missing rows --------------------------------------------------------------------------------------


class Damaged:
    """A metadata store whose integrity check reports `problems`."""

    def __init__(self, metadata: MetadataStore) -> None:
        self.problems = ["an index lacks 3 rows"]
        self.checks = 0
        self._metadata = metadata

    def __getattr__(self, name: str) -> object:
        return getattr(self._metadata, name)

    def recheck(self) -> list[str]:
        self.checks += 1
        return self.problems


def orphans_stay_in_damaged_metadata(metadata: MetadataStore) -> Damaged:
    """Check that the sweep keeps blobs whose rows may merely be missing. Raises: AssertionError."""
    town = Town(metadata)
    for name in (MAIN, "cold"):
        put(town.storage.members()[name], b"its row is lost")
    town.put_at(MAIN, "k")
    town.delete("k")
    town.later(4_000)
    damaged = Damaged(metadata)
    sweeper = Sweeper(dataclasses.replace(town.store, metadata=damaged), "test")  # type: ignore[arg-type]
    for _ in range(2):
        with pytest.raises(ServiceUnavailable, match="bleepstore fsck.*an index lacks 3 rows"):
            sweeper.run_once()
    assert counts(town) == (1, 1)
    assert sweeper.report.blobs_deleted == 1  # garbage that rows record is still deleted
    damaged.problems = []
    town.later(4_000)
    sweeper.run_once()
    assert counts(town) == (0, 0)
    return damaged


def test_no_orphan_is_deleted_while_the_metadata_is_damaged(metadata: MetadataStore) -> None:
    assert orphans_stay_in_damaged_metadata(metadata).checks == 2


def test_without_the_integrity_check_damaged_metadata_does_not_stop_the_sweep(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(DeleteGuard, "may_scan_orphans", lambda self: True)
    with pytest.raises((AssertionError, pytest.fail.Exception)):
        orphans_stay_in_damaged_metadata(MemoryStore())


def test_the_lease_is_renewed_during_the_metadata_integrity_check(monkeypatch: pytest.MonkeyPatch) -> None:
    """Otherwise every worker would start its own check, and all checks would run at once."""
    monkeypatch.setattr("bleepstore.core.leases.LEASE_EVERY_S", 0.005)
    world = World()
    loop = Loop(world, "one")
    is_lost: list[bool] = []
    renewals, lease = list[object](), world.metadata.lease
    monkeypatch.setattr(world.metadata, "lease", lambda *args: renewals.append(args) or lease(*args))

    def check_for_two_minutes() -> list[str]:
        for _ in range(12):
            world.unwatched(10)
            renewals.clear()
            # The first renewal may have read the clock before it advanced. The second has finished when the third
            # begins.
            wait_until(lambda: len(renewals) >= 3, "the lease to be renewed")
        is_lost.append(world.metadata.lease(LEASE, "two", StoreClock(world.store).read().steady_ms, LEASE_TTL_MS))
        return []

    monkeypatch.setattr(world.metadata, "recheck", check_for_two_minutes)
    loop.run(0.5)
    assert is_lost == [False]
