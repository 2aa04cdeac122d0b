"""The first rows of a CSV object, or of the result of an S3 Select query."""

from __future__ import annotations

import csv
import io
import json
import re
from collections import Counter
from collections.abc import Mapping
from contextlib import closing
from itertools import dropwhile, islice
from typing import Final, NamedTuple

from bleepstore.console import gateway, xml
from bleepstore.console.errors import Failure
from bleepstore.console.objects.address import Address
from bleepstore.console.objects.csv_dialect import Dialect
from bleepstore.runtime import paced
from bleepstore.s3 import select_events
from bleepstore.select.query import EXCEL_HINT

ROWS_MAX: Final = 200
COLUMNS_MAX: Final = 100
RESULT_MAX_BYTES: Final = 2 << 20
RECORD_VALUES_MAX: Final = 50_000  # estimated from commas and brackets, because a record is parsed in one step
FIRST_ROWS: Final = f"SELECT * FROM S3Object LIMIT {ROWS_MAX + 1}"  # noqa: S608 - a constant

_TOO_COMPLEX: Final = "A record of the result is too complex to show. Select only some of its fields."


class Table(NamedTuple):
    columns: list[str]
    rows: list[list[str]]
    is_cut: bool


def from_csv(text: str, is_cut: bool, dialect: Dialect) -> Table:
    """Parse the first rows of a CSV text without S3 Select, which is an optional package."""
    delimiter, quote = dialect.characters
    if quote:  # S3 Select ignores one space before a quoted field, and all spaces after it
        text = re.sub(f"(?<![^{delimiter}\r\n]) ?({quote}(?:[^{quote}]|{quote}{quote})*+{quote}) *", r"\1", text)
    reader = csv.reader(io.StringIO(text, newline=""), delimiter=delimiter, quotechar=quote or None)
    try:
        columns, *rows = list(islice(dropwhile(EXCEL_HINT.__eq__, filter(None, reader)), ROWS_MAX + 2)) or [[]]
    except csv.Error as error:
        raise Failure(f"Line {reader.line_num} is not valid CSV: {error}.") from None
    return _table(columns, rows[:-1] if is_cut else rows, is_cut)


def csv_options(dialect: Dialect) -> dict[str, str]:
    """Return S3 Select's description of a CSV object."""
    delimiter, quote = dialect.characters
    return {
        "FileHeaderInfo": "USE",
        "FieldDelimiter": delimiter,
        "QuoteCharacter": quote,
        "AllowQuotedRecordDelimiter": "true",
        "Comments": "",  # by default, lines that begin with "#" would be left out
    }


def select(address: Address, sql: str, source: Mapping[str, object]) -> Table:
    """Run a query until it has filled a table. Raises: Failure."""
    if address.version is not None:
        raise Failure("S3 Select reads only the current version of an object.")
    query = xml.build(
        "SelectObjectContentRequest",
        Expression=sql,
        ExpressionType="SQL",
        InputSerialization=source,
        OutputSerialization={"JSON": {}},
    )
    result, is_cut = b"", False
    with closing(gateway.stream("POST", address.target("select", **{"select-type": "2"}), query).body) as body:
        for headers, payload in select_events.decode(body):
            if ":error-message" in headers:
                raise Failure(headers[":error-message"])
            result += payload if headers.get(":event-type") == "Records" else b""
            if is_cut := len(result) > RESULT_MAX_BYTES or result.count(b"\n") > ROWS_MAX:
                break
    return from_records(result, is_cut)


def from_records(result: bytes, is_cut: bool) -> Table:
    """Return the table for lines of JSON objects. Raises: Failure."""
    records = [_cells(line) for line in paced(result.split(b"\n", ROWS_MAX)[:-1])]
    columns = list(dict.fromkeys(name for each in records for name in each))[: COLUMNS_MAX + 1]
    rows = [[each.get(column, "") for column in columns] for each in records]
    return _table([name for name, _ in columns], rows, is_cut)


def _cells(line: bytes) -> dict[tuple[str, int], str]:
    """Return a record's values as text, by their name and its repetition. A number keeps all of its digits."""
    if sum(map(line.count, b",[{")) > RECORD_VALUES_MAX:
        raise Failure(_TOO_COMPLEX)
    cells, seen, objects = {}, Counter[str](), list[list[tuple[str, object]]]()

    def as_dict(members: list[tuple[str, object]]) -> dict[str, object]:
        objects.append(members)  # the record itself comes last
        return dict(members)

    try:
        exact = json.loads(line, parse_float=str, parse_int=str, object_pairs_hook=list)
        json.loads(line, object_pairs_hook=as_dict)
        for (name, text), (_, value) in paced(zip(exact, objects[-1], strict=True)):
            seen[name] += 1
            cells[name, seen[name]] = text if isinstance(text, str) else json.dumps(value, ensure_ascii=False)
        return cells
    except RecursionError, ValueError:  # the latter for an integer with thousands of digits
        raise Failure(_TOO_COMPLEX) from None


def _table(columns: list[str], rows: list[list[str]], is_cut: bool) -> Table:
    is_cut = is_cut or len(rows) > ROWS_MAX or len(columns) > COLUMNS_MAX
    return Table(columns[:COLUMNS_MAX], [each[:COLUMNS_MAX] for each in rows[:ROWS_MAX]], is_cut)
