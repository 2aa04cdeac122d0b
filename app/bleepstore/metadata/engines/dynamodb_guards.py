"""Guard items, which let commits in one bucket run concurrently in DynamoDB (metadata/kv/layout.py: B <number>).

DynamoDB cancels a transaction if another running transaction uses one of its items, even if both only check that item.
Nearly every commit checks the bucket's record. The record therefore has several *guards* (GUARDS): empty items that are
written and deleted together with it and carry the same token. A commit that only needs to check the record checks one
guard instead.

The form of the record's token shows whether the guards may be used:

    <hex>+          Guarded.
    <hex>-<time>    Paused. In a busy bucket some guard is always in use, so a commit that writes the record could never
                    get them all. That commit pauses the guards, and then competes with the others for the record alone.
                    Its success ends the pause. If it gives up, any commit can end the pause after <time>.
    <hex>           Written by a release without guards. The first commit that collides on the record adds them.

A server running such a release changes the record without updating the guards. A commit that relied on a guard
therefore reads the record afterwards, and is not acknowledged if an older server has changed it.

Source: "Transaction conflict handling in DynamoDB", Amazon DynamoDB developer guide.
"""

from __future__ import annotations

import secrets
import time
from typing import Final

from bleepstore.metadata.kv.keyspace import Batch
from bleepstore.metadata.kv.layout import BUCKET
from bleepstore.metadata.kv.usage_delta import SHARDS

GUARDS: Final = tuple(BUCKET + bytes([number]) for number in range(SHARDS))
PAUSE_S: Final = 60


def guarded_token() -> str:
    return f"{secrets.token_hex(7)}+"


def paused_token() -> str:
    return f"{secrets.token_hex(7)}-{int(time.time()) + PAUSE_S}"


def is_guarded(token: int | str | None) -> bool:
    return str(token).endswith("+")


def is_of_earlier_release(token: int | str) -> bool:
    return str(token).isalnum()


def with_guards(batch: Batch) -> Batch:
    """Return the batch adapted for guards.

    A write of the bucket's record also writes all guards. A check of a guarded record becomes a check of one guard.
    """
    if BUCKET in batch.writes:
        return Batch(batch.checks, batch.writes | dict.fromkeys(GUARDS, None if batch.writes[BUCKET] is None else b""))
    if not is_guarded(batch.checks.get(BUCKET)):
        return batch
    # The smallest key that a commit writes is usually a usage counter. Each counter shard maps to a different guard, so
    # commits that share a guard would have conflicted anyway.
    guard = GUARDS[sum(min(batch.writes, default=b"")) % len(GUARDS)]
    return Batch({guard if key == BUCKET else key: token for key, token in batch.checks.items()}, batch.writes)


def next_token(batch: Batch, busy: set[bytes], changed: set[bytes]) -> str | None:
    """Return the token to give the bucket's record after a batch was cancelled, or None to leave the record alone.

    `busy` are the keys that another transaction was using, and `changed` are the keys whose check failed.
    """
    if BUCKET in batch.writes:
        return paused_token() if BUCKET not in busy | changed and not busy.isdisjoint(GUARDS) else None
    if not changed.isdisjoint(GUARDS):
        # This takes effect only if the record itself is unchanged, which means that a restored backup has left the
        # record and its guards inconsistent.
        return guarded_token()
    _, is_paused, until_s = str(batch.checks.get(BUCKET)).partition("-")
    return guarded_token() if BUCKET in busy and not (is_paused and time.time() < int(until_s)) else None
