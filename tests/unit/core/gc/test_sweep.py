"""The sweep deletes all garbage and nothing else, at whatever point it is killed."""

from __future__ import annotations

import dataclasses
import os
import threading
import time
from itertools import pairwise
from pathlib import Path

import pytest

from bleepstore.core.gc.garbage import Backlog, backlog
from bleepstore.core.gc.sweep import Sweeper
from bleepstore.core.gc.sweep_report import SweepReport
from bleepstore.core.store import Store
from bleepstore.domain.errors import ServiceUnavailable
from bleepstore.domain.types import BlobRef, Content, Garbage, NewBucket
from bleepstore.metadata.base import BlobCondemned, MetadataStore
from bleepstore.storage.local.backend import LocalStorage
from tests.contract.storage_contract import FAR_FUTURE_MS, SHORT, put
from tests.support.cases import full_except
from tests.support.faulty import Countdown, Crash, faulty
from tests.support.waiting import PATIENCE_S
from tests.unit.core.world import ALL_PARTS, BUCKET, OWNER, World, md5

DAY_S = 86_400
STORAGE_CALLS = ("delete", "scan", "clean_up")
METADATA_CALLS = (
    "stale_uploads",
    "abort_upload",
    "garbage",
    "condemn",
    "forget",
    "condemn_each",
    "forget_each",
    "condemn_orphans",
    "expire_condemned",
)


@pytest.fixture
def world(metadata: MetadataStore) -> World:
    return World(metadata)


def sweep(world: World, store: Store | None = None) -> SweepReport:
    """Run one sweep as a newly started process would."""
    return Sweeper(store or world.store, "test").run_once()


# -- garbage ---------------------------------------------------------------------------------------------------------


def test_an_overwritten_blob_is_deleted_only_after_the_grace_period(world: World) -> None:
    old = world.put("k", b"old")
    new = world.put("k", b"new")
    world.later(60)
    assert sweep(world).blobs_deleted == 0
    assert world.blobs() == {old, new}
    world.later(1)
    assert sweep(world).blobs_deleted == 1
    assert world.blobs() == {new}
    assert world.garbage_count() == 0
    assert world.read("k") == b"new"


def test_the_longer_of_the_store_and_backend_grace_periods_applies(world: World) -> None:
    world.storage.garbage_grace_s = 3_600
    world.put("k", b"old")
    world.delete("k")
    world.later(3_599)
    assert sweep(world).blobs_deleted == 0
    world.later(2)
    assert sweep(world).blobs_deleted == 1


def test_shared_bytes_stay_until_the_last_copy_is_gone(world: World) -> None:
    world.put("a", b"plain")
    world.complete("m", world.upload("m", [b"one", b"two", b"three"]))
    for key, copy in (("a", "a2"), ("m", "m2")):
        world.copy(key, copy)
        world.delete(key)
    world.later(100)
    assert sweep(world) == SweepReport()
    assert world.read("a2") == b"plain"
    assert world.read("m2") == b"onetwothree"
    world.delete("a2")
    world.delete("m2")
    world.later(100)
    assert sweep(world).blobs_deleted == 4
    assert world.blobs() == set()


def test_a_copy_that_races_the_sweep_is_rejected_or_keeps_its_data(world: World) -> None:
    """I3: a copy from the source's old row is attempted at every step of the sweep. No row may end up without bytes."""
    outcomes = set()
    for step in range(1, 8):
        world.put("source", b"precious")
        old = world.version("source")
        world.delete("source")
        world.later(100)
        sweeping = faulty(world.metadata, Countdown(step), METADATA_CALLS)
        try:
            sweep(world, dataclasses.replace(world.store, metadata=sweeping))
        except Crash:
            pass
        try:
            world.publish("copy", old.content, old.size_bytes, old.etag)
            outcomes.add("kept")
        except BlobCondemned:
            outcomes.add("refused")
            assert world.metadata.look_up(BUCKET, "copy").version is None
        sweep(world)
        if world.metadata.look_up(BUCKET, "copy").version is not None:
            assert world.read("copy") == b"precious"
            world.delete("copy")
        world.later(100)
        sweep(world)
        assert world.blobs() == set()
    assert outcomes == {"kept", "refused"}


