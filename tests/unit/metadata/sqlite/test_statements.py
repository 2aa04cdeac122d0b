"""The engine's SQL statements: their query plans, and constructs that they must not contain."""

from __future__ import annotations

import re
from collections.abc import Iterator
from functools import cache
from pathlib import Path
from types import ModuleType

import apsw
import pytest

from bleepstore.metadata.sql import (
    annotations as annotating,
    buckets,
    changes,
    garbage,
    listing,
    objects,
    scans,
    uploads,
    verify as verifying,
)
from bleepstore.metadata.sql.constraint_errors import rejection_in, s3_error
from bleepstore.metadata.sql.execution import execute
from bleepstore.metadata.sql.listing import successor
from bleepstore.metadata.sql.mutation import COLUMNS, LOG_CHANGE, Mutation
from bleepstore.metadata.sql.schema import MIGRATIONS, REFUSALS
from bleepstore.metadata.sqlite import connections, readers, simple_writes, store as sqlite
from tests.support.cases import for_each
from tests.unit.metadata.sqlite.scenarios import made_store, put

MODULES: tuple[ModuleType, ...] = (
    annotating,
    buckets,
    changes,
    garbage,
    listing,
    objects,
    simple_writes,
    readers,
    scans,
    sqlite,
    uploads,
)
LARGE = (
    "versions",
    "version",
    "inline_data",
    "uploads",
    "upload",
    "parts",
    "part",
    "garbage",
    "condemned",
    "changes",
    "annotations",
    "annotation_payloads",
)
IS_STATEMENT = re.compile(r"\s*(SELECT|INSERT|UPDATE|DELETE|WITH|REPLACE)\b")


def mutations() -> dict[str, Mutation]:
    return {
        f"{module.__name__}.{name}": value
        for module in MODULES
        for name, value in vars(module).items()
        if isinstance(value, Mutation)
    }


@cache
def statements() -> dict[str, str]:
    """Return every statement of the engine, keyed by name."""
    found = {"LOG_CHANGE": LOG_CHANGE}
    for name, mutation in mutations().items():
        texts = [mutation.plan, *(step.sql for step in mutation.steps), mutation.result, mutation.recall]
        found |= {f"{name}[{number}]": text for number, text in enumerate(texts) if text is not None}
    for module in MODULES:
        for name, value in vars(module).items():
            if isinstance(value, str) and IS_STATEMENT.match(value):
                found[f"{module.__name__}.{name}"] = value
    found |= {f"look_up{key}": text for key, text in readers._LOOK_UP.items()}
    return found


@pytest.fixture
def connection(tmp_path: Path) -> Iterator[apsw.Connection]:
    opened = connections.open_writer(made_store(tmp_path).path, "full")
    yield opened
    opened.close()


@pytest.fixture(scope="module")
def planner(tmp_path_factory: pytest.TempPathFactory) -> Iterator[apsw.Connection]:
    """Yield a connection for tests that change nothing."""
    opened = connections.open_writer(made_store(tmp_path_factory.mktemp("plans")).path, "full")
    yield opened
    opened.close()


def test_statement_discovery_finds_the_engines_statements() -> None:
    assert len(mutations()) >= 20
    assert len(statements()) >= 80


@for_each("name", sorted(statements()))
def test_every_statement_finds_its_rows_by_an_index(planner: apsw.Connection, name: str) -> None:
    """I5: no statement scans a whole table."""
    plan = [row[3] for row in planner.execute(f"EXPLAIN QUERY PLAN {statements()[name]}", _Any())]
    for line in plan:
        scanned = re.match(r"SCAN (\w+)(?! VIRTUAL)", line)
        has_limit = "LIMIT" in statements()[name]
        in_order = " USING " in line and has_limit  # reads only the first rows of an index, in order
        assert (
            scanned is None or scanned[1] not in LARGE or in_order or _first_row(line, name) or _by_user(line, name)
        ), plan


@for_each("name", sorted(name for name in statements() if ".listing." in name or ".scans." in name))
def test_listings_take_their_order_from_an_index(planner: apsw.Connection, name: str) -> None:
    plan = [row[3] for row in planner.execute(f"EXPLAIN QUERY PLAN {statements()[name]}", _Any())]
    assert not any("TEMP B-TREE" in line for line in plan), plan


class _Any(dict[str, object]):
    """Binds every parameter to NULL. The engine configures SQLite so that plans do not depend on values."""

    def __missing__(self, key: str) -> None:
        return None


def _by_user(line: str, name: str) -> bool:
    """Return whether the scan finds a user's open uploads, which only a user's limit on bytes needs (decision 0108)."""
    is_checked = "'user_quota'" in statements()[name]
    return is_checked and re.fullmatch(r"SCAN upload USING INDEX uploads_(listed|stale)", line) is not None


