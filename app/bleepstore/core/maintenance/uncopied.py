"""Counts the objects that a tool skips, because only an origin has their bytes."""

from __future__ import annotations

from typing import NamedTuple

from bleepstore.domain.types import Version
from bleepstore.util.sizes import decimal_size


class Uncopied(NamedTuple):
    objects: int = 0
    size_bytes: int = 0

    def including(self, version: Version) -> Uncopied:
        return Uncopied(self.objects + 1, self.size_bytes + version.size_bytes) if version.content.origin_ref else self

    def __str__(self) -> str:
        return f"{self.objects} objects with {decimal_size(self.size_bytes)} that only an origin has"
