"""`bleepstore query`."""

from __future__ import annotations

import sys
from collections.abc import Iterator, Sequence
from importlib.util import find_spec
from itertools import batched, chain, islice
from typing import TYPE_CHECKING, BinaryIO, Final

from bleepstore.cli import tables
from bleepstore.cli.find import s3_access
from bleepstore.cli.invocation import OK, PROBLEMS, Commands, Invocation
from bleepstore.config import ConfigError
from bleepstore.jobs.reports import csv_cells
from bleepstore.observe.terminal import notify, printable, printable_json, printable_json_text
from bleepstore.s3_client.errors import Rejected
from bleepstore.s3_client.find import copy_rows
from bleepstore.util import extras

if TYPE_CHECKING:
    from bleepstore.select.metadata_query import Result

TABLE_ROWS_MAX: Final = 100_000  # a table is held in memory, to find its columns' widths
LINES_AT_ONCE: Final = 1_000
_NAMES: Final = ("bucket", "key", "version_id")  # the columns of a manifest, which are URL-encoded in any CSV


def add_command(commands: Commands, text: str) -> None:
    parser = commands.add("query", run, text, "SQL")
    parser.add_argument(
        "sql", metavar="SQL", help="""such as "SELECT key FROM 's3://photos/2026/' WHERE size > 1e9\""""
    )
    parser.add_argument("--versions", action="store_true", help="include old versions and delete markers")
    parser.add_argument(
        "--format",
        choices=tuple(_FORMATS),
        default="table",
        help="json: one object on each line; manifest: the input of a batch job; default: table",
    )
    parser.add_argument(
        "--skip-denied",
        action="store_true",
        help="leave out objects whose tags, metadata or locks the query uses but you may not read; default: fail",
    )
    s3_access.add_flags(parser)


def run(invocation: Invocation) -> int:
    options = invocation.options
    if find_spec("duckdb") is None:
        raise ConfigError(extras.needs("bleepstore query", "select"))
    if options.sql.encode(errors="replace").decode() != options.sql:
        raise ConfigError("the query is not valid UTF-8")
    from bleepstore.select.metadata_query import prepared

    def download(table: str, columns: Sequence[str], file: BinaryIO) -> None:
        bucket, prefix = s3_access.location(table)
        fetch = s3_access.fetcher(invocation, bucket)
        try:
            skipped = copy_rows(
                fetch, prefix, columns, file.write, with_versions=options.versions, skips_denied=options.skip_denied
            )
        except Rejected as error:
            if error.remote_code != "AccessDenied" or not error.key:
                raise
            raise Rejected(
                f"{error.message} Name fewer columns, or leave these objects out with --skip-denied."
            ) from None
        if "*" in prefix and not file.tell():
            notify(f"{printable(table)}: a table's name has a literal prefix; for a pattern, add WHERE key GLOB '…'")
        if skipped:
            notify(f"{printable(table)}: left out {skipped:,} that you may not read")

    try:
        with prepared(options.sql, download) as result:
            if options.format == "manifest" and options.versions and "version_id" not in result.columns:
                raise ConfigError(
                    "with --versions, a manifest needs version_id, or its job would act on current versions"
                )
            for lines in batched(_FORMATS[options.format](result), LINES_AT_ONCE, strict=False):
                sys.stdout.write("".join(lines))
    except BrokenPipeError:
        raise
    except OSError as error:
        notify(f"cannot write the result, or the rows in the temporary directory (TMPDIR): {error.strerror or error}")
        return PROBLEMS
    return OK


def _table(result: Result) -> Iterator[str]:
    rows = list(islice(result.texts(), TABLE_ROWS_MAX + 1))
    if len(rows) > TABLE_ROWS_MAX:
        raise ConfigError(f"a table has at most {TABLE_ROWS_MAX:,} rows; use LIMIT, --format csv or --format json")
    cells = [["NULL" if each is None else printable(each) for each in row] for row in (result.columns, *rows)]
    yield tables.aligned(cells, result.are_numbers)


def _csv(result: Result) -> Iterator[str]:
    encoders = [
        str if is_number else csv_cells.key_cell if name in _NAMES else _text_cell
        for name, is_number in zip(result.columns, result.are_numbers, strict=True)
    ]
    rows = result.texts()
    first = list(islice(rows, 1))  # a query that fails prints nothing
    yield csv_cells.line(map(_text_cell, result.columns))
    for row in chain(first, rows):
        yield csv_cells.line(encode(each or "") for encode, each in zip(encoders, row, strict=True))


def _text_cell(text: str) -> str:
    return csv_cells.text_cell(printable(text))


def _json(result: Result) -> Iterator[str]:
    if len(set(result.columns)) < len(result.columns):
        raise ConfigError("--format json needs a different name for each column; rename one with AS")
    names = list(map(printable_json, result.columns))
    for row in result.json_texts():
        fields = ",".join(f"{name}:{each or 'null'}" for name, each in zip(names, row, strict=True))
        yield f"{{{printable_json_text(fields)}}}\n"


def _manifest(result: Result) -> Iterator[str]:
    if any(result.columns.count(name) != 1 for name in _NAMES[:2]) or result.columns.count(_NAMES[2]) > 1:
        raise ConfigError("--format manifest needs the columns bucket and key, and optionally version_id, once each")
    places = [result.columns.index(name) for name in _NAMES if name in result.columns]
    for row in result.texts():
        cells = [row[at] or "" for at in places]
        if not all(cells):
            raise ConfigError(
                "--format manifest: a row has no bucket, key or version_id, so the manifest is incomplete"
            )
        yield ",".join(map(csv_cells.key_cell, cells)) + "\n"


_FORMATS: Final = {"table": _table, "csv": _csv, "json": _json, "manifest": _manifest}
