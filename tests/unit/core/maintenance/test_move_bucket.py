"""Moving a bucket's blobs moves all of them and nothing else, despite kills and concurrent changes."""

from __future__ import annotations

import dataclasses
import math
from types import SimpleNamespace

import pytest

from bleepstore.config.values.backends import Backend
from bleepstore.core.lifecycle import transitions
from bleepstore.core.maintenance.fsck import fsck
from bleepstore.core.maintenance.move_bucket import PAUSES_S, Mover
from bleepstore.core.maintenance.move_copy import SURE_S
from bleepstore.core.objects import copies
from bleepstore.core.objects.read import open_content
from bleepstore.core.objects.write import NewObject
from bleepstore.core.placement import Placement
from bleepstore.domain.errors import BlobMissing, InternalError, NoSuchBucket, ServiceUnavailable
from bleepstore.domain.types import BlobRef, Body, Content, NewVersion, Version, Versioning, VersionQuery
from bleepstore.metadata.base import MetadataStore
from bleepstore.metadata.engines.memory import MemoryStore
from bleepstore.storage.base import MAIN, name_in
from bleepstore.storage.memory.backend import MemoryStorage, MemoryWriter
from bleepstore.storage.multi import MultiBackend
from tests.contract.storage_contract import put, read_all
from tests.support.faulty import Countdown, Crash, faulty
from tests.unit.core.maintenance.two_backends import OTHER, Town
from tests.unit.core.world import ALL_PARTS, BUCKET, OWNER, md5


@pytest.fixture
def town(metadata: MetadataStore) -> Town:
    return Town(metadata)


def fill(town: Town) -> dict[str, bytes]:
    """Create one object of each kind on the main backend, and return the expected contents by key."""
    town.put("blob", b"one blob")
    town.put("shared", b"many rows")
    town.copy("shared", "shared-2")
    town.put_inline("inline", b"small")
    town.complete("parts", town.upload("parts", [b"first", b"second", b"third"]), [1, 3])
    town.copy("parts", "parts-2")
    return {
        "blob": b"one blob", "shared": b"many rows", "shared-2": b"many rows", "parts": b"firstthird",
        "parts-2": b"firstthird",
    }  # fmt: skip


def whole(body: Body) -> bytes:
    return body if isinstance(body, bytes) else read_all(iter(body))  # type: ignore[arg-type]


def check(town: Town, contents: dict[str, bytes]) -> None:
    for key, data in contents.items():
        version = town.version(key)
        assert whole(open_content(town.store, version, 0, version.size_bytes)) == data, key


def test_everything_is_moved_and_reads_as_before(town: Town) -> None:
    contents = fill(town)
    open_upload = town.upload("open", [b"under way"])
    before = {key: town.version(key)._replace(content=Content()) for key in contents}
    report = town.move()
    assert (report.moved, report.shared, report.wrong, report.gone) == (5, 1, 0, 0)
    assert report.bytes_moved == sum(map(len, (b"one blob", b"many rows", b"first", b"third", b"under way")))
    assert town.places() == {"cold"}
    check(town, contents)
    assert {key: town.version(key)._replace(content=Content()) for key in contents} == before
    assert name_in(town.metadata.parts(open_upload, *ALL_PARTS)[0].blob) == "cold"
    town.sweep()
    assert town.counts() == (0, 5)
    check(town, contents)
    assert fsck(town.store).exit_code == 0


def test_a_move_redirects_new_writes_and_includes_noncurrent_versions(town: Town) -> None:
    town.metadata.set_versioning(BUCKET, Versioning.ENABLED, town.op())
    for data in (b"1", b"22", b"333"):
        town.put("k", data)
    town.delete("k")
    assert town.move().moved == 3
    assert town.store.storage_for(BUCKET) is town.storage.members()["cold"]
    assert town.store.storage_for(OTHER) is town.main
    rows = town.metadata.list_versions(VersionQuery(BUCKET)).entries
    read = [row.content.blob and read_all(town.storage.read(row.content.blob)) for row in rows]
    assert read == [None, b"333", b"22", b"1"]
    assert town.places() == {"cold"}


def test_a_second_run_skips_blobs_that_are_already_moved(town: Town) -> None:
    fill(town)
    town.move()
    report = town.move()
    assert (report.moved, report.shared, report.there, report.bytes_moved) == (0, 0, 5, 0)


def test_a_bucket_can_be_moved_back_to_the_main_backend(town: Town) -> None:
    contents = fill(town)
    town.move()
    town.sweep()
    town.move(MAIN)
    assert town.store.storage_for(BUCKET) is town.main
    town.sweep()
    assert town.counts() == (4, 0)
    check(town, contents)


