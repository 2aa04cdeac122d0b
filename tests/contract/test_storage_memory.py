"""Runs the storage contract on the memory backend, and tests its snapshots."""

from __future__ import annotations

import os
import signal
import subprocess
import sys
from pathlib import Path

import pytest

from bleepstore.domain.errors import BlobMissing, ServiceUnavailable, SlowDown
from bleepstore.domain.types import BlobRef
from bleepstore.storage.base import ObjectStorage
from bleepstore.storage.memory.backend import CHUNK_BYTES, MemoryStorage
from tests import ROOT
from tests.contract.storage_contract import FAR_FUTURE_MS, LONG, SHORT, StorageContract, put, read_all
from tests.support.waiting import eventually


class TestMemoryStorage(StorageContract):
    def make(self, place: Path) -> ObjectStorage:
        return MemoryStorage()

    def make_full(self, place: Path) -> ObjectStorage:
        return MemoryStorage(size_max_bytes=4 << 20)


def test_uncommitted_bytes_count_towards_the_size_limit_until_discarded() -> None:
    storage = MemoryStorage(size_max_bytes=100)
    with storage.create() as writer:
        writer.write(bytes(90))
        with pytest.raises(SlowDown):
            put(storage, SHORT)
    assert not list(storage.scan(1 << 50))
    put(storage, bytes(100))
    assert not storage.check().ok
    with pytest.raises(SlowDown):
        storage.create()


def test_a_blobs_modification_time_comes_from_the_injected_clock() -> None:
    storage = MemoryStorage(now_ms=lambda: 42)
    put(storage, SHORT)
    assert [each.modified_ms for each in storage.scan(43)] == [42]


# -- Snapshots ---------------------------------------------------------------------------------------------------


@pytest.mark.ci
class TestMemoryStorageWithSnapshots(StorageContract):
    def make(self, place: Path) -> ObjectStorage:
        return MemoryStorage(snapshot_path=str(place / "deep" / "snapshot"), snapshot_interval_s=0.01)

    def make_full(self, place: Path) -> ObjectStorage:
        return MemoryStorage(size_max_bytes=4 << 20)


def snapshots_at(path: Path, **options: float) -> MemoryStorage:
    made = MemoryStorage(snapshot_path=str(path), **options)  # type: ignore[arg-type]  # only numbers are passed
    made.open()
    return made


CONTENTS = [b"", b"x", SHORT, LONG, os.urandom(CHUNK_BYTES), os.urandom(2 * CHUNK_BYTES)]


def test_saved_blobs_are_restored_at_the_next_start(tmp_path: Path) -> None:
    path = tmp_path / "snapshot"
    first = snapshots_at(path)
    refs = {put(first, content): content for content in CONTENTS}
    (gone, *_), kept = refs, refs
    first.delete(gone)
    assert first.save()
    assert not first.save()  # nothing changed
    listed = sorted(first.scan(FAR_FUTURE_MS), key=lambda blob: blob.ref)
    lost = put(first, b"after the snapshot")
    first.close()

    second = snapshots_at(path)
    for ref in kept:
        if ref != gone:
            assert read_all(second.read(ref)) == refs[ref]
    for ref in (gone, lost):
        with pytest.raises(BlobMissing):
            second.read(ref)
    assert sorted(second.scan(FAR_FUTURE_MS), key=lambda blob: blob.ref) == listed
    second.close()


def test_the_ownership_marker_survives_a_restart(tmp_path: Path) -> None:
    path = tmp_path / "snapshot"
    first = snapshots_at(path)
    ref = put(first, LONG)
    first.write_mark(b"the first")
    first.close()

    between = MemoryStorage(snapshot_path=str(path))
    assert between.read_mark() == b"the first"
    between.write_mark(b"the second")
    assert [(blob.ref, blob.size_bytes) for blob in between.scan(FAR_FUTURE_MS)] == [(ref, len(LONG))]
    assert read_all(between.read(ref)) == LONG

    second = snapshots_at(path)
    put(second, SHORT)
    assert second.save()
    assert second.read_mark() == b"the second"
    assert read_all(second.read(ref)) == LONG
    second.close()


def test_the_ownership_marker_is_ignored_if_the_snapshot_is_missing(tmp_path: Path) -> None:
    path = tmp_path / "snapshot"
    storage = snapshots_at(path)
    storage.write_mark(b"mine")  # writing an empty store's marker also creates the snapshot
    assert path.exists()
    put(storage, SHORT)
    path.unlink()
    assert storage.read_mark() is None
    storage.write_mark(b"mine")
    storage.close()
    assert len(list(MemoryStorage(snapshot_path=str(path)).scan(FAR_FUTURE_MS))) == 1


def test_the_snapshot_directory_is_not_recreated_when_its_disk_vanishes(tmp_path: Path) -> None:
    disk = tmp_path / "mount"
    storage = snapshots_at(disk / "snapshot")
    storage.write_mark(b"mine")
    ref = put(storage, SHORT)
    disk.rename(tmp_path / "away")
    for is_mount_point in (False, True):
        if is_mount_point:
            disk.mkdir()
        assert "mounted" in storage.check().detail
        for call in (storage.save, lambda: storage.write_mark(b"mine")):
            with pytest.raises(ServiceUnavailable):
                call()
        assert not list(disk.glob("*"))
        assert storage.read_mark() is None
    disk.rmdir()
    (tmp_path / "away").rename(disk)
    storage.close()
    storage.open()
    assert storage.check().ok
    assert storage.save()
    storage.close()
    second = snapshots_at(disk / "snapshot")
    assert read_all(second.read(ref)) == SHORT
    second.close()


