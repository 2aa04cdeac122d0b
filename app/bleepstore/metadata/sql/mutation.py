"""Mutations: lists of constant SQL statements, with named parameters, that run as one transaction.

The first statement, the *plan*, finds the affected rows and decides what to do with them. It writes that decision to
the only row of the `plan` table and takes the next sequence number. If a precondition fails, the statement violates one
of that table's named CHECK constraints, which rejects the mutation.

The remaining statements, the *steps*, change the rows that the plan row identifies. A step may depend on one column of
the plan row, and has no effect if that column is NULL. An engine that can read the plan row skips such a step.

No Python code has to run between the statements. Mutations can therefore also run in PostgreSQL, or in an engine that
must send all statements of a transaction at once.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, field
from typing import Any, Final, NamedTuple

from bleepstore.util.frozen import frozen_dataclass

Value = str | int | bytes | None
Params = Mapping[str, Value]
Read = Callable[[str, Params], Sequence[Any]]  # runs a statement, and returns all its rows


class PlanRow(NamedTuple):
    """The single row of the `plan` table, which says what a write transaction will change.

    The transaction's first statement writes this row, and the later statements read it. The fields `target`, `doomed`,
    `superseded` and `promoted` hold the sequence numbers of rows in the `versions` table.
    """

    sequence: int  # the sequence number of this mutation
    bucket_id: int | None
    versioning: str
    version_id: str | None  # the id of the version that is added or removed
    modified_ms: int | None
    target: int | None  # the row to change in place
    doomed: int | None  # the row to delete
    superseded: int | None  # the row that stops being current
    promoted: int | None  # the row that becomes current
    is_marker: int | None
    adds_marker: int | None
    is_counted: int | None  # set if a user's usage may change or the bucket has a quota (quota_steps.py)


COLUMNS: Final = PlanRow._fields


@dataclass(frozen=True, slots=True)
class Step:
    """One of the SQL statements that make the changes of a write transaction (`Mutation`).

    The transaction's first statement decides what to change, and stores that decision in the one-row table `plan`. The
    field `needs` may name a column of that table. If that column is NULL, this step has no effect, so an engine can
    skip it.
    """

    sql: str
    needs: str | None = None
    index: int = field(init=False)  # position of `needs` in the plan row, or -1 if the step always runs

    def __post_init__(self) -> None:
        object.__setattr__(self, "index", -1 if self.needs is None else COLUMNS.index(self.needs))


@frozen_dataclass
class Mutation:
    """The SQL statements of one atomic change to the database.

    kind     The mutation's name in the change log. Empty if it does not change the store's content.
    plan     An optional first statement, which decides what to change and stores that decision in the `plan` table.
    steps    The statements that make the changes.
    result   A query that runs last, in the same transaction, and produces the result.
    recall   A query that produces the result instead of `result` if an earlier attempt has already committed the
             mutation, or if the mutation has nothing to do.
    grows    True if the mutation needs disk space. It is then rejected while the disk is almost full.
    frees    True if the commit must be on disk before it is acknowledged, regardless of the `synchronous` setting.
             This is needed before blobs are deleted, and before a storage location is marked as owned by this store.

    A mutation with a `kind` invalidates cached reads. It is also written to the change log, unless `is_logged` is false.
    """

    kind: str
    plan: str | None
    steps: Sequence[Step] = ()
    result: str | None = None
    recall: str | None = None
    grows: bool = False
    frees: bool = False
    is_logged: bool = True


class Outcome(NamedTuple):
    """The result of a mutation.

    The field `rejection` has one of these values:

    None              The mutation was applied.
    "repeated"        An earlier attempt had already applied the mutation.
    "nothing_to_do"   The mutation made no change for another reason.
    """

    found: PlanRow | None
    rows: Sequence[Sequence[Any]]
    rejection: str | None = None


def unplanned(*steps: str, result: str | None = None, grows: bool = False, frees: bool = False) -> Mutation:
    """Return a mutation that has no plan and is not in the change log. Each of its `steps` always runs."""
    return Mutation("", None, tuple(map(Step, steps)), result=result, grows=grows, frees=frees)


def plan(found: str, rejection: str, **columns: str) -> str:
    """Build the SQL statement that decides what a mutation will do, and writes that decision to the `plan` table.

    The parameter `found` is a SELECT that returns one row. The other arguments are SQL expressions over that row. The
    expression `rejection` evaluates to the reason for rejecting the mutation, or to NULL. Each keyword argument
    computes the column of the `plan` table that has the same name.
    """
    unknown = set(columns) - set(COLUMNS)
    assert not unknown, unknown
    sets = [f"{name} = {columns.get(name, 'NULL')}" for name in COLUMNS if name != "sequence"]
    text = (
        f"UPDATE plan SET sequence = plan.sequence + 1, refusal = {rejection}, {', '.join(sets)} "  # noqa: S608 - constants
        f"FROM ({found}) AS found RETURNING {', '.join(COLUMNS)}"
    )
    return " ".join(text.split())  # a shorter string is faster to look up in the statement cache


# The start of the FROM clause in every plan statement that looks up a bucket by name. It yields exactly one row, whose
# columns are NULL if the bucket does not exist.
BUCKET: Final = "(SELECT 1) AS one LEFT JOIN buckets AS bucket ON bucket.name = :bucket"

LOG_CHANGE: Final = """
INSERT INTO changes (sequence, op_id, kind, bucket, key, version_id, committed_ms)
SELECT sequence, :op_id, :kind, :bucket, :key, COALESCE(version_id, ''), :committed_ms FROM plan
"""