def _first_row(line: str, name: str) -> bool:
    """Return whether the scan stops at its first row, as in EXISTS (SELECT 1 FROM changes)."""
    return name in ("bleepstore.metadata.sql.changes.HAS_CONSUMERS", "bleepstore.metadata.sql.changes.TRIM")


@for_each("name", sorted(statements()))
def test_no_statement_uses_sql_that_other_engines_cannot_support(name: str) -> None:
    text = statements()[name].upper()
    assert not re.search(r"\b(LIKE|GLOB|ROLLBACK|RAISE|REPLACE INTO|INSERT OR|UPDATE OR)\b", text)


def test_prepared_statements_are_never_planned_again(connection: apsw.Connection) -> None:
    """A build with STAT4 would plan again for each value bound to a query on a partial index.

    That costs five times as much as a point read.
    """
    connection.execute("BEGIN IMMEDIATE")
    for number in range(20):
        assert execute(connection, put(f"k{number}"), False, 1)
    connection.execute("COMMIT")
    planned = []

    def note(*_: object) -> int:
        planned.append(1)
        return apsw.SQLITE_OK

    # SQLite calls the authorizer whenever it plans a statement, and only then.
    connection.authorizer = note
    for sql in (objects.PUBLISH_BLOB.plan, *readers._LOOK_UP.values()):
        assert sql is not None
        for number in range(10):
            key = f"k{number}"
            values = put(key).params if ":key" in sql else ("bucket", key, "null")[: 3 if "?3" in sql else 2]
            connection.execute(sql, values).fetchall()
            if number == 0:
                assert planned
                planned.clear()
        assert not planned


def test_every_constraint_rejection_is_recognised_and_maps_to_an_s3_error(connection: apsw.Connection) -> None:
    for name in REFUSALS:
        with pytest.raises(apsw.ConstraintError) as caught:
            connection.execute("UPDATE plan SET refusal = ?", (name,))
        assert rejection_in(str(caught.value)) == name
        if name not in ("repeated", "nothing_to_do"):
            assert s3_error(name).status >= 400
    assert rejection_in("UNIQUE constraint failed: versions.bucket_id, versions.key") is None


def test_the_plan_row_has_every_column_that_steps_need() -> None:
    schema = "".join(statement for migration in MIGRATIONS for statement in migration)
    assert all(re.search(rf"\b{column}\b", schema) for column in COLUMNS)
    for mutation in mutations().values():
        assert all(step.needs is None or step.needs in COLUMNS for step in mutation.steps)


def test_each_write_transaction_trims_a_bounded_number_of_changes(tmp_path: Path) -> None:
    store = made_store(tmp_path)
    connection = apsw.Connection(store.path)
    connection.execute(
        "WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < 2500) "
        "INSERT INTO changes SELECT i, 'op', 'publish', 'b', 'k', 'null', 1 FROM n"
    )
    left = []
    store.open()
    for _ in range(4):
        store.lease("any", "me", 1, 1)
        left.append(connection.execute("SELECT count(*) FROM changes").get)
    connection.close()
    store.close()
    assert left == [1_500, 500, 0, 0]


@pytest.mark.parametrize(
    ("prefix", "expected"),
    [("", None), ("a", "b"), ("a/", "a0"), ("\U0010ffff", None), ("a\U0010ffff", "b"), ("\ud7ff", "\ue000"), ("\x7f", "\x80")],
)  # fmt: skip
def test_the_successor_of_a_prefix_sorts_after_every_key_with_that_prefix(prefix: str, expected: str | None) -> None:
    assert successor(prefix) == expected


def test_verify_reports_each_kind_of_inconsistency(tmp_path: Path) -> None:
    store = made_store(tmp_path)
    store.open()
    for key in ("a", "b", "c"):
        request = put(key, b"body")
        store.write(request.mutation, request.params)
    assert store.verify() == []
    connection = apsw.Connection(store.path)
    connection.execute("DELETE FROM inline_data WHERE sequence = (SELECT min(sequence) FROM versions)")
    connection.execute("UPDATE versions SET is_current = 0 WHERE key = 'b'")
    connection.execute("INSERT INTO inline_data VALUES (99999, x'00')")
    connection.execute("INSERT INTO bucket_usage VALUES (99998, 0, 0, 0)")
    connection.close()
    problems = store.verify()
    store.close()
    assert len(problems) == 6
    assert any("usage counters of user" in problem for problem in problems)
    assert any("usage counters of bucket" in problem for problem in problems)
    assert any("which does not exist" in problem for problem in problems)
    assert any("inline bytes of version" in problem for problem in problems)
    assert any("is_current" in problem for problem in problems)
    assert any("belong to no version" in problem for problem in problems)
    assert verifying.PROBLEMS_MAX >= 10
