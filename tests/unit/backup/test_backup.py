"""Backups: the contents of a snapshot while objects change, concurrent runs, and restores."""

from __future__ import annotations

import hashlib
import itertools
import json
import os
import re
import threading
from collections.abc import Callable, Iterable, Iterator
from contextlib import closing, nullcontext
from pathlib import Path

import pytest

from bleepstore.backup import format as backup_format, lineage
from bleepstore.backup.create import Backup
from bleepstore.backup.format import Manifest
from bleepstore.backup.prune import Pruned, prune
from bleepstore.backup.repo_lock import LAPSE_S, STALE_S, RepositoryLock
from bleepstore.backup.repositories.directory import DirectoryRepository
from bleepstore.backup.repository import BackupError, Entry, RepositoryError
from bleepstore.backup.restore import Restore, SnapshotReader, find
from bleepstore.core.gc import pins
from bleepstore.core.gc.sweep import Sweeper
from bleepstore.core.maintenance.fsck import fsck
from bleepstore.core.store import Limits
from bleepstore.domain.errors import ServiceUnavailable, SlowDown
from bleepstore.domain.types import BlobRef
from bleepstore.metadata import properties
from bleepstore.metadata.sqlite.store import SqliteStore
from bleepstore.storage.base import ObjectStorage
from bleepstore.storage.local.backend import LocalStorage
from bleepstore.storage.multi import MultiBackend
from bleepstore.storage.sqlite.backend import SqliteStorage
from tests.contract.storage_contract import read_all
from tests.support.components import require_root
from tests.support.stores import store_of
from tests.unit.core.world import BUCKET, World

MakeStorage = Callable[[Path], ObjectStorage]


def nothing(report: object) -> None:
    """Ignore a progress report."""


def local(place: Path) -> ObjectStorage:
    return LocalStorage(str(place / "objects"), reserve_bytes=0, garbage_grace_s=0)


def sqlite(place: Path) -> ObjectStorage:
    return SqliteStorage(str(place / "objects.db"), reserve_bytes=0, garbage_grace_s=0)


def several(place: Path) -> ObjectStorage:
    return MultiBackend(local(place), {"cold": local(place / "cold"), "a-b": sqlite(place)})


def engine(place: Path) -> SqliteStore:
    return SqliteStore(str(place / "metadata.db"), reserve_bytes=0)


class BackedUpStore:
    """A store on disk, its backup repository, and the stores restored from that repository."""

    def __init__(self, root: Path, make_storage: MakeStorage = local) -> None:
        self.root = root
        self.make_storage = make_storage
        self.metadata = engine(root)
        self.metadata.migrate()
        self.metadata.open()
        self.world = World(self.metadata, make_storage(root))
        self.store = store_of(self.metadata, self.world.storage, self.world.now_ms, Limits(garbage_grace_s=0))
        self.place = root / "backups"
        self.scratches = 0

    def close(self) -> None:
        self.world.storage.close()
        self.metadata.close()

    def target(self) -> DirectoryRepository:
        return DirectoryRepository(str(self.place), makes=True)

    def begin(self, target: DirectoryRepository | None = None) -> Backup:
        self.scratches += 1
        scratch = self.root / f"scratch{self.scratches}"
        scratch.mkdir()
        return Backup(self.store, target or self.target(), str(scratch), nothing)

    def back_up(self, target: DirectoryRepository | None = None, *, keep: int = 0, **options: bool) -> Manifest:
        run = self.begin(target)
        try:
            manifest = run.run(**options)
            if keep:
                assert not prune(
                    target or self.target(), run.repository_lock, keep, run.tick, made=manifest.id
                ).must_wait
            return manifest
        finally:
            run.repository_lock.leave()

    def sweep(self) -> int:
        self.world.later(1)
        return Sweeper(self.store, "test").run_once().blobs_deleted

    def check(self, snapshot: str | None = None) -> None:
        """Verify a snapshot. Raises: BackupError."""
        target = self.target()
        self.scratches += 1
        trial = self.root / f"trial{self.scratches}"
        SnapshotReader(target, find(target, snapshot), nothing).check(engine(trial))

    def restore(self, name: str, snapshot: str | None = None, **options: bool) -> World:
        """Restore a snapshot, verify the restored store, and return it opened."""
        return self.opened(*self.restore_unverified(name, snapshot, **options))

    def restore_unverified(
        self, name: str, snapshot: str | None = None, **options: bool
    ) -> tuple[SqliteStore, ObjectStorage]:
        """Restore a snapshot, and return the restored engine and backend, both closed."""
        place = self.root / name
        place.mkdir(exist_ok=True)
        metadata, storage = engine(place), self.make_storage(place)
        target = self.target()
        Restore(metadata, storage, target, find(target, snapshot), str(place / "restore.json"), nothing).run(**options)
        return metadata, storage

    def opened(self, metadata: SqliteStore, storage: ObjectStorage) -> World:
        metadata.migrate()
        metadata.open()
        world = World.__new__(World)
        world.metadata, world.storage = metadata, storage
        world.store = store_of(metadata, storage, self.world.now_ms, Limits())
        storage.open()
        try:
            report = fsck(world.store)
            assert (report.errors, report.orphans, report.young_orphans) == (0, 0, 0), report.findings
            self.restored = {version.key: world.read(version.key) for version in metadata.scan_versions(0, 10_000)}
        finally:
            storage.close()
            metadata.close()
        return world

    def files(self) -> set[str]:
        return {str(path.relative_to(self.place)) for path in self.place.rglob("*") if path.is_file()}