def test_snapshots_are_private(tmp_path: Path) -> None:
    path = tmp_path / "deep" / "snapshot"
    before = os.umask(0)
    try:
        for _ in range(2):
            storage = snapshots_at(path)
            storage.write_mark(b"mine")
            storage.close()
            assert [oct(each.stat().st_mode & 0o77) for each in tmp_path.rglob("*")] == ["0o0"] * 3
            path.chmod(0o644)  # the mode that older releases used
    finally:
        os.umask(before)


def test_reopening_keeps_changes_made_since_the_snapshot(tmp_path: Path) -> None:
    storage = snapshots_at(tmp_path / "snapshot", size_max_bytes=len(LONG) * 2)
    old = put(storage, LONG)
    storage.save()
    storage.delete(old)
    new = put(storage, LONG)
    storage.close()
    storage.open()
    assert [blob.ref for blob in storage.scan(FAR_FUTURE_MS)] == [new]
    put(storage, SHORT)
    storage.close()


def test_restored_blobs_count_towards_the_size_limit(tmp_path: Path) -> None:
    first = snapshots_at(tmp_path / "snapshot")
    put(first, bytes(1_000))
    first.save()
    first.close()
    second = snapshots_at(tmp_path / "snapshot", size_max_bytes=1_500)
    with pytest.raises(SlowDown):
        put(second, bytes(1_000))
    second.close()


def test_snapshots_are_saved_periodically(tmp_path: Path) -> None:
    path = tmp_path / "snapshot"
    storage = snapshots_at(path, snapshot_interval_s=0.01)
    put(storage, SHORT)
    assert eventually(path.exists)
    storage.close()


@pytest.mark.parametrize("cut", [0, 5, 30, -1, -30], ids=lambda cut: f"cut {cut}")
def test_a_truncated_snapshot_is_rejected_and_left_untouched(tmp_path: Path, cut: int) -> None:
    path = tmp_path / "snapshot"
    storage = snapshots_at(path)
    put(storage, LONG)
    storage.save()
    storage.close()
    whole = path.read_bytes()
    path.write_bytes(whole[:cut])
    with pytest.raises(ServiceUnavailable, match="move it away"):
        snapshots_at(path)
    assert path.read_bytes() == whole[:cut]


@pytest.mark.parametrize("at", [3, 25, 40, 45, 50, 60, 1_000_000, -20, -1])
def test_a_flipped_bit_in_a_snapshot_is_detected(tmp_path: Path, at: int) -> None:
    path = tmp_path / "snapshot"
    storage = snapshots_at(path)
    put(storage, LONG)
    storage.save()
    storage.close()
    damaged = bytearray(path.read_bytes())
    damaged[at] ^= 1
    path.write_bytes(damaged)
    with pytest.raises(ServiceUnavailable):
        snapshots_at(path)


KILLED_WHILE_SAVING = """
import itertools, os, signal, sys
from bleepstore.storage.memory import snapshot as memory_snapshot
from bleepstore.storage.memory.backend import MemoryStorage
from bleepstore.util import durable_files

path, step, fatal_call = sys.argv[1:]
storage = MemoryStorage(snapshot_path=path, snapshot_interval_s=3600)
storage.open()
with storage.create() as writer:
    writer.write(b"the first")
    print(writer.commit(), flush=True)
storage.save()
for _ in range(2):
    with storage.create() as writer:
        writer.write(bytes(1 << 20))
        writer.commit()
owner = next(each for each in (os, durable_files, memory_snapshot) if hasattr(each, step))
do, calls = getattr(owner, step), itertools.count(1)
setattr(owner, step, lambda *args: os.kill(os.getpid(), signal.SIGKILL) if next(calls) == int(fatal_call) else do(*args))
storage.save()
"""


@pytest.mark.ci
@pytest.mark.parametrize(
    ("step", "fatal_call", "blobs"),
    [("_crc", 3, 1), ("rename", 1, 1), ("sync_directory", 1, 3)],
    ids=["while it writes", "before the rename", "after the rename"],
)
def test_a_kill_while_saving_leaves_a_complete_snapshot(tmp_path: Path, step: str, fatal_call: int, blobs: int) -> None:
    path = tmp_path / "snapshot"
    died = subprocess.run(
        [sys.executable, "-c", KILLED_WHILE_SAVING, str(path), step, str(fatal_call)],
        cwd=ROOT,
        capture_output=True,
        text=True,
    )
    assert died.returncode == -signal.SIGKILL, died.stderr
    storage = MemoryStorage(snapshot_path=str(path))
    storage.open()
    assert read_all(storage.read(BlobRef(died.stdout.strip()))) == b"the first"
    assert len(list(storage.scan(FAR_FUTURE_MS))) == blobs
    assert os.listdir(tmp_path) == ["snapshot"]
    storage.close()


def test_saving_fails_if_the_snapshot_directory_cannot_be_created(tmp_path: Path) -> None:
    (tmp_path / "in the way").write_text("a file where a directory should be")
    storage = MemoryStorage(snapshot_path=str(tmp_path / "in the way" / "snapshot"))
    put(storage, SHORT)
    with pytest.raises(ServiceUnavailable):
        storage.save()
