"""Consistency checks for a bucket's rows in a key-value store.

The checks read outside any transaction, so a concurrent write looks like damage. `confirmed` tells them apart.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Hashable, Iterator
from itertools import islice

from bleepstore.metadata.kv import layout
from bleepstore.metadata.kv.key_rows import content_of
from bleepstore.metadata.kv.keyspace import Entry, Keyspace
from bleepstore.metadata.kv.rows import (
    ContentRow,
    load,
    load_content,
    load_part,
    load_ref_count,
    load_upload,
    load_version,
)

PAGE = 1_000
PROBLEMS_MAX = 1_000  # per bucket

Suspicion = tuple[str, Hashable]  # a message, and evidence that changes with every write to the suspect row


def verify_bucket(keyspace: Keyspace, bucket_id: int) -> list[str]:
    """Return a message for each inconsistency in a bucket's rows, up to PROBLEMS_MAX."""
    problems = confirmed(lambda: _Verification(keyspace, bucket_id).problems())
    return [f"bucket {bucket_id}: {problem}" for problem in islice(problems, PROBLEMS_MAX)]


def confirmed(check: Callable[[], Iterator[Suspicion]]) -> Iterator[str]:
    """Yield the messages that a second run repeats with the same evidence. A row that keeps changing is not judged."""
    if suspected := set(check()):
        yield from (message for message, evidence in check() if (message, evidence) in suspected)


class _Verification:
    def __init__(self, keyspace: Keyspace, bucket_id: int) -> None:
        self._keyspace = keyspace
        self._bucket_id = bucket_id
        self._scope = layout.bucket_scope(bucket_id)
        self._counts = Counter[bytes]()

    def problems(self) -> Iterator[Suspicion]:
        yield from self._versions()
        yield from self._heads()
        yield from self._parts()
        yield from self._ref_counts()

    def _rows(self, tag: bytes) -> Iterator[tuple[bytes, Entry]]:
        start, end = tag, layout.prefix_end(tag)
        while rows := self._keyspace.scan(self._scope, start, end, PAGE):
            yield from rows
            start = rows[-1][0] + b"\x00"

    def _has(self, key: bytes) -> bool:
        return self._keyspace.get(self._scope, key) is not None

    def _versions(self) -> Iterator[Suspicion]:
        previous = b""
        for row_key, entry in self._rows(layout.VERSION):
            key, version = row_key[1:-8], load_version(entry.value, "", is_current=False)
            name, sequence = f"version {version.version_id} of {version.key!r}", layout.number(version.sequence)
            if key != previous:
                tag = layout.MARKER if version.is_delete_marker else layout.CURRENT
                head = self._keyspace.get(self._scope, tag + key)
                if head is None or head.value != entry.value:
                    yield f"{name} is the newest of its key but not its current one", (entry.token, head and head.token)
            previous = key
            by_id = self._keyspace.get(self._scope, layout.BY_ID + key + version.version_id.encode())
            if by_id is None or load(by_id.value) != version.sequence:
                yield f"{name} is not found by its id", entry.token
            if not self._has(layout.BY_SEQUENCE + sequence):
                yield f"{name} is not found by its sequence", entry.token
            if version.content.is_inline and not self._has(layout.INLINE + sequence):
                yield f"{name} has lost its inline bytes", entry.token
            content = content_of(version.content)
            if content is not None:
                self._counts[content] += 1

    def _heads(self) -> Iterator[Suspicion]:
        for tag in (layout.CURRENT, layout.MARKER):
            for row_key, entry in self._rows(tag):
                version = load_version(entry.value, "", is_current=True)
                if not self._has(layout.VERSION + row_key[1:] + layout.newest_first(version.sequence)):
                    yield f"{version.key!r} has a current version that is not among its versions", entry.token

    def _parts(self) -> Iterator[Suspicion]:
        sizes = Counter[str]()
        for row_key, entry in self._rows(layout.PART):
            upload_id, _ = layout.split_text(row_key[1:])
            sizes[upload_id] += load_part(entry.value).size_bytes
            self._counts[layout.blob_content(load_part(entry.value).blob)] += 1
            if not self._has(layout.UPLOAD + upload_id.encode()):
                yield f"part {load_part(entry.value).number} of upload {upload_id} has no upload", entry.token
        for _, index in self._rows(layout.OPEN_BY_KEY):
            if (stored := self._keyspace.get(self._scope, layout.UPLOAD + index.value)) is not None:
                upload_id, size_bytes = index.value.decode(), load_upload(stored.value, "").size_bytes
                if size_bytes not in (None, sizes[upload_id]):
                    yield f"upload {upload_id} counts {size_bytes} bytes", stored.token

    def _ref_counts(self) -> Iterator[Suspicion]:
        for row_key, entry in self._rows(layout.REF_COUNT):
            content, ref_count = row_key[1:], load_ref_count(entry.value)
            count = self._counts.pop(content, 0)
            if ref_count.count != count:
                yield (
                    f"{count} rows refer to {_name(content)}, but its reference count is {ref_count.count}",
                    entry.token,
                )
            if ref_count.count and ref_count.is_fenced and self._content(content).condemned_ms is not None:
                yield f"{_name(content)} is condemned, but rows refer to it", entry.token
            if ref_count.count and self._bucket_id not in self._content(content).holders:
                yield f"the record of {_name(content)} does not list this bucket, which refers to it", entry.token
        for content, count in self._counts.items():
            yield f"{count} rows refer to {_name(content)}, which has no reference count", None

    def _content(self, content: bytes) -> ContentRow:
        entry = self._keyspace.get(layout.content_scope(content), content)
        return load_content(entry.value) if entry else ContentRow()


def _name(content: bytes) -> str:
    return f"{'blob' if content.startswith(b'b') else 'upload'} {content[1:].decode()}"
