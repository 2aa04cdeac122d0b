"""Parses a statement with sqlglot, and splits it into its clauses."""

from __future__ import annotations

import logging
import re
from collections.abc import Iterator
from dataclasses import dataclass, field
from enum import Enum
from functools import cached_property
from itertools import pairwise
from typing import Any, Final, NoReturn

from sqlglot import exp
from sqlglot.errors import ParseError, TokenError
from sqlglot.parser import Parser
from sqlglot.tokens import Token, Tokenizer, TokenType  # type: ignore[attr-defined]  # re-exported implicitly

from bleepstore import runtime
from bleepstore.domain.errors import InvalidKeyPath, ParseUnexpectedToken, UnsupportedSqlStructure

Node = Any  # a node of sqlglot's syntax tree, whose children are untyped

AGGREGATES: Final = frozenset({"AVG", "COUNT", "MAX", "MIN", "SUM"})
PARSER_STEPS_MIN: Final = 20_000
PARSER_STEPS_PER_TOKEN: Final = 5
# DuckDB reserves 30 kB for the simplest condition, and many times that for one about JSON.
CONDITIONS_MAX: Final = 10_000
JSON_CONDITIONS_MAX: Final = 2_000
TOO_COMPLEX: Final = "The SQL expression is too complex."
_SHAPE: Final = "The statement must have the form SELECT ... FROM S3Object [alias] [WHERE ...] [LIMIT number]."
_CURLY_QUOTES: Final = ("\N{LEFT SINGLE QUOTATION MARK}", "\N{LEFT DOUBLE QUOTATION MARK}")
_REFERENCES: Final = (exp.Column, exp.Dot, exp.Bracket)

logging.getLogger("sqlglot").disabled = True  # its warnings would copy statements into the server's log


@dataclass(frozen=True, slots=True)
class Name:
    text: str
    is_exact: bool = False  # a quoted name is case-sensitive

    def matches(self, name: str) -> bool:
        return name == self.text if self.is_exact else name.lower() == self.text.lower()

    @property
    def is_quoted(self) -> bool:
        """Whether the name is in straight or curly quotes, so that the user may have meant a string."""
        return self.is_exact or self.text.startswith(_CURLY_QUOTES)


class Wildcard(Enum):
    ELEMENTS = "[*]"
    MEMBERS = ".*"


Step = Name | int | Wildcard
Path = tuple[Step, ...]


@dataclass(frozen=True)
class Statement:
    projections: tuple[Node, ...]
    path: Path  # what follows S3Object[*]
    aliases: tuple[str, ...]  # the names by which expressions refer to the record
    where: Node | None
    limit: int | None
    now_ms: int = field(default_factory=runtime.now_ms)  # UTCNOW() is the same for all batches

    def is_alias(self, step: Step) -> bool:
        return isinstance(step, Name) and any(map(step.matches, self.aliases))

    def without_alias(self, path: Path) -> Path:
        return path[1:] if self.is_alias(path[0]) else path

    def is_result_name(self, name: Name) -> bool:
        """Return whether AS gives this name to a column that is computed from other names."""
        return any(
            name.matches(each.alias) and not any(name.matches(part.name) for part in each.this.find_all(exp.Identifier))
            for each in self.projections
            if isinstance(each, exp.Alias)
        )

    def expects_missing(self, path: Path) -> bool:
        """Return whether the statement tests this field, or its parent, with IS MISSING, IS NULL or COALESCE."""
        path = self.without_alias(path)
        return any(path[: length + 1] in self._tested for length in range(len(path)))

    @property
    def references(self) -> list[Path]:
        """The distinct paths in the expressions, as they are written."""
        return list(dict.fromkeys(map(path_of, self._reference_nodes())))

    @cached_property
    def _tested(self) -> set[Path]:
        paths = [path_of(node) for node in self._reference_nodes() if _handles_missing(node.parent)]
        # A longer path without the alias does not count, because it may begin with a wrong one.
        return {self.without_alias(path) for path in paths if len(path) == 1 or self.is_alias(path[0])}

    @cached_property
    def lone_references(self) -> set[Path]:
        """The paths that are alone in a comparison or result column. They are unlikely to be misquoted strings."""
        groups: dict[int, set[Path]] = {}
        for root in filter(None, (*self.projections, self.where)):
            for node in self._reference_nodes(root):
                for group in (root, node.find_ancestor(exp.Predicate) or root):
                    groups.setdefault(id(group), set()).add(path_of(node))
        return {paths.pop() for paths in groups.values() if len(paths) == 1}

    def _reference_nodes(self, *roots: Node) -> Iterator[Node]:
        for root in roots or filter(None, (*self.projections, self.where)):
            for node in root.walk(prune=lambda each: isinstance(each, _REFERENCES)):
                if isinstance(node, _REFERENCES) and not is_missing(node):
                    yield node

    @property
    def aggregates(self) -> bool:
        return any(
            call.name.upper() in AGGREGATES for each in self.projections for call in each.find_all(exp.Anonymous)
        )


