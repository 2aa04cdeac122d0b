"""Sorts a folder that is longer than a page. tables.js sorts a shorter one in the browser.

There is no index by size or date. Each page therefore reads the whole folder, and keeps only the rows that come next.
"""

from __future__ import annotations

import heapq
import re
import time
from collections.abc import Iterator
from dataclasses import replace
from operator import attrgetter
from typing import Final, NamedTuple

from bleepstore.console import forms
from bleepstore.console.errors import Failure
from bleepstore.console.objects import listing
from bleepstore.console.objects.listing import Query, Row, Rows
from bleepstore.console.objects.sizes import Sizes
from bleepstore.console.pacing import give_way
from bleepstore.core.store import Store
from bleepstore.domain.types import Bucket
from bleepstore.runtime import paced

ENTRIES_MAX: Final = 100_000
SCAN_MAX_S: Final = 10
SCAN_ROWS: Final = 500  # decoded on the hub in one step, which delays other requests
TOO_LONG: Final = (
    f"This folder is not sorted, and is shown in the order of its keys. Sorting is limited to {ENTRIES_MAX:,} entries "
    f"and {SCAN_MAX_S} seconds. A search can still find objects by size or date."
)

_NUMBERS: Final = {"size": attrgetter("size_bytes"), "modified": attrgetter("modified_ms")}
_DIGITS = re.compile("0*([0-9]+)")
_POSITION = re.compile("(-?[0-9]{1,19}):(.*)", re.DOTALL)  # the number and the key of a page's last row


class Order(NamedTuple):
    column: str
    is_descending: bool

    @classmethod
    def requested(cls) -> Order | None:
        """Read a parameter such as `sort=size` or, for the largest first, `sort=-size`."""
        text = forms.text("sort")
        if text and text.removeprefix("-") not in ("name", *_NUMBERS):
            raise Failure("A folder can be sorted by name, size or modified.")
        return cls(text.removeprefix("-"), text.startswith("-")) if text else None

    def number(self, row: Row, sizes: Sizes) -> int:
        if self.column == "size" and row.entry is None and sizes:
            return (sizes[row.key]["size_bytes"] or 0) if row.key in sizes else 0
        return -1 if row.entry is None or self.column == "name" else int(_NUMBERS[self.column](row.entry))

    def rank(self, number: int, key: str) -> tuple[int, str, str]:
        """Names ignore case, and "9" precedes "10". The key breaks ties, so that no page repeats or skips a row."""
        if self.column != "name":
            return number, "", key
        return number, _DIGITS.sub(lambda digits: f"{len(digits[1]):04}{digits[1]}", key.casefold().rstrip("/")), key


class _TooLong(Exception):
    """The folder was not read to its end, so the rows found so far are useless."""


def sorted_rows(store: Store, bucket: Bucket, query: Query, order: Order, sizes: Sizes) -> Rows | None:
    """Return the rows after the position `query.after`, or None if the folder is too long to sort."""
    ranked = ((order.rank(order.number(row, sizes), row.key), row) for row in _all_rows(store, bucket, query))
    if position := _POSITION.fullmatch(query.after):
        last = order.rank(int(position[1]), position[2])
        ranked = ((rank, row) for rank, row in ranked if (rank < last if order.is_descending else rank > last))
    try:
        found = (heapq.nlargest if order.is_descending else heapq.nsmallest)(query.limit + 1, ranked)
    except _TooLong:
        return None
    rows = [row for _, row in found[: query.limit]]
    return Rows(rows, f"{order.number(rows[-1], sizes)}:{rows[-1].key}" if len(found) > len(rows) else None)


def _all_rows(store: Store, bucket: Bucket, query: Query) -> Iterator[Row]:
    after, count, until_s = "", 0, time.monotonic() + SCAN_MAX_S
    while True:
        page = listing.folder_rows(store, bucket, replace(query, after=after, limit=SCAN_ROWS))
        count += len(page.rows)
        if count > ENTRIES_MAX or (page.following is not None and time.monotonic() > until_s):
            raise _TooLong
        yield from paced(page.rows)
        if page.following is None:
            return
        after = page.following
        give_way(own=1)
