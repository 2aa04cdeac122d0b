"""Translates expressions. `_NODES` and `_ARGUMENTS` are the allow-lists of syntax nodes and of functions."""

from __future__ import annotations

import re
from collections.abc import Callable, Iterator
from functools import partial
from itertools import count, groupby
from typing import Final, NamedTuple

from sqlglot import exp

from bleepstore.domain import errors
from bleepstore.select.sql import dates, decimals, operators
from bleepstore.select.sql.statement import (
    AGGREGATES,
    TOO_COMPLEX,
    Node,
    Path,
    Statement,
    Wildcard,
    is_missing,
    path_of,
    path_text,
    reject,
    require_only,
)
from bleepstore.select.sql.tables import CsvTable, JsonTable, ParquetTable, Table
from bleepstore.select.sql.values import (
    MISSING,
    NULL,
    NUMERIC,
    TEMPORAL,
    Type,
    Value,
    as_number,
    call,
    common_type,
    convert,
    literal,
    numeric_type,
)

SQL_MAX_CHARS: Final = 4 << 20  # of a translated expression, in which some operands are repeated
NODES_MAX: Final = 300_000  # translated for one clause, with those repetitions
NAMED_COLUMNS_MAX: Final = 5  # in an error message

_COMPARISONS: Final = {exp.EQ: "=", exp.NEQ: "<>", exp.LT: "<", exp.LTE: "<=", exp.GT: ">", exp.GTE: ">="}
_CASTS: Final = {
    "BOOLEAN": Type.BOOL, "INT": Type.INT, "BIGINT": Type.INT, "FLOAT": Type.FLOAT, "DOUBLE": Type.FLOAT,
    "DECIMAL": Type.DECIMAL, "TEXT": Type.STRING, "VARCHAR": Type.STRING, "TIMESTAMP": Type.TIMESTAMP,
}  # fmt: skip
# The number of arguments of each function. None means at least one.
_ARGUMENTS: Final = {
    **dict.fromkeys((*AGGREGATES, "CHAR_LENGTH", "CHARACTER_LENGTH", "LOWER", "UPPER", "TO_TIMESTAMP"), 1),
    "COALESCE": None, "NULLIF": 2, "DATE_ADD": 3, "DATE_DIFF": 3, "TO_STRING": 2, "UTCNOW": 0,
}  # fmt: skip


class Subtotal(NamedTuple):
    """An aggregate over one batch, and the aggregate function that combines its results."""

    sql: str
    combine: str