def test_many_parts_are_deleted_in_batches(world: World, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("bleepstore.metadata.sql.sweeping.GARBAGE_BATCH_MAX", 100)
    world.complete("k", world.upload("k", [b"part %d" % number for number in range(250)]), range(1, 241))
    world.delete("k")
    world.later(100)
    slices: list[int] = []
    Sweeper(world.store, "test").run_once(lambda report: slices.append(report.blobs_deleted))
    assert slices[-1] == 250
    steps = [after - before for before, after in pairwise(slices)]
    assert max(steps) <= 2 * 100
    assert world.blobs() == set()


def test_a_thousand_blobs_take_a_few_commits(world: World) -> None:
    for _ in range(1_001):
        world.put("k", b"replaced")
    world.later(100)
    commits = Countdown(0)
    counted = faulty(world.metadata, commits, ("condemn", "forget", "condemn_each", "forget_each"))
    assert sweep(world, dataclasses.replace(world.store, metadata=counted)).blobs_deleted == 1_000
    assert commits.calls <= 10
    assert world.blobs() == {world.version("k").content.blob}


def test_a_row_that_the_metadata_cannot_condemn_does_not_hold_up_its_batch(world: World) -> None:
    blobs = [world.put("k", b"replaced") for _ in range(30)]
    world.later(100)

    class BadRow:
        def __getattr__(self, name: str) -> object:
            return getattr(world.metadata, name)

        def condemn_each(self, rows: list[Garbage], now_ms: int) -> object:
            if any(row.ref == blobs[11] for row in rows):
                raise ServiceUnavailable
            return world.metadata.condemn_each(rows, now_ms)

    sweeper = Sweeper(dataclasses.replace(world.store, metadata=BadRow()), "test")  # type: ignore[arg-type]
    for _ in range(8):
        with pytest.raises(ServiceUnavailable):
            sweeper.run_once()
    assert world.blobs() == {blobs[11], blobs[-1]}


def test_the_backlog_is_the_garbage_whose_grace_period_has_ended(world: World) -> None:
    world.later(100)
    for _ in range(4):
        world.put("k", b"replaced")
    world.later(50)
    world.delete("k")
    assert backlog(world.store) == Backlog(0, 0)
    world.later(40)
    assert backlog(world.store) == Backlog(3, 30)
    sweep(world)
    assert backlog(world.store) == Backlog(0, 0)


def test_pending_uploads_of_a_deleted_bucket_are_swept(world: World) -> None:
    world.upload("k", [b"one", b"two"])
    world.metadata.delete_bucket(BUCKET, world.op(), world.clock_ms)
    world.later(100)
    assert sweep(world).blobs_deleted == 2
    assert world.blobs() == set()


def test_garbage_that_cannot_be_deleted_does_not_hold_up_the_rest(world: World) -> None:
    stuck = world.put("a", b"on a bad sector")
    for key in ("b", "c"):
        world.put(key, b"deletable")
    for key in ("a", "b", "c"):
        world.delete(key)
        world.later(1)
    world.later(100)
    is_bad = True

    class BadSector:
        def __getattr__(self, name: str) -> object:
            return getattr(world.storage, name)

        def holder(self, ref: BlobRef) -> object:
            return self

        def delete(self, ref: BlobRef) -> None:
            if ref == stuck and is_bad:
                raise ServiceUnavailable
            world.storage.delete(ref)

    sweeper = Sweeper(dataclasses.replace(world.store, storage=BadSector()), "test")  # type: ignore[arg-type]
    for expected in (3, 1, 1):
        with pytest.raises(ServiceUnavailable):
            sweeper.run_once()
        assert len(world.blobs()) == expected
    is_bad = False
    sweeper.run_once()
    assert world.blobs() == set()


# -- uploads ---------------------------------------------------------------------------------------------------------


@pytest.mark.ci
@pytest.mark.parametrize("after", full_except([False, True], True), ids=["before the call", "after the call"])
def test_week_old_uploads_are_removed_wherever_the_sweep_crashes(world: World, after: bool) -> None:
    """R-29."""
    crashes = 0
    for fail_at in range(1, 100):
        world.upload("left", [b"one", b"two", b"three"])
        world.upload("without parts", [])
        world.later(7 * DAY_S + 1)
        fresh_id = world.upload("fresh", [b"still coming"])
        countdown = Countdown(fail_at, after=after)
        for wait_s in (0, 100):
            world.later(wait_s)
            broken = dataclasses.replace(
                world.store,
                metadata=faulty(world.metadata, countdown, METADATA_CALLS),
                storage=faulty(world.storage, countdown, STORAGE_CALLS),
            )
            try:
                sweep(world, broken)
            except Crash:
                crashes += 1
        for _ in range(2):
            world.later(100)
            sweep(world)
        assert list(world.metadata.stale_uploads(FAR_FUTURE_MS, 10)) == [
            world.metadata.upload(BUCKET, "fresh", fresh_id)
        ]
        assert world.blobs() == {part.blob for part in world.metadata.parts(fresh_id, *ALL_PARTS)}
        assert world.garbage_count() == 0
        world.metadata.abort_upload(BUCKET, "fresh", fresh_id, world.op(), world.clock_ms)
        world.later(100)
        sweep(world)
        assert world.blobs() == set()
        if not countdown.has_failed:
            break
    assert crashes >= 8


def test_a_stale_upload_completed_during_the_sweep_causes_no_error(world: World) -> None:
    upload_id = world.upload("k", [b"one"])
    world.upload("k2", [b"two"])
    world.later(8 * DAY_S)

    class Racing:
        def __getattr__(self, name: str) -> object:
            return getattr(world.metadata, name)

        def stale_uploads(self, before_ms: int, limit: int) -> object:
            found = world.metadata.stale_uploads(before_ms, limit)
            if any(upload.upload_id == upload_id for upload in found):
                world.complete("k", upload_id)
            return found

    assert sweep(world, dataclasses.replace(world.store, metadata=Racing())).uploads_expired == 1  # type: ignore[arg-type]
    assert world.read("k") == b"one"


# -- orphans ---------------------------------------------------------------------------------------------------------


@pytest.mark.full
def test_orphans_are_deleted_while_slow_writers_lose_nothing(metadata: MetadataStore, tmp_path: Path) -> None:
    """R-27. Each writer pauses twice: when its blob is half written, and when it is written but not published."""
    storage = LocalStorage(str(tmp_path / "objects"), reserve_bytes=0)
    world = World(metadata, storage)
    world.clock_ms = time.time_ns() // 1_000_000 - 3_700_000
    world.later(3_700)  # the store's clock has reached the file system's time
    before = world.put("before", b"published long ago")
    for ref in [before, *(put(storage, b"orphan %d" % number) for number in range(1_000))]:
        os.utime(tmp_path / "objects" / "blobs" / ref[0] / ref[1] / ref, (1, 1))
    half, written = threading.Barrier(101), threading.Barrier(101)
    go_on, publish = threading.Event(), threading.Event()
    failures: list[BaseException] = []

    def write(number: int) -> None:
        try:
            data = b"%d" % number * 20_000
            with storage.create() as writer:
                writer.write(data[: len(data) // 2])
                half.wait(PATIENCE_S)
                go_on.wait(PATIENCE_S)
                writer.write(data[len(data) // 2 :])
                blob = writer.commit()
            written.wait(PATIENCE_S)
            publish.wait(PATIENCE_S)
            world.publish(f"slow{number}", Content(blob=blob), len(data), md5(data))
        except BaseException as error:
            failures.append(error)

    threads = [threading.Thread(target=write, args=(number,)) for number in range(100)]
    for thread in threads:
        thread.start()
    half.wait(PATIENCE_S)
    assert sweep(world).orphans_deleted == 1_000
    go_on.set()
    written.wait(PATIENCE_S)
    world.later(3_000)  # close to the longest time allowed between writing and publishing
    assert sweep(world).orphans_deleted == 0
    publish.set()
    for thread in threads:
        thread.join()
    assert failures == []
    world.later(100_000)
    assert sweep(world).orphans_deleted == 0
    assert world.read("before") == b"published long ago"
    for number in range(100):
        assert world.read(f"slow{number}") == b"%d" % number * 20_000
    assert len(world.blobs()) == 101
    storage.close()


def test_publishing_a_blob_already_swept_as_an_orphan_is_rejected(world: World) -> None:
    """I3: deleting a blob as an orphan and publishing it never both succeed, in either order."""
    late = world.blob(b"too slow")
    in_time = world.blob(b"just in time")
    world.later(3_601)
    world.publish("in time", Content(blob=in_time), 12, "e")
    assert sweep(world).orphans_deleted == 1
    with pytest.raises(BlobCondemned):
        world.publish("late", Content(blob=late), 8, "e")
    assert world.read("in time") == b"just in time"


def test_a_condemned_orphan_left_by_a_crash_is_deleted_by_the_next_sweep(world: World) -> None:
    world.blob(b"nobody's")
    world.later(3_601)
    broken = faulty(world.storage, Countdown(1), ["delete"])
    with pytest.raises(Crash):
        sweep(world, dataclasses.replace(world.store, storage=broken))
    assert len(world.blobs()) == 1
    assert sweep(world).orphans_deleted == 1
    assert world.blobs() == set()


def test_young_blobs_without_a_row_are_left_alone(world: World) -> None:
    world.blob(b"on its way")
    world.later(3_600)
    assert sweep(world).orphans_deleted == 0


def test_concurrent_sweeps_delete_only_garbage_and_orphans(world: World) -> None:
    for number in range(30):
        world.put(f"k{number}", b"x%d" % number)
        world.blob(b"orphan")
        if number % 2:
            world.delete(f"k{number}")
    world.later(4_000)
    failures: list[BaseException] = []

    def run() -> None:
        try:
            sweep(world)
        except BaseException as error:
            failures.append(error)

    threads = [threading.Thread(target=run) for _ in range(4)]
    for thread in threads:
        thread.start()
    for thread in threads:
        thread.join()
    assert failures == []
    assert len(world.blobs()) == 15
    assert [world.read(f"k{number}") for number in range(0, 30, 2)] == [b"x%d" % number for number in range(0, 30, 2)]


def test_temporary_files_of_dead_processes_are_removed(metadata: MetadataStore, tmp_path: Path) -> None:
    world = World(metadata, LocalStorage(str(tmp_path), reserve_bytes=0))
    dead = tmp_path / "tmp" / f"1-{'d' * 16}"
    dead.mkdir()
    (dead / ("e" * 32)).write_bytes(SHORT)
    assert sweep(world).temporary_removed == 1
    world.storage.close()


def test_a_store_with_nothing_to_sweep_is_left_as_it_is(world: World) -> None:
    world.metadata.create_bucket(NewBucket("other", OWNER, "us-east-1", 1), world.op())
    world.put("k", b"kept")
    world.put_inline("i", b"kept")
    world.later(10 * DAY_S)
    assert sweep(world) == SweepReport()
    assert world.read("k") == b"kept"
