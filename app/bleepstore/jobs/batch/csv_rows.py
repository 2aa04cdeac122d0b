"""Parses the lines of a CSV manifest, as programs write them and as people save them.

Keys are URL-encoded, so a row is always one line.
"""

from __future__ import annotations

import csv
import re
from collections.abc import Sequence
from typing import Final
from urllib.parse import unquote_plus

from bleepstore.domain.batch import Task
from bleepstore.domain.names import KEY_MAX_BYTES, broken_bucket_rule, is_version_id, shown

DEFAULT_FIELDS: Final = ("Bucket", "Key", "VersionId")

_SEPARATORS: Final = ",;\t"
_HEADINGS: Final = {
    "bucket": "Bucket", "bucketname": "Bucket", "key": "Key", "objectkey": "Key", "versionid": "VersionId",
}  # fmt: skip
_BROKEN_ESCAPE = re.compile(r"%(?![0-9A-Fa-f]{2})")
_NOT_LETTERS = re.compile(r"[^a-z]")


class RowParser:
    """Parses the lines of one file, in order. `fields` names its columns.

    `unnamed_version` is the meaning of an empty cell in the column VersionId, where None is the current version.
    """

    def __init__(self, fields: Sequence[str], unnamed_version: str | None = None) -> None:
        self._unnamed_version = unnamed_version
        self._fields = fields
        self._bucket_at, self._key_at = fields.index("Bucket"), fields.index("Key")
        self._version_at = fields.index("VersionId") if "VersionId" in fields else None
        self._separator = ""  # found in the first row
        self._valid_bucket: str | None = None  # the latest, so that a name is not checked on every line

    @property
    def has_started(self) -> bool:
        return bool(self._separator)

    def parse(self, line: str) -> Task | None:
        """Return the line's task, or None for an empty row or the header. Raises: ValueError."""
        is_first = not self.has_started
        if not line.strip(f'{_SEPARATORS}" \n') or (is_first and line.rstrip().lower() in ("sep=,", "sep=;", "sep=")):
            return None
        if is_first:
            self._separator = self._separator_of(line)
        cells = self._cells(line)
        if is_first and self._is_header(cells):
            return None
        version_id = None if self._version_at is None else _decoded(cells[self._version_at]) or self._unnamed_version
        if version_id and not is_version_id(version_id):
            raise ValueError(f'"{shown(version_id, 40)}" is not a version id. Write a comma in a key as %2C')
        return Task(self._bucket(cells[self._bucket_at]), _key(cells[self._key_at]), version_id)

    def _separator_of(self, line: str) -> str:
        """Return the separator that follows the bucket's name, which cannot contain one, or else the commonest."""
        found = [char for char in line if char in _SEPARATORS] or [","]
        return found[0] if self._bucket_at == 0 else max(_SEPARATORS, key=found.count)

    def _cells(self, line: str) -> list[str]:
        """Return one cell for each field, without surrounding spaces."""
        try:
            row = next(csv.reader((line.rstrip(" \n"),), delimiter=self._separator, skipinitialspace=True, strict=True))
        except csv.Error:
            raise ValueError(
                "the quotes do not match. Write a quote in a key as %22, and a line break as %0A"
            ) from None
        cells, expected = [cell.strip(" ") for cell in row], len(self._fields)
        if len(cells) <= max(self._bucket_at, self._key_at) or any(cells[expected:]):
            raise ValueError(
                f"expected the columns {','.join(self._fields)[:60]}, but found {len(cells)}. "
                "Write a comma in a key as %2C"
            )
        return cells + [""] * (expected - len(cells))

    def _is_header(self, cells: Sequence[str]) -> bool:
        headings = [_HEADINGS.get(_NOT_LETTERS.sub("", cell.lower())) for cell in cells]
        if "Bucket" not in headings or "Key" not in headings:
            return False
        if (headings.index("Bucket"), headings.index("Key")) != (self._bucket_at, self._key_at):
            raise ValueError(f"the header does not match the manifest's Fields, {','.join(self._fields)[:60]}")
        return True

    def _bucket(self, name: str) -> str:
        if name != self._valid_bucket and (rule := broken_bucket_rule(name)) is not None:
            raise ValueError(f'"{shown(name, 40)}" is not a bucket. A bucket\'s name {rule}')
        self._valid_bucket = name
        return name


def _key(cell: str) -> str:
    key = _decoded(cell)
    try:
        size_bytes = len(key.encode())
    except UnicodeEncodeError:
        raise ValueError("the key is not UTF-8 text. Save the file as UTF-8") from None
    if not 1 <= size_bytes <= KEY_MAX_BYTES:
        raise ValueError(f"a key has 1 to {KEY_MAX_BYTES} bytes, but this one has {size_bytes}")
    return key


def _decoded(cell: str) -> str:
    if _BROKEN_ESCAPE.search(cell):
        raise ValueError(f'"{shown(cell, 60)}" is not URL-encoded. Write a percent sign as %25')
    return unquote_plus(cell, errors="surrogateescape")