class _Tokenizer(Tokenizer):
    BYTE_STRINGS = [("`", "`")]  # timestamp literals


class _Parser(Parser):
    """Parses every call without special syntax as `Anonymous`, so that other dialects' signatures do not apply."""

    FUNCTIONS = {}
    NO_PAREN_FUNCTIONS = {}
    FUNCTION_PARSERS = {name: Parser.FUNCTION_PARSERS[name] for name in ("CAST", "EXTRACT", "SUBSTRING", "TRIM")}

    def __init__(self, steps_max: int) -> None:
        super().__init__()
        self._steps_left = steps_max

    def _advance(self, times: int = 1) -> None:
        """Count the steps, because sqlglot backtracks, and needs exponential time for ARRAY[ARRAY[…]]."""
        self._steps_left -= 1
        if self._steps_left < 0:
            raise UnsupportedSqlStructure(TOO_COMPLEX)
        super()._advance(times)


def parse(text: str, conditions_max: int = CONDITIONS_MAX) -> Statement:
    """Raises: ParseUnexpectedToken, UnsupportedSqlStructure, InvalidKeyPath."""
    tokens = _tokenize(text)
    if sum(token.token_type in (TokenType.AND, TokenType.OR, TokenType.WHEN) for token in tokens) > conditions_max:
        raise UnsupportedSqlStructure(
            f"The statement has AND, OR and WHEN more than {conditions_max:,} times. Use IN for a long list of values."
        )
    # sqlglot knows paths only in expressions, so the FROM clause is parsed as one.
    start = _find(tokens, 0, TokenType.FROM)
    stop = _find(tokens, start, TokenType.WHERE, TokenType.LIMIT, TokenType.GROUP_BY, TokenType.ORDER_BY)
    if stop <= start + 1 or tokens[0].token_type != TokenType.SELECT or tokens[start + 1].text.lower() != "s3object":
        raise UnsupportedSqlStructure(_SHAPE)
    select = _parse(tokens[: start + 2] + tokens[stop:], text)
    if not isinstance(select, exp.Select) or not select.expressions:
        raise UnsupportedSqlStructure(_SHAPE)
    require_only(select, "expressions", "from", "from_", "where", "limit")
    source = _parse(tokens[start + 1 : stop], text)
    path = path_of(source.unalias())[1:]
    if path and path[0] is not Wildcard.ELEMENTS:
        raise InvalidKeyPath("A path in the FROM clause must begin with S3Object[*].")
    implicit = path[-1].text if path and isinstance(path[-1], Name) else "_1"
    aliases = (source.alias,) if source.alias else (implicit, "S3Object")
    where = select.args.get("where")
    return Statement(
        tuple(select.expressions), path[1:], aliases, where and where.this, _limit(select.args.get("limit"))
    )


def path_of(node: Node) -> Path:
    """Return the steps of a reference such as `s.a[0]['b']`."""
    match node:
        case exp.Identifier():
            return (Wildcard.MEMBERS if node.name == "*" and not node.quoted else Name(node.name, node.quoted),)
        case exp.Column():
            return tuple(step for part in node.parts for step in path_of(part))
        case exp.Dot():
            return path_of(node.this) + path_of(node.expression)
        case exp.Bracket(expressions=[exp.Star()]):
            return (*path_of(node.this), Wildcard.ELEMENTS)
        case exp.Bracket(expressions=[exp.Literal() as key]):
            return (*path_of(node.this), Name(key.name, is_exact=True) if key.is_string else _whole_number(key))
    return reject(node)


