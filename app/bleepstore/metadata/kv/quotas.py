"""Enforcement of bucket quotas and user quotas in the key-value engines.

A write that is subject to a limit reads all the usage counters that the limit applies to (usage.py). Its commit fails
if the counters in its own bucket have changed since it read them. That makes bucket quotas exact.

User quotas are harder, because a user can write to several buckets but a commit covers only one. Before it commits, a
write therefore reserves part of the user's quota for its bucket. This reservation is called a *claim*, and it sets how
much the user may store in that bucket. If two writes run concurrently, at least one of them sees the other, either as a
claim or in the counters. The comments in `_admits_for_user` explain the steps.

Claims are slightly larger than needed, so most writes that are far from the limit can reuse an existing claim. Near the
limit, a write may have to revoke the user's claims in other buckets.

Unfinished uploads have no counter. A check reads them (upload_usage.py) after the counters and the claim, and adds the
bytes that they reserve. Only two kinds of commit can raise those bytes, and both make the check's commit fail: one that
removes the version that an upload would replace changes the counters, and one that adds a part rewrites the claim. For
this purpose alone, the bucket has a claim of its own, under the user id EVERYBODY.

Claims are stored under the key prefix `C`, and users' limits under the prefix `l` (see layout.py).
"""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from typing import Final, NamedTuple, NoReturn

