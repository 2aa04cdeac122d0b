"""Enforcement of bucket quotas and user quotas in the key-value engines.

A write that is subject to a limit reads all the usage counters that the limit applies to (usage.py). Its commit fails
if the counters in its own bucket have changed since it read them. That makes bucket quotas exact.

User quotas are harder, because a user can write to several buckets but a commit covers only one. Before it commits, a
write therefore reserves part of the user's quota for its bucket. This reservation is called a *claim*, and it sets how
much the user may store in that bucket. If two writes run concurrently, at least one of them sees the other, either as a
claim or in the counters. The comments in `_admits_for_user` explain the steps.

Claims are slightly larger than needed, so most writes that are far from the limit can reuse an existing claim. Near the
limit, a write may have to revoke the user's claims in other buckets.

Claims are stored under the key prefix `C`, and users' limits under the prefix `l` (see layout.py).
"""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from typing import Final, NamedTuple, NoReturn

from bleepstore.domain import quotas
from bleepstore.domain.quotas import LIMIT_MAX, NO_LIMITS, Limits, Quota
from bleepstore.domain.types import Bucket
from bleepstore.metadata.kv import layout
from bleepstore.metadata.kv.keyspace import Conflict, Transaction
from bleepstore.metadata.kv.rows import BucketRow, dump, load
from bleepstore.metadata.kv.usage import Counters, add_to_counters, read_counters
from bleepstore.metadata.kv.usage_delta import EVERYBODY, NOTHING, Tally, Used, total

HEADROOM_DIVISOR: Final = 256  # a new claim includes headroom of limit / HEADROOM_DIVISOR
CLAIM_TIMEOUT_MS: Final = 5_000  # if a claim waits this long for its first commit, its writer is presumed dead
NOT_WAITING: Final = LIMIT_MAX  # `waiting_since_ms` of a claim that is not waiting; later than any real time


class Claim(NamedTuple):
    size_bytes: int = 0
    objects: int = 0
    waiting_since_ms: int = NOT_WAITING

    def covers(self, used: Used) -> bool:
        return used.size_bytes <= self.size_bytes and used.objects <= self.objects


class OtherBucket(NamedTuple):
    """A user's quota claim and usage in a bucket other than the one being written to.

    A claim is the part of the user's quota that is reserved for one bucket. The field `tx` is the transaction that read
    the claim. If the claim has to be revoked, the same transaction deletes it.
    """

    bucket_id: int
    tx: Transaction
    claim: Claim
    used: Used

    @property
    def at_most(self) -> Used:
        return Used(max(self.claim.size_bytes, self.used.size_bytes), max(self.claim.objects, self.used.objects))


