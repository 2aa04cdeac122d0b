"""The read side of the SQLite engine: point reads (a bucket, or a version with its bucket) and scans.

A point read is usually one statement, on a connection that never waits for a lock.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator, Sequence
from contextlib import closing, contextmanager
from functools import partial
from itertools import chain, islice, repeat
from time import perf_counter
from typing import Any, Final

import apsw

from bleepstore import runtime
from bleepstore.domain.errors import InternalError, NoSuchBucket, S3Error, ServiceUnavailable, SlowDown
from bleepstore.domain.types import Bucket, Lookup, Version
from bleepstore.metadata.base import LOOK_UPS_MAX
from bleepstore.metadata.sql import rows, verify
from bleepstore.metadata.sql.buckets import READ_BUCKET
from bleepstore.metadata.sql.mutation import Params, Read
from bleepstore.metadata.sql.rows import VERSION_COLUMNS, VERSION_WIDTH, newest_of
from bleepstore.metadata.sqlite.cache import PointCache
from bleepstore.metadata.sqlite.connections import OTHER_CACHE_KIB, POINT_CACHE_KIB, Readers, retry_while_busy
from bleepstore.metadata.sqlite.log_guard import LogGuard
from bleepstore.metadata.sqlite.short_scans import ShortScans
from bleepstore.util.sized_cache import SizedCache
from bleepstore.util.sqlite_files import file_size, is_marked_damaged, mark_damaged, unmark_damaged

_CURRENT: Final = newest_of("bucket.id", "?2")
_NAMED: Final = f"""
COALESCE(
    (SELECT sequence FROM versions WHERE bucket_id = bucket.id AND key = ?2 AND version_id = ?3 AND NOT is_current),
    (SELECT sequence FROM versions WHERE sequence = {_CURRENT} AND version_id = ?3))
