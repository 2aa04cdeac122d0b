"""Guard items, which let commits in one bucket run concurrently in DynamoDB.

DynamoDB cancels a transaction if another running transaction uses one of its items, even if both only check that item.
Nearly every commit checks that the bucket's record is unchanged, so concurrent commits would keep cancelling each
other.

To avoid this, a commit checks one of several *guards* instead of the record. A guard is an item that holds only a copy
of the record's *token*, a random string that changes whenever the record is written. The guards are written and deleted
together with the record, so an unchanged guard implies an unchanged record. GUARDS lists the guards' keys (the rows
"B <number>" in metadata/kv/layout.py).

The format of the record's token shows whether the guards may be used:

    <hex>+          The guards are enabled.
    <hex>-<time>    The guards are paused, so commits check the record itself.
    <hex>           An earlier release wrote the record without guards. They are added the first time that two
                    commits compete for the record.

To change the record, a writer must also write all the guards. In a busy bucket that would keep failing, because some
other commit is always using one of them. The writer therefore pauses the guards first, and then competes with other
commits only for the record. The pause ends when the writer succeeds. If the writer gives up, any commit can end the
pause after <time>.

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


def with_guards(batch: Batch) -> Batch:
    """Return the batch, rewritten so that concurrent commits do not all conflict on the bucket's record.

    The record has several guards, which are items that hold a copy of its version token. A batch that writes the record
    is extended to write all the guards. A batch that only checks the record checks one guard instead, provided that the
    guards are enabled.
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
    """Decide whether to pause or enable a bucket's guards after DynamoDB has cancelled `batch`.

    While the guards are enabled, a commit avoids conflicts by checking a guard item instead of the bucket's record. The
    guards are paused or enabled by storing a new token in that record. Return the token to store, or None to change
    nothing.

    `busy` contains the batch's keys that another transaction was using. `changed` contains the keys whose check failed.
    """
    if BUCKET in batch.writes:
        return paused_token() if BUCKET not in busy | changed and not busy.isdisjoint(GUARDS) else None
    if not changed.isdisjoint(GUARDS):
        # A guard's check failed. If the record itself is unchanged, a restored backup has left the two inconsistent,
        # and this token repairs them. Otherwise the caller ignores the token.
        return guarded_token()
    _, is_paused, until_s = str(batch.checks.get(BUCKET)).partition("-")
    return guarded_token() if BUCKET in busy and not (is_paused and time.time() < int(until_s)) else None