class KeyedQuotas(Counters):
    def bucket_quota(self, bucket: Bucket) -> Quota:
        return Quota(*quotas.limits_of(bucket), *self._used(bucket.id, EVERYBODY).limited)

    def user_quota(self, user_id: str) -> Quota:
        used = total(*(self._used_by(user_id, bucket_id) for bucket_id in self._buckets_of(user_id)))
        return Quota(*_limits_of(self._in(layout.QUOTAS), user_id), *used.limited)

    def limit_user(self, user_id: str, limits: Limits) -> None:
        tx = self._in(layout.QUOTAS)
        tx.put(limits_key(user_id), dump(limits))
        self._retried(tx.commit)

    def _charge(self, tx: Transaction, row: BucketRow, *tallies: Tally, enforces: bool = True) -> None:
        """Update the usage counters in `tx`. If `enforces` is set, first check that the quotas allow the change.

        Raises: QuotaExceeded, Conflict.
        """
        totals: dict[str, Used] = {}
        for tally in tallies:
            for user_id, change in tally.changes.items():
                totals[user_id] = total(totals.get(user_id, NOTHING), change)
        for user_id, change in totals.items():
            if enforces and max(change.limited) > 0 and not self._admits(tx, row.bucket, user_id, change):
                tx.confirm()
                raise quotas.error_for(None if user_id == EVERYBODY else user_id)
        for tally in tallies:
            add_to_counters(tx, tally)

    def _admits(self, tx: Transaction, bucket: Bucket, user_id: str, change: Used) -> bool:
        """Return whether a quota allows a change in usage.

        This checks the bucket's quota if `user_id` is EVERYBODY, and otherwise the user's quota.
        Raises: Conflict if the write must be retried.
        """
        if user_id == EVERYBODY:
            limits = quotas.limits_of(bucket)
            return limits == NO_LIMITS or quotas.admits(limits, read_counters(tx, user_id).limited, change.limited)
        self._register_writer(user_id, bucket.id)
        limits = _limits_of(tx.beside(layout.QUOTAS), user_id)
        return limits == NO_LIMITS or self._admits_for_user(tx, bucket.id, user_id, limits, change)

    def _admits_for_user(self, tx: Transaction, bucket_id: int, user_id: str, limits: Limits, change: Used) -> bool:
        """Return whether a user's quota, which spans all their buckets, allows a change in usage.

        Raises: Conflict if the write must be retried.
        """
        tx.require_own_commit()  # claims take several commits, and reads in other buckets
        here = read_counters(tx, user_id)

        def fits(elsewhere: Iterable[Used]) -> bool:
            return quotas.admits(limits, total(here, *elsewhere).limited, change.limited)

        # Ensure that the claim in this bucket is large enough. The commit will fail if that claim changes.
        claim, needed = _claim_in(tx, user_id), total(here, change)
        if not claim.covers(needed):
            if not fits(each.used for each in self._other_buckets(user_id, bucket_id)):
                return False
            self._replace_claim(tx, user_id, _new_claim(needed, limits, self._clock_ms()))
        others = self._other_buckets(user_id, bucket_id)
        if not fits(each.used for each in others):
            if claim.waiting_since_ms != NOT_WAITING:
                # Withdraw the claim, so that other writers do not wait for this rejected write.
                self._replace_claim(tx, user_id, Claim())
            return False
        # The write can commit at once if it would fit even with the other buckets filled up to their claims. Otherwise,
        # revoke those claims so that writes in progress there cannot commit, and check the limit against the counters
        # alone.
        if not fits(each.at_most for each in others):
            self._revoke(user_id, others, (claim.waiting_since_ms, bucket_id))
            if not fits(self._used(each.bucket_id, user_id) for each in others):
                raise Conflict  # a claim was used before it could be revoked
        if claim.waiting_since_ms != NOT_WAITING:
            tx.put(_claim_key(user_id), dump(claim._replace(waiting_since_ms=NOT_WAITING)))
        return True

    def _other_buckets(self, user_id: str, except_for: int) -> list[OtherBucket]:
        """Return a user's usage and reserved quota (claim) in each bucket they have written to, except `except_for`."""
        others = []
        for bucket_id in self._buckets_of(user_id):
            if bucket_id != except_for:
                tx = self._in(layout.bucket_scope(bucket_id))
                # Read the claim before the counters. If the claim is gone, the counters include every write that it
                # allowed.
                claim = _claim_in(tx, user_id)
                others.append(OtherBucket(bucket_id, tx, claim, self._used_by(user_id, bucket_id)))
        return others

    def _replace_claim(self, tx: Transaction, user_id: str, claim: Claim) -> NoReturn:
        """Change how much of the user's quota is reserved for this bucket, and raise Conflict to retry the write.

        The pending writes in `tx` are discarded, and only the new reservation (`claim`) is committed. The retried write
        then sees that reservation.
        """
        tx.discard_writes()
        tx.put(_claim_key(user_id), dump(claim))
        tx.commit()
        raise Conflict

    def _revoke(self, user_id: str, others: Sequence[OtherBucket], rank: tuple[int, int]) -> None:
        """Revoke a user's quota claims (reservations) in other buckets.

        Concurrent writers could revoke each other's claims forever, so the writer that has waited longest has priority.
        `rank` is (`waiting_since_ms`, bucket id) for the caller's own claim, and the lowest rank wins.

        Raises: Conflict if another claim has priority, or has changed since it was read.
        """
        # A claim is waiting from its creation until the first write commits under it. Choosing the oldest waiting claim
        # is the only part of quota enforcement that depends on clocks.
        for bucket_id, _, claim, _ in others:
            is_alive = abs(self._clock_ms() - claim.waiting_since_ms) < CLAIM_TIMEOUT_MS
            if is_alive and (claim.waiting_since_ms, bucket_id) < rank:
                raise Conflict
        for other in others:
            if other.claim != Claim():
                other.tx.delete(_claim_key(user_id))
                other.tx.commit()


def limits_key(user_id: str) -> bytes:
    return layout.LIMITS + user_id.encode()


def _limits_of(tx: Transaction, user_id: str) -> Limits:
    value = tx.get(limits_key(user_id))
    return NO_LIMITS if value is None else Limits(*load(value))


def _new_claim(needed: Used, limits: Limits, now_ms: int) -> Claim:
    more_bytes, more_objects = ((LIMIT_MAX if each is None else each) // HEADROOM_DIVISOR for each in limits)
    return Claim(needed.size_bytes + more_bytes, needed.objects + more_objects, now_ms)


def _claim_in(tx: Transaction, user_id: str) -> Claim:
    value = tx.get(_claim_key(user_id))
    return Claim() if value is None else Claim(*load(value))


def _claim_key(user_id: str) -> bytes:
    return layout.CLAIM + user_id.encode()
