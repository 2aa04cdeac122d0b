"""The objects and folders that a visitor has ticked, and the objects that they stand for."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Final, NamedTuple
from urllib.parse import unquote

from bleepstore.console import forms
from bleepstore.console.errors import Failure
from bleepstore.console.objects import listing
from bleepstore.runtime import paced

ITEMS_MAX: Final = 1_000


class Selected(NamedTuple):
    item: str  # the ticked object or folder
    key: str
    size_bytes: int | None = None  # only a listing gives it
    version: str | None = None
    is_current: bool = True
    is_delete_marker: bool = False


def requested() -> list[str]:
    """Return the items in key order, without those inside another item. The item "" is the whole bucket.

    They are percent-encoded in the form, because a browser would change line ends and NULs.
    """
    items: list[str] = []
    for item in sorted({unquote(each) for each in paced(forms.several("item"))}):
        if not (items and is_folder(items[-1]) and item.startswith(items[-1])):
            items.append(item)
    if not 1 <= len(items) <= ITEMS_MAX:
        raise Failure(f"Select 1 to {ITEMS_MAX:,} objects or folders.")
    return items


def is_folder(item: str) -> bool:
    return not item or item.endswith("/")


def objects(bucket: str, items: list[str], after: str = "") -> Iterator[Selected]:
    """Yield the current objects whose keys follow `after`, in key order."""
    for item in _remaining(items, after):
        if is_folder(item):
            yield from (Selected(item, each.key, each.size_bytes) for each in paced(listing.below(bucket, item, after)))
        else:
            yield Selected(item, item)


def versions(bucket: str, items: list[str], after: str = "") -> Iterator[Selected]:
    """Like `objects`, but yield all versions and delete markers."""
    for item in _remaining(items, after):
        for each in paced(listing.versions_below(bucket, item, after)):
            if each.key != item and not is_folder(item):
                break
            yield Selected(
                item=item, key=each.key, size_bytes=each.size_bytes, version=each.version_id,
                is_current=each.is_current, is_delete_marker=each.is_delete_marker,
            )  # fmt: skip


def _remaining(items: list[str], after: str) -> Iterator[str]:
    return (item for item in paced(items) if item > after or (is_folder(item) and after.startswith(item)))
