"""Reads CSV. DuckDB parses a regular batch directly. Any other batch is parsed by `Grammar` and rewritten first."""

from __future__ import annotations

import re
from codecs import BOM_UTF8
from collections.abc import Iterator
from functools import partial
from typing import Any

import duckdb

from bleepstore.select.formats.base import BadValue, Batch, Scan, Session, Source, batch_sizes
from bleepstore.select.formats.csv_grammar import Grammar
from bleepstore.select.formats.text import NEWLINES, BadRecord, Text
from bleepstore.select.query import EXCEL_HINT, RECORD_MAX_BYTES, CsvInput, Dialect, Query
from bleepstore.select.sql.tables import CsvTable
from bleepstore.select.sql.values import literal


def batches(source: Source, query: Query, csv: CsvInput) -> Iterator[Batch]:
    return _Reader(Text(source, query), csv).batches()


class _Reader:
    def __init__(self, text: Text, csv: CsvInput) -> None:
        self._text, self._dialect, self._grammar = text, csv.dialect, Grammar(csv)
        header = None if csv.header == "NONE" else self._header()
        self._names = header if csv.header == "USE" else ()
        self._width = len(header or ())  # the most fields that a record has had so far

    def batches(self) -> Iterator[Batch]:
        self._text.enter_scan_range()
        for number, size_bytes in enumerate(batch_sizes()):
            offset, block = self._text.offset, self._block(size_bytes)
            if number and not block:
                return
            yield partial(self._scan, block, offset)

    def _header(self) -> tuple[str, ...] | None:
        while block := self._block(1):
            for fields in self._grammar.records(block, self._text.offset - len(block)):
                if (names := [field.decode() for field in fields]) != EXCEL_HINT:
                    return tuple(names)
        return None

    def _block(self, size_bytes: int) -> bytes:
        """Return the whole records that start in the next `size_bytes`."""
        text, grammar, offset = self._text, self._grammar, self._text.offset
        pieces = [text.lines(size_bytes)]
        is_open, stop = grammar.ends_in_quotes(pieces[0]), text.offset + RECORD_MAX_BYTES
        while is_open and text.offset <= stop and (line := text.lines()):
            pieces.append(line)
            is_open = grammar.ends_in_quotes(grammar.quote + line)
        block = b"".join(pieces)
        try:
            if not block.isascii():
                block.decode()
        except UnicodeDecodeError as error:
            raise BadRecord.not_utf8(offset + error.start) from None
        if is_open:
            self._rewrite(block, offset)  # raises an error at the first mistake, whereas DuckDB would drop the record
        return block

    def _scan(self, block: bytes, offset: int, session: Session, scan: Scan) -> Iterator[Any]:
        try:
            yield from self._load_and_scan(block, offset, session, scan)
        except BadValue as bad:
            raise BadRecord(bad.error, offset + self._grammar.start_of(block, bad.index), bad.reason) from None

    def _load_and_scan(self, block: bytes, offset: int, session: Session, scan: Scan) -> Iterator[Any]:
        # With a single column, DuckDB would take a blank line for a record.
        width = max(2, self._width, len(next(self._grammar.records(block, offset), ())))
        if self._is_regular(block):
            relation = _load(session, block, self._dialect, width, RECORD_MAX_BYTES)
            try:
                results = list(scan(session, CsvTable(self._names, width), relation))
            except duckdb.InvalidInputException:
                pass  # for example, mixed line ends or a wider record; a real mistake is raised again below
            else:
                yield from results
                return
        block, widest = self._rewrite(block, offset)
        self._width = width = max(width, widest)
        relation = _load(session, block, Dialect(), width, 3 * RECORD_MAX_BYTES)
        yield from scan(session, CsvTable(self._names, width), relation)

    def _is_regular(self, block: bytes) -> bool:
        """Return whether DuckDB will either read the block as `Grammar` does, or reject it."""
        dialect = self._dialect
        special = dialect.field + dialect.quote + dialect.escape
        if dialect.record not in NEWLINES or not special.isascii() or " " in special:
            return False
        if block.startswith(BOM_UTF8) or self._grammar.may_have_comments(block):
            return False
        # DuckDB loses a space after a lone CR, takes `"a" "b"` for one field, and drops an escape before an ordinary
        # character. Each pattern has a prefix, for which a search is much faster.
        quote, escape = re.escape(dialect.quote), re.escape(dialect.escape)
        misread = {"\r": "\r[^\n]"}
        if quote and self._grammar.quote in block:
            misread[f"{dialect.quote} "] = f"{quote} +{quote}"
            if escape != quote:
                misread[dialect.escape] = f"{escape}[^{quote}{escape}]"
        return not any(prefix.encode() in block and re.search(each.encode(), block) for prefix, each in misread.items())

    def _rewrite(self, block: bytes, offset: int) -> tuple[bytes, int]:
        """Return the records in the default dialect, with every field quoted, and the largest number of fields."""
        rewritten, width = bytearray(b"\n"), 0  # DuckDB expects all lines to end like the first
        for fields in self._grammar.records(block, offset):
            rewritten += b'"%s"\n' % b'","'.join([field.replace(b'"', b'""') for field in fields])
            width = max(width, len(fields))
        return bytes(rewritten), width


def _load(session: Session, block: bytes, dialect: Dialect, width: int, line_max_bytes: int) -> str:
    """Load a block into the session, and return the relation that reads it.

    An unquoted field cannot be a line feed, so with that `nullstr`, only the fields that a record lacks are NULL.

    `new_line` is left for DuckDB to detect. If it is set to CRLF, DuckDB 2.0 loses fields without an error.
    The default `buffer_size` is so large that its memory would be mapped anew for each batch.
    """
    session.load(block)
    columns = ", ".join(f"c{index}: 'VARCHAR'" for index in range(width))
    return (
        f"read_csv({session.path}, columns = {{{columns}}}, auto_detect = false, header = false, parallel = false, "
        f"delim = {literal(dialect.field)}, quote = {literal(dialect.quote)}, escape = {literal(dialect.escape)}, "
        f"max_line_size = {line_max_bytes}, buffer_size = {len(block) + line_max_bytes}, "
        "strict_mode = true, null_padding = true, nullstr = '\n', allow_quoted_nulls = false)"
    )
