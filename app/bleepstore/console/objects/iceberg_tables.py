"""Finds the Iceberg tables and views that would break if the selected objects were deleted or got other names."""

from __future__ import annotations

from bisect import bisect_left
from collections.abc import Sequence
from contextlib import suppress
from itertools import islice
from typing import TYPE_CHECKING, Final, NamedTuple

from bleepstore.auth.authz import resource as access
from bleepstore.console import gateway
from bleepstore.console.objects.reach import CATALOG
from bleepstore.console.objects.selection import is_folder
from bleepstore.console.pacing import giving_way
from bleepstore.core import iterate
from bleepstore.domain.errors import S3Error
from bleepstore.domain.types import ListQuery
from bleepstore.s3.access.authorize import may
from bleepstore.s3.request import S3Request
from bleepstore.util.lazy_import import LazyModule

if TYPE_CHECKING:
    from bleepstore.iceberg import locations, names
else:
    locations = LazyModule("bleepstore.iceberg.locations")
    names = LazyModule("bleepstore.iceberg.names")

ENTRIES_MAX: Final = 10_000  # namespaces and pointers
NAMES_MAX: Final = 20

_DELETIONS: Final = ("s3:DeleteObject", "s3:DeleteObjectVersion")


class Affected(NamedTuple):
    names: list[str]
    unnamed: int  # beyond NAMES_MAX, or with a pointer that the visitor may not read
    is_partial: bool  # the catalogue has more than ENTRIES_MAX


def affected(bucket: str, items: Sequence[str]) -> Affected | None:
    """Return the tables whose pointer or folder overlaps the `items`, which are as `selection.requested` gives them."""

    def view(request: S3Request) -> Affected | None:
        if not any(access.might_permit(request.principal, each, request.bucket) for each in _DELETIONS):
            return None
        pointers = iterate.entries(request.store.metadata.list_current, ListQuery(bucket, CATALOG))
        shown, hidden = [], 0
        for pointer in giving_way(islice(pointers, ENTRIES_MAX)):
            levels, places = names.levels_in(pointer.key.removeprefix(CATALOG)) or [], [pointer.key]
            if len(levels) < 2:
                continue
            with suppress(S3Error):  # an unreadable pointer must not hide the other tables
                places += locations.folders_of(request.store, bucket, pointer.key)
            reached = [key for place in places if (key := _overlap(items, place))]
            if reached and may(request, "s3:GetObject", pointer.key, pointer):
                shown.append(".".join(levels))
            elif any(may(request, action, key) for key in reached for action in _DELETIONS):
                hidden += 1
        is_partial = next(pointers, None) is not None
        found = Affected(shown[:NAMES_MAX], hidden + len(shown[NAMES_MAX:]), is_partial)
        return found if any(found) else None

    return gateway.run("ConsoleAffectedTables", "", gateway.target(bucket), view)


def _overlap(items: Sequence[str], place: str) -> str:
    """Return a key or folder that lies both in one of the items and in `place`, or ""."""
    at = bisect_left(items, place)
    if at and is_folder(items[at - 1]) and place.startswith(items[at - 1]):
        return place
    following = items[at] if at < len(items) else ""
    return following if following == place or (is_folder(place) and following.startswith(place)) else ""
