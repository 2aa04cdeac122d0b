"""Builds the statements that DuckDB runs. They serialise the result too, so each row is one record in bytes."""

# ruff: noqa: S608 - building SQL is this module's purpose; the package's docstring says why that is safe
from __future__ import annotations

import json
from collections.abc import Callable, Sequence

from sqlglot import exp

from bleepstore.domain.errors import OverMaxColumn
from bleepstore.select.query import COLUMNS_MAX, CsvOutput, JsonOutput
from bleepstore.select.sql.expressions import Translator
from bleepstore.select.sql.statement import Name, Node, Statement, Wildcard, path_of, require_only
from bleepstore.select.sql.tables import CsvTable, JsonTable, Table
from bleepstore.select.sql.values import Type, Value, convert, json_key, literal

Columns = Sequence[tuple[str, Value]]


class Plan:
    """A statement, translated for one table. A `relation` is the FROM clause that reads a batch of that table."""

    def __init__(self, statement: Statement, table: Table, output: CsvOutput | JsonOutput) -> None:
        self._where = "true" if statement.where is None else Translator(statement, table).holds(statement.where)
        translator = Translator(statement, table, aggregates=statement.aggregates)
        if not _selects_all(statement):
            columns = [
                (_name(node) or f"_{position}", translator.value(node.unalias()))
                for position, node in enumerate(statement.projections, 1)
            ]
            record = _record(columns, output)
        elif isinstance(table, JsonTable):
            record = _whole_json_record(output)
        elif isinstance(table, CsvTable):
            record = _whole_csv_record(table.columns(), output)
        else:
            record = _record(table.columns(), output)
        delimiter = output.dialect.record if isinstance(output, CsvOutput) else output.record_delimiter
        self._record, self._subtotals = f"encode(concat({record}, {literal(delimiter)}))", translator.subtotals

    def records(self, relation: str, limit: int | None) -> str:
        matches = f"{relation} WHERE {self._where}"
        if limit is not None:  # the subquery keeps records beyond the limit from being serialised
            matches = f"(FROM {matches} LIMIT {limit})"
        return f"SELECT {self._record} FROM {matches}"

    def subtotals(self, relation: str) -> str:
        """Return a statement whose only row has the type and the text of each aggregate over a batch."""
        aggregates = ", ".join(f"{each.sql} AS s{index}" for index, each in enumerate(self._subtotals))
        pairs = ", ".join(f"[typeof(s{index}), s{index}::VARCHAR]" for index in range(len(self._subtotals)))
        return f"SELECT {pairs} FROM (SELECT {aggregates} FROM {relation} WHERE {self._where})"

    def total(self, rows: Sequence[Sequence[Sequence[str]]], limit: int | None) -> str:
        """Return a statement that combines the rows from `subtotals` into the result."""
        columns = []
        for index, (type_, _) in enumerate(rows[0]):
            texts = literal(json.dumps([row[index][1] for row in rows]))
            columns.append(f"unnest(json_extract_string({texts}, '$[*]'))::{type_} AS s{index}")
        totals = ", ".join(f"{each.combine}(s{index}) AS t{index}" for index, each in enumerate(self._subtotals))
        limiting = "" if limit is None else f"LIMIT {limit}"
        return f"SELECT {self._record} FROM (SELECT {totals} FROM (SELECT {', '.join(columns)})) {limiting}"


Planner = Callable[[Table], Plan]


def _selects_all(statement: Statement) -> bool:
    match statement.projections:
        case [exp.Star() as star]:
            require_only(star)
            return True
        case [exp.Column() as column]:
            first, *rest = path_of(column)
            return statement.is_alias(first) and rest == [Wildcard.MEMBERS]
    return False


def _name(node: Node) -> str:
    """Return the name of a result column, or "" if it is named by its position."""
    if isinstance(node, exp.Cast | exp.Paren):
        return _name(node.this)
    if isinstance(node, exp.Column | exp.Dot | exp.Bracket) and isinstance(last := path_of(node)[-1], Name):
        return last.text
    return str(node.alias)


def _record(columns: Columns, output: CsvOutput | JsonOutput) -> str:
    if len(columns) > COLUMNS_MAX:
        raise OverMaxColumn(f"The result has more than {COLUMNS_MAX} columns.")
    if isinstance(output, JsonOutput):
        return f"'{{' || concat_ws(',', {', '.join(_json_member(*each) for each in columns)}) || '}}'"
    texts = f"[{', '.join(convert(value, Type.STRING) for _, value in columns)}]"
    return _csv_record(texts, output, keeps_positions=True)


def _json_member(name: str, value: Value) -> str:
    key = json_key(name)
    return f"{key} || coalesce({convert(value, Type.JSON)}::VARCHAR, CASE WHEN NOT {value.is_missing} THEN 'null' END)"


def _whole_csv_record(columns: Columns, output: CsvOutput | JsonOutput) -> str:
    """Return the SQL that serialises a whole CSV record. It uses one list, because each expression costs memory."""
    fields = f"[{', '.join(value.sql for _, value in columns)}]"
    if isinstance(output, CsvOutput):
        return _csv_record(fields, output, keeps_positions=False)
    keys = f"[{', '.join(json_key(name) for name, _ in columns)}]"
    members = f"list_transform({fields}, lambda field, n: {keys}[n] || to_json(field)::VARCHAR)"
    return f"'{{' || list_aggregate({members}, 'string_agg', ',') || '}}'"


def _whole_json_record(output: CsvOutput | JsonOutput) -> str:
    record = (
        "CASE WHEN c0 IS NULL THEN '{}' WHEN starts_with(c0, '{') THEN json(c0) ELSE json_object('_1', json(c0)) END"
    )
    if isinstance(output, JsonOutput):
        return record
    return _csv_record(f"json_extract_string({record}, '$.*')", output, keeps_positions=True)


def _csv_record(texts: str, output: CsvOutput, *, keeps_positions: bool) -> str:
    """With `keeps_positions`, a NULL in the list `texts` becomes an empty field. Otherwise it is left out."""
    dialect, field = output.dialect, "coalesce(field, '')" if keeps_positions else "field"
    if dialect.quote:
        needs_quotes = "" if output.always_quotes else _any_of(dialect.field + dialect.record + dialect.quote + "\r\n")
        escaped = dialect.escape.replace("\\", r"\\") + r"\0"
        arguments = needs_quotes, _any_of(dialect.quote + dialect.escape), escaped, dialect.quote
        field = f"csv_field({field}, {', '.join(map(literal, arguments))})"
    return f"concat_ws({literal(dialect.field)}, list_transform({texts}, lambda field: {field}))"


def _any_of(characters: str) -> str:
    return "[" + "".join(rf"\x{{{ord(each):x}}}" for each in characters) + "]"
