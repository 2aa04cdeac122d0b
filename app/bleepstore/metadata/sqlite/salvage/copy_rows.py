"""Copies the readable rows of a damaged file into an empty database of the current schema.

Migrations have only added columns at the end of a table, so the rows of every earlier schema fit too.
"""

from __future__ import annotations

import re
from collections.abc import Iterable, Iterator
from typing import Final

import apsw

from bleepstore.metadata.sqlite.salvage.btrees import Row, Tree, TreeReader
from bleepstore.metadata.sqlite.salvage.pages import Pages

# If the counter is lost, it continues this far above the highest number in use, because no number may be issued twice.
SEQUENCE_MARGIN: Final = 1 << 32

_DERIVED: Final = ("plan", "bucket_usage", "leases")
_WITH_DIGESTS: Final = ("inline_data", "annotation_payloads")
# The rows of these tables look like those of no index and no other table. The two with digests look alike, and
# repair.py drops the rows that nothing refers to.
_RECOGNISABLE: Final = (
    *_WITH_DIGESTS,
    "buckets",
    "bucket_documents",
    "versions",
    "uploads",
    "parts",
    "annotations",
    "identities",
    "notes",
    "user_usage",
)
# The entries of these indexes outlive their rows. Those without a row go into a temporary table, with their first
# columns, and with their last column as `id`: the rowid, or a part's number.
_WITNESSES: Final = {
    "versions_listed": ("lost_listed", "bucket_id, key", "versions WHERE rowid = ?3"),
    "versions_hidden": ("lost_hidden", "bucket_id, key", "versions WHERE rowid = ?3"),
    "versions_noncurrent": ("lost_noncurrent", "bucket_id, key, version_id", "versions WHERE rowid = ?4"),
    "versions_by_blob": ("lost_blobs", "blob", "versions WHERE rowid = ?2"),
    "versions_by_upload": ("lost_manifests", "upload_id", "versions WHERE rowid = ?2"),
    "uploads_listed": ("lost_uploads", "bucket_id, key, created_ms, upload_id", "uploads WHERE rowid = ?5"),
    "parts_by_blob": ("lost_parts", "blob, upload_id", "parts WHERE upload_id = ?2 AND number = ?3"),
    "buckets_by_owner": ("lost_owners", "owner_id, name", "buckets WHERE rowid = ?3"),
    "sqlite_autoindex_buckets_1": ("lost_names", "name", "buckets WHERE rowid = ?2"),
    "sqlite_autoindex_identities_1": ("lost_identities", "kind, name", "identities WHERE rowid = ?3"),
}
_LETTERS: Final = {"INTEGER": "I", "TEXT": "T", "BLOB": "B"}
_ANY_SHAPE: Final = re.compile(".+")
_TABLES: Final = "SELECT name, NOT wr FROM pragma_table_list WHERE schema = 'main' AND name NOT LIKE 'sqlite%'"
_COLUMNS: Final = 'SELECT name, type, "notnull", pk FROM pragma_table_info(?) ORDER BY pk = 0 OR ?, pk * NOT ?, cid'
_HIGHEST: Final = """
SELECT ifnull(max(number), 0) FROM (
    SELECT max(sequence) AS number FROM versions UNION ALL SELECT max(generation) FROM buckets
    UNION ALL SELECT max(sequence) FROM inline_data UNION ALL SELECT max(id) FROM annotation_payloads
    UNION ALL SELECT max(sequence) FROM annotations UNION ALL SELECT max(id) / 2 FROM garbage
    UNION ALL SELECT max(sequence) FROM changes UNION ALL SELECT max(sequence) FROM consumers
    UNION ALL SELECT max(id) FROM lost_listed UNION ALL SELECT max(id) FROM lost_hidden
    UNION ALL SELECT max(id) FROM lost_names)
"""


