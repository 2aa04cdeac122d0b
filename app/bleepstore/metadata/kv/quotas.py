"""Quotas in a key-value store (layout.py: C, and l in the scope "quotas").

A write under a limit reads all counters that the limit is about (usage.py), and its commit checks those in its own
bucket. That makes the quota of a bucket exact.

A user writes to several buckets, and no commit sees more than one. So a user with a limit has a *claim* in each bucket:
the most that a commit may leave there. A write

1. makes sure that the claim in its bucket is large enough, and lets its commit check that claim;
2. then reads the claim, and after it the counters, in each of the user's other buckets;
3. commits if the limit holds even when all those claims are used up. Otherwise it revokes them, which fails the commits
   that rely on them, and decides by the counters alone.

Of two concurrent writes, at least one sees the other's claim or its result. Claims are a little larger than needed, so
far from the limit most writes neither make nor revoke one. At the limit, writers could revoke each other's claims for
ever: so the oldest claim that still waits for its first commit is left alone. Only this order depends on clocks.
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

HEADROOM_DIVISOR: Final = 256  # a new claim exceeds what is needed by this fraction of the limit
PATIENCE_MS: Final = 5_000  # after that, the writer of a waiting claim is taken for dead
NOT_WAITING: Final = LIMIT_MAX  # later than any time


class Claim(NamedTuple):
    size_bytes: int = 0
    objects: int = 0
    waiting_since_ms: int = NOT_WAITING

    def covers(self, used: Used) -> bool:
        return used.size_bytes <= self.size_bytes and used.objects <= self.objects


class Share(NamedTuple):
    """What a user has in another bucket. `tx` has read the claim, and can revoke it."""

    bucket_id: int
    tx: Transaction
    claim: Claim
    used: Used

    @property
    def at_most(self) -> Used:
        return Used(max(self.claim.size_bytes, self.used.size_bytes), max(self.claim.objects, self.used.objects))


class KeyedQuotas(Counters):
    has_quotas = True

    def bucket_quota(self, bucket: Bucket) -> Quota:
        return Quota(*quotas.limits_of(bucket), *self._used(bucket.id, EVERYBODY).limited)

    def user_quota(self, user_id: str) -> Quota:
        used = total(*(self._used_by(user_id, bucket_id) for bucket_id in self._buckets_of(user_id)))
        return Quota(*self._limits(user_id), *used.limited)

    def limit_user(self, user_id: str, limits: Limits) -> None:
        tx = self._in(layout.QUOTAS)
        tx.put(layout.LIMITS + user_id.encode(), dump(limits))
        self._retried(tx.commit)

    def _limits(self, user_id: str) -> Limits:
        value = self._value(layout.QUOTAS, layout.LIMITS + user_id.encode())
        return NO_LIMITS if value is None else Limits(*load(value))

    def _charge(self, tx: Transaction, row: BucketRow, *tallies: Tally, refuses: bool = True) -> None:
        """Count the changes in the commit. Raises: QuotaExceeded, if one passes a limit and it `refuses`; Conflict."""
        totals: dict[str, Used] = {}
        for tally in tallies:
            for user_id, change in tally.changes.items():
                totals[user_id] = total(totals.get(user_id, NOTHING), change)
        for user_id, change in totals.items():
            if refuses and max(change.limited) > 0 and not self._admits(tx, row.bucket, user_id, change):
                tx.confirm()
                raise quotas.error_for(None if user_id == EVERYBODY else user_id)
        for tally in tallies:
            add_to_counters(tx, tally)

    def _admits(self, tx: Transaction, bucket: Bucket, user_id: str, change: Used) -> bool:
        """Return whether a change passes no limit of the bucket, or of the user. Raises: Conflict."""
        if user_id == EVERYBODY:
            limits = quotas.limits_of(bucket)
            return limits == NO_LIMITS or quotas.admits(limits, read_counters(tx, user_id).limited, change.limited)
        self._register_writer(user_id, bucket.id)
        limits = self._limits(user_id)
        return limits == NO_LIMITS or self._admits_for_user(tx, bucket.id, user_id, limits, change)

    def _admits_for_user(self, tx: Transaction, bucket_id: int, user_id: str, limits: Limits, change: Used) -> bool:
        """Take the three steps that the module describes. Raises: Conflict."""
        here = read_counters(tx, user_id)

        def fits(elsewhere: Iterable[Used]) -> bool:
            return quotas.admits(limits, total(here, *elsewhere).limited, change.limited)

        claim, needed = _claim_in(tx, user_id), total(here, change)
        if not claim.covers(needed):
            if not fits(each.used for each in self._shares(user_id, bucket_id)):
                return False
            self._replace_claim(tx, user_id, _new_claim(needed, limits, self._clock_ms()))
        shares = self._shares(user_id, bucket_id)
        if not fits(each.used for each in shares):
            if claim.waiting_since_ms != NOT_WAITING:
                self._replace_claim(tx, user_id, Claim())  # nobody should wait for a write that is refused
            return False
        if not fits(each.at_most for each in shares):
            self._revoke(user_id, shares, (claim.waiting_since_ms, bucket_id))
            if not fits(self._used(each.bucket_id, user_id) for each in shares):
                raise Conflict  # a claim was used before it could be revoked
        if claim.waiting_since_ms != NOT_WAITING:
            tx.put(_place(user_id), dump(claim._replace(waiting_since_ms=NOT_WAITING)))
        return True

    def _shares(self, user_id: str, except_for: int) -> list[Share]:
        """Return what a user has and has claimed in all buckets but one."""
        shares = []
        for bucket_id in self._buckets_of(user_id):
            if bucket_id != except_for:
                tx = self._in(layout.bucket_scope(bucket_id))
                claim = _claim_in(tx, user_id)  # first: if it is gone, the counters include what it has allowed
                shares.append(Share(bucket_id, tx, claim, self._used_by(user_id, bucket_id)))
        return shares

    def _replace_claim(self, tx: Transaction, user_id: str, claim: Claim) -> NoReturn:
        """Commit a claim in place of the transaction's writes. Raises: Conflict, so that the write begins again."""
        tx.discard_writes()
        tx.put(_place(user_id), dump(claim))
        tx.commit()
        raise Conflict

    def _revoke(self, user_id: str, shares: Sequence[Share], rank: tuple[int, int]) -> None:
        """Revoke claims. `rank` is since when the writer's own waits, and its bucket's id.

        Raises: Conflict, also if another claim has waited for longer.
        """
        for bucket_id, _, claim, _ in shares:
            is_alive = abs(self._clock_ms() - claim.waiting_since_ms) < PATIENCE_MS
            if is_alive and (claim.waiting_since_ms, bucket_id) < rank:
                raise Conflict
        for share in shares:
            if share.claim != Claim():
                share.tx.delete(_place(user_id))
                share.tx.commit()


def _new_claim(needed: Used, limits: Limits, now_ms: int) -> Claim:
    more_bytes, more_objects = ((LIMIT_MAX if each is None else each) // HEADROOM_DIVISOR for each in limits)
    return Claim(needed.size_bytes + more_bytes, needed.objects + more_objects, now_ms)


def _claim_in(tx: Transaction, user_id: str) -> Claim:
    value = tx.get(_place(user_id))
    return Claim() if value is None else Claim(*load(value))


def _place(user_id: str) -> bytes:
    return layout.CLAIM + user_id.encode()
