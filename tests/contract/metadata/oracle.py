"""A slow but obviously correct reference implementation of listings: filter, sort by bytes, roll up, paginate."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from dataclasses import dataclass

from bleepstore.domain.types import Page

WALK_PAGES_MAX = 1_000
FIRST = ""  # as `after_id`, resumes at the key's first row


@dataclass(frozen=True)
class Item:
    """A listing entry with its key and id, or a common prefix, which has no id."""

    name: str
    id: str | None


def utf8(text: str) -> bytes:
    return text.encode()


def common_prefix(key: str, prefix: str, delimiter: str) -> str | None:
    """Return the common prefix that `key` is rolled up into, or None if it is not rolled up."""
    if not delimiter or delimiter not in key[len(prefix) :]:
        return None
    return key[: key.index(delimiter, len(prefix)) + len(delimiter)]


def expected(
    rows: Sequence[tuple[str, str]], prefix: str, delimiter: str, after: str, after_id: str | None = None
) -> list[Item]:
    """Return all items in a listing of `rows`, which are (key, id) pairs with each key's ids in listing order."""
    passed_over = common_prefix(after, prefix, delimiter) == after and after.startswith(prefix)
    items: list[Item] = []
    for key, id_ in sorted(rows, key=lambda row: utf8(row[0])):
        if not key.startswith(prefix) or (passed_over and key.startswith(after)):
            continue
        if utf8(key) < utf8(after) or (key == after and not _is_behind(rows, key, id_, after_id)):
            continue
        rolled = common_prefix(key, prefix, delimiter)
        item = Item(key, id_) if rolled is None else Item(rolled, None)
        if item not in items:
            items.append(item)
    return items


def _is_behind(rows: Sequence[tuple[str, str]], key: str, id_: str, after_id: str | None) -> bool:
    """Return whether a row of the key at which the listing resumes comes after `after_id`. All rows follow FIRST."""
    ids = [row_id for row_key, row_id in rows if row_key == key]
    if after_id is None:
        return not key  # an empty `after` excludes nothing, because no key is empty
    return after_id == FIRST or ids.index(id_) > ids.index(after_id)


def items_of[T](page: Page[T], name_and_id: Callable[[T], tuple[str, str]], has_ids: bool) -> list[Item]:
    """Merge a page's entries and prefixes, after checking that both are sorted. Also check the page's `last`."""
    entries = [Item(*name_and_id(entry)) for entry in page.entries]
    prefixes = [Item(name, None) for name in page.common_prefixes]
    assert [item.name for item in entries] == sorted((item.name for item in entries), key=utf8)
    assert [item.name for item in prefixes] == sorted({item.name for item in prefixes}, key=utf8)
    items = sorted(entries + prefixes, key=lambda item: utf8(item.name))
    if items:
        assert page.last == items[-1].name
        assert page.last_id == (items[-1].id if has_ids else None)
    return items


def walk[T](
    get_page: Callable[[str, str | None], Page[T]],
    name_and_id: Callable[[T], tuple[str, str]],
    all_items: Sequence[Item],
    *,
    limit: int,
    after: str,
    after_id: str | None = None,
    has_ids: bool = True,
) -> None:
    """Read every page and compare it with the corresponding range of the expected items."""
    position = 0
    for _ in range(WALK_PAGES_MAX):
        page = get_page(after, after_id)
        items = items_of(page, name_and_id, has_ids)
        assert items == list(all_items[position : position + limit])
        position += len(items)
        assert page.is_truncated == (position < len(all_items))
        if not page.is_truncated:
            return
        after, after_id = page.last, page.last_id
    raise AssertionError("the listing never ends")
