"""Decides whether two versions look the same to a client. Annotations are loaded in bulk, to save round trips."""

from __future__ import annotations

import hashlib
from collections.abc import Callable, Iterable, Sequence
from functools import partial

from bleepstore import runtime
from bleepstore.domain.annotations import COUNT_MAX
from bleepstore.domain.types import Version
from bleepstore.metadata.base import MetadataStore


class Likeness:
    """Compares versions, including their annotations. Each version must have been passed to `load` first."""

    def __init__(self, metadata: MetadataStore) -> None:
        self._metadata = metadata
        self._digests: dict[int, bytes] = {}  # of each version's annotations, by sequence number; empty if it has none

    def load(self, versions: Iterable[Version | None]) -> None:
        """Read the annotations' names and ETags for some versions of one bucket."""
        if new := {each.sequence: each for each in versions if each is not None}:
            rows = self._metadata.possibly_annotated(list(new.values()))
            self._digests |= dict.fromkeys(new, b"") | dict(read_each(self._metadata, self._digest, rows))

    def is_annotated(self, version: Version) -> bool:
        return bool(self._digests[version.sequence])

    def is_same(self, first: Version, second: Version) -> bool:
        """Return whether both versions have the same content, metadata, tags and annotations. Dates may differ."""
        return is_same_object(first, second) and self._digests[first.sequence] == self._digests[second.sequence]

    def _digest(self, version: Version) -> tuple[int, bytes]:
        found = [(each.name, each.etag) for each in self._metadata.annotations(version, "", "", COUNT_MAX)]
        return version.sequence, hashlib.blake2b(repr(found).encode()).digest() if found else b""


def is_same_object(first: Version, second: Version) -> bool:
    """Like `Likeness.is_same`, but ignore annotations."""
    return first.etag == second.etag and _compared_fields(first) == _compared_fields(second)


def read_each[T](metadata: MetadataStore, read: Callable[[Version], T], versions: Sequence[Version]) -> list[T]:
    """Call `read` on each version, and return the results. Calls to a database server run concurrently."""
    if metadata.is_remote:
        return runtime.gather([partial(read, each) for each in versions], metadata.writes_at_once)
    return [read(each) for each in runtime.paced(versions)]


def _compared_fields(row: Version) -> tuple[object, ...]:
    stored = row.attributes
    described = sorted(stored.headers), sorted(stored.user_metadata), stored.website_redirect, sorted(row.tags)
    return row.is_delete_marker, row.size_bytes, row.checksum, row.encryption, *described
