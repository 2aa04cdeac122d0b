"""Runs the SQL of `bleepstore query` in DuckDB, on the user's own machine. See specs/find.md.

DuckDB's own parser finds the tables and columns. Each table's rows are written to a private temporary file, and a view
with the table's name gives them fixed types, so that a key or a tag such as "007" stays text.
"""

from __future__ import annotations

import json
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import Any, BinaryIO, Final

import duckdb

from bleepstore.domain.errors import InvalidRequest
from bleepstore.domain.find import COLUMNS

SCHEME: Final = "s3://"
TABLES_MAX: Final = 100
_NUMBERS: Final = ("int", "integer", "float", "double", "decimal")  # the endings of their types' names
# Nothing is downloaded, and no name in the query can mean a variable of this program.
_SETTINGS: Final = ("autoinstall_known_extensions", "autoload_known_extensions", "python_enable_replacements")

Node = dict[str, Any]
# Writes the rows of the table with this name, with these columns, as JSON Lines.
Download = Callable[[str, Sequence[str], BinaryIO], object]


class Result:
    """A query whose names and types are checked. It runs when one of the methods' rows are read."""

    def __init__(self, relation: duckdb.DuckDBPyRelation, download: Callable[[], None]) -> None:
        self._relation, self._download = relation, download
        self.columns: list[str] = relation.columns
        self.are_numbers = [each.id.endswith(_NUMBERS) for each in self._types]

    def texts(self) -> Iterator[tuple[str | None, ...]]:
        """Yield each row's values as text. Lists, maps and structs become JSON."""
        return self._rows(
            [f"to_json(#{at})" if _is_nested(each) else f"#{at}" for at, each in enumerate(self._types, 1)]
        )

    def json_texts(self) -> Iterator[tuple[str | None, ...]]:
        """Yield each row's values as JSON, or None for NULL."""
        return self._rows([f"to_json(#{at})" for at in range(1, len(self.columns) + 1)])

    @property
    def _types(self) -> list[Any]:
        return self._relation.types

    def _rows(self, expressions: Sequence[str]) -> Iterator[tuple[str | None, ...]]:
        self._download()
        texts = self._relation.project(", ".join(f"CAST({each} AS VARCHAR)" for each in expressions))
        yield from texts.iter_rows()


@contextmanager
def prepared(sql: str, download: Download) -> Iterator[Result]:
    """Check a query before any row is downloaded. Raises: InvalidRequest, also while its result is read; OSError."""
    try:
        with TemporaryDirectory(prefix="bleepstore-query-") as directory:
            settings: dict[str, Any] = {**dict.fromkeys(_SETTINGS, False), "temp_directory": f"{directory}/spill"}
            with duckdb.connect(config=settings) as database:
                database.execute("SET TimeZone = 'UTC'; SET enable_progress_bar = false")
                nodes = list(_nodes(_parsed(database, sql)))
                columns = _columns(nodes)
                files = {name: Path(directory, f"{at}.jsonl") for at, name in enumerate(_tables(nodes))}
                for name, path in files.items():
                    path.touch()
                    database.execute(_view(name, path, columns))

                def download_all() -> None:
                    for name, path in files.items():
                        with path.open("wb") as file:
                            download(name, columns, file)

                yield Result(database.sql(sql), download_all)
    except duckdb.Error as error:
        raise InvalidRequest(str(error)) from None


def _parsed(database: duckdb.DuckDBPyConnection, sql: str) -> Node:
    database.extract_statements(sql)  # its errors show the place
    [(text,)] = database.execute(f"SELECT json_serialize_sql({_literal(sql)})").fetchall()
    tree: Node = json.loads(text)
    if tree["error"] or len(tree["statements"]) != 1:
        raise InvalidRequest("The query must be one SELECT statement.")
    return tree


def _nodes(tree: Node) -> Iterator[Node]:
    waiting: list[Any] = [tree]
    while waiting:
        value = waiting.pop()
        if isinstance(value, dict):
            yield value
            waiting += value.values()
        elif isinstance(value, list):
            waiting += value


def _tables(nodes: Sequence[Node]) -> list[str]:
    named = {each["table_name"] for each in nodes if each.get("type") == "BASE_TABLE"}
    names = sorted(each for each in named if each.startswith(SCHEME))
    if not 1 <= len(names) <= TABLES_MAX:
        raise InvalidRequest(f"The query must read 1 to {TABLES_MAX} tables such as '{SCHEME}BUCKET/PREFIX'.")
    if len({each.encode().lower() for each in names}) < len(names):
        raise InvalidRequest(
            "SQL cannot tell tables apart whose names differ only in case. Use a shorter prefix for one."
        )
    return names


def _columns(nodes: Sequence[Node]) -> list[str]:
    """Return the columns that the query may use. Others would cost time, and could need further permissions."""
    words = {word.lower() for each in nodes for word in (*each.get("column_names", ()), *each.get("using_columns", ()))}
    tables = [each for each in nodes if each.get("type") == "BASE_TABLE"]
    whole_rows = {each["column_names"][-1].lower() for each in nodes if each.get("class") == "COLUMN_REF"}
    needs_all = (
        any(
            each.get("class") in ("STAR", "POSITIONAL_REFERENCE") or each.get("ref_type") == "NATURAL" for each in nodes
        )
        or any(each.get("type") == "PIVOT" for each in nodes)
        or any(
            each["column_name_alias"] or (each["alias"] or each["table_name"]).lower() in whole_rows for each in tables
        )
    )
    return [name for name in COLUMNS if needs_all or name in words] or ["size"]


def _view(name: str, path: Path, columns: Sequence[str]) -> str:
    """If `_columns` has missed a column, the query must fail rather than see NULL."""
    missed = "error('To use the column {0} in this way, also name it elsewhere in the query.')::{1} AS {0}"
    shown = ", ".join(each if each in columns else missed.format(each, type_) for each, type_ in COLUMNS.items())
    types = ", ".join(f"{each}: '{COLUMNS[each]}'" for each in columns)
    source = f"read_json({_literal(str(path))}, format = 'newline_delimited', columns = {{{types}}})"
    return f"""CREATE VIEW "{name.replace('"', '""')}" AS SELECT {shown} FROM {source}"""  # noqa: S608 - quoted


def _literal(text: str) -> str:
    """Quote a string. Binding a parameter instead would make DuckDB import pandas and NumPy, if they are installed."""
    return "'" + text.replace("'", "''") + "'"


def _is_nested(type_: Any) -> bool:
    return type_.id in ("list", "array", "map", "struct", "union")