@pytest.fixture
def site(tmp_path: Path) -> Iterator[BackedUpStore]:
    made = BackedUpStore(tmp_path)
    yield made
    made.close()


class Interrupting(DirectoryRepository):
    """A repository that calls `action` once, before the first blob is stored."""

    def __init__(self, site: BackedUpStore, action: Callable[[], object]) -> None:
        super().__init__(str(site.place), makes=True)
        self._action: Callable[[], object] | None = action
        self.objects: list[str] = []
        self._turn = threading.Lock()

    def put(self, name: str, pieces: Iterable[bytes], size_bytes: int) -> None:
        if name.startswith("objects/"):
            self.objects.append(name)
            with self._turn:
                action, self._action = self._action, None
                if action is not None:
                    action()
        super().put(name, pieces, size_bytes)


# -- snapshot contents -----------------------------------------------------------------------------------------------


@pytest.mark.parametrize("make_storage", [local, sqlite, several])
def test_a_restored_store_has_every_object(tmp_path: Path, make_storage: MakeStorage) -> None:
    """R-30. This covers plain objects, copies, multipart objects and open uploads, on one backend and on several."""
    site = BackedUpStore(tmp_path, make_storage)
    try:
        world = site.world
        world.put("plain", b"plain")
        world.copy("plain", "copy")
        world.put("empty", b"")
        world.complete("parts", world.upload("parts", [b"one", b"two", b"three"]))
        world.upload("open", [b"part"])
        for name in set(world.storage.members()) - {"main"}:
            site.metadata.remember_backend(name)
            world.put(name, name.encode())
            with world.storage.members()[name].create() as writer:
                writer.write(name.encode())
                assert site.metadata.move_blob(world.version(name), writer.commit(), 1)
        manifest = site.back_up()
        assert manifest.has_objects
        site.check()
        site.restore("restored")
        assert site.restored["copy"] == b"plain"
        assert site.restored["parts"] == b"onetwothree"
        assert site.restored["empty"] == b""
    finally:
        site.close()


def test_a_second_backup_copies_only_new_data(site: BackedUpStore) -> None:
    """R-30. No blob is copied twice, and snapshots also share unchanged metadata chunks."""
    for number in range(20):
        site.world.put(f"k{number}", os.urandom(1_000))
    site.back_up()
    site.world.put("new", b"new")
    target = Interrupting(site, lambda: None)
    site.back_up(target)
    assert len(target.objects) == 1
    before = site.files()
    site.back_up()
    # The new files are a manifest, two lists and one metadata chunk, whose counters have changed.
    assert len(site.files() - before) == 4


@pytest.mark.ci
def test_an_object_deleted_while_it_is_copied_is_in_the_backup(site: BackedUpStore) -> None:
    """R-30. The sweep runs with no grace period."""
    for number in range(30):
        site.world.put(f"k{number}", os.urandom(100))

    def delete_all() -> None:
        for number in range(30):
            site.world.delete(f"k{number}")
        assert site.sweep() == 0

    site.back_up(Interrupting(site, delete_all))
    site.restore("restored")
    assert len(site.restored) == 30
    assert site.sweep() == 30  # the backup has finished


