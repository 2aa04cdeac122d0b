"""Decides whether two versions look the same to a client. Annotations are loaded in bulk, to save round trips."""

from __future__ import annotations

import hashlib
from collections.abc import Iterable

from bleepstore.domain.annotations import COUNT_MAX
from bleepstore.domain.types import Version
from bleepstore.metadata.base import MetadataStore
from bleepstore.metadata.features.objects import read_each


class Likeness:
    """Compares versions, including their annotations. Each version must have been passed to `load` first."""

    def __init__(self, metadata: MetadataStore) -> None:
        self._metadata = metadata
        self._digests: dict[tuple[str, int], bytes] = {}  # of each version's annotations; empty if it has none

    def load(self, versions: Iterable[Version | None]) -> None:
        """Read the annotations' names and ETags for some versions."""
        new = {(each.bucket, each.sequence): each for each in versions if each is not None}
        self._digests |= dict.fromkeys(new, b"")
        for bucket in {name for name, _ in new}:
            rows = self._metadata.possibly_annotated([each for each in new.values() if each.bucket == bucket])
            self._digests |= read_each(self._metadata, self._digest, rows)

    def is_annotated(self, version: Version) -> bool:
        return bool(self._digests[version.bucket, version.sequence])

    def is_same(self, first: Version, second: Version) -> bool:
        """Return whether both versions have the same content, metadata, tags and annotations. Dates may differ."""
        digests = self._digests[first.bucket, first.sequence], self._digests[second.bucket, second.sequence]
        return is_same_object(first, second) and digests[0] == digests[1]

    def _digest(self, version: Version) -> tuple[tuple[str, int], bytes]:
        found = [(each.name, each.etag) for each in self._metadata.annotations(version, "", "", COUNT_MAX)]
        return (version.bucket, version.sequence), hashlib.blake2b(repr(found).encode()).digest() if found else b""


def is_same_object(first: Version, second: Version) -> bool:
    """Like `Likeness.is_same`, but ignore annotations."""
    return first.etag == second.etag and _compared_fields(first) == _compared_fields(second)


def _compared_fields(row: Version) -> tuple[object, ...]:
    stored = row.attributes
    described = sorted(stored.headers), sorted(stored.user_metadata), stored.website_redirect, sorted(row.tags)
    return row.is_delete_marker, row.size_bytes, row.checksum, row.encryption, *described