"""  # noqa: S608 - constants


def _look_up_sql(sequence: str, *, inline: bool) -> str:
    extra = ", data.bytes" if inline else ""
    join = "LEFT JOIN inline_data AS data ON data.sequence = version.sequence" if inline else ""
    return (
        f"SELECT bucket.id, bucket.generation, {VERSION_COLUMNS}{extra} FROM buckets AS bucket "  # noqa: S608 - constants
        f"LEFT JOIN versions AS version ON version.sequence = {sequence} {join} WHERE bucket.name = ?1"
    )


_LOOK_UP: Final = {
    (is_named, inline): _look_up_sql(_NAMED if is_named else _CURRENT, inline=inline)
    for is_named in (False, True)
    for inline in (False, True)
}
_LOOK_UP_MANY: Final = f"""
SELECT wanted.column1, data.bytes, {VERSION_COLUMNS}
FROM (VALUES {", ".join(f"(?{3 + index})" for index in range(LOOK_UPS_MAX))}) AS wanted
LEFT JOIN versions AS version ON version.sequence = {newest_of("?1", "wanted.column1")}
LEFT JOIN inline_data AS data ON data.sequence = iif(?2, version.sequence, NULL)
""".strip()  # noqa: S608 - constants
_BUCKET_STAMP: Final = "SELECT id, generation FROM buckets WHERE name = ?1"


class Reader:
    """Runs the SQLite engine's reads, choosing a thread for each.

    Point reads (one bucket or version) and short scans run in the calling thread. Other scans run in a dedicated thread
    pool, the scan pool. If a point read finds the database busy, it is retried in the disk I/O pool.
    """

    def __init__(self, path: str, cache: PointCache | None, counters: memoryview, *, is_first: bool) -> None:
        """Open a connection in advance, because on first use that would block the event loop.

        The last two arguments are for the guard of the log, which the writer shares.
        """
        self._path = path
        self._cache = cache
        self._buckets: SizedCache[tuple[int, int], Bucket] = SizedCache(rows.BUCKETS_MAX_BYTES)
        self.points = Readers(path, POINT_CACHE_KIB)
        self.scans = Readers(path, OTHER_CACHE_KIB)
        self.points.give_back(self.points.borrow())
        self.guard = LogGuard(path, counters, is_first=is_first)
        self._short_scans = ShortScans(self.points, partial(self.guard.before_read, may_wait=False))

    def close(self) -> None:
        """Call this after the writer has stopped. The last connection of all checkpoints the log when it closes."""
        self.scans.close()
        self.points.close(self.guard.before_checkpoint)
        self.guard.close()

    # -- points --------------------------------------------------------------------------------------------------

    def look_up(self, bucket: str, key: str, version_id: str | None, inline: bool) -> Lookup:
        """Return a bucket and the requested version of an object in it, from the cache if possible.

        Raises: NoSuchBucket.
        """
        cache = self._cache
        if cache is None or version_id is not None:
            return self._point(_look_up, self, bucket, key, version_id, inline)
        found = cache.get(bucket, key, inline=inline)
        if found is None:
            stamp = cache.stamp(bucket, key)
            found = self._point(_look_up, self, bucket, key, version_id, inline)
            cache.keep(bucket, key, found, stamp, inline=inline)
        return found

    def look_up_many(self, bucket: str, keys: Sequence[str], inline: bool) -> list[Lookup]:
        """See `MetadataStore.look_up_many`. It bypasses the cache, so that a pass over a data set evicts nothing."""
        return self._point(_look_up_many, self, bucket, keys, inline)

    def look_up_at_once(self, bucket: str, key: str, inline: bool) -> Lookup | None:
        """See `MetadataStore.look_up_at_once`. The result is cached, because the caller may go on to `look_up`."""
        cache = self._cache
        if cache is None:
            return None
        found = cache.get(bucket, key, inline=inline)
        if found is None:
            stamp = cache.stamp(bucket, key)
            try:
                found = self._point_at_once(_look_up, (self, bucket, key, None, inline))
            except apsw.Error, S3Error, ValueError:  # `look_up` waits if the database is busy, or raises the error
                return None
            cache.keep(bucket, key, found, stamp, inline=inline)
        return found

    def known(self, bucket: str, key: str, inline: bool) -> Lookup | None:
        return None if self._cache is None else self._cache.get(bucket, key, inline=inline)

    def bucket(self, name: str) -> Bucket:
        """Return a bucket, from the cache if possible. Raises: NoSuchBucket."""
        cache = self._cache
        if cache is None:
            return self._point(_bucket, self, name)
        found = cache.get_bucket(name)
        if found is None:
            stamp = cache.stamp_bucket(name)
            found = self._point(_bucket, self, name)
            cache.keep_bucket(found, stamp)
        return found

    def rows(self, sql: str, params: Params) -> list[Any]:
        """Run a statement and return its rows. It runs in the calling thread, so it must read only a few rows."""
        return self._point(_fetch, sql, params)

    def kept(self, id_: int, generation: int) -> Bucket | None:
        return self._buckets.get((id_, generation))

    def keep(self, bucket: Bucket) -> None:
        self._buckets.put((bucket.id, bucket.generation), bucket, rows.bucket_bytes(bucket))

    def _point[R](self, function: Callable[..., R], *args: Any) -> R:
        try:
            return self._point_at_once(function, args)
        except apsw.BusyError:
            pass
        except (apsw.Error, UnicodeDecodeError) as error:
            raise _failure(self._path, error) from error
        # Another process is recovering the WAL, or much of it must be verified. Neither may block the hub.
        result: R = runtime.offload(self._wait, function, args)
        return result

    def _point_at_once[R](self, function: Callable[..., R], args: tuple[Any, ...]) -> R:
        connection = self.points.borrow()
        try:
            self.guard.before_read(connection, may_wait=False)
            return function(connection, *args)
        finally:
            self.points.give_back(connection)

    def _wait[R](self, function: Callable[..., R], args: tuple[Any, ...]) -> R:
        with self._long() as connection:
            return retry_while_busy(lambda: function(connection, *args))

    @contextmanager
    def _long(self) -> Iterator[apsw.Connection]:
        """Yield a connection for a long read, and convert SQLite's errors into S3 errors."""
        try:
            with self.scans.long() as connection:
                retry_while_busy(partial(self.guard.before_read, connection, may_wait=True))
                yield connection
        except (apsw.Error, UnicodeDecodeError) as error:
            raise _failure(self._path, error) from error

    # -- scans ---------------------------------------------------------------------------------------------------

    def scan_rows(self, sql: str, params: Params) -> Sequence[Any]:
        """Run one statement in a thread of the scan pool, and return its raw rows.

        The caller should convert the rows to objects in its own thread. Converting them in the pool would make the
        pool's thread compete with the event loop for the GIL.
        """
        rows: Sequence[Any] = self.scan(lambda read: read(sql, params))
        return rows

    def listed_rows(self, sql: str, params: Params) -> Sequence[Any]:
        """Run the SQL query of a listing and return its raw rows.

        The query is first tried in the calling thread. If it takes too long there, or did so recently, it runs in a
        thread of the scan pool instead.
        """
        try:
            found = self._short_scans.rows(sql, params)
        except (apsw.Error, UnicodeDecodeError) as error:
            raise _failure(self._path, error) from error
        return self.scan_rows(sql, params) if found is None else found

    def scan[R](self, function: Callable[..., R], *args: Any) -> R:
        """Call `function(read, *args)` in a thread of the scan pool, and return its result.

        The function runs its statements through the callback `read(sql, params)`, which returns all rows of a
        statement.
        """
        result: R = runtime.offload_scan(self._scan, function, args)
        return result

    def check(self, find_problems: Callable[[Read], list[str]]) -> list[str]:
        """Run a check from verify.py and return its messages. If it finds a damaged page, mark the database."""
        found = runtime.offload_scan(self._verify_log) or self.scan(find_problems)
        if found and found[0].startswith(verify.DAMAGED):
            mark_damaged(self._path, found[0])
        return found

    def verify(self, find_problems: Callable[[Read], list[str]]) -> list[str]:
        """Run a check of the whole database like `check`. If it finds nothing, the database is no longer marked."""
        found = self.check(find_problems)
        if not found and is_marked_damaged(self._path):
            found = runtime.offload_scan(self._read_every_page)
            if not found:
                unmark_damaged(self._path)
        return found

    def _verify_log(self) -> list[str]:
        with self.scans.long() as connection:
            try:
                retry_while_busy(partial(self.guard.before_checkpoint, connection))
            except apsw.Error as error:
                return [_failure(self._path, error).message]
        return []

    def _read_every_page(self) -> list[str]:
        """Verify the checksums of free pages too. SQLite's check skips them, but a backup fails on them."""
        with self.scans.long() as connection:
            try:
                page_bytes = int(connection.pragma("page_size"))
                for offset in range(0, file_size(self._path), page_bytes):
                    connection.read("main", 0, offset, page_bytes)
            except apsw.Error as error:
                return [_failure(self._path, error).message]
        return []

    def _scan[R](self, function: Callable[..., R], args: tuple[Any, ...]) -> R:
        with self._long() as connection:

            def read(sql: str, params: Params) -> Sequence[Any]:
                return retry_while_busy(lambda: connection.execute(sql, params).fetchall())

            return function(read, *args)


