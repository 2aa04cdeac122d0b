"""Listing objects, versions and uploads in a key-value store.

A listing reads keys in order and groups them by delimiter. It skips each common prefix with a single seek.
"""

from __future__ import annotations

from bisect import bisect_left
from collections.abc import Callable, Iterator, Sequence
from operator import itemgetter
from typing import Any

from bleepstore.domain.names import creation_of_upload, has_version_time
from bleepstore.domain.types import (
    ListedVersion,
    ListQuery,
    Page,
    Upload,
    UploadQuery,
    UploadState,
    Version,
    VersionQuery,
)
from bleepstore.metadata.features.sums import LISTED_ROWS_MAX, FolderSum, add_up, folders_below
from bleepstore.metadata.kv import layout
from bleepstore.metadata.kv.base import KeyValueBase
from bleepstore.metadata.kv.keyspace import Entry, Keyspace
from bleepstore.metadata.kv.rows import UploadRow, is_marker, load, load_listed, load_upload, load_version, size_in

# The number of rows in the first read of a listing with a delimiter. It doubles with each read until a common prefix is
# found.
CHUNK_FIRST = 8
CHUNK_MAX = 1_000

Query = ListQuery | VersionQuery | UploadQuery


class Listings(KeyValueBase):
    def list_current(self, query: ListQuery, *, brief: bool = False) -> Page[Any]:
        bucket = self._read_bucket(query.bucket)

        def load_row(_: bytes, value: bytes) -> tuple[Any, None]:
            if brief:
                return load_listed(value, is_current=True), None
            return load_version(value, query.bucket, is_current=True), None

        walk = PageReader(self._keyspace, layout.bucket_scope(bucket.id), layout.CURRENT, query)
        return walk.page(self._start(layout.CURRENT, query.after), load_row)

    def list_versions(self, query: VersionQuery, *, brief: bool = False) -> Page[Any]:
        scope = layout.bucket_scope(self._read_bucket(query.bucket).id)
        start, previous = self._start_of_versions(scope, query)

        def load_row(key: bytes, value: bytes) -> tuple[Any, str]:
            # The first row of an object key is its current version, unless the page starts in the middle of that key.
            nonlocal previous
            is_current, previous = key[:-8] != previous, key[:-8]
            version: Version | ListedVersion = (
                load_listed(value, is_current=is_current)
                if brief
                else load_version(value, query.bucket, is_current=is_current)
            )
            return version, version.version_id

        return PageReader(self._keyspace, scope, layout.VERSION, query).page(start, load_row)

    def sum_objects(self, query: ListQuery, depth: int) -> Page[FolderSum]:
        scope = layout.bucket_scope(self._read_bucket(query.bucket).id)
        rows, is_full = self._rows_to_sum(scope, layout.CURRENT, self._start(layout.CURRENT, query.after), query)
        folder_of, values = folders_below(query.prefix, depth), [entry.value for _, entry in rows]
        sums, begin = [], 0
        while begin < len(rows):
            folder = folder_of(_key_of(rows[begin][0]))
            end, inside = begin + 1, layout.CURRENT + layout.text(folder)
            if folder.count("/", len(query.prefix)) == depth:  # its subfolders count towards it
                end = bisect_left(rows, layout.prefix_end(inside), end, key=itemgetter(0))
            else:  # escaping neither adds nor removes a slash
                while end < len(rows) and rows[end][0].startswith(inside) and rows[end][0].find(b"/", len(inside)) < 0:
                    end += 1
            sums.append(FolderSum(folder, end - begin, size_in(b"".join(values[begin:end]))))
            begin = end
        return Page(tuple(sums), (), is_full, _key_of(rows[-1][0]) if rows else "")

    def sum_old_versions(self, query: VersionQuery, depth: int) -> Page[FolderSum]:
        scope = layout.bucket_scope(self._read_bucket(query.bucket).id)
        start, previous = self._start_of_versions(scope, query)
        rows, is_full = self._rows_to_sum(scope, layout.VERSION, start, query)
        if not rows:
            return Page(())
        sizes = []
        for key, entry in rows:
            is_old, previous = key[:-8] == previous, key[:-8]
            if (marker := is_marker(entry.value)) or is_old:
                sizes.append((_key_of(key), size_in(entry.value), marker))
        last = load_listed(rows[-1][1].value, is_current=False)
        return Page(add_up(query.prefix, depth, sizes), (), is_full, last.key, last.version_id)

    def _rows_to_sum(
        self, scope: bytes, tag: bytes, start: bytes, query: Query
    ) -> tuple[Sequence[tuple[bytes, Entry]], bool]:
        """Return the next rows below the query's prefix, and whether more may follow."""
        prefix, limit = tag + layout.text(query.prefix), min(query.limit, LISTED_ROWS_MAX)
        start, end = max(start, prefix), layout.prefix_end(prefix)
        rows = self._keyspace.scan(scope, start, end, limit) if start < end else ()
        return rows, len(rows) == limit

    def _start_of_versions(self, scope: bytes, query: VersionQuery) -> tuple[bytes, bytes]:
        """Return the row key at which a page starts. If that is among one key's versions, also return their prefix."""
        if not query.after or query.after_version_id is None:
            return self._start(layout.VERSION, query.after), b""
        rows_of_key = layout.VERSION + layout.ended(query.after)
        sequence = self._resume_sequence(scope, query.after, query.after_version_id)
        if sequence is None:
            return rows_of_key, b""
        return rows_of_key + layout.newest_first(sequence) + b"\x00", rows_of_key

    def _resume_sequence(self, scope: bytes, key: str, version_id: str) -> int | None:
        """Return the sequence number of `version_id`, the version of `key` that ended the previous page.

        The listing continues with the versions that have lower sequence numbers, which are older. If `version_id` has
        been deleted, return the sequence number of the next newer version instead.

        Return None if neither version can be found. The listing then restarts at the key's newest version, so it may
        repeat versions but omits none.
        """
        ids = layout.BY_ID + layout.ended(key)
        value = self._value(scope, ids + version_id.encode())
        # The next newer version is found by the timestamps in the version ids, so `version_id` must contain one.
        if value is None and has_version_time(version_id):
            for id_, entry in self._walk(scope, ids + version_id.encode(), ids + b":"):  # ":" follows "9"
                if has_version_time(id_[len(ids) :].decode()):
                    value = entry.value
                    break
        return None if value is None else load(value)

    def list_uploads(self, query: UploadQuery) -> Page[Upload]:
        bucket = self._read_bucket(query.bucket)
        scope, start = layout.bucket_scope(bucket.id), self._start(layout.OPEN_BY_KEY, query.after)

        def read(upload_id: bytes) -> UploadRow | None:
            value = self._value(scope, layout.UPLOAD + upload_id)
            return load_upload(value, query.bucket) if value else None

        if query.after and query.after_upload_id is not None:
            last = read(query.after_upload_id.encode())
            exists = last is not None and last.upload.key == query.after
            created_ms = last.upload.created_ms if last and exists else creation_of_upload(query.after_upload_id)
            if created_ms is None:
                start = layout.OPEN_BY_KEY + layout.ended(query.after)
            else:
                start = layout.open_upload(query.after, created_ms, query.after_upload_id)[0] + b"\x00"

        def load_row(_: bytes, value: bytes) -> tuple[Upload, str] | None:
            row = read(value)
            if row is None or row.is_aborted or row.upload.state is not UploadState.OPEN:
                return None  # completed or aborted since the index was read
            return row.upload, row.upload.upload_id

        return PageReader(self._keyspace, scope, layout.OPEN_BY_KEY, query).page(start, load_row)

    def _start(self, tag: bytes, after: str) -> bytes:
        """Return the row key at which to start a listing, so that it includes only object keys greater than `after`."""
        return layout.prefix_end(tag + layout.ended(after)) if after else tag


