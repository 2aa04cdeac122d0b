"""Tests that a damaged frame of the write-ahead log is not served, checkpointed, copied or taken for the log's end."""

from __future__ import annotations

import random
import shutil
from contextlib import closing
from pathlib import Path

import pytest

from bleepstore.domain.errors import InternalError, ServiceUnavailable
from bleepstore.domain.types import ListQuery
from bleepstore.metadata.sqlite import log_guard, space
from bleepstore.metadata.sqlite.connections import open_reader
from bleepstore.metadata.sqlite.log_frames import FRAME_HEADER, LOG_HEADER, Log
from bleepstore.metadata.sqlite.store import SqliteStore
from bleepstore.util.sqlite_files import is_marked_damaged
from tests.unit.metadata.sqlite.scenarios import BUCKET, made_store, put

DAMAGED = "damaged"


@pytest.fixture
def store(tmp_path):
    made = made_store(tmp_path)
    made.open()
    yield made
    made.close()


def write(store, *keys):
    for key in keys:
        store.submit(put(key, f"<{key}>".encode()))


def read(store, key):
    return store.look_up(BUCKET, key, inline=True).version.content.inline


def flip(path, where):
    """Flip a bit at an offset, or in the last occurrence of some bytes."""
    with open(path, "r+b", buffering=0) as file:
        data = file.read()
        offset = where if isinstance(where, int) else data.rindex(where) + 1
        file.seek(offset)
        file.write(bytes([data[offset] ^ 1]))


def killed(store, folder: Path) -> SqliteStore:
    """Return a store on the files that a kill would leave now."""
    shutil.copytree(Path(store.path).parent, folder, ignore=shutil.ignore_patterns("killed*", "*.ballast"))
    return SqliteStore(str(folder / "metadata.db"))


@pytest.mark.parametrize("later", [0, 200])  # a long stretch is verified in a thread
def test_no_read_gets_past_a_damaged_frame_and_no_write_follows_it(later, store):
    write(store, "key")
    flip(f"{store.path}-wal", b"<key>")
    write(store, *map(str, range(later)))
    for attempt in (lambda: read(store, "key"), lambda: store.list_current(ListQuery(BUCKET, limit=1))):
        with pytest.raises(InternalError, match=DAMAGED):
            attempt()
    with pytest.raises(ServiceUnavailable, match=DAMAGED):
        write(store, "next")
    assert is_marked_damaged(store.path)
    assert DAMAGED in store.verify()[0]


def test_another_process_stops_too_and_both_go_on_once_the_frame_is_right(store):
    with closing(SqliteStore(store.path)) as other:
        other.open()
        write(store, "key")
        offset = Path(f"{store.path}-wal").read_bytes().rindex(b"<key>")
        flip(f"{store.path}-wal", offset)
        with pytest.raises(InternalError, match=DAMAGED):
            read(other, "key")
        with pytest.raises(ServiceUnavailable, match=DAMAGED):
            write(store, "next")
        flip(f"{store.path}-wal", offset)
        write(store, "next")
        assert read(other, "key") == b"<key>"


def test_a_frame_that_was_verified_long_ago_is_verified_again(store, monkeypatch):
    write(store, "key")
    assert read(store, "key") == b"<key>"
    flip(f"{store.path}-wal", b"<key>")
    monkeypatch.setattr(log_guard, "RECHECK_S", 0)
    with pytest.raises(InternalError, match=DAMAGED):
        read(store, "key")


@pytest.mark.parametrize("way", ["checkpoint", "close", "copy"])
def test_a_damaged_frame_gets_no_checksum(way, tmp_path, monkeypatch):
    monkeypatch.setattr(space, "WAL_CHECKPOINT_BYTES", 200_000)
    with closing(made_store(tmp_path)) as store:
        store.open()
        write(store, "key")
        assert read(store, "key") == b"<key>"
        before = Path(store.path).read_bytes()
        flip(f"{store.path}-wal", b"<key>")
        if way == "checkpoint":
            with pytest.raises(ServiceUnavailable, match=DAMAGED):
                write(store, *map(str, range(100)))
        elif way == "copy":
            with pytest.raises(ServiceUnavailable, match=DAMAGED):
                store.copy(str(tmp_path / "copy.db"), id)
    for attempt in (lambda: store.settle(60), store.migrate, store.open, lambda: store.copy(f"{tmp_path}/other", id)):
        with pytest.raises(ServiceUnavailable, match="acknowledged writes would be lost"):
            attempt()
    assert Path(store.path).read_bytes() == before


def test_a_flipped_bit_anywhere_in_the_log_stops_the_next_opener(store, tmp_path):
    write(store, "first", "second", "third")
    with closing(Log.open(store.path)) as log:
        starts = range(LOG_HEADER.size, Path(f"{store.path}-wal").stat().st_size, log.frame_bytes)
    dice = random.Random(1)
    fields = [start + offset for start in (starts[0], starts[-1]) for offset in range(3, FRAME_HEADER.size, 4)]
    pages = [start + dice.randrange(FRAME_HEADER.size, log.frame_bytes) for start in starts]
    for offset in (*range(3, LOG_HEADER.size, 4), *fields, *pages):
        copy = killed(store, tmp_path / f"killed-{offset}")
        flip(f"{copy.path}-wal", offset)
        for _ in range(2):
            with pytest.raises(ServiceUnavailable, match="acknowledged writes would be lost"):
                copy.migrate()
    killed(store, tmp_path / "killed").migrate()


def test_the_fast_verification_finds_a_flip_in_any_frame(store):
    write(store, *map(str, range(8)))
    path, dice = f"{store.path}-wal", random.Random(2)
    with closing(open_reader(store.path, 100)) as connection, closing(Log.open(store.path)) as log:
        starts = range(LOG_HEADER.size, Path(path).stat().st_size, log.frame_bytes)
        assert len(starts) > 2 * log_guard.BATCH_MAX_BYTES // log.frame_bytes
        for start in starts:
            log_guard.require_intact(connection, log)
            flip(path, offset := start + dice.choice([dice.randrange(8), dice.randrange(24, log.frame_bytes)]))
            with pytest.raises(Exception, match=DAMAGED):
                log_guard.require_intact(connection, log)
            flip(path, offset)