def _failure(path: str, error: apsw.Error | UnicodeDecodeError) -> S3Error:
    """Return the S3 error for a failed read. Clients get an error rather than a result that might be wrong."""
    if isinstance(error, apsw.InterruptError):
        return SlowDown("The listing took too long under a heavy write load. Please reduce your request rate.")
    if verify.is_damage(error):
        mark_damaged(path, error)
        return InternalError(verify.describe_damage(error))
    return ServiceUnavailable(f"The metadata database cannot be read: {error}")


def _fetch(connection: apsw.Connection, sql: str, params: Params) -> list[Any]:
    return connection.execute(sql, params).fetchall()


def _look_up(
    connection: apsw.Connection, reader: Reader, bucket: str, key: str, version_id: str | None, inline: bool
) -> Lookup:
    row = _look_up_row(connection, bucket, key, version_id, inline)
    kept = reader.kept(row[0], row[1])
    if kept is None:
        # This process has no copy of this generation of the bucket, so read the bucket separately. If it still has the
        # generation that was read with the version, the two reads are consistent.
        kept = _read_bucket(connection, bucket)
        if (kept.id, kept.generation) != (row[0], row[1]):
            row, kept = _look_up_both(connection, bucket, key, version_id, inline)
        reader.keep(kept)
    version: Version | None = None
    if row[2] is not None:
        bytes_ = row[2 + VERSION_WIDTH] if inline else None
        version = rows.version(bucket, key, row[2 : 2 + VERSION_WIDTH], bytes_)
    return Lookup(kept, version)