def path_text(path: Path) -> str:
    steps = (
        f".{step.text}" if isinstance(step, Name) else step.value if isinstance(step, Wildcard) else f"[{step}]"
        for step in path
    )
    return "".join(steps).removeprefix(".")


def matches(step: Step, key: str | int) -> bool:
    """Return whether a step selects the member with this name, or the element with this index."""
    if isinstance(key, int):
        return step in (key, Wildcard.ELEMENTS)
    return step.matches(key) if isinstance(step, Name) else step is Wildcard.MEMBERS


def is_missing(node: Node) -> bool:
    """Return whether a node is the keyword MISSING."""
    return isinstance(node, exp.Column) and path_of(node) == (Name(node.name),) and node.name.upper() == "MISSING"


def require_only(node: Node, *supported: str) -> None:
    """Reject a node that has other parts than the supported ones, so that no modifier is silently ignored."""
    for name, part in node.args.items():
        if part and name not in supported:
            reject(part if hasattr(part, "sql") else node)


def reject(node: Node) -> NoReturn:
    raise UnsupportedSqlStructure(f"S3 Select does not support this: {node.sql()}")


def _handles_missing(node: Node) -> bool:
    if isinstance(node, exp.Is):
        return is_missing(node.expression) or isinstance(node.expression, exp.Null)
    return isinstance(node, exp.Anonymous) and node.name.upper() == "COALESCE"


def _tokenize(text: str) -> list[Token]:
    try:
        tokens = _Tokenizer().tokenize(text)
    except TokenError:
        raise ParseUnexpectedToken("The SQL expression has an unclosed quote or comment.") from None
    for previous, token in pairwise(tokens):
        # After a dot, a keyword or an asterisk is a step of a path.
        written = text[token.start : token.end + 1]
        if previous.token_type == TokenType.DOT and (written == "*" or written.isidentifier()):
            token.token_type, token.text = TokenType.VAR, written
    return tokens[:-1] if tokens and tokens[-1].token_type == TokenType.SEMICOLON else tokens


def _find(tokens: list[Token], start: int, *types: TokenType) -> int:
    """Return the index of the next token of these types outside parentheses, or the number of tokens."""
    depth = 0
    for index, token in enumerate(tokens[start:], start):
        depth += (token.token_type == TokenType.L_PAREN) - (token.token_type == TokenType.R_PAREN)
        if depth <= 0 and token.token_type in types:
            return index
    if depth:
        raise ParseUnexpectedToken("The parentheses in the SQL expression are not balanced.")
    return len(tokens)


def _parse(tokens: list[Token], text: str) -> Node:
    try:
        trees = _Parser(PARSER_STEPS_MIN + PARSER_STEPS_PER_TOKEN * len(tokens)).parse(tokens, text)
    except ParseError as error:
        if isinstance(error.__context__, RecursionError):
            raise UnsupportedSqlStructure(TOO_COMPLEX) from None
        place = " at line {line}, column {col}, near {highlight}".format(**error.errors[0]) if error.errors else ""
        raise ParseUnexpectedToken(f"The SQL expression has a syntax error{place}.") from None
    except AttributeError, LookupError, TypeError, ValueError:  # sqlglot stumbles over some mistakes, such as {:}
        raise ParseUnexpectedToken("The SQL expression has a syntax error.") from None
    if len(trees) != 1:
        raise UnsupportedSqlStructure(_SHAPE)
    return trees[0]


def _limit(node: Node | None) -> int | None:
    if node is None:
        return None
    require_only(node, "expression")
    return _whole_number(node.expression)


def _whole_number(node: Node) -> int:
    if not (isinstance(node, exp.Literal) and re.fullmatch("[0-9]{1,18}", node.name)):
        raise UnsupportedSqlStructure("A limit or an index must be a whole number that is not negative.")
    return int(node.name)
