"""Computes an object's ETag after an append, without reading the rows of all its earlier parts."""

from __future__ import annotations

import hashlib
from bisect import bisect_right
from collections.abc import Iterable, Iterator
from copy import copy
from operator import attrgetter
from typing import Final, Self

from bleepstore.config import Config
from bleepstore.core.iterate import parts_of
from bleepstore.domain.errors import ConditionalRequestConflict
from bleepstore.domain.multipart import number_ranges
from bleepstore.domain.types import Manifest, Part
from bleepstore.metadata.base import MetadataStore
from bleepstore.util.sized_cache import ENTRY_BYTES, SizedCache

KEPT_MAX_BYTES: Final = 4 << 20


class AppendEtags:
    """Keeps the unfinished hash of each object that this process has recently appended to.

    A multipart ETag is the MD5 of the parts' MD5s, and cannot be continued from its value. The next append continues the
    kept hash with the parts that have been added since, by any process. It trusts the result only if that is the
    object's present ETag.
    """

    def __init__(self) -> None:
        self._kept: SizedCache[str, _Hash] = SizedCache(KEPT_MAX_BYTES)  # by upload id

    @classmethod
    def from_config(cls, config: Config) -> Self:  # noqa: ARG003 - it has no settings
        return cls()

    def after(self, metadata: MetadataStore, manifest: Manifest, etag: str, part: Part) -> str:
        """Return the ETag of the object with `manifest` and `etag`, once it also has `part`.

        Raises: ConditionalRequestConflict if the object has been deleted and swept.
        """
        found = self._kept.get(manifest.upload_id)
        if found is not None:
            found = found.extended(listed_parts(metadata, manifest, found.last_number))
        if found is None or found.etag != etag:
            found = _Hash().extended(listed_parts(metadata, manifest))
        self._kept.put(manifest.upload_id, found, 2 * ENTRY_BYTES)
        return found.extended([part]).etag


def listed_parts(metadata: MetadataStore, manifest: Manifest, after_number: int = 0) -> Iterator[Part]:
    """Yield the rows of a manifest's parts above a number. Raises: ConditionalRequestConflict if they are swept."""
    runs = manifest.runs
    start = max(bisect_right(runs, after_number, key=attrgetter("first_number")) - 1, 0)
    for first, last in number_ranges(runs[start:]):
        reached = after_number
        for part in parts_of(metadata, manifest.upload_id, max(first, after_number + 1), last):
            reached = part.number
            yield part
        if reached < last:
            raise ConditionalRequestConflict


class _Hash:
    """The state of `digests.multipart_etag` after some parts. It never changes, because requests share it."""

    def __init__(self) -> None:
        self._md5 = hashlib.md5(usedforsecurity=False)
        self._count = self.last_number = 0

    @property
    def etag(self) -> str:
        return f"{self._md5.hexdigest()}-{self._count}"

    def extended(self, parts: Iterable[Part]) -> _Hash:
        new = copy(self)
        new._md5 = self._md5.copy()
        for part in parts:
            new._md5.update(bytes.fromhex(part.etag))
            new._count, new.last_number = new._count + 1, part.number
        return new
