"""Copying the database while it is being written, and restoring from the copy."""

from __future__ import annotations

import contextlib
import itertools
import os
import threading
from collections.abc import Callable, Iterable, Iterator
from pathlib import Path

import apsw
import pytest

from bleepstore.domain.errors import ServiceUnavailable
from bleepstore.domain.types import BlobRef, Content, NewBucket, NewVersion, Part, Upload
from bleepstore.metadata.engines.memory import MemoryStore
from bleepstore.metadata.sql.schema import MIGRATIONS
from bleepstore.metadata.sqlite import snapshot as copying
from bleepstore.metadata.sqlite.connections import SchemaMismatch
from bleepstore.metadata.sqlite.migrate import migrate
from bleepstore.metadata.sqlite.store import SqliteStore
from bleepstore.metadata.sqlite.write_lock import FairWriteLock
from tests.support.waiting import NEVER_S
from tests.unit.metadata.sqlite.stores import OWNER, opened


def nothing(share: float) -> None:
    """Ignore a progress report."""


@pytest.fixture
def store(tmp_path: Path) -> Iterator[SqliteStore]:
    made = opened(tmp_path / "live" / "metadata.db")
    made.create_bucket(NewBucket("bucket", OWNER, "us-east-1", 1), "op")
    yield made
    made.close()


def publish(store: SqliteStore, key: str, blob: str | None = None) -> None:
    content = Content(is_inline=True, inline=b"12345") if blob is None else Content(blob=BlobRef(blob))
    new = NewVersion("bucket", key, f"v{key}", OWNER, 1, 5, "0" * 32, content)
    store.publish(new, None, f"op-{key}")


def keys(store: SqliteStore) -> list[str]:
    return [version.key for version in store.scan_versions(0, 100_000)]


def test_a_copy_made_under_load_is_a_consistent_snapshot(store: SqliteStore, tmp_path: Path) -> None:
    """R-30. The copy has everything published before it began, plus a gap-free prefix of the later writes."""
    for number in range(300):
        publish(store, f"{number:05}")
    copied_at: list[float] = []
    is_done = threading.Event()
    last = [300]

    def write() -> None:
        while not is_done.is_set():
            publish(store, f"{last[0]:05}")
            last[0] += 1

    writer = threading.Thread(target=write)
    writer.start()
    try:
        with store.copy(str(tmp_path / "copy"), copied_at.append) as copy:
            pieces = list(copy.pieces(1 << 16))
    finally:
        is_done.set()
        writer.join()
    assert copied_at[-1] == 1
    assert os.listdir(tmp_path) == ["live"]  # the copy leaves no files behind
    SqliteStore(str(tmp_path / "restored" / "metadata.db")).restore(pieces)
    restored = opened(tmp_path / "restored" / "metadata.db")
    try:
        found = keys(restored)
        assert found == [f"{number:05}" for number in range(len(found))]
        assert 300 <= len(found) <= last[0]
        assert restored.verify() == []
        assert restored.note("store") == store.note("store")
    finally:
        restored.close()


def test_a_copy_lists_each_referenced_blob_once_and_omits_aborted_uploads(store: SqliteStore, tmp_path: Path) -> None:
    publish(store, "one", "b" * 32)
    publish(store, "same", "b" * 32)
    publish(store, "cold", "cold:" + "c" * 32)
    for upload_id in ("open", "aborted"):
        store.create_upload(Upload(upload_id, "bucket", "parts", OWNER, OWNER, 1), f"op-{upload_id}")
        part = Part(1, 7, "1" * 32, 1, BlobRef(upload_id[0] * 32))
        store.put_part("bucket", "parts", upload_id, part, f"op-part-{upload_id}")
    store.abort_upload("bucket", "parts", "aborted", "op-abort", 1)
    store.remember_backend("cold")
    with store.copy(str(tmp_path / "copy"), nothing) as copy:
        assert [blob.ref for blob in copy.blobs(None)] == ["b" * 32, "o" * 32]
        assert [blob.ref for blob in copy.blobs("cold")] == ["cold:" + "c" * 32]
        assert copy.backends() == ["cold"]
        assert copy.name_of(BlobRef("o" * 32)) == "bucket/parts"
        assert copy.total() == (5, 29)


def test_a_copy_is_abandoned_when_the_wal_grows_past_its_limit(store: SqliteStore, tmp_path: Path) -> None:
    publish(store, "one")
    written = iter(range(1_000))

    def slow(share: float) -> None:
        publish(store, f"while it is copied {next(written)}")

    with pytest.raises(ServiceUnavailable, match="written faster than it can be copied"):
        copying.copy(store.path, str(tmp_path / "copy"), 1, slow)
    assert next(written) == copying.TRIES_MAX
    assert os.listdir(tmp_path) == ["live"]


