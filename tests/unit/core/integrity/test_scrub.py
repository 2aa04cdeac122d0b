"""Verified reads and the scrub, on real files with a simulated clock."""

from __future__ import annotations

from contextlib import closing
from dataclasses import replace
from pathlib import Path

import pytest

from bleepstore.core.gc.sweep import Sweeper
from bleepstore.core.integrity import damage
from bleepstore.core.integrity.recent import VerifiedBlobs
from bleepstore.core.integrity.schedule import Schedule
from bleepstore.core.maintenance.scrub import Scrub, ScrubReport, drop_resolved
from bleepstore.core.maintenance.scrubber import ROW_COST_BYTES, Scrubber
from bleepstore.core.objects.read import chunks, open_content
from bleepstore.domain.digests import CHECKSUM_ALGORITHMS, checksum_of
from bleepstore.domain.errors import DamagedData, ServiceUnavailable
from bleepstore.domain.types import Checksum, Content
from bleepstore.storage.local.backend import LocalStorage
from tests.support.damage import flip
from tests.unit.core.world import ALL_PARTS, BUCKET, World, md5

DAY_S = 86_400


@pytest.fixture
def world(metadata, tmp_path):
    with closing(LocalStorage(str(tmp_path / "objects"), reserve_bytes=0)) as storage:
        yield World(metadata, storage)


def file_of(world, key):
    return Path(world.storage.path(world.put(key, b"right")))


def put_wrong_inline(world, key, checksum=None):
    world.publish(key, Content(is_inline=True, inline=b"wrong"), 5, "opaque" if checksum else md5(b"right"), checksum)


def read(world, key, length=5, **options):
    version = world.metadata.look_up(BUCKET, key, inline=True).version
    try:
        with closing(chunks(open_content(world.store, version, 0, length, **options))) as body:
            return b"".join(body)
    except DamagedData:
        return None


def scrub(world, after_first_step=lambda: None):
    found = []
    steps = Scrub(world.store, ScrubReport(), found.append).steps()
    next(steps, None)
    after_first_step()
    list(steps)
    return [each.key for each in found]


def test_inline_data_is_verified_with_whatever_digest_its_row_has(world):
    for checksum in (None, *(Checksum(each, checksum_of(each, b"right")) for each in CHECKSUM_ALGORITHMS)):
        put_wrong_inline(world, "key", checksum)
        assert (read(world, "key"), read(world, "key", 1), scrub(world)) == (None, None, ["key"])


@pytest.mark.parametrize(("mode", "result"), [("first", None), ("always", None), ("never", b"sight")])
def test_the_setting_decides_whether_a_read_verifies_but_a_copy_always_does(world, mode, result):
    world.store = replace(world.store, verified=VerifiedBlobs(mode))
    flip(file_of(world, "key"))
    assert (read(world, "key"), read(world, "key", 2)) == (result, result and result[:2])
    assert (read(world, "key", is_copy=True), read(world, "key", 2, is_copy=True)) == (None, None)


def test_the_scrub_names_every_damaged_version_and_deletes_nothing(world):
    file_of(world, "intact")
    flip(file_of(world, "flipped"))
    world.copy("flipped", "copy")
    file_of(world, "empty").write_bytes(b"")
    file_of(world, "long").write_bytes(b"right!")
    file_of(world, "missing").unlink()
    for key, numbers in (("parts", [1, 2]), ("omitted part", [1]), ("unfinished", None)):
        upload_id = world.upload(key, [b"one", b"two"])
        flip(Path(world.storage.path(world.metadata.parts(upload_id, *ALL_PARTS)[1].blob)))
        if numbers:
            world.complete(key, upload_id, numbers)
    blobs = world.blobs()
    assert scrub(world) == ["flipped", "copy", "empty", "long", "missing", "parts", "unfinished"]
    assert (damage.read(world.metadata).damaged, world.blobs()) == (6, blobs)


def test_a_blob_that_is_freed_during_the_scrub_is_not_reported(world):
    _, deleted, replaced = (file_of(world, key) for key in ("first", "deleted", "replaced"))

    def free():
        world.delete("deleted")
        file_of(world, "replaced")
        deleted.unlink()
        replaced.unlink()

    assert scrub(world, free) == []


def test_an_unmounted_disk_is_neither_damaged_nor_scrubbed(world, tmp_path):
    file_of(world, "key")
    (tmp_path / "objects").rename(tmp_path / "away")
    with pytest.raises(ServiceUnavailable):
        scrub(world)
    record = damage.read(world.metadata)
    assert (record.damaged, record.finished_ms) == (0, None)


def test_a_finding_stays_until_its_data_is_deleted_or_intact(world):
    path = file_of(world, "restored")
    scrub(world, lambda: (flip(path), read(world, "restored")))  # the scrub has already passed it
    flip(file_of(world, "deleted"))
    put_wrong_inline(world, "inline")
    assert read(world, "deleted") is read(world, "inline") is None
    drop_resolved(world.metadata)
    assert damage.read(world.metadata).damaged == 3
    world.delete("deleted")
    world.put_inline("inline", b"right")
    world.later(120)
    Sweeper(world.store, "test").run_once()
    drop_resolved(world.metadata)
    assert damage.read(world.metadata).damaged == 1
    flip(path)
    assert (scrub(world), damage.read(world.metadata).damaged) == ([], 0)


def test_findings_beyond_the_limit_are_still_counted():
    world, keys = World(), [str(number) for number in range(2 * damage.LISTED_MAX + 5)]
    for key in keys:
        put_wrong_inline(world, key)
    assert scrub(world) == keys
    record = damage.read(world.metadata)
    assert (len(record.findings), record.damaged) == (damage.LISTED_MAX, len(keys))
    for key in keys:
        world.delete(key)
    assert (scrub(world), damage.read(world.metadata).damaged) == ([], 0)


def test_the_background_scrub_keeps_its_schedule_and_rate_and_another_worker_continues_it():
    world, schedule = World(), Schedule(1, ROW_COST_BYTES)  # one row a second
    for number in range(60):
        put_wrong_inline(world, str(number))
    assert not schedule.is_due(world.store, damage.read(world.metadata))
    world.later(DAY_S)
    assert not Schedule(0, 1).is_due(world.store, damage.read(world.metadata))
    first, second = (Scrubber(world.store, name, schedule, sleep=world.unwatched) for name in ("first", "second"))
    first.run_forever(lambda: world.seconds > DAY_S + 40)
    assert 35 <= first.report.versions_verified <= 41
    second.run_forever(lambda: world.seconds > DAY_S + 600)
    assert 19 <= second.report.versions_verified <= 35
    record = damage.read(world.metadata)
    assert (record.damaged, record.scrubs, record.cursor) == (60, 1, None)
    world.later(DAY_S)
    assert schedule.is_due(world.store, record)