@pytest.mark.ci
@pytest.mark.parametrize("why", ["slow target", "mutant"])
def test_a_backup_retries_when_its_gc_pin_expires_or_is_ignored(
    site: BackedUpStore, monkeypatch: pytest.MonkeyPatch, why: str
) -> None:
    """R-30. The backup outlasts its GC pin, or the sweep ignores the pin.

    Either way, the result is a complete snapshot of a later point in time.
    """
    if why == "mutant":
        monkeypatch.setattr("bleepstore.core.gc.garbage.is_pinned", lambda *_: False)
        monkeypatch.setattr("bleepstore.core.gc.pins.GcPin.has_lasted", lambda _: False)
    else:
        monkeypatch.setattr("bleepstore.backup.create.FIRST_PIN_MAX_S", 0.0)
    for number in range(30):
        site.world.put(f"k{number}", os.urandom(100))

    def delete_most() -> None:
        for number in range(1, 30):
            site.world.delete(f"k{number}")
        assert site.sweep() == 29

    site.back_up(Interrupting(site, delete_most))
    site.restore("restored")
    assert site.restored.keys() == {"k0"}


@pytest.mark.parametrize("pattern", ["objects/*/*/*", "metadata/*/*", "snapshots/*/metadata.txt"])
def test_a_backup_fails_if_its_files_vanish_while_it_runs(site: BackedUpStore, pattern: str) -> None:
    class Losing(DirectoryRepository):
        def put(self, name: str, chunks: Iterable[bytes], size_bytes: int) -> None:
            super().put(name, chunks, size_bytes)
            for path in site.place.glob(pattern):
                path.unlink()

    site.world.put("k", b"bytes")
    with pytest.raises(BackupError, match="has vanished|is missing"):
        site.back_up(Losing(str(site.place), makes=True))
    assert not list(site.place.glob("snapshots/*/manifest.json"))


@pytest.mark.ci
@pytest.mark.parametrize("fault", ["reversed", "objects/", "manifest.json", "snapshots/"])
def test_a_faulty_listing_makes_pruning_remove_nothing_that_is_needed(site: BackedUpStore, fault: str) -> None:
    class Faulty(DirectoryRepository):
        def list(self, prefix: str) -> Iterator[Entry]:
            found = (each for each in super().list(prefix) if fault not in each.name)
            return iter(sorted(found, reverse=fault == "reversed"))

    site.back_up()
    for key in "abc":
        site.world.put(key, b"bytes")
    site.world.later(5)
    with pytest.raises(BackupError, match="Nothing was removed") if fault == "snapshots/" else nullcontext():
        site.back_up(Faulty(str(site.place), makes=True), keep=1)
    site.restore("restored")
    assert site.restored.keys() == set("abc")


def test_a_backup_follows_a_snapshot_whose_run_is_forgotten_or_not_recorded(site: BackedUpStore) -> None:
    site.back_up()
    site.world.later(1)
    later = " ".join(f"{site.world.now_ms():x}-{number}" for number in range(lineage.RUNS_MAX))
    site.metadata.put_note(properties.BACKUP_RUNS.name, later, site.metadata.note(properties.BACKUP_RUNS.name))
    path = site.place / "snapshots" / site.back_up().id / "manifest.json"
    path.write_text(path.read_text().replace('"run"', '"unknown"'))
    site.check()
    site.back_up()


def test_a_killed_backup_blocks_garbage_collection_until_its_pin_expires(site: BackedUpStore) -> None:
    site.world.put("k", b"bytes")
    site.world.delete("k")
    assert not pins.set_pin(site.metadata, "killed", site.world.now_ms())
    assert site.sweep() == 0
    site.world.later(pins.PIN_TTL_MS / 1_000)
    assert site.sweep() == 1


def test_a_gc_pin_dated_far_in_the_future_is_ignored(site: BackedUpStore) -> None:
    pins.set_pin(site.metadata, "ahead", site.world.now_ms() + 86_400_000)
    assert not pins.is_pinned(site.metadata, site.world.now_ms())


def test_gc_pins_of_two_backups_are_independent(site: BackedUpStore) -> None:
    now_ms = site.world.now_ms()
    for name in ("one", "two"):
        pins.set_pin(site.metadata, name, now_ms)
    pins.release(site.metadata, "one", now_ms)
    assert pins.is_pinned(site.metadata, now_ms)
    assert pins.set_pin(site.metadata, "two", now_ms + 1)
    pins.release(site.metadata, "two", now_ms)
    assert not pins.is_pinned(site.metadata, now_ms)