def _look_up_many(
    connection: apsw.Connection, reader: Reader, name: str, keys: Sequence[str], inline: bool
) -> list[Lookup]:
    """Read the bucket and the keys in one transaction, which locks the file only once. Stop after STEP_MAX_S."""
    found = []
    until_s = perf_counter() + runtime.STEP_MAX_S
    connection.execute("BEGIN")
    try:
        bucket = _bucket(connection, reader, name)
        padded = islice(chain(keys, repeat(None)), LOOK_UPS_MAX)
        with closing(connection.execute(_LOOK_UP_MANY, (bucket.id, inline, *padded))) as cursor:
            for row in islice(cursor, len(keys)):
                found.append(Lookup(bucket, None if row[2] is None else rows.version(name, row[0], row[2:], row[1])))
                if perf_counter() > until_s:
                    break
    finally:
        if connection.in_transaction:  # an I/O error may have ended it
            connection.execute("ROLLBACK")
    return found


def _look_up_both(
    connection: apsw.Connection, bucket: str, key: str, version_id: str | None, inline: bool
) -> tuple[tuple[Any, ...], Bucket]:
    """Read a version's row and its bucket in one transaction, so that they are consistent.

    This is the fallback for `_look_up`, which reads them separately and may find that the bucket changed in between.
    """
    connection.execute("BEGIN")
    try:
        return _look_up_row(connection, bucket, key, version_id, inline), _read_bucket(connection, bucket)
    finally:
        connection.execute("COMMIT")


def _look_up_row(
    connection: apsw.Connection, bucket: str, key: str, version_id: str | None, inline: bool
) -> tuple[Any, ...]:
    params = (bucket, key) if version_id is None else (bucket, key, version_id)
    row: tuple[Any, ...] | None = connection.execute(_LOOK_UP[version_id is not None, inline], params).get
    if row is None:
        raise NoSuchBucket(BucketName=bucket)
    return row


def _bucket(connection: apsw.Connection, reader: Reader, name: str) -> Bucket:
    stamp: tuple[int, int] | None = connection.execute(_BUCKET_STAMP, (name,)).get
    if stamp is None:
        raise NoSuchBucket(BucketName=name)
    kept = reader.kept(*stamp)
    if kept is None:
        kept = _read_bucket(connection, name)
        reader.keep(kept)
    return kept


def _read_bucket(connection: apsw.Connection, name: str) -> Bucket:
    found = connection.execute(READ_BUCKET, {"bucket": name}).fetchall()
    if not found:
        raise NoSuchBucket(BucketName=name)
    documents = {str(kind): str(body) for kind, body, *_ in found if kind is not None}
    if any(body.endswith("\0") and len(body) >= verify.LONG_TEXT_BYTES for body in documents.values()):
        raise apsw.CorruptError("a bucket's configuration ends in zeros")  # see `verify.all_problems`
    return rows.bucket(found[0][2:], documents)