def test_a_dry_run_reports_totals_and_changes_nothing(town: Town) -> None:
    fill(town)
    report = town.move(is_dry=True)
    assert (report.moved, report.shared) == (4, 1)
    assert report.bytes_moved == 27
    assert town.counts()[1] == 0
    assert town.store.storage_for(BUCKET) is town.main
    assert (town.move().moved, town.garbage_count() > 0) == (4, True)


def share(town: Town, key: str) -> None:
    """Give the other bucket a version with the same content, as a fork does."""
    version = town.version(key)
    new = NewVersion(OTHER, key, "v", OWNER, 0, version.size_bytes, version.etag, version.content)
    town.metadata.publish(new, None, town.op())


def test_other_buckets_keep_their_shared_blobs_and_parts(town: Town) -> None:
    contents = fill(town)
    for key in ("blob", "parts"):
        share(town, key)
    assert town.move(is_dry=True).moved == 4
    report = town.move()
    assert (report.moved, report.shared, report.gone) == (4, 3, 0)
    town.sweep()
    assert (town.places(), town.places(OTHER), town.counts()) == ({"cold"}, {MAIN}, (3, 4))
    check(town, contents)
    assert fsck(town.store).exit_code == 0


@pytest.mark.parametrize("is_transition", [False, True], ids=["move", "transition"])
def test_parts_that_are_shared_while_they_move_stay_for_the_other_bucket(town: Town, is_transition: bool) -> None:
    town.complete("k", town.upload("k", [b"first"]))

    class Forking(MemoryStorage):
        def create(self, size_hint: int | None = None) -> MemoryWriter:
            if size_hint and not town.places(OTHER):
                share(town, "k")
            return super().create(size_hint)

    town.cold = Forking(now_ms=town.now_ms)
    town.storage = MultiBackend(town.main, {"cold": town.cold})
    store = town.use(town.storage)
    if is_transition:
        store = dataclasses.replace(
            store, placement=Placement(town.storage, [Backend("cold", "memory", storage_class="GLACIER")])
        )
        with pytest.raises(transitions.VersionChanged):  # the lifecycle worker then tries again
            transitions.move(store, town.version("k"), "GLACIER")
        transitions.move(store, town.version("k"), "GLACIER")
    else:
        town.move()
    town.sweep()
    assert (town.places(), town.places(OTHER), town.counts()) == ({"cold"}, {MAIN}, (1, 1))


def test_a_copy_does_not_follow_parts_that_move_while_it_computes_a_checksum(town: Town) -> None:
    town.complete("k", town.upload("k", [b"first"]))
    moves = [town.move]

    class Moving(MemoryStorage):
        def read(self, ref: BlobRef, start: int = 0, length: int | None = None) -> Body:
            if moves:
                moves.pop()()
            return super().read(ref, start, length)

    busy = Moving(now_ms=town.now_ms)
    busy._blobs = town.main._blobs
    store = town.use(MultiBackend(busy, {"cold": town.cold}))
    copies.copy_object(store, NewObject(OTHER, "copy", OWNER), town.version("k"), None, "SHA256")
    assert (town.places(), town.places(OTHER)) == ({"cold"}, {MAIN})


@pytest.mark.parametrize("method", ["copy_parts", "move_manifest"])
def test_a_move_that_is_killed_while_it_separates_shared_parts_leaks_nothing(town: Town, method: str) -> None:
    town.complete("k", town.upload("k", [b"first", b"second"]))
    share(town, "k")
    with pytest.raises(Crash):
        town.move(store=town.use(town.storage, faulty(town.metadata, Countdown(1, after=True), [method])))
    town.move(store=town.use(town.storage))
    assert (town.places(), town.places(OTHER)) == ({"cold"}, {MAIN})
    Mover(town.store, OTHER, "cold").run()
    a_day_passes(town)
    assert town.counts() == (0, 4)
    check(town, {"k": b"firstsecond"})


@pytest.mark.parametrize("key", ["blob", "parts"])
def test_a_corrupt_blob_is_reported_and_not_moved(town: Town, key: str) -> None:
    contents = fill(town)
    version = town.version(key)
    blob = version.content.blob
    if version.content.manifest is not None:
        blob = town.metadata.parts(version.content.manifest.upload_id, *ALL_PARTS)[0].blob
    assert blob is not None
    (first, *rest), modified_ms = town.main._blobs[blob]
    town.main._blobs[blob] = ([b"X" + first[1:], *rest], modified_ms)
    report = town.move()
    assert (report.wrong, report.moved) == (1, 3)
    assert "digest" in report.problems[0]
    assert name_in(blob) == MAIN
    town.sweep()
    assert blob in {each.ref for each in town.main.scan(1 << 60)}
    town.main._blobs[blob] = ([first, *rest], modified_ms)
    assert (town.move().wrong, town.move().there) == (0, 5)
    check(town, contents)


