"""Adds up sizes by folder, for `sum_objects` and `sum_old_versions`. See specs/find.md."""

from __future__ import annotations

import re
from collections.abc import Callable, Iterable
from typing import Any, Final, NamedTuple

from bleepstore.domain.types import Listed, ListedVersion, Page

LISTED_ROWS_MAX: Final = 1_000  # for a page of sums that is computed in Python, which delays other requests


class FolderSum(NamedTuple):
    """Some rows of one folder. Delete markers are counted apart from the `rows` that have bytes."""

    folder: str
    rows: int
    size_bytes: int
    markers: int = 0


def folders_below(prefix: str, depth: int) -> Callable[[str], str]:
    """Return a function that gives the folder of a key, which must begin with `prefix`.

    The folder is the prefix, followed by the key's next `depth` names with their slashes, or by as many as it has.
    """
    names, begin = re.compile(f"(?:[^/]*/){{0,{depth}}}").match, len(prefix)
    return lambda key: key[: names(key, begin).end()]  # type: ignore[union-attr]  # the pattern matches every key


def add_up(prefix: str, depth: int, rows: Iterable[tuple[str, int, bool]]) -> tuple[FolderSum, ...]:
    """Add up rows of a key, a size and whether it is a delete marker, by the folders of `folders_below`."""
    folder_of = folders_below(prefix, depth)
    sums: dict[str, list[int]] = {}
    for key, size_bytes, is_marker in rows:
        folder = folder_of(key)
        found = sums.get(folder) or sums.setdefault(folder, [0, 0, 0])
        found[2 if is_marker else 0] += 1
        found[1] += size_bytes
    return tuple(FolderSum(folder, *found) for folder, found in sums.items())


def of_objects(page: Page[Listed], prefix: str, depth: int) -> Page[FolderSum]:
    return in_place_of(page, add_up(prefix, depth, ((each.key, each.size_bytes, False) for each in page.entries)))


def of_old_versions(page: Page[ListedVersion], prefix: str, depth: int) -> Page[FolderSum]:
    old = (each for each in page.entries if each.is_delete_marker or not each.is_current)
    return in_place_of(
        page, add_up(prefix, depth, ((each.key, each.size_bytes, each.is_delete_marker) for each in old))
    )


def in_place_of[T](page: Page[Any], entries: Iterable[T]) -> Page[T]:
    """Return a page with other entries, which is continued as `page` is."""
    return Page(tuple(entries), (), page.is_truncated, page.last, page.last_id)
