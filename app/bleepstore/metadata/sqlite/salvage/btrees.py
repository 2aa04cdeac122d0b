"""Reads the rows of a table or an index around its damaged pages, and notes the ranges of keys that these held.

Source: "B-tree Pages" in "Database File Format", sqlite.org.
"""

from __future__ import annotations

import re
import struct
from collections.abc import Iterator
from dataclasses import dataclass, field
from typing import Any, Final, NamedTuple

from bleepstore.metadata.sqlite.salvage.pages import HEADER_BYTES, Pages
from bleepstore.metadata.sqlite.salvage.records import decode, varint

RECORD_MAX_BYTES: Final = 64 << 20  # far above any real row, so that garbage cannot claim all memory

Row = list[Any]  # in a table with rowids, the rowid comes first
Key = tuple[Any, ...]

_INTERIOR_INDEX, _INTERIOR_TABLE, _LEAF_INDEX, _LEAF_TABLE = 2, 5, 10, 13


class Gap(NamedTuple):
    """Rows with keys from `first` to `last` may be lost. An empty key means that there is no bound."""

    first: Key = ()
    last: Key = ()

    def covers(self, key: Key) -> bool:
        """Return whether the gap may hold a key that begins with `key`."""
        return self.first[: len(key)] <= key and (not self.last or key <= self.last[: len(key)])


@dataclass(slots=True)
class Tree:
    """A table or an index. Reading it fills `gaps` and `doubtful`."""

    name: str
    root: int  # 0 if it is unknown
    has_rowids: bool
    shape: re.Pattern[str]  # of its records (records.py)
    key_width: int = 1  # 0 for an index, whose order is not checked
    has_digests: bool = False  # its values are verified later, so a page with a wrong checksum is worth reading
    gaps: list[Gap] = field(default_factory=list)
    doubtful: int = 0  # rows from pages that may have been free

    def add_gap(self, gap: Gap) -> None:
        if self.gaps and self.gaps[-1] == gap:
            return
        if self.gaps and gap.first and self.gaps[-1].last == gap.first:
            gap = Gap(self.gaps.pop().first, gap.last)
        self.gaps.append(gap)


class _Node(NamedTuple):
    keys: list[Key]
    children: list[int]  # one more than `keys`, or none in a leaf
    rows: list[Row]
    broken: list[Key]  # of the rows that have lost an overflow page


class TreeReader:
    def __init__(self, pages: Pages) -> None:
        self._pages = pages
        self._placed: set[int] = set()  # the pages that are known to belong to a tree

    def rows(self, tree: Tree) -> Iterator[Row]:
        """Yield the readable rows below the tree's root. The pointer map leads past a damaged interior page."""
        stack, visited = [(tree.root, Gap())], set()
        while stack:
            number, bounds = stack.pop()
            if number in visited:
                tree.add_gap(bounds)
                continue
            visited.add(number)
            node = self._node(tree, number)
            if node is None or (tree.key_width and not all(map(bounds.covers, node.keys[:1] + node.keys[-1:]))):
                children = self._pages.children(number)
                if not (children and tree.has_rowids and self._pages.is_map_intact):  # such a page has no rows
                    tree.add_gap(bounds)
                stack += [(child, bounds) for child in children]
                continue
            self._placed.add(number)
            for key in node.broken:
                tree.add_gap(Gap(key, key) if len(key) == tree.key_width else bounds)
            yield from node.rows
            edges = [bounds.first, *node.keys, bounds.last]
            stack += reversed([(child, Gap(*edges[at : at + 2])) for at, child in enumerate(node.children)])

    def stray_rows(self, tree: Tree) -> Iterator[Row]:
        """Yield the rows of the tree's shape from pages to which no path has led. Call `rows` for all tables first."""
        for number, is_certain in self._pages.in_use():
            if number not in self._placed and (node := self._node(tree, number)) is not None:
                tree.doubtful += 0 if is_certain else len(node.rows)
                yield from node.rows

    def _node(self, tree: Tree, number: int) -> _Node | None:
        page = self._pages.read(number)
        if not page and tree.has_digests and (unverified := self._pages.read(number, verifies=False)):
            page = unverified if unverified[0] == _LEAF_TABLE else b""
        try:
            return self._parse(tree, page, HEADER_BYTES if number == 1 else 0)
        except ValueError, IndexError, struct.error:
            return None

    def _parse(self, tree: Tree, page: bytes, start: int) -> _Node:
        kind, _, count = struct.unpack_from(">BHH", page, start)
        if kind not in ((_INTERIOR_TABLE, _LEAF_TABLE) if tree.has_rowids else (_INTERIOR_INDEX, _LEAF_INDEX)):
            raise ValueError("the page is of another kind")
        is_leaf, node = kind >= _LEAF_INDEX, _Node([], [], [], [])
        for cell in struct.unpack_from(f">{count}H", page, start + (8 if is_leaf else 12)):
            if not is_leaf:
                node.children.append(int.from_bytes(page[cell : cell + 4]))
            if kind == _INTERIOR_TABLE:
                node.keys.append(varint(page, cell + 4)[:1])
                continue
            row, is_whole = self._row(tree, page, cell if is_leaf else cell + 4)
            node.keys.append(tuple(row[: tree.key_width]))
            if is_whole:
                node.rows.append(row)
            else:
                node.broken.append(node.keys[-1])
        if not is_leaf:
            node.children.append(int.from_bytes(page[start + 8 : start + 12]))
        return node

    def _row(self, tree: Tree, page: bytes, at: int) -> tuple[Row, bool]:
        """Return the readable values of the cell at a position, and whether these are all."""
        size_bytes, at = varint(page, at)
        row = []
        if tree.has_rowids:
            rowid, at = varint(page, at)
            row.append(rowid)
        record = self._record(tree, page, at, size_bytes)
        shape, values = decode(record, size_bytes)
        if not tree.shape.fullmatch(shape):
            raise ValueError("the row belongs to another table")
        return row + values, len(record) == size_bytes

    def _record(self, tree: Tree, page: bytes, at: int, size_bytes: int) -> bytes:
        """Return a record, or as much of its start as is readable."""
        usable = self._pages.usable_bytes
        most = usable - 35 if tree.has_rowids else (usable - 12) * 64 // 255 - 23
        if size_bytes <= most:
            return page[at : at + size_bytes]
        if size_bytes > RECORD_MAX_BYTES:
            raise ValueError("the record is too long")
        least = (usable - 12) * 32 // 255 - 23
        local = least + (size_bytes - least) % (usable - 4)
        end = at + (local if local <= most else least)
        pieces, pointer = [page[at:end]], page[end : end + 4]
        for left_bytes in range(size_bytes - (end - at), 0, 4 - usable):
            overflow = self._pages.read(int.from_bytes(pointer), verifies=not tree.has_digests)
            if not overflow or not (tree.has_digests or any(overflow)):  # zeros pass the checksum, but are not text
                break
            pieces.append(overflow[4 : 4 + min(left_bytes, usable - 4)])
            pointer = overflow[:4]
        return b"".join(pieces)