def _key_of(row_key: bytes) -> str:
    return layout.split_text(row_key[1:])[0]


class PageReader:
    """Reads one page of a listing of objects, versions or uploads.

    In the key-value store, each of these three kinds of row has its own key prefix. `tag` is the prefix of the kind to
    list.
    """

    def __init__(self, keyspace: Keyspace, scope: bytes, tag: bytes, query: Query) -> None:
        self._keyspace = keyspace
        self._scope = scope
        self._tag = tag
        self._query = query
        self._prefix = tag + layout.text(query.prefix)
        self._end = layout.prefix_end(self._prefix)

    def page[T](self, start: bytes, load_row: Callable[[bytes, bytes], tuple[T, str | None] | None]) -> Page[T]:
        """Return the page that starts at the row key `start`.

        The callback `load_row` converts a row's key and value to a pair (listing entry, id), or returns None to skip
        the row. The id is the entry's version id or upload id, or None in a listing of objects.
        """
        query = self._query
        entries: list[T] = []
        prefixes: list[str] = []
        last_row, last, last_id = b"", "", None

        def end(*, is_truncated: bool) -> Page[T]:
            at = layout.split_text(last_row[len(self._tag) :])[0] if last_row else last
            return Page(tuple(entries), tuple(prefixes), is_truncated, at, last_id)

        if query.limit <= 0:
            return Page(())
        for key, value, common in self._rows(max(self._first(start), self._prefix)):
            loaded = load_row(key, value) if common is None else None
            if common is None and loaded is None:
                continue
            if len(entries) + len(prefixes) == query.limit:
                return end(is_truncated=True)
            if loaded is not None:
                entries.append(loaded[0])
                last_row, last_id = key, loaded[1]
            elif common is not None:
                prefixes.append(common)
                last_row, last, last_id = b"", common, None
        return end(is_truncated=False)

    def _first(self, start: bytes) -> bytes:
        """Return the row key at which the page starts, which is normally `start`.

        If the previous page ended with a common prefix (`query.after`), return the first row key past that prefix, so
        that the prefix is not listed again.
        """
        after = self._query.after
        if after.startswith(self._query.prefix) and self._common(after) == after:
            return layout.prefix_end(self._tag + layout.text(after))
        return start

    def _rows(self, start: bytes) -> Iterator[tuple[bytes, bytes, str | None]]:
        """Yield (row key, value, common prefix or None) for the rows from `start` onwards.

        Only the first row of each common prefix is yielded.
        """
        size = CHUNK_FIRST if self._query.delimiter else min(self._query.limit + 1, CHUNK_MAX)
        while start < self._end:
            rows = self._keyspace.scan(self._scope, start, self._end, size)
            jump = None
            for key, entry in rows:
                common = self._common(layout.split_text(key[len(self._tag) :])[0]) if self._query.delimiter else None
                yield key, entry.value, common
                if common is not None:
                    jump = layout.prefix_end(self._tag + layout.text(common))
                    break
            if jump is not None:
                start, size = jump, CHUNK_FIRST
            elif len(rows) < size:
                return
            else:
                start, size = rows[-1][0] + b"\x00", min(size * 2, CHUNK_MAX)

    def _common(self, key: str) -> str | None:
        delimiter, begin = self._query.delimiter, len(self._query.prefix)
        index = key.find(delimiter, begin) if delimiter else -1
        return key[: index + len(delimiter)] if index >= 0 else None
