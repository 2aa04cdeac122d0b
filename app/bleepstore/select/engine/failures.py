"""Finds the record on which a statement has failed. DuckDB does not tell, and numbering records would cost time."""

# ruff: noqa: S608 - the relation and the statement come from our own templates
from __future__ import annotations

from collections.abc import Callable, Iterator
from contextlib import contextmanager

import duckdb

from bleepstore.select.engine.database import as_s3_error, is_about_a_value
from bleepstore.select.formats.base import BadValue, Session


@contextmanager
def finding_record(session: Session, relation: str, statement_for: Callable[[str], str]) -> Iterator[None]:
    """If a value makes the block fail, bisect the batch, and raise BadValue for the first record that fails."""

    def failure(start: int, stop: int) -> duckdb.Error | None:
        statement = statement_for(f"(FROM {relation} LIMIT {stop - start} OFFSET {start})")
        try:
            session.cursor.execute(f"SELECT max(hash(COLUMNS(*))) FROM ({statement})").fetchall()
        except duckdb.Error as error:
            if not is_about_a_value(error):
                raise
            return error
        return None

    try:
        yield
    except duckdb.Error as error:
        if not is_about_a_value(error):
            raise
        start, stop = 0, session.cursor.execute(f"SELECT count(*) FROM {relation}").fetchall()[0][0]
        while stop - start > 1:
            middle = (start + stop) // 2
            start, stop = (start, middle) if failure(start, middle) else (middle, stop)
        if stop and (found := failure(start, stop)):
            raise BadValue(as_s3_error(found), start) from None
        raise  # no single record is at fault, as when a sum overflows
