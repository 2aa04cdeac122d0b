"""Converts statements and their parameters to what rqlite carries unharmed, and its rows back."""

from __future__ import annotations

import re
from base64 import b64decode
from collections.abc import Mapping, Sequence
from functools import cache
from typing import Any, Final

from bleepstore.metadata.base import MetadataUnavailable
from bleepstore.metadata.rqlite.client import Query, rows_in

_NAMES: Final = re.compile(r":([a-z_]+)")
_BINARY_PARAMETERS: Final = re.compile(r":(inline|payload)\b")
_BINARY_COLUMNS: Final = re.compile(r"(?<=[ (])(?:data\.)?bytes(?=\s+FROM)")
_LIKE_BYTES: Final = re.compile(r"\s*[xX]'")
_RETURNING: Final = re.compile(r"\sRETURNING [\w, ]+\s*$")


def decode_results(queries: Sequence[Query], found: Sequence[dict[str, Any]]) -> list[list[Any] | Exception]:
    return [_rows_or_error(sql, result) for (sql, _), result in zip(queries, found, strict=True)]


def _rows_or_error(sql: str, result: dict[str, Any]) -> list[Any] | Exception:
    try:
        return decode_rows(sql, rows_in(result))
    except MetadataUnavailable as error:
        return error


def decode_rows(sql: str, found: list[Any]) -> list[Any]:
    if _has_binary_column(sql):  # a binary column is always the last one
        for row in found:
            row[-1] = None if row[-1] is None else b64decode(row[-1])
    return [tuple(row) for row in found]


@cache
def _names(sql: str) -> frozenset[str]:
    return frozenset(_NAMES.findall(sql))


def bind(sql: str, named: Mapping[str, Any]) -> Query:
    """Return a statement with its parameters, ready to send to rqlite. Unused parameters are dropped.

    rqlite would corrupt two kinds of value: `bytes` values, and strings that look like an SQL blob literal (x'…').
    These values are sent hex-encoded, and the statement is rewritten to decode them. The exception is the parameter
    `packed`, which is never empty. It is sent as a blob literal, which takes half the space in the Raft log.
    """
    used, sql = _names(sql), _unhex_parameters(sql)
    sent = {name: value for name, value in named.items() if name in used}
    for name, value in sent.items():
        if isinstance(value, bytes):
            sent[name] = f"x'{value.hex()}'" if name == "packed" else value.hex()
        elif isinstance(value, str) and _LIKE_BYTES.match(value):
            sent[name] = value.encode().hex()
            sql = re.sub(rf":{name}\b", r"CAST(unhex(\g<0>) AS TEXT)", sql)
    return sql, sent


@cache
def without_returning(sql: str) -> str:
    """Remove the RETURNING clause from a statement.

    The clause is unsafe in rqlite: if a statement that has it fails, rqlite may still commit the rest of the
    transaction.
    """
    return _RETURNING.sub("", sql)


@cache
def _unhex_parameters(sql: str) -> str:
    return _BINARY_PARAMETERS.sub(r"unhex(:\1)", sql)


@cache
def _has_binary_column(sql: str) -> bool:
    return _BINARY_COLUMNS.search(sql) is not None