class RowCopier:
    """Reads the tables that the database `new` has from `pages`. Afterwards, `trees` says where they have gaps."""

    def __init__(self, pages: Pages, new: apsw.Connection) -> None:
        self._new = new
        self._reader = TreeReader(pages)
        self._roots, self._is_schema_whole = self._read_roots()
        self.trees: dict[str, Tree] = {
            name: self._table(name, has_rowids) for name, has_rowids in new.execute(_TABLES) if name not in _DERIVED
        }

    def has_gaps(self) -> bool:
        """Read the tables that have no digests without copying them, and return whether any of their rows is lost."""
        trees = [tree for tree in self.trees.values() if not tree.has_digests]
        for tree in trees:
            for _ in self._rows(tree):
                pass
        return any(tree.gaps for tree in trees)

    def copy(self) -> int:
        """Copy the rows, note the index entries that have none, and return the number of rows."""
        copied = sum(self._insert(tree, self._rows(tree)) for tree in self.trees.values())
        for name in _RECOGNISABLE:
            if (tree := self.trees[name]).gaps:
                copied += self._insert(tree, self._reader.stray_rows(tree))
        for name, (table, columns, row) in _WITNESSES.items():
            width = columns.count(",") + 1
            tree = self.trees[name] = Tree(name, self._roots.get(name, 0), False, _ANY_SHAPE, 0)
            self._new.execute(f"CREATE TEMP TABLE {table} ({columns}, id)")
            self._new.executemany(
                f"INSERT INTO {table} SELECT {'?, ' * width}? WHERE NOT EXISTS (SELECT 1 FROM {row})",  # noqa: S608
                ((*entry[:width], entry[-1]) for entry in self._rows(tree) if len(entry) > width),
            )
        plan = Tree("plan", self._roots.get("plan", 0), True, re.compile("NI[NIT]{10,}"))
        counter, highest = max((row[2] for row in self._rows(plan)), default=-1), self._new.execute(_HIGHEST).get
        self._new.execute(
            "UPDATE plan SET sequence = ?", (counter if counter >= highest else highest + SEQUENCE_MARGIN,)
        )
        return copied

    def _read_roots(self) -> tuple[dict[str, int], bool]:
        """Return the root page of each table and index, and whether the schema is known to have no others."""
        schema = Tree("sqlite_schema", 1, True, re.compile("TTTI[TN]"))
        rows = list(self._reader.rows(schema))
        if schema.gaps:
            rows += self._reader.stray_rows(schema)
        roots = {name: root for _, _, name, _, root, _ in rows if root}
        usual = dict(list(self._new.execute("SELECT name, rootpage FROM sqlite_schema WHERE rootpage")))
        if schema.gaps and roots and all(usual.get(name, root) == root for name, root in roots.items()):
            roots = usual  # the file was laid out as a new one is
        return roots, not schema.gaps

    def _rows(self, tree: Tree) -> Iterator[Row]:
        return iter(()) if not tree.root and self._is_schema_whole else self._reader.rows(tree)

    def _columns(self, table: str, has_rowids: bool) -> list[tuple[str, str]]:
        """Return each column's name and the pattern of its letter in a shape, in the order in which they are stored."""
        found = list(self._new.execute(_COLUMNS, (table, has_rowids, has_rowids)))
        columns = [(name, _LETTERS[kind] if is_set else f"[{_LETTERS[kind]}N]?") for name, kind, is_set, _ in found]
        _, kind, _, is_key = found[0]
        if has_rowids and is_key and kind == "INTEGER":
            columns[0] = ("rowid", "N")  # the record has NULL in place of its rowid
        return columns

    def _table(self, name: str, has_rowids: bool) -> Tree:
        shape = re.compile("".join(pattern for _, pattern in self._columns(name, has_rowids)))
        key_width = 1 if has_rowids else self._new.execute("SELECT max(pk) FROM pragma_table_info(?)", (name,)).get
        return Tree(
            name=name, root=self._roots.get(name, 0), has_rowids=has_rowids, shape=shape, key_width=key_width,
            has_digests=name in _WITH_DIGESTS,
        )  # fmt: skip

    def _insert(self, tree: Tree, rows: Iterable[Row]) -> int:
        names = ["rowid"] * tree.has_rowids + [name for name, _ in self._columns(tree.name, tree.has_rowids)]
        numbers = {name: names.index(name) + 1 for name in names}
        values = ", ".join(f"?{number}" for number in numbers.values())
        before, padding = self._new.total_changes(), [None] * len(names)
        self._new.executemany(
            f"INSERT OR IGNORE INTO {tree.name} ({', '.join(numbers)}) VALUES ({values})",  # noqa: S608 - our schema
            (row + padding[len(row) :] for row in rows),
        )
        return self._new.total_changes() - before