from bleepstore.domain import quotas
from bleepstore.domain.quotas import LIMIT_MAX, NO_LIMITS, Growth, Limits, Quota
from bleepstore.domain.types import Bucket, Upload
from bleepstore.metadata.kv import layout
from bleepstore.metadata.kv.keyspace import Conflict, Transaction
from bleepstore.metadata.kv.rows import BucketRow, dump, load
from bleepstore.metadata.kv.usage import Counters, add_to_counters, claim_key, read_counters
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

    `used` includes the reserved bytes. Unless `is_exact` is set, it may be too high.
    """

    bucket_id: int
    tx: Transaction
    claim: Claim
    used: Used
    is_exact: bool

    @property
    def at_most(self) -> Used:
        return Used(max(self.claim.size_bytes, self.used.size_bytes), max(self.claim.objects, self.used.objects))


class KeyedQuotas(Counters):
    def bucket_quota(self, bucket: Bucket) -> Quota:
        return self._retried(lambda: self._quota([bucket.id], EVERYBODY, quotas.limits_of(bucket)))

    def user_quota(self, user_id: str) -> Quota:
        return self._retried(lambda: self._quota(self._buckets_of(user_id), user_id, self.user_limits(user_id)))

    def user_limits(self, user_id: str) -> Limits:
        return _limits_of(self._in(layout.QUOTAS), user_id)

    def quota_after(self, growth: Growth, user_id: str | None) -> Quota:
        return self._retried(lambda: self._quota_after(growth, user_id or EVERYBODY))

    def _quota_after(self, growth: Growth, user_id: str) -> Quota:
        if user_id == EVERYBODY:
            return self._quota([growth.bucket.id], user_id, quotas.limits_of(growth.bucket), growth)
        return self._quota({growth.bucket.id, *self._buckets_of(user_id)}, user_id, self.user_limits(user_id), growth)

    def _quota(self, bucket_ids: Iterable[int], user_id: str, limits: Limits, growth: Growth | None = None) -> Quota:
        used, count, reserved_bytes = NOTHING, 0, 0
        for id_ in bucket_ids:
            used = total(used, self._used(id_, user_id) if user_id == EVERYBODY else self._used_by(user_id, id_))
            uploads = [] if limits.max_bytes is None else self._open_uploads(id_, user_id)
            if uploads and self._live_bucket(id_) is not None:
                count += len(uploads)
                reserved_bytes += self._reserved(id_, user_id, uploads, growth)
        return Quota(*limits, *used.limited, count, reserved_bytes)

    def limit_user(self, user_id: str, limits: Limits) -> None:
        tx = self._in(layout.QUOTAS)
        tx.put(limits_key(user_id), dump(limits))
        self._retried(tx.commit)

    def _charge(
        self,
        tx: Transaction,
        row: BucketRow,
        *tallies: Tally,
        enforces: bool = True,
        completes: bool = False,
        own_upload: str = "",
    ) -> None:
        """Update the usage counters in `tx`. If `enforces` is set, first check that the quotas allow the change.

        The check counts no unfinished upload if the change `completes` one, and otherwise all but `own_upload`.

        Raises: QuotaExceeded, Conflict.
        """
        totals: dict[str, Used] = {}
        for tally in tallies:
            for user_id, change in tally.changes.items():
                totals[user_id] = total(totals.get(user_id, NOTHING), change)
        for user_id, change in totals.items() if enforces else ():
            if max(change.limited) <= 0 or (limits := self._limits_in(tx, row.bucket, user_id)) == NO_LIMITS:
                continue
            counts_uploads = limits.max_bytes is not None and change.size_bytes > 0 and not completes
            if not self._admits(tx, row.bucket.id, user_id, limits, change, own_upload if counts_uploads else None):
                _reject(tx, user_id)
        for tally in tallies:
            add_to_counters(tx, tally)

    def _reserve_part(self, tx: Transaction, upload: Upload, growth: Growth) -> None:
        """Check that the quotas allow an upload to grow, and guard that against concurrent writes.

        Raises: QuotaExceeded, Conflict.
        """
        writer = quotas.counted(upload.writer, upload.owner_id)
        for user_id in (EVERYBODY,) if writer is None else (EVERYBODY, writer):
            limits = self._limits_in(tx, growth.bucket, user_id)
            if limits.max_bytes is not None and growth.size_bytes > 0:
                if not self._admits_part(tx, user_id, limits, growth):
                    _reject(tx, user_id)
                tx.put(claim_key(user_id), dump(_claim_in(tx, user_id)))

    def _limits_in(self, tx: Transaction, bucket: Bucket, user_id: str) -> Limits:
        """Return the limits of a user who is about to write to a bucket, or the bucket's own for EVERYBODY."""
        if user_id == EVERYBODY:
            return quotas.limits_of(bucket)
        self._register_writer(user_id, bucket.id)
        return _limits_of(tx.beside(layout.QUOTAS), user_id)

    def _admits(
        self, tx: Transaction, bucket_id: int, user_id: str, limits: Limits, change: Used, but: str | None
    ) -> bool:
        """Return whether a user's quota, or the bucket's for EVERYBODY, allows a change in usage.

        The unfinished uploads count, except for the one with the id `but`. None counts if `but` is None.

        Raises: Conflict if the write must be retried.
        """
        if user_id != EVERYBODY:
            tx.require_own_commit()  # claims take several commits, and reads in other buckets
        here, uploads = read_counters(tx, user_id), []
        if but is not None:
            tx.get(claim_key(user_id))
            found = tx.once(f"uploads of {user_id}", lambda: self._open_uploads(bucket_id, user_id))
            uploads = [(upload, size_bytes) for upload, size_bytes in found if upload.upload_id != but]
        if user_id == EVERYBODY:
            at_most = total(here, Used(sum(size_bytes for _, size_bytes in uploads)))
            if quotas.admits(limits, at_most.limited, change.limited):
                return True
            tx.require_own_commit()  # earlier members of a group may have changed what the uploads would replace
        here = total(here, Used(self._reserved(bucket_id, user_id, uploads)))
        if user_id == EVERYBODY:
            return quotas.admits(limits, here.limited, change.limited)
        return self._admits_for_user(tx, bucket_id, user_id, limits, here, change, counts_uploads=but is not None)

    def _admits_part(self, tx: Transaction, user_id: str, limits: Limits, growth: Growth) -> bool:
        bucket_id, here = growth.bucket.id, read_counters(tx, user_id)
        tx.get(claim_key(user_id))
        reserved_bytes = self._reserved(bucket_id, user_id, self._open_uploads(bucket_id, user_id), growth)
        if user_id == EVERYBODY:
            return quotas.admits_parts(Quota(*limits, *here.limited, reserved_bytes=reserved_bytes))
        if not reserved_bytes:  # the usage in this bucket stays as it is, so the part needs no claim
            return quotas.admits_parts(self._quota_after(growth, user_id))
        return self._admits_for_user(tx, bucket_id, user_id, limits, here, Used(reserved_bytes), counts_uploads=True)

    def _admits_for_user(
        self,
        tx: Transaction,
        bucket_id: int,
        user_id: str,
        limits: Limits,
        here: Used,
        change: Used,
        *,
        counts_uploads: bool,
    ) -> bool:
        """Return whether a user's quota, which spans all their buckets, allows a change to their usage `here`.

        Raises: Conflict if the write must be retried.
        """

        def fits(elsewhere: Iterable[Used]) -> bool:
            return quotas.admits(limits, total(here, *elsewhere).limited, change.limited)

        def read_others() -> list[OtherBucket] | None:
            """Return the other buckets, or None if the change does not fit beside them."""
            ids = (id_ for id_ in self._buckets_of(user_id) if id_ != bucket_id)
            others = [self._other_bucket(user_id, id_, counts_uploads) for id_ in ids]
            if fits(each.used for each in others):
                return others
            if not all(each.is_exact for each in others):
                raise Conflict
            return None

        # Ensure that the claim in this bucket is large enough. The commit will fail if that claim changes.
        claim, needed = _claim_in(tx, user_id), total(here, change)
        if not claim.covers(needed):
            if read_others() is None:
                return False
            self._replace_claim(tx, user_id, _new_claim(needed, limits, self._clock_ms()))
        if (others := read_others()) is None:
            if claim.waiting_since_ms != NOT_WAITING:
                # Withdraw the claim, so that other writers do not wait for this rejected write.
                self._replace_claim(tx, user_id, Claim())
            return False
        # The write can commit at once if it would fit even with the other buckets filled up to their claims. Otherwise,
        # revoke those claims so that writes in progress there cannot commit, and check the limit against the usage
        # alone.
        if not fits(each.at_most for each in others):
            self._revoke(user_id, others, (claim.waiting_since_ms, bucket_id))
            if not fits(self._taken(user_id, each.bucket_id, counts_uploads)[0] for each in others):
                raise Conflict  # a claim was used before it could be revoked
        if claim.waiting_since_ms != NOT_WAITING:
            tx.put(claim_key(user_id), dump(claim._replace(waiting_since_ms=NOT_WAITING)))
        return True

    def _other_bucket(self, user_id: str, bucket_id: int, counts_uploads: bool) -> OtherBucket:
        tx = self._in(layout.bucket_scope(bucket_id))
        # Read the claim before the usage. If the claim is gone, the usage includes every write that it allowed.
        claim = _claim_in(tx, user_id)
        return OtherBucket(bucket_id, tx, claim, *self._taken(user_id, bucket_id, counts_uploads))

    def _taken(self, user_id: str, bucket_id: int, counts_uploads: bool) -> tuple[Used, bool]:
        """Return an upper bound of a user's usage in another bucket, with the reserved bytes, and whether it is exact."""
        before = self._used_by(user_id, bucket_id)
        if not counts_uploads:
            return before, True
        # Meanwhile, completing an upload turns reserved bytes into counted ones, and a delete can do the opposite.
        reserved_bytes = self._reserved(bucket_id, user_id, self._open_uploads(bucket_id, user_id))
        after = self._used(bucket_id, user_id)
        used = after._replace(size_bytes=max(before.size_bytes, after.size_bytes) + reserved_bytes)
        return used, before.size_bytes == after.size_bytes or not reserved_bytes

    def _replace_claim(self, tx: Transaction, user_id: str, claim: Claim) -> NoReturn:
        """Change how much of the user's quota is reserved for this bucket, and raise Conflict to retry the write.

        The pending writes in `tx` are discarded, and only the new reservation (`claim`) is committed. The retried write
        then sees that reservation.
        """
        tx.discard_writes()
        tx.put(claim_key(user_id), dump(claim))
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
        for bucket_id, _, claim, *_ in others:
            is_alive = abs(self._clock_ms() - claim.waiting_since_ms) < CLAIM_TIMEOUT_MS
            if is_alive and (claim.waiting_since_ms, bucket_id) < rank:
                raise Conflict
        for other in others:
            if other.claim != Claim():
                other.tx.delete(claim_key(user_id))
                other.tx.commit()


def limits_key(user_id: str) -> bytes:
    return layout.LIMITS + user_id.encode()


def _reject(tx: Transaction, user_id: str) -> NoReturn:
    tx.confirm()
    raise quotas.error_for(None if user_id == EVERYBODY else user_id)


def _limits_of(tx: Transaction, user_id: str) -> Limits:
    value = tx.get(limits_key(user_id))
    return NO_LIMITS if value is None else Limits(*load(value))


def _new_claim(needed: Used, limits: Limits, now_ms: int) -> Claim:
    more_bytes, more_objects = ((LIMIT_MAX if each is None else each) // HEADROOM_DIVISOR for each in limits)
    return Claim(needed.size_bytes + more_bytes, needed.objects + more_objects, now_ms)


def _claim_in(tx: Transaction, user_id: str) -> Claim:
    value = tx.get(claim_key(user_id))
    return Claim() if value is None else Claim(*load(value))