def test_an_unreadable_object_is_named_and_older_backups_stay(site: BackedUpStore) -> None:
    site.world.put("good", b"good")
    first = site.back_up()
    blob = site.world.put("rotten", b"fresh")
    (path,) = site.root.glob(f"objects/blobs/*/*/{blob}")
    path.write_bytes(b"moldy")
    run = site.begin()
    with pytest.raises(BackupError, match="1 objects of the store cannot be read"):
        run.run()
    run.repository_lock.leave()
    assert re.fullmatch(rf"bucket/rotten: its MD5 is .* \(blob {blob}\)", run.report.problems[0])
    site.check()
    assert find(site.target(), None) == first
    partial = site.back_up(skips_damaged=True)
    assert partial.damaged == 1
    site.check()


def test_a_backup_succeeds_while_the_metadata_store_rejects_writes(
    site: BackedUpStore, monkeypatch: pytest.MonkeyPatch
) -> None:
    """A backup is needed most when the disk is full."""
    site.world.put("k", b"bytes")

    def refuse(*_: object) -> bool:
        raise SlowDown("The disk is almost full.")

    monkeypatch.setattr(site.metadata, "put_note", refuse)
    site.back_up()
    site.check()


def test_a_metadata_only_backup_has_no_blobs_and_restores_without_them(site: BackedUpStore) -> None:
    blob = site.world.put("k", b"bytes")
    manifest = site.back_up(has_objects=False)
    assert (manifest.blobs, manifest.has_objects) == (0, False)
    with pytest.raises(BackupError, match="--metadata-only"):
        site.restore("restored")
    place = site.root / "restored"
    metadata = engine(place)
    for name in ("backup", "run", "place:main", "orphans.main", "master_keys"):
        site.metadata.put_note(name, '{"place": "1", "session": "2"}', None)
    manifest = site.back_up(has_objects=False)
    Restore(metadata, site.world.storage, site.target(), manifest, str(place / "mark"), nothing).run(has_objects=False)
    metadata.open()
    assert metadata.look_up("bucket", "k").version.content.blob == blob
    assert [name for name in ("backup", "orphans.main", "master_keys") if metadata.note(name)] == ["master_keys"]
    assert json.loads(metadata.note("place:main")) == {"place": "1", "session": "", "previous": ""}
    metadata.close()


# -- several runs in one repository ----------------------------------------------------------------------------------


def test_pruning_keeps_the_newest_snapshots_and_all_foreign_files(site: BackedUpStore) -> None:
    for number in range(4):
        site.world.put("k", f"content {number}".encode())
        site.world.put(f"k{number}", f"object {number}".encode())
        site.back_up()
        if number == 1:
            foreign = [
                "notes.txt",
                "objects/main/ab/abc/deep",
                "objects/main/ab/0123",
                "metadata/readme",
                "snapshots/mine/x",
            ]
            for name in foreign:
                (site.place / name).parent.mkdir(parents=True, exist_ok=True)
                (site.place / name).write_text("of somebody else")
    last = site.back_up(keep=2)
    snapshots = backup_format.complete(backup_format.snapshot_files(site.target()))
    assert len(snapshots) == 2
    assert snapshots[-1] == last.id
    for snapshot in snapshots:
        site.check(snapshot)
    assert {name for name in site.files() if name in foreign} == set(foreign)
    blobs = [name for name in site.files() if backup_format.is_object(name)]
    assert len(blobs) == 5  # k0 to k3, and the last content of k


def test_metadata_only_and_full_backups_are_pruned_separately(site: BackedUpStore) -> None:
    """In addition, a snapshot with missing objects never causes an older, complete one to be pruned."""
    blob = site.world.put("k", b"bytes")
    first = site.back_up()
    site.back_up(has_objects=False)
    second = site.begin()
    alone = second.run(has_objects=False)
    prune(site.target(), second.repository_lock, 1, second.tick, has_objects=False)
    second.repository_lock.leave()
    assert backup_format.complete(backup_format.snapshot_files(site.target())) == [first.id, alone.id]
    next(site.root.glob(f"objects/blobs/*/*/{blob}")).unlink()
    site.world.put("other", b"other")
    site.place.joinpath(backup_format.name_of_object(blob)).rename(site.root / "aside")
    damaged = site.back_up(skips_damaged=True, keep=1)
    (site.root / "aside").rename(site.place / backup_format.name_of_object(blob))
    assert backup_format.complete(backup_format.snapshot_files(site.target())) == [first.id, alone.id, damaged.id]
    site.check(first.id)


