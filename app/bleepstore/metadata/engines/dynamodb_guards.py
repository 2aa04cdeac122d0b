"""Lets the commits of one bucket run side by side in DynamoDB (metadata/kv/layout.py: B <number>).

DynamoDB cancels a transaction if one of its items is part of another running one, even if both only check it. Nearly every
commit checks the bucket's record. So the record has GUARDS *guards*: empty items that are written and deleted together with
it, and have its token. A commit that only checks the record checks one guard in its place.

The record's token says whether that is allowed:

    <hex>+          guarded
    <hex>-<time>    paused. In a busy bucket some guard is always in use, so a commit that writes the record would never get
                    them all. It pauses the guards, and then competes with the others for the record alone. Its success
                    ends the pause; if it has given up, any commit does after <time>
    <hex>           written by a release without guards. The first commit that meets another one there adds them

A server of such a release changes the record and leaves the guards as they are. So a commit that has relied on a guard reads
the record afterwards, and is not acknowledged if that has happened.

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
    """Return a batch that has the guards where this one has the bucket's record."""
    if BUCKET in batch.writes:
        return Batch(batch.checks, batch.writes | dict.fromkeys(GUARDS, None if batch.writes[BUCKET] is None else b""))
    if not is_guarded(batch.checks.get(BUCKET)):
        return batch
    # The least key that a commit writes is usually a usage counter. Each of its shards leads to another guard, so
    # commits that share a guard would have conflicted anyway.
    guard = GUARDS[sum(min(batch.writes, default=b"")) % len(GUARDS)]
    return Batch({guard if key == BUCKET else key: token for key, token in batch.checks.items()}, batch.writes)


def next_token(batch: Batch, busy: set[bytes], changed: set[bytes]) -> str | None:
    """Return the token that the record should get because a batch was cancelled, or None to leave it alone.

    `busy` are the keys that were part of another transaction, and `changed` those whose check has failed.
    """
    if BUCKET in batch.writes:
        return paused_token() if BUCKET not in busy | changed and not busy.isdisjoint(GUARDS) else None
    if not changed.isdisjoint(GUARDS):
        return guarded_token()  # matters only if the record is unchanged: a backup has torn it from its guards
    _, is_paused, until_s = str(batch.checks.get(BUCKET)).partition("-")
    return guarded_token() if BUCKET in busy and not (is_paused and time.time() < int(until_s)) else None
