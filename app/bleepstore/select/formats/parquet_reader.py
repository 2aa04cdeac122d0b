"""Reads Parquet. DuckDB sees a sparse file that has only the footer, and the columns and row groups of one batch."""

from __future__ import annotations

import os
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from functools import partial
from itertools import groupby
from typing import Any, Final, NamedTuple

import duckdb

from bleepstore.domain.errors import OverMaxParquetBlockSize, ParquetParsingError
from bleepstore.select.formats.base import BATCH_BYTES, BadValue, Batch, Scan, Session, Source, batch_sizes
from bleepstore.select.query import Query
from bleepstore.select.sql.fields import Shape
from bleepstore.select.sql.plan import Planner
from bleepstore.select.sql.tables import ParquetTable

FOOTER_MAX_BYTES: Final = 32 << 20
TAIL_BYTES: Final = 64 << 10  # read with one request; usually contains the footer, and all of a small file
_MAGIC: Final = b"PAR1"
_TRAILER_BYTES: Final = 8  # the footer's length, and _MAGIC
# Without can_have_nan, DuckDB concludes from the file's statistics, which omit NaN, that there is none.
_OPTIONS: Final = "can_have_nan = true, int96_as = 'struct'"
_CHUNKS: Final = """
    SELECT row_group_id, row_group_num_rows, column_id, dictionary_page_offset, data_page_offset,
        total_compressed_size, total_uncompressed_size
    FROM parquet_metadata({})
"""


class _Chunk(NamedTuple):
    """The data of one leaf column in one row group."""

    group: int
    rows: int
    leaf: int
    start: int
    stored_bytes: int
    plain_bytes: int


def batches(source: Source, query: Query, plan: Planner, session: Session, max_bytes: int) -> Iterator[Batch]:
    with _parsing(session, duckdb.Error):
        file = _File(source, session, max_bytes)
    plan(file.table)  # records which columns the statement uses
    offsets = None if query.scan_range is None else query.scan_range.offsets(source.size_bytes)
    sizes = batch_sizes()
    wanted, first_row, next_row, room_bytes = list[_Chunk](), 0, 0, next(sizes)
    for group in file.row_groups:
        is_in_range = offsets is None or min(chunk.start for chunk in group) in offsets
        if next_row > first_row and (room_bytes <= 0 or not is_in_range):
            yield partial(file.scan, wanted, range(first_row, next_row))
            wanted, first_row, room_bytes = [], next_row, next(sizes)
        next_row += group[0].rows
        if is_in_range:
            used = [chunk for chunk in group if file.column_of_leaf.get(chunk.leaf) in file.table.used]
            wanted += used
            room_bytes -= sum(chunk.stored_bytes for chunk in used)
        else:
            first_row = next_row
    yield partial(file.scan, wanted, range(first_row, next_row))


