"""Converts the failure of a transaction into errors for the requests that were part of it."""

from __future__ import annotations

import copy
from typing import Any

import apsw

from bleepstore import runtime
from bleepstore.domain.errors import ServiceUnavailable, SlowDown
from bleepstore.metadata.base import OutcomeUnknown
from bleepstore.metadata.sql.execution import Request
from bleepstore.metadata.sql.verify import describe_damage, is_damage
from bleepstore.util.sqlite_files import mark_damaged

Ticket = runtime.Ticket[Request, Any]


class TransactionLost(Exception):
    """The transaction ended without a commit, so none of its changes took effect."""

    def __init__(self, error: Exception) -> None:
        super().__init__(str(error))
        self.error = error


def fail(tickets: list[Ticket], error: Exception) -> None:
    """Fail the queued requests (`tickets`) with `error`.

    Each ticket gets its own copy of the error, because raising one instance in many places mixes up the tracebacks.
    """
    for ticket in tickets:
        ticket.error = copy.copy(error)


def error_of(outcome: object) -> Exception:
    return (
        outcome if isinstance(outcome, Exception) else ServiceUnavailable("SQLite ended the transaction unexpectedly.")
    )


def rejection_for(error: BaseException) -> SlowDown | ServiceUnavailable:
    if isinstance(error, SlowDown | ServiceUnavailable):
        return error
    if isinstance(error, apsw.FullError):
        return SlowDown("The disk is full. Delete something or add space.")
    if is_damage(error):
        return ServiceUnavailable(describe_damage(error))
    return ServiceUnavailable(f"The metadata database cannot be written: {error}")


def record_damage(path: str, error: Exception) -> Exception:
    """If an error means damage, mark the database at `path` and return an error that says so. Else return `error`."""
    if not is_damage(error):
        return error
    mark_damaged(path, error)
    return rejection_for(error)


def outcome_unknown(error: BaseException) -> OutcomeUnknown:
    return OutcomeUnknown(f"The outcome is unknown: {error}")


def fail_as_unknown(done: list[Ticket], rest: list[Ticket], error: Exception) -> list[Ticket]:
    """Fail a group of requests after a commit whose outcome is unknown. Return an empty list, as no tickets remain.

    The requests in `done` were part of the commit, and fail with OutcomeUnknown. Those in `rest` were never executed,
    and are rejected.
    """
    # The affected keys and buckets stay marked as "commit in progress", because `GenerationCounters.end()` is not
    # called. Reads of those keys and buckets therefore bypass the cache in every process (metadata/sql/generations.py).
    fail(done, outcome_unknown(error))
    fail(rest, rejection_for(error))
    return []