class Translator:
    """Translates expressions over a record or, with `aggregates`, over the totals t0, t1, … of its `subtotals`."""

    def __init__(self, statement: Statement, table: Table, *, aggregates: bool = False) -> None:
        self._statement, self._table, self._aggregates = statement, table, aggregates
        self.subtotals: list[Subtotal] = []
        self._nodes = count()
        self._columns: list[str] = []  # one for each reference that has been translated

    def value(self, node: Node) -> Value:
        if type(node) not in _NODES:
            reject(node)
        translate, parts = _NODES[type(node)]
        require_only(node, "this", *parts.split())
        start = len(self._columns)
        value = translate(self, node)
        if len(value.sql) > SQL_MAX_CHARS or next(self._nodes) >= NODES_MAX:
            raise errors.UnsupportedSqlStructure(TOO_COMPLEX)
        return value._replace(columns=tuple(dict.fromkeys(self._columns[start:]))[:NAMED_COLUMNS_MAX])

    def holds(self, node: Node, truth: bool = True) -> str:
        """Return a condition, never NULL, for whether an expression has this truth value.

        CASE makes DuckDB evaluate from left to right, so that `a <> '' AND CAST(a AS INT) > 1` cannot fail.
        """
        if isinstance(node, exp.Paren | exp.Not):
            return self.holds(node.this, truth != isinstance(node, exp.Not))
        if not isinstance(node, exp.And | exp.Or):
            return f"({self._as(node, Type.BOOL)} IS {truth})"
        needs_all = isinstance(node, exp.And) == truth
        tests = (f"{'NOT ' if needs_all else ''}{self.holds(each, truth)}" for each in _conditions(node))
        return f"(CASE {' '.join(f'WHEN {test} THEN {not needs_all}' for test in tests)} ELSE {needs_all} END)"

    def _as(self, node: Node, type_: Type) -> str:
        return convert(self.value(node), type_)

    def _constant(self, node: Node) -> Value:
        if isinstance(node, exp.ByteString):
            return Value(convert(Value(literal(node.name), Type.STRING), Type.TIMESTAMP), Type.TIMESTAMP)
        if isinstance(node, exp.Boolean):
            return Value("true" if node.this else "false", Type.BOOL)
        return Value(literal(node.name), Type.STRING) if node.is_string else operators.number(node.name)

    def _reference(self, node: Node) -> Value:
        if is_missing(node):
            return MISSING
        if any(isinstance(step, Wildcard) for step in path_of(node)):
            raise errors.InvalidKeyPath("A wildcard is allowed only in FROM, after IN, or as the whole SELECT list.")
        return self._resolve(node, self._table.resolve)

    def _resolve(self, node: Node, resolve: Callable[[Path], Value]) -> Value:
        if self._aggregates:
            raise errors.UnsupportedSqlStructure(f"{node.sql()} must be inside an aggregate function, like the rest.")
        path = written = path_of(node)
        if len(path) > 1 or isinstance(self._table, JsonTable):
            path = self._statement.without_alias(path)
        self._columns.append(path_text(path or written))
        try:
            return resolve(path)
        except errors.MissingHeaderName:
            # The files of one data set may differ in their columns.
            if isinstance(self._table, ParquetTable) and self._statement.expects_missing(written):
                return MISSING
            raise

    def _logic(self, node: Node) -> Value:
        return Value(
            f"(CASE WHEN {self.holds(node)} THEN true WHEN {self.holds(node, False)} THEN false END)", Type.BOOL
        )

    def _comparison(self, node: Node) -> Value:
        sql = operators.compare(_COMPARISONS[type(node)], self.value(node.this), self.value(node.expression))
        return Value(sql, Type.BOOL)

    def _between(self, node: Node) -> Value:
        value, low, high = (self.value(node.args[part]) for part in ("this", "low", "high"))
        return Value(f"({operators.compare('>=', value, low)} AND {operators.compare('<=', value, high)})", Type.BOOL)

    def _in(self, node: Node) -> Value:
        array = node.args.get("field")
        match node.expressions:
            case [exp.Column() | exp.Dot() | exp.Bracket() as only] if not isinstance(self._table, CsvTable):
                array = None if is_missing(only) else only  # as in MinIO, parentheses around a path change nothing
        if array:
            return self._resolve(array, partial(self._in_array, node.this))
        if not node.expressions:
            reject(node)
        return Value(operators.is_in(self.value(node.this), [self.value(each) for each in node.expressions]), Type.BOOL)

    def _in_array(self, node: Node, path: Path) -> Value:
        value = self.value(node)
        # A value from the record is computed once, and not for each element.
        sought = value._replace(sql="sought", utc=None, text=None) if value.columns else value
        sql = self._table.any_element(
            path, lambda element: operators.is_in(element._replace(columns=(path_text(path),)), [sought])
        )
        return Value(f"list_transform([{value.sql}], lambda sought: {sql})[1]" if value.columns else sql, Type.BOOL)

    def _is(self, node: Node) -> Value:
        if is_missing(node.expression):
            return _predicate(node, self.value(node.this).is_missing)
        if isinstance(node.expression, exp.Boolean):
            return _predicate(node, self.holds(node.this, bool(node.expression.this)))
        if not isinstance(node.expression, exp.Null):
            reject(node)
        return _predicate(node, f"({self.value(node.this).sql} IS NULL)")

    def _like(self, node: Node) -> Value:
        escape = ""
        if isinstance(node, exp.Escape):
            node, escape = node.this, f" ESCAPE {self._as(node.expression, Type.STRING)}"
        if not isinstance(node, exp.Like):
            reject(node)
        text, pattern = self._as(node.this, Type.STRING), self._as(node.expression, Type.STRING)
        return _predicate(node, f"({text} LIKE {pattern}{escape})")

    def _arithmetic(self, node: Node) -> Value:
        return operators.calculate(node.key, self.value(node.this), self.value(node.expression))

    def _negation(self, node: Node) -> Value:
        if isinstance(node.this, exp.Literal) and not node.this.is_string:
            return operators.number(f"-{node.this.name}")
        return operators.calculate("sub", operators.number("0"), self.value(node.this))

    def _concatenation(self, node: Node) -> Value:
        return Value(f"({self._as(node.this, Type.STRING)} || {self._as(node.expression, Type.STRING)})", Type.STRING)

    def _case(self, node: Node) -> Value:
        branches, default = node.args["ifs"], node.args.get("default")
        if not branches:
            reject(node)
        if node.this is None:
            tests = [self.holds(each.this) for each in branches]
        else:
            subject = self.value(node.this)
            tests = [operators.compare("=", subject, self.value(each.this)) for each in branches]
        results = [*(self.value(each.args["true"]) for each in branches), self.value(default) if default else NULL]
        *then, otherwise = operators.unify(results)
        cases = " ".join(f"WHEN {test} THEN {result.sql}" for test, result in zip(tests, then, strict=True))
        return otherwise._replace(sql=f"(CASE {cases} ELSE {otherwise.sql} END)")

    def _cast(self, node: Node) -> Value:
        type_ = _CASTS.get(getattr(node.to.this, "name", ""))
        if type_ is None:
            raise errors.InvalidDataType("CAST supports BOOL, INT, FLOAT, DECIMAL, STRING and TIMESTAMP.")
        value = self.value(node.this)
        scale = _scale(type_, node.to.expressions) if node.to.expressions else None
        if type_ is Type.DECIMAL:
            return decimals.cast(value, scale)._replace(is_missing=value.is_missing)
        return Value(convert(value, type_), type_, value.is_missing)

    def _substring(self, node: Node) -> Value:
        if not node.args.get("start"):
            raise errors.EvaluatorInvalidArguments("SUBSTRING needs a start position.")
        bounds = [self._as(node.args[part], Type.INT) for part in ("start", "length") if node.args.get(part)]
        macro = "substring_for" if len(bounds) == 2 else "substring_from"
        return Value(call(macro, self._as(node.this, Type.STRING), *bounds), Type.STRING)

    def _trim(self, node: Node) -> Value:
        function = {"LEADING": "ltrim", "TRAILING": "rtrim"}.get(node.args.get("position"), "trim")
        characters = self._as(node.expression, Type.STRING) if node.expression else "' '"
        return Value(f"{function}({self._as(node.this, Type.STRING)}, {characters})", Type.STRING)

    def _call(self, node: Node) -> Value:
        name, arguments = node.name.upper(), node.expressions
        if name not in _ARGUMENTS:
            raise errors.UnsupportedFunction(f"S3 Select has no function {name}.")
        expected = _ARGUMENTS[name]
        if len(arguments) != expected and not (expected is None and arguments):
            raise errors.EvaluatorInvalidArguments(f"{name} cannot be called with {len(arguments)} arguments.")
        if name in AGGREGATES:
            return self._aggregate(name, arguments[0])
        if name in ("DATE_ADD", "DATE_DIFF"):
            function = dates.add if name == "DATE_ADD" else dates.difference
            return function(arguments[0].name, self.value(arguments[1]), self.value(arguments[2]))
        if name == "TO_STRING":
            if not arguments[1].is_string:
                raise errors.EvaluatorInvalidArguments("The pattern of TO_STRING must be a string literal.")
            return dates.to_string(self.value(arguments[0]), arguments[1].name)
        if name == "UTCNOW":
            return Value(f"utc_timestamp(epoch_ms({self._statement.now_ms}))", Type.TIMESTAMP)
        return _scalar(name, [self.value(each) for each in arguments])

    def _aggregate(self, name: str, argument: Node) -> Value:
        if not self._aggregates:
            raise errors.UnsupportedSqlStructure(f"{name} is not allowed in WHERE, or in another aggregate function.")
        if name == "COUNT" and isinstance(argument, exp.Star):
            require_only(argument)
            return Value(
                self._total("count(c0)" if isinstance(self._table, JsonTable) else "count(*)", "sum"), Type.INT
            )
        inner = Translator(self._statement, self._table)
        inner._nodes, inner._columns = self._nodes, self._columns
        value = inner.value(argument)
        if name == "COUNT":
            return Value(self._total(f"count({value.sql})", "sum"), Type.INT)
        type_ = numeric_type(value)
        if name in ("MIN", "MAX"):
            type_ = value.type if value.type in TEMPORAL else type_
            return _with_digits_of(value, self._total(f"{name}({convert(value, type_)})", name), type_)
        if name == "AVG" and type_ is Type.NUMBER:
            type_ = Type.FLOAT
        sql, add = as_number(value, type_), {Type.NUMBER: "number_sum", Type.FLOAT: "fsum"}.get(type_, "sum")
        total = self._total(f"{add}({sql})", add)
        if name == "SUM" and type_ in (Type.INT, Type.DECIMAL):
            return decimals.decimal(total, decimals.digits_of(value).scale)._replace(type=type_)
        if name == "SUM":
            return Value(total, type_)
        return Value(f"({total}::DOUBLE / {self._total(f'count({sql})', 'sum')})", Type.FLOAT)

    def _total(self, sql: str, combine: str) -> str:
        self.subtotals.append(Subtotal(sql, combine))
        return f"t{len(self.subtotals) - 1}"