def test_pruning_is_deferred_while_another_backup_runs(site: BackedUpStore) -> None:
    site.world.put("k", b"bytes")
    site.back_up()
    site.back_up()
    other, run = RepositoryLock(site.target(), "0a-b"), site.begin()
    other.enter(list)
    assert prune(site.target(), run.repository_lock, 1, run.tick) == Pruned(must_wait=True)
    run.repository_lock.leave()
    assert len(backup_format.complete(backup_format.snapshot_files(site.target()))) == 2


def test_a_backup_waits_for_a_pruning_run_until_its_lock_is_stale(site: BackedUpStore) -> None:
    """The lock of a run that died while deleting is ignored once its file is stale."""
    deleting = RepositoryLock(site.target(), "0a-b")
    assert deleting.may_delete()
    waits: list[float] = []

    def end(seconds: float) -> None:
        waits.append(seconds)
        old_s = os.stat(site.place / "running/0a-b").st_mtime - STALE_S[0] - 1
        for name in ("0a-b", "0a-b.deletes"):
            os.utime(site.place / "running" / name, (old_s, old_s))

    RepositoryLock(site.target(), "0c-d", sleep=end).enter(list)
    assert len(waits) == 1


def test_a_backup_suspended_for_too_long_cannot_renew_its_lock(site: BackedUpStore) -> None:
    clock = [0.0]
    repository_lock = RepositoryLock(site.target(), "0a-b", monotonic=lambda: 0.0, wall_s=lambda: clock[0])
    repository_lock.enter(list)
    clock[0] = LAPSE_S[0] + 1
    with pytest.raises(BackupError, match="suspended"):
        repository_lock.renew()


@pytest.mark.ci
def test_two_concurrent_backups_are_both_complete(site: BackedUpStore) -> None:
    """The runs' names have the same suffix, but their snapshot ids must differ.

    Fails if `RepositoryLock.enter` keeps the run's name.
    """
    for number in range(100):
        site.world.put(f"k{number}", os.urandom(10_000))
    made: list[Manifest] = []
    backups = [site.begin(), site.begin()]
    for number, run in enumerate(backups):
        run.repository_lock = RepositoryLock(site.target(), f"{number}-aaaa")
    runs = [threading.Thread(target=lambda run=run: made.append(run.run())) for run in backups]
    for run in runs:
        run.start()
    for run in runs:
        run.join()
    assert len({manifest.id[-4:] for manifest in made}) == 2
    for manifest in made:
        site.check(manifest.id)


def test_a_repository_rejects_backups_of_another_store(site: BackedUpStore, tmp_path: Path) -> None:
    site.back_up()
    other = BackedUpStore(tmp_path / "other")
    try:
        with pytest.raises(BackupError, match="the backups of another store"):
            other.back_up(site.target())
    finally:
        other.close()


def test_snapshot_ids_stay_ordered_when_the_clock_goes_back() -> None:
    first = backup_format.new_id(1_800_000_000_000, (), "ffff")
    assert first == "2027-01-15T080000Z-ffff"
    assert backup_format.new_id(0, [first], "0000") == "2027-01-15T080001Z-0000"


# -- damage and interruptions ----------------------------------------------------------------------------------------