class _File:
    def __init__(self, source: Source, session: Session, max_bytes: int) -> None:
        self._source, self._max_bytes = source, max_bytes
        size_bytes = source.size_bytes
        self._tail_start = start = max(0, size_bytes - TAIL_BYTES)
        self._tail = source.fetch(start, size_bytes - start, size_bytes) if size_bytes else b""
        self._footer = self._read_footer()
        self._load(session, [])
        execute, path = session.cursor.execute, session.path
        # read_parquet renames columns whose names differ only in case.
        elements = execute(f"FROM parquet_schema({path}) SELECT name, num_children, type").fetchall()[1:]
        schema, has_int96 = iter(elements), any(type_ == "INT96" for _, _, type_ in elements)
        columns = [(name, _count_leaves(children, schema)) for name, children, _ in schema]
        types = session.cursor.sql(f"FROM read_parquet({path}, {_OPTIONS})").types
        shapes = [Shape.of(each, has_int96=has_int96) for each in types]
        self.table = ParquetTable([name for name, _ in columns], shapes)
        self.column_of_leaf = dict(enumerate(index for index, (_, leaves) in enumerate(columns) for _ in range(leaves)))
        chunks = sorted(
            _Chunk(
                group=group, rows=rows, leaf=leaf, start=min(dictionary or data or 0, data or dictionary or 0),
                stored_bytes=stored, plain_bytes=plain,
            )
            for group, rows, leaf, dictionary, data, stored, plain in execute(_CHUNKS.format(path)).fetchall()
            if rows > 0
        )  # fmt: skip
        self.row_groups = [list(group) for _, group in groupby(chunks, lambda chunk: chunk.group)]

    def scan(self, chunks: Sequence[_Chunk], rows: range, session: Session, scan: Scan) -> Iterator[Any]:
        self._load(session, chunks)
        columns = ", ".join(f"c{index}" for index in range(len(self.table.names)))
        # DuckDB skips the other row groups by their row numbers. LIMIT keeps the query's own conditions out of the
        # scan, which would otherwise look for Bloom filters that have not been loaded.
        relation = (
            f"(FROM read_parquet({session.path}, file_row_number = true, {_OPTIONS}) "
            f"AS file({columns}, number) WHERE number >= {rows.start} AND number < {rows.stop} LIMIT {len(rows)})"
        )
        with _parsing(session, duckdb.IOException):
            try:
                yield from scan(session, self.table, relation)
            except BadValue as bad:
                raise bad.error(f"Record {rows.start + bad.index + 1}: {bad.reason}.") from None

    def _read_footer(self) -> bytes:
        end = self._source.size_bytes - _TRAILER_BYTES
        trailer = b"".join(self._read(end, _TRAILER_BYTES))
        if not trailer.endswith(_MAGIC):
            raise ParquetParsingError
        length = int.from_bytes(trailer[:4], "little")
        if length > FOOTER_MAX_BYTES:
            raise ParquetParsingError(f"The Parquet footer is larger than {FOOTER_MAX_BYTES >> 20} MiB.")
        self._source.processed_bytes += length + _TRAILER_BYTES
        return b"".join(self._read(end - length, length)) + trailer

    def _load(self, session: Session, chunks: Sequence[_Chunk]) -> None:
        if len(self._footer) + sum(chunk.stored_bytes for chunk in chunks) > self._max_bytes:
            raise OverMaxParquetBlockSize(
                f"The selected columns of a row group exceed {self._max_bytes >> 20} MiB (see select.memory_bytes)."
            )
        os.ftruncate(session.fd, 0)
        session.write(_MAGIC, 0)
        session.write(self._footer, self._source.size_bytes - len(self._footer))
        for offset, length in _spans(chunks):
            for piece in self._read(offset, length):
                session.write(piece, offset)
                offset += len(piece)
        self._source.processed_bytes += sum(max(0, chunk.plain_bytes) for chunk in chunks)

    def _read(self, start: int, length: int) -> Iterator[bytes]:
        stop = start + length
        if not 0 <= start <= stop <= self._source.size_bytes:
            raise ParquetParsingError
        self._source.scanned_bytes += length
        if start >= self._tail_start:
            yield self._tail[start - self._tail_start : stop - self._tail_start]
            return
        for at in range(start, stop, BATCH_BYTES):
            yield self._source.fetch(at, min(BATCH_BYTES, stop - at), stop)


def _count_leaves(children: int | None, schema: Iterator[Any]) -> int:
    """Consume the descendants of a schema element, which follow it depth first, and return the number of leaves."""
    return sum(_count_leaves(next(schema)[1], schema) for _ in range(children)) if children else 1


def _spans(chunks: Sequence[_Chunk]) -> list[tuple[int, int]]:
    """Return the start and length of each run of adjacent chunks, which a remote backend reads with one request."""
    spans: list[tuple[int, int]] = []
    for chunk in chunks:
        if chunk.stored_bytes < 0:
            raise ParquetParsingError
        start, length = spans.pop() if spans and sum(spans[-1]) == chunk.start else (chunk.start, 0)
        spans.append((start, length + chunk.stored_bytes))
    return spans


@contextmanager
def _parsing(session: Session, blamed: type[duckdb.Error]) -> Iterator[None]:
    """Blame the file for errors of the given class, for unclassified errors, and for those that name the file."""
    try:
        yield
    except duckdb.OutOfMemoryException:
        raise
    except duckdb.Error as error:
        line = str(error).partition("\n")[0]
        if isinstance(error, blamed) or type(error) is duckdb.Error or session.file_name in line:
            raise ParquetParsingError(f"{ParquetParsingError.default} {line}") from None
        raise