def _conditions(chain: Node) -> Iterator[Node]:
    """Yield the operands of AND or OR. `a = 1 OR a = 2` becomes `a IN (1, 2)`, which needs far less memory."""
    for key, group in groupby(chain.flatten(unnest=False), _lookup_key):
        run = list(group)
        if key and len(run) > 1 and isinstance(chain, exp.Or):
            yield exp.In(
                this=run[0].unnest().this.copy(), expressions=[each.unnest().expression.copy() for each in run]
            )
        else:
            yield from run


def _lookup_key(node: Node) -> tuple[Path, bool] | None:
    """For `field = literal`, return the field and whether the literal is a string."""
    match node.unnest():
        case exp.EQ(this=exp.Column() | exp.Dot() | exp.Bracket() as field, expression=exp.Literal() as constant):
            return path_of(field), constant.is_string
    return None


def _scalar(name: str, values: list[Value]) -> Value:
    first = values[0]
    if name == "COALESCE":
        values = operators.unify(values)
        return values[0]._replace(sql=f"coalesce({', '.join(each.sql for each in values)})")
    if name == "NULLIF":
        # Unlike `=`, this never takes a string for a number.
        is_equal = operators.compare("=", *(values if common_type(values) in NUMERIC else operators.unify(values)))
        return _with_digits_of(first, f"(CASE WHEN {is_equal} THEN NULL ELSE {first.sql} END)", first.type)
    if name == "TO_TIMESTAMP":
        return Value(convert(first, Type.TIMESTAMP), Type.TIMESTAMP)
    if name in ("LOWER", "UPPER"):
        return Value(f"{name}({convert(first, Type.STRING)})", Type.STRING)
    return Value(f"length({convert(first, Type.STRING)})", Type.INT)


