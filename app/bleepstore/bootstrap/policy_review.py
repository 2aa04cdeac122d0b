"""At each start, binds the policies that earlier releases have stored, and logs those that are affected.

Recovery does this for a store with few buckets and roles. For any other store, the first worker does it while it serves.
"""

from __future__ import annotations

from collections.abc import Callable
from logging import getLogger
from typing import Final

from bleepstore.core.mode import Effect
from bleepstore.core.store import Store
from bleepstore.domain.errors import S3Error
from bleepstore.domain.types import BucketQuery

FEW_MAX: Final = 50  # the most buckets, and the most roles, for which the start waits
NAMED_MAX: Final = 200  # further affected policies are only counted


def review_if_few(store: Store, warn: Callable[[str], object]) -> None:
    if _are_few(store):
        _review(store, warn)


def review_if_many(store: Store) -> None:
    def warn(text: str) -> None:
        getLogger("bleepstore.identities").warning("policy.affected", extra={"reason": text})

    try:
        if not _are_few(store):
            _review(store, warn)
    except S3Error as error:
        warn(f"the stored policies could not be checked: {error}")


def _are_few(store: Store) -> bool:
    metadata = store.metadata
    has_many_buckets = metadata.list_buckets(BucketQuery(None, limit=FEW_MAX)).is_truncated
    return not has_many_buckets and len(metadata.identities("role", "", FEW_MAX + 1)) <= FEW_MAX


def _review(store: Store, warn: Callable[[str], object]) -> None:
    if not (store.metadata.identities("role", "", 1) or store.metadata.configured("policy", "", 1)):
        return
    from bleepstore.core.identities.bindings import review

    try:
        affected = list(review(store.identities(), binds=not store.mode.refusal(Effect.CHANGE)))
    except S3Error as error:  # such as a full disk
        warn(f"the stored policies are not yet bound to the ids of their users and roles: {error}")
        affected = list(review(store.identities(), binds=False))
    for subject, reason in affected[:NAMED_MAX]:
        warn(f"check the policy of {subject}: {reason}")
    if len(affected) > NAMED_MAX:
        warn(f"{len(affected) - NAMED_MAX} more policies are affected")
