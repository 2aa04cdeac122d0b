"""The sorted keys of the memory engine. Plug-ins for release 0.1.0 may import this class too."""

from __future__ import annotations

from collections.abc import Iterator

from sortedcontainers import SortedList


class SortedKeys(SortedList):  # type: ignore[misc]  # the library has no type information
    def from_(self, start: bytes) -> Iterator[bytes]:
        """Yield the keys >= start, ascending. The collection must not change meanwhile."""
        yield from self.irange(start)
