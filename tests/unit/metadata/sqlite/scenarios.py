"""Requests and writers for testing the SQLite writer in isolation."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager
from functools import partial
from pathlib import Path

from bleepstore.domain.types import BlobRef, Condition, Content, NewBucket, NewVersion
from bleepstore.metadata.sql.execution import Request
from bleepstore.metadata.sql.generations import GenerationCounters
from bleepstore.metadata.sql.objects import PUBLISH_BLOB, PUBLISH_INLINE
from bleepstore.metadata.sql.params import of_version
from bleepstore.metadata.sqlite.checkpoint import WalKeeper
from bleepstore.metadata.sqlite.checkpoint_thread import CheckpointThread
from bleepstore.metadata.sqlite.connections import open_writer
from bleepstore.metadata.sqlite.readers import Reader
from bleepstore.metadata.sqlite.space import Bounds, DiskSpace
from bleepstore.metadata.sqlite.store import SqliteStore
from bleepstore.metadata.sqlite.write_lock import FairWriteLock
from bleepstore.metadata.sqlite.writer import Writer
from tests.support.waiting import PATIENCE_S

OWNER = "a" * 64
BUCKET = "bucket"


def made_store(directory: Path, **options: object) -> SqliteStore:
    """Return a closed, migrated store with one bucket."""
    store = SqliteStore(str(directory / "metadata.db"), **options)  # type: ignore[arg-type]
    store.migrate()
    store.open()
    store.create_bucket(NewBucket(BUCKET, OWNER, "us-east-1", 1), "0" * 32)
    store.close()
    return store


def new_version(key: str, inline: bytes | None = None, created_ms: int = 1_000) -> NewVersion:
    content = Content(blob=BlobRef(f"blob of {key}")) if inline is None else Content(is_inline=True, inline=inline)
    return NewVersion(BUCKET, key, "v" * 32, OWNER, created_ms, len(inline or b""), "e" * 32, content)


def put(key: str, inline: bytes | None = None, *, only_new: bool = False) -> Request:
    condition = Condition(if_none_match_any=True) if only_new else None
    mutation = PUBLISH_BLOB if inline is None else PUBLISH_INLINE
    return Request(mutation, of_version(new_version(key, inline), condition), "op", len(inline or b""))


@contextmanager
def running_writer(
    path: str,
    *,
    vfs: str | None = None,
    bounds: Bounds | None = None,
    wait_max_s: float = PATIENCE_S,
    in_background: bool = True,
    synchronous: str = "full",
) -> Iterator[Writer]:
    """Run a writer on the database at `path` during the block. `in_background` enables the checkpoint thread."""
    space = DiskSpace(path, 0)
    write_lock = FairWriteLock(path)
    connect = partial(open_writer, path, synchronous, vfs)
    generations = GenerationCounters(path)
    reader = Reader(path, None, generations.values, is_first=False)
    background = CheckpointThread(connect, reader.guard) if in_background else None
    keeper = WalKeeper(path, bounds or space.bounds, reader.guard, lambda older_than_s: 0, background=background)
    writer = Writer(
        connect, write_lock, space, keeper, generations, wait_max_s=wait_max_s, is_lazy=synchronous == "normal"
    )
    writer.start()
    try:
        yield writer
    finally:
        writer.stop()
        reader.close()
        generations.close()
        write_lock.close()
