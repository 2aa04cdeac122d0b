"""Fuzz targets for S3 Select. They import its optional packages on first use, and stop before DuckDB scans the data."""

from __future__ import annotations

import atexit
import bz2
import gzip
import io
from contextlib import ExitStack, suppress
from functools import cache
from typing import Any, Final

from arro3.core import Array, DataType, Field, Table, struct_array
from arro3.io import write_parquet

from bleepstore.domain.errors import S3Error
from bleepstore.select.query import (
    CsvInput,
    CsvOutput,
    Dialect,
    JsonInput,
    JsonOutput,
    ParquetInput,
    Query,
    ScanRange,
)
from tests.support.select import require_select
from tests.unit.select.engine import ALL, source_of

_QUERIES: Final = (
    Query(ALL, CsvInput(header="USE"), JsonOutput()),
    Query(ALL, CsvInput(Dialect("é", "||", "'", "\\")), JsonOutput(), scan_range=ScanRange(3, 40)),
    Query(ALL, CsvInput(Dialect(" ", "\r\n", "", ""), "IGNORE"), JsonOutput(), "GZIP"),
    Query(ALL, JsonInput(), JsonOutput(), scan_range=ScanRange(None, 40)),
    Query(f"{ALL}[*].a[*].*[1]", JsonInput(), JsonOutput()),
    Query(ALL, JsonInput(), JsonOutput(), "BZIP2"),
)
RECORD_SEEDS: Final = (
    b'\0\xef\xbb\xbfa,b\r\n# c\n"x""\ny", "z" \n1',
    "\1a||'b\\'||'éc||déf".encode(),
    b"\2" + gzip.compress(b"a b\n1 2\n", mtime=0),
    b'\3{"a": 1}\n[2.5e3, "\\u00e9"]\n',
    b'\4{"b": {}, "a": [{"c": [1, {"d": null}]}, 3]}',
    b"\5" + bz2.compress(b"{} 1"),
)
RECORD_WORDS: Final = (b'"', b"'", b"\r", b"\n#", b"||", b"\\", "é".encode(), b'"A":')
SQL_SEEDS: Final = (
    b"SELECT s.a AS x, -_2 % 3 || 'it''s' FROM S3Object s WHERE NOT a LIKE '%!_' ESCAPE '!' OR b IN (1, 2.5e1) LIMIT 5",
    b"SELECT COUNT(*), AVG(CAST(a AS DECIMAL(9, 2))) / MAX(b) FROM S3Object WHERE a BETWEEN 1 AND 2 AND b IS NOT NULL",
    b"SELECT CASE a WHEN 1 THEN NULLIF(a, b) ELSE COALESCE(s.\"b\"[0]['c'], true) END FROM S3Object[*].a[*] s;",
    b"SELECT TRIM(LEADING 'x' FROM a), SUBSTRING(LOWER(b) FROM 1 FOR CHAR_LENGTH(a)) FROM S3Object WHERE a IS MISSING",
    b"SELECT TO_STRING(DATE_ADD(day, 1, `2020-01-02T03:04Z`), 'yy MMM ''a'' XXX') FROM S3Object",
    b"SELECT EXTRACT(YEAR FROM TO_TIMESTAMP(a)), DATE_DIFF(hour, UTCNOW(), CAST(b AS TIMESTAMP)) FROM S3Object",
)
SQL_WORDS: Final = (
    *(b"(", b")", b"[*]", b".*", b"::", b"->", b"{:}", b"/*", b"--", b"<>", b"?", b"@", b"1e", b"0x", b"9" * 40),
    *(b" %s " % each for each in (b"NULL", b"DISTINCT", b"AS", b"INTERVAL", b"ARRAY", b"SELECT", b"OVER", b"JOIN")),
)


def read_sql(data: bytes) -> int:
    """Return for how many formats the statement is valid. Its translation must be exactly one statement."""
    require_select()
    import duckdb

    from bleepstore.select.sql import fields, plan, statement, tables

    translations = []
    with suppress(S3Error, RecursionError):  # `execute` reports the latter
        parsed = statement.parse(data.decode(errors="replace").replace("\0", ""))  # XML cannot carry NUL
        for table, output in (
            (tables.JsonTable(), CsvOutput()),
            (tables.ParquetTable(("a", "b"), (fields.Shape("bigint"), fields.Shape("date"))), JsonOutput()),
            (tables.CsvTable(("a", "b"), 2), JsonOutput()),
        ):
            with suppress(S3Error):
                made = plan.Plan(parsed, table, output)
                translations.append(made.subtotals("batch") if parsed.aggregates else made.records("batch", None))
    assert all(len(duckdb.extract_statements(each)) == 1 for each in translations[-1:])
    return len(translations)


def read_records(data: bytes) -> bool:
    """Return whether the bytes are valid CSV or JSON. The first byte selects the format."""
    query, source = _QUERIES[sum(data[:1]) % len(_QUERIES)], source_of(data[1:])
    from bleepstore.select.formats import csv_grammar, csv_reader, json_reader, text
    from bleepstore.select.sql.statement import parse

    with suppress(S3Error), text.locating_errors(source, query):
        if isinstance(query.input, CsvInput):
            next(csv_reader.batches(source, query, query.input))
            list(csv_grammar.Grammar(query.input).records(text.Text(source, query).lines(1 << 16), 0))
        else:
            next(json_reader.batches(source, query, parse(query.expression)))
        return True
    return False


def read_parquet(data: bytes) -> bool:
    """Return whether the bytes are a Parquet file whose footer leads to its column chunks."""
    source, query = source_of(data), Query(ALL, ParquetInput(), JsonOutput(), scan_range=ScanRange(0, 100))
    import duckdb

    from bleepstore.select.formats import parquet_reader
    from bleepstore.select.sql.plan import Plan
    from bleepstore.select.sql.statement import parse

    session, plan = _session(), lambda table: Plan(parse(ALL), table, query.output)
    with suppress(S3Error, duckdb.OutOfMemoryException, MemoryError):
        for batch in parquet_reader.batches(source, query, plan, session, 1 << 20):
            list(batch(session, lambda *_: iter(())))
        return True
    return False


def parquet_seed(rows_per_group: int) -> bytes:
    numbers, file = Array([1, 2], DataType.int64()), io.BytesIO()
    nested = struct_array([numbers], fields=[Field("c", DataType.int64())])
    table = Table.from_pydict({"a": Array(["x", "y"], DataType.string()), "b": nested})
    write_parquet(table, file, max_row_group_size=rows_per_group, skip_arrow_metadata=True)
    return file.getvalue()


@cache
def _session() -> Any:
    from bleepstore.select.engine.database import open_sessions

    stack = ExitStack()
    atexit.register(stack.close)
    return stack.enter_context(open_sessions(1, 1 << 28))[0]