def flip(path: Path) -> None:
    data = bytearray(path.read_bytes())
    data[len(data) // 2] ^= 1
    path.write_bytes(data)


def shorten(path: Path) -> None:
    path.write_bytes(path.read_bytes()[:-1])


@pytest.mark.parametrize("harm", [flip, shorten, os.unlink], ids=["flipped", "shortened", "deleted"])
@pytest.mark.parametrize(
    "pattern", ["objects/main/*/*", "metadata/*/*", "snapshots/*/objects.txt.gz", "snapshots/*/metadata.txt"]
)
def test_damage_is_found_and_not_restored(site: BackedUpStore, pattern: str, harm: Callable[[Path], None]) -> None:
    """R-30. Damage to a single bit, byte or file is detected."""
    site.world.put("k", os.urandom(1_000))
    site.back_up()
    harm(next(site.place.glob(pattern)))
    with pytest.raises(BackupError):
        site.check()
    with pytest.raises(BackupError):
        site.restore("restored")
    assert not (site.root / "restored" / "metadata.db").exists()


def test_a_restore_that_skips_damage_restores_intact_objects_and_fsck_reports_the_rest(site: BackedUpStore) -> None:
    site.world.put("good", b"good")
    blob = site.world.put("bad", b"bad")
    site.back_up()
    (site.place / backup_format.name_of_object(blob)).unlink()
    metadata, storage = site.restore_unverified("restored", skips_damaged=True)
    metadata.open()
    storage.open()
    with closing(metadata), closing(storage):
        good = metadata.look_up(BUCKET, "good").version
        assert good is not None
        assert good.content.blob is not None
        assert read_all(storage.read(good.content.blob)) == b"good"
        (finding,) = fsck(store_of(metadata, storage, site.world.now_ms, Limits())).findings
    assert finding.kind == "missing"
    assert f"{BUCKET}/bad" in finding.where


def test_a_full_repository_fails_the_backup_and_leaves_older_snapshots_intact(
    site: BackedUpStore, monkeypatch: pytest.MonkeyPatch
) -> None:
    site.world.put("k", b"bytes")
    first = site.back_up()
    site.world.put("large", os.urandom(100_000))
    full = OSError(28, "No space left on device")

    def write(file: int, data: bytes) -> int:
        raise full

    run = site.begin()
    with monkeypatch.context() as patch:
        patch.setattr("bleepstore.backup.repositories.directory.os.write", write)
        with pytest.raises(RepositoryError, match="backups: .*: No space left on device"):
            run.run()
    assert find(site.target(), None) == first
    site.check()
    assert not [name for name in site.files() if name.endswith(".partial")]


def test_an_interrupted_backup_leaves_a_complete_snapshot_or_none(site: BackedUpStore) -> None:
    """R-30. The manifest is written last. A mutant that writes it earlier leaves an incomplete snapshot here."""
    for number in range(5):
        site.world.put(f"k{number}", os.urandom(100))
    found: list[int] = []
    for count in range(100):
        site.place = site.root / f"backups{count}"
        target = Failing(site, count)
        run = site.begin(target)
        try:
            run.run()
        except RepositoryError:
            pass
        found.append(len(backup_format.complete(backup_format.snapshot_files(site.target()))))
        if found[-1]:
            site.check()
            break
    assert found == [0] * 10 + [1]  # owner file, lock file, five blobs, one metadata chunk, two lists, manifest


class Failing(DirectoryRepository):
    """A repository that accepts `count` files and then fails."""

    def __init__(self, site: BackedUpStore, count: int) -> None:
        super().__init__(str(site.place), makes=True)
        self._left = itertools.count(count, -1)

    def put(self, name: str, pieces: Iterable[bytes], size_bytes: int) -> None:
        if next(self._left) < 0:
            raise RepositoryError("the target is full")
        super().put(name, pieces, size_bytes)


def test_an_unmounted_repository_is_not_recreated(site: BackedUpStore) -> None:
    """A disk that is unmounted during a backup leaves an empty directory behind."""
    site.world.put("k", b"bytes")

    def unmount() -> None:
        site.place.rename(site.root / "unmounted")
        site.place.mkdir()

    site.back_up(Interrupting(site, unmount))
    assert list(site.place.iterdir()) == []


def test_a_missing_repository_or_parent_directory_is_reported(tmp_path: Path) -> None:
    with pytest.raises(RepositoryError, match="Is its disk mounted"):
        DirectoryRepository(str(tmp_path / "not mounted" / "backups"), makes=True)
    with pytest.raises(RepositoryError, match="does not exist"):
        DirectoryRepository(str(tmp_path / "backups"), makes=False)


@pytest.mark.full
def test_files_that_root_backs_up_or_restores_belong_to_the_directorys_owner(site: BackedUpStore) -> None:
    """A server or a backup that runs as the directory's owner must be able to use the files afterwards."""
    require_root()
    site.world.put("k", b"bytes")
    for name in ("backups", "restored"):
        (site.root / name).mkdir()
        os.chown(site.root / name, 1234, 1234)
    site.back_up()
    site.restore("restored")
    made = [*site.place.rglob("*"), site.root / "restored" / "metadata.db"]
    assert not [path for path in made if (path.stat().st_uid, path.stat().st_mode & 0o077) != (1234, 0)]


@pytest.mark.ci
def test_an_interrupted_restore_can_be_resumed(site: BackedUpStore, monkeypatch: pytest.MonkeyPatch) -> None:
    for number in range(40):
        site.world.put(f"k{number}", os.urandom(1_000))
    manifest = site.back_up()
    read = DirectoryRepository.get
    numbers = itertools.count(1)

    def get(self: DirectoryRepository, name: str) -> Iterator[bytes]:
        if name.startswith("objects/") and next(numbers) == 20:
            raise RepositoryError("the connection is cut")
        return read(self, name)

    with monkeypatch.context() as patch:
        patch.setattr(DirectoryRepository, "get", get)
        with pytest.raises(BackupError):
            site.restore("restored")
    assert not (site.root / "restored" / "metadata.db").exists()
    site.world.put("later", b"later")
    site.back_up()
    with pytest.raises(BackupError, match=f"Resume it with --snapshot {manifest.id}"):
        site.restore("restored")
    with pytest.raises(BackupError, match="without --metadata-only"):
        site.restore("restored", manifest.id, has_objects=False)
    there = {path.name for path in (site.root / "restored").glob("objects/blobs/*/*/*")}
    assert there
    site.restore("restored", manifest.id)
    assert len(site.restored) == 40
    assert not (site.root / "restored" / "restore.json").exists()


def test_restoring_into_a_non_empty_backend_is_rejected(site: BackedUpStore) -> None:
    site.world.put("k", b"bytes")
    site.back_up()
    (site.root / "restored" / "objects").mkdir(parents=True)
    storage = local(site.root / "restored")
    storage.open()
    with storage.create() as writer:
        writer.write(b"of another store")
        blob = writer.commit()
    storage.close()
    with pytest.raises(BackupError, match="backend main has objects already"):
        site.restore("restored")
    assert [path.name for path in (site.root / "restored").glob("objects/blobs/*/*/*")] == [blob]


def test_restore_names_a_required_backend_that_is_not_configured(site: BackedUpStore, tmp_path: Path) -> None:
    several_site = BackedUpStore(tmp_path / "several", several)
    try:
        several_site.metadata.remember_backend("cold")
        with several_site.world.storage.members()["cold"].create() as writer:
            writer.write(b"bytes")
            blob = writer.commit()
        several_site.world.put("k", b"bytes")
        assert several_site.metadata.move_blob(several_site.world.version("k"), BlobRef(blob), 1)
        several_site.back_up()
        several_site.make_storage = local
        with pytest.raises(BackupError, match="not configured in storage.backends: cold"):
            several_site.restore("restored")
    finally:
        several_site.close()


def test_the_metadata_can_be_reassembled_by_hand(site: BackedUpStore) -> None:
    """This follows the procedure in specs/backup.md for recovery without BleepStore."""
    site.world.put("k", b"bytes")
    manifest = site.back_up()
    names = (site.place / "snapshots" / manifest.id / "metadata.txt").read_text().split()
    data = b"".join((site.place / "metadata" / name[:2] / name).read_bytes() for name in names)
    assert data.startswith(b"SQLite format 3\0")
    assert [hashlib.sha256(data).hexdigest()] == names
    assert len(data) == manifest.metadata_bytes


def test_a_backup_in_a_newer_format_is_rejected(site: BackedUpStore) -> None:
    manifest = site.back_up()
    path = site.place / "snapshots" / manifest.id / "manifest.json"
    path.write_text(path.read_text().replace('"format": 1', '"format": 2'))
    with pytest.raises(BackupError, match="newer version"):
        site.check()


def test_restoring_with_another_engine_names_the_engines_that_can(site: BackedUpStore, tmp_path: Path) -> None:
    manifest, other = site.back_up(), World()
    restore = Restore(other.metadata, other.storage, site.target(), manifest, str(tmp_path / "restore.json"), nothing)
    with pytest.raises(BackupError, match=r"memory cannot restore this backup\. .* engine sqlite or raft"):
        restore.run()


def test_backing_up_in_memory_metadata_is_rejected_with_a_reason(tmp_path: Path) -> None:
    target = DirectoryRepository(str(tmp_path / "backups"), makes=True)
    with pytest.raises(ServiceUnavailable, match="memory cannot be copied"):
        Backup(World().store, target, str(tmp_path), nothing).run()