def test_a_missing_blob_is_reported(town: Town) -> None:
    fill(town)
    town.main.delete(town.version("blob").content.blob or BlobRef(""))
    report = town.move()
    assert report.wrong == 1
    assert report.problems[0].startswith("missing bucket/blob version null")


def test_an_overwrite_during_the_move_is_kept_and_leaks_no_blob(town: Town) -> None:
    fill(town)

    class Overwriting(MemoryStorage):
        """A backend that overwrites the object while the move is copying it."""

        def read(self, ref: BlobRef, start: int = 0, length: int | None = None) -> Body:
            body = super().read(ref, start, length)
            if body == b"one blob" and town.version("blob").content.blob == ref:
                town.put("blob", b"newer")
            return body

    busy = Overwriting(now_ms=town.now_ms)
    busy._blobs = town.main._blobs
    town.main = busy
    town.storage = MultiBackend(busy, {"cold": town.cold})
    report = town.move(store=town.use(town.storage))
    assert (report.gone, report.wrong) == (1, 0)
    assert town.places() == {"cold"}  # the next pass moved the newer object
    assert town.read("blob") == b"newer"
    town.sweep()
    assert town.counts() == (0, 4)


def test_a_briefly_unavailable_backend_is_retried(town: Town) -> None:
    contents = fill(town)
    away = faulty(town.cold, Countdown(2, error=ServiceUnavailable), ["create"])
    assert town.move(store=town.use(MultiBackend(town.main, {"cold": away}))).moved == 4
    assert town.pauses == [PAUSES_S[0]]
    town.use(town.storage)
    check(town, contents)


def test_an_unavailable_backend_fails_the_move_and_the_next_run_completes_it(town: Town) -> None:
    contents = fill(town)

    class Away(MemoryStorage):
        writes = 0

        def create(self, size_hint: int | None = None) -> MemoryWriter:
            self.writes += 1
            if self.writes > 2:
                raise ServiceUnavailable
            return super().create(size_hint)

    away = Away(now_ms=town.now_ms)
    away._blobs = town.cold._blobs
    with pytest.raises(ServiceUnavailable):
        town.move(store=town.use(MultiBackend(town.main, {"cold": away})))
    assert set(town.pauses) == set(PAUSES_S)
    check(town, contents)
    town.use(town.storage)
    town.move()
    town.sweep()
    assert town.counts()[0] == 0
    assert town.places() == {"cold"}
    check(town, contents)


def test_a_bucket_keeps_its_backend_when_the_target_rejects_writes(town: Town) -> None:
    away = faulty(town.cold, Countdown(1, error=ServiceUnavailable), ["create"])
    with pytest.raises(ServiceUnavailable):
        town.move(store=town.use(MultiBackend(town.main, {"cold": away})))
    assert town.store.storage_for(BUCKET) is town.main


@pytest.mark.parametrize("after", [False, True], ids=["before", "after"])
@pytest.mark.parametrize("number", range(1, 6))
def test_a_killed_move_loses_nothing_and_the_next_run_completes_it(town: Town, number: int, after: bool) -> None:
    contents = fill(town)
    countdown = Countdown(number, after=after)
    broken = faulty(town.metadata, countdown, ["move_blob", "move_part", "put_document"])
    with pytest.raises(Crash):
        town.move(store=town.use(town.storage, broken))
    town.use(town.storage)
    check(town, contents)
    town.move()
    check(town, contents)
    town.sweep()
    assert town.counts()[0] == 0
    assert fsck(town.store).exit_code == 0
    check(town, contents)


def test_progress_is_reported_for_every_row(town: Town) -> None:
    fill(town)
    seen: list[int] = []
    Mover(town.store, BUCKET, "cold").run(lambda report: seen.append(report.moved))
    assert seen[-1] == 4
    assert len(seen) >= 5


def test_moving_a_missing_bucket_raises_no_such_bucket(town: Town) -> None:
    with pytest.raises(NoSuchBucket):
        Mover(town.store, "nowhere", "cold").run()