@pytest.mark.ci
@pytest.mark.parametrize("is_patient", [True, False], ids=["in turns", "mutant"])
def test_a_copy_keeps_pace_with_writers(tmp_path: Path, monkeypatch: pytest.MonkeyPatch, is_patient: bool) -> None:
    """The log must not grow to its limit, however much is written. The mutant never takes the write lock."""
    store = SqliteStore(str(tmp_path / "metadata.db"))  # its own WAL limit is far higher
    store.migrate()
    store.open()
    store.create_bucket(NewBucket("bucket", OWNER, "us-east-1", 1), "op")
    publish_all(store, (f"{number:05}" for number in range(200)), bytes(30_000))
    write_locks, numbers, is_ahead_of = list[FairWriteLock](), itertools.count(), copying._Log.is_ahead_of

    def write_after_each_step(log: copying._Log, backup: apsw.Backup) -> bool:
        if not write_locks[-1].is_held:
            publish_all(store, [f"more {next(numbers)}"], bytes(60_000))
        return is_ahead_of(log, backup)

    monkeypatch.setattr(
        copying, "FairWriteLock", lambda path: write_locks.append(FairWriteLock(path)) or write_locks[-1]
    )
    monkeypatch.setattr(copying._Log, "is_ahead_of", write_after_each_step)
    monkeypatch.setattr(copying, "STEP_PAGES", 10)
    monkeypatch.setattr(copying, "LOCK_MAX_S", NEVER_S)
    if not is_patient:
        monkeypatch.setattr(copying, "_catch_up", lambda *_: None)
    limit_bytes = os.stat(f"{store.path}-wal").st_size + (4 << 20)
    outcome = contextlib.nullcontext() if is_patient else pytest.raises(ServiceUnavailable, match="written faster")
    with contextlib.closing(store), outcome:
        copying.copy(store.path, str(tmp_path / "copy"), limit_bytes, nothing).close()


def publish_all(store: SqliteStore, keys: Iterable[str], data: bytes) -> None:
    for key in keys:
        content = Content(is_inline=True, inline=data)
        store.publish(NewVersion("bucket", key, f"v{key}", OWNER, 1, len(data), "0" * 32, content), None, f"op-{key}")


def test_a_restore_drops_leases_and_rewrites_system_properties(store: SqliteStore, tmp_path: Path) -> None:
    store.put_note("run", "one", None)
    store.put_note("place", "two", None)
    store.lease("sweep", "a dead server", 1, 1 << 50)
    with store.copy(str(tmp_path / "copy"), nothing) as copy:
        SqliteStore(str(tmp_path / "restored.db")).restore(
            copy.pieces(1 << 20), lambda notes: {"place": f"{notes['place']} and more", "store": notes["store"]}
        )
    restored = opened(tmp_path / "restored.db")
    try:
        assert [restored.note(name) for name in ("run", "place", "store")] == [
            None,
            "two and more",
            store.note("store"),
        ]
        assert restored.lease("sweep", "a new server", 2, 60_000)
    finally:
        restored.close()


@pytest.mark.parametrize("name", ["metadata.db", "metadata.db-wal"])
def test_a_restore_never_overwrites_an_existing_database_or_wal(store: SqliteStore, tmp_path: Path, name: str) -> None:
    (tmp_path / name).write_bytes(b"of somebody else")
    with store.copy(str(tmp_path / "copy"), nothing) as copy, pytest.raises(ServiceUnavailable, match="exists already"):
        SqliteStore(str(tmp_path / "metadata.db")).restore(copy.pieces(1 << 20))
    assert (tmp_path / name).read_bytes() == b"of somebody else"


def damage(data: bytearray) -> None:
    data[len(data) // 2] ^= 1


def cut(data: bytearray) -> None:
    del data[len(data) // 2 :]


@pytest.mark.parametrize("harm", [damage, cut])
def test_a_damaged_copy_is_not_restored(store: SqliteStore, tmp_path: Path, harm: Callable[[bytearray], None]) -> None:
    for number in range(100):
        publish(store, f"{number:05}")
    with store.copy(str(tmp_path / "copy"), nothing) as copy:
        data = bytearray(b"".join(copy.pieces(1 << 20)))
    harm(data)
    with pytest.raises(ServiceUnavailable):
        SqliteStore(str(tmp_path / "restored" / "metadata.db")).restore([bytes(data)])
    assert os.listdir(tmp_path / "restored") == []


def test_restoring_a_copy_with_an_older_schema_migrates_it(tmp_path: Path) -> None:
    migrate(str(tmp_path / "old.db"), MIGRATIONS[:5])
    SqliteStore(str(tmp_path / "new.db")).restore([(tmp_path / "old.db").read_bytes()])
    restored = SqliteStore(str(tmp_path / "new.db"), reserve_bytes=0)
    restored.open()  # does not migrate, and raises SchemaMismatch for an older schema
    assert restored.verify() == []
    restored.close()


def test_a_copy_with_a_newer_schema_is_rejected(store: SqliteStore, tmp_path: Path) -> None:
    with store.copy(str(tmp_path / "copy"), nothing) as copy:
        (tmp_path / "newer.db").write_bytes(b"".join(copy.pieces(1 << 20)))
    newer = apsw.Connection(str(tmp_path / "newer.db"))
    newer.execute("PRAGMA journal_mode = DELETE").fetchall()
    newer.execute("PRAGMA user_version = 999")
    newer.close()
    with pytest.raises(SchemaMismatch, match="newer BleepStore"):
        SqliteStore(str(tmp_path / "restored.db")).restore([(tmp_path / "newer.db").read_bytes()])
    assert not (tmp_path / "restored.db").exists()


def test_copying_an_unsupported_engine_raises_a_clear_error(tmp_path: Path) -> None:
    with pytest.raises(ServiceUnavailable, match="memory cannot be copied"):
        MemoryStore().copy(str(tmp_path / "copy"), nothing)