def _with_digits_of(value: Value, sql: str, type_: Type) -> Value:
    """Return an expression that has no more digits than `value`."""
    return Value(sql, type_, digits=value.digits if type_ is Type.DECIMAL else None)


def _scale(type_: Type, parameters: list[Node]) -> int:
    found = re.fullmatch("[0-9]+(?:,([0-9]{1,2}))?", ",".join(each.sql() for each in parameters))
    if type_ is not Type.DECIMAL or not found:
        raise errors.InvalidDataType("The only type with parameters is DECIMAL(precision, scale).")
    return min(int(found[1] or 0), decimals.DIGITS_MAX)


def _predicate(node: Node, sql: str) -> Value:
    return Value(f"(NOT {sql})" if node.args.get("negate") else sql, Type.BOOL)


# For each class of node: its translation, and the parts that it may have besides `this`.
_NODES: Final[dict[type, tuple[Callable[[Translator, Node], Value], str]]] = {
    **dict.fromkeys((exp.Literal, exp.Boolean, exp.ByteString), (Translator._constant, "is_string")),
    **dict.fromkeys((exp.And, exp.Or), (Translator._logic, "expression")),
    **dict.fromkeys(_COMPARISONS, (Translator._comparison, "expression")),
    **dict.fromkeys((exp.Add, exp.Sub, exp.Mul, exp.Div, exp.Mod), (Translator._arithmetic, "expression")),
    **dict.fromkeys((exp.Like, exp.Escape), (Translator._like, "expression negate")),
    exp.Null: (lambda *_: NULL, ""),
    exp.Paren: (lambda self, node: self.value(node.this), ""),
    exp.Not: (lambda self, node: Value(f"(NOT {self._as(node.this, Type.BOOL)})", Type.BOOL), ""),
    exp.Column: (Translator._reference, "table db catalog"),
    exp.Dot: (Translator._reference, "expression"),
    exp.Bracket: (Translator._reference, "expressions"),
    exp.Between: (Translator._between, "low high"),
    exp.In: (Translator._in, "expressions field"),
    exp.Is: (Translator._is, "expression negate"),
    exp.Neg: (Translator._negation, ""),
    exp.DPipe: (Translator._concatenation, "expression safe"),
    exp.Case: (Translator._case, "ifs default"),
    exp.Cast: (Translator._cast, "to"),
    exp.Substring: (Translator._substring, "start length"),
    exp.Trim: (Translator._trim, "expression position"),
    exp.Extract: (lambda self, node: dates.extract(node.this.name, self.value(node.expression)), "expression"),
    exp.Anonymous: (Translator._call, "expressions"),
}