def test_a_read_in_progress_finds_parts_that_were_moved(town: Town) -> None:
    town.complete("k", town.upload("k", [b"first", b"second", b"third"]))
    version = town.version("k")
    body = open_content(town.store, version, 0, version.size_bytes)
    assert not isinstance(body, bytes)
    chunks = iter(body)  # type: ignore[arg-type]
    assert next(chunks) == b"first"  # the rows of all three parts have been read
    town.move()
    town.sweep()
    assert town.counts() == (0, 3)
    assert b"".join(chunks) == b"secondthird"


# -- moves that last for days ----------------------------------------------------------------------------------------


def a_day_passes(town: Town) -> None:
    """Sweep all garbage, then advance time until the records of condemned blobs are dropped."""
    town.sweep()
    town.later(2 * 86_400)
    town.sweep()


def second_object_survives_the_first(town: Town) -> None:
    """Check that an object is not given a copy that was made for another object and swept with it.

    Raises: AssertionError.
    """
    town.put("a", b"precious")
    town.copy("a", "z")
    events = iter([lambda: town.delete("a"), lambda: a_day_passes(town)])
    Mover(town.store, BUCKET, "cold").run(lambda report: [event() for event in events] if report.moved == 1 else None)
    a_day_passes(town)
    assert town.blobs() == {town.version("z").content.blob}
    check(town, {"z": b"precious"})


def test_a_copy_made_for_another_object_is_not_reused_after_being_swept(town: Town) -> None:
    """R-27."""
    second_object_survives_the_first(town)


def test_a_move_suspended_for_days_copies_the_blob_again(town: Town, monkeypatch: pytest.MonkeyPatch) -> None:
    """The command is suspended between copying a blob and switching to the copy: Ctrl-Z on Friday, `fg` on Monday."""
    town.put("k", b"precious")
    clock = [-SURE_S - 1]  # the real clock is never negative

    class Stopped(MemoryStorage):
        def create(self, size_hint: int | None = None) -> MemoryWriter:
            writer = super().create(size_hint)
            commit = writer.commit

            def stopped() -> BlobRef:
                copy = commit()
                if clock:
                    a_day_passes(town)
                    monkeypatch.undo()
                    clock.clear()
                return copy

            writer.commit = stopped  # type: ignore[method-assign]
            return writer

    monkeypatch.setattr("bleepstore.core.maintenance.move_copy.time", SimpleNamespace(monotonic=lambda: clock[0]))
    stopped = Stopped(now_ms=town.now_ms)
    stopped._blobs = town.cold._blobs
    assert town.move(store=town.use(MultiBackend(town.main, {"cold": stopped}))).moved == 1
    a_day_passes(town)
    check(town, {"k": b"precious"})


def test_reusing_a_swept_copy_loses_data_unless_rechecked(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("bleepstore.core.maintenance.move_bucket.NOT_SURE", math.inf)
    with pytest.raises((AssertionError, BlobMissing, InternalError)):
        second_object_survives_the_first(Town(MemoryStore()))


# -- copies between backends -----------------------------------------------------------------------------------------


def copy(town: Town, source: str, bucket: str = OTHER) -> Version:
    version = town.version(source)
    copies.copy_object(town.store, NewObject(bucket, "copy", OWNER), version, None, None)
    made = town.metadata.look_up(bucket, "copy").version
    assert made is not None
    return made


def test_a_copy_shares_blobs_within_a_backend_and_streams_between_backends(town: Town) -> None:
    fill(town)
    assert copy(town, "parts").content.manifest is not None
    assert town.counts()[1] == 0
    Mover(town.store, OTHER, "cold").run()
    made = copy(town, "blob")
    assert (name_in(made.content.blob or BlobRef("")), made.etag) == ("cold", md5(b"one blob"))
    # One part of the source is on a different backend from the rest.
    upload_id = town.upload("mixed", [b"here", b"there"])
    part = town.metadata.parts(upload_id, *ALL_PARTS)[1]
    assert town.metadata.move_part(upload_id, part, put(town.storage.members()["cold"], b"there"), town.clock_ms)
    town.complete("mixed", upload_id)
    for bucket, place in ((OTHER, "cold"), (BUCKET, MAIN)):
        made = copy(town, "mixed", bucket)
        assert (name_in(made.content.blob or BlobRef("")), made.etag) == (place, md5(b"herethere"))


def test_copying_a_corrupt_blob_fails_and_leaves_no_blob(town: Town) -> None:
    fill(town)
    Mover(town.store, OTHER, "cold").run()
    blob = town.version("blob").content.blob or BlobRef("")
    town.main._blobs[blob] = ([b"oops bad"], town.clock_ms)
    with pytest.raises(InternalError):
        copy(town, "blob")
    assert town.counts()[1] == 0
