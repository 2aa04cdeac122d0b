"""Keeps a process's expiring leases with as few commits as possible (decision 0092).

A lease is renewed only when little of it is left. With SQLite and rqlite, that commit also renews the process's other
leases, saves the store's clock and advances the progress counter, so that these need no commits of their own.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass
from typing import TYPE_CHECKING, Any, Final, NamedTuple

from bleepstore.metadata.base import MetadataStore
from bleepstore.metadata.features.upkeep import Proposal, Renewal
from bleepstore.metadata.features.upkeep_engines import upkeep_tables
from bleepstore.observe.singleflight import SingleFlight

if TYPE_CHECKING:
    from bleepstore.core.clock.ticks import Ticks


SHARED_FOR_S: Final = 1.0
# These are shares of a lease's time to live.
MOMENT: Final = 1 / 40  # how early a renewal may be, and how long a task waits for another task or process
SILENCE_MAX: Final = 2 / 3  # a task that has not asked for this long is stuck, so its lease must be allowed to expire


class Answer(NamedTuple):
    """Whether the process holds a lease, and when to ask again at the latest."""

    is_held: bool
    again_s: float = float("inf")


@dataclass(slots=True)
class _Claim:
    asked: Renewal
    asked_s: float
    expires_ms: int = 0  # 0 unless the last attempt got the lease
    has_waited: bool = False

    def at(self, now_s: float) -> Renewal:
        return self.asked._replace(now_ms=self.asked.now_ms + int((now_s - self.asked_s) * 1_000))


class Upkeep:
    """The leases of one process. Use it from the greenlets of one thread.

    `session` returns the id of the server's run, for which `ticks` counts.
    """

    def __init__(
        self,
        metadata: MetadataStore,
        monotonic: Callable[[], float],
        ticks: Ticks | None = None,
        session: Callable[[], str] = str,
    ) -> None:
        self.propose_clock: Callable[[], Proposal | None] | None = None
        self.listeners: list[Callable[[], object]] = []  # called whenever `last_change` may have changed
        self._metadata = metadata
        self._tables = upkeep_tables(metadata)
        self._monotonic = monotonic
        self._ticks = ticks
        self._session = session
        self._claims: dict[tuple[str, str], _Claim] = {}
        self._commits = 0  # in progress
        self._flights = SingleFlight[Any]()
        self._readings: dict[str, tuple[float, Any]] = {}

    def keep(self, asked: Renewal, spare_s: float) -> Answer:
        """Take a lease if it is free, or renew it if no more than `spare_s` of it is left."""
        now_s, moment_s = self._monotonic(), asked.ttl_ms * MOMENT / 1_000
        claim = self._claims.setdefault((asked.name, asked.holder), _Claim(asked, now_s))
        claim.asked, claim.asked_s = asked, now_s
        left_s = (claim.expires_ms - asked.now_ms) / 1_000
        is_held = 0 < left_s <= asked.ttl_ms / 1_000 + moment_s  # more is left only if the time has gone back
        if is_held and left_s > spare_s + moment_s:
            return Answer(True, left_s - spare_s)
        if is_held and self._commits and left_s > 2 * moment_s:
            return Answer(True, moment_s)
        if not is_held:
            claim.expires_ms = 0
            stored = None if self._tables is None else self.shared("leases", self._tables.leases)
            if stored is not None and (refusal := self._refusal(claim, stored, moment_s)):
                return refusal
        self._commits += 1
        try:
            self._commit(claim, is_renewal=is_held)
        finally:
            self._commits -= 1
        return Answer(True, asked.ttl_ms / 1_000 - spare_s) if claim.expires_ms else Answer(False)

    def tick(self) -> None:
        """Read the newest commit, and advance the progress counter if that is due."""
        if self._ticks is not None:
            self._ticks.advance(self._session)
            for listener in self.listeners if self._ticks.position is not None and not self._ticks.went_back else ():
                listener()

    def last_change(self) -> int | None:
        """Return `Position.last_change` as of a few seconds ago, without I/O, or None if it is not known."""
        position = None if self._ticks is None else self._ticks.position
        return None if position is None else position.last_change

    def shared[T](self, kind: str, read: Callable[[], T]) -> T:
        """Return the result of `read`. With rqlite, the tasks that ask within SHARED_FOR_S share one call."""
        if self.last_change() is None:
            return read()
        now_s = self._monotonic()
        if kind not in self._readings or now_s - self._readings[kind][0] >= SHARED_FOR_S:
            self._readings[kind] = self._flights.get(kind, lambda: (now_s, read()))
        result: T = self._readings[kind][1]
        return result

    def withdraw(self, name: str, holder: str) -> None:
        """Stop renewing or competing for a lease, until `keep` is called for it again."""
        self._claims.pop((name, holder), None)

    def _refusal(self, claim: _Claim, stored: Mapping[str, tuple[str, int]], moment_s: float) -> Answer | None:
        """Return the answer if an attempt to take the lease is not worth a commit now."""
        name, holder, now_ms, ttl_ms = claim.asked
        other, expires_ms = stored.get(name, (holder, 0))
        has_waited, claim.has_waited = claim.has_waited, False
        if other != holder and now_ms < expires_ms <= now_ms + 2 * ttl_ms:
            return Answer(False)
        # Each process with a lease costs commits, so one that has leases already gets the first chance at a free one.
        is_newcomer = not any(each.expires_ms for each in self._claims.values())
        holders = {each for each, until_ms in stored.values() if until_ms > now_ms}
        if is_newcomer and holders and not has_waited and holders.isdisjoint(each for _, each in self._claims):
            claim.has_waited = True
            return Answer(False, moment_s)
        return None

    def _commit(self, claim: _Claim, *, is_renewal: bool) -> None:
        if self._tables is None:
            renewals = [claim.asked]
            held = {claim.asked[:2]} if self._metadata.lease(*claim.asked) else set()
        else:
            # The first commit of a process must not advance the counter, which could hide a rollback from its heartbeat.
            tick = self._ticks.propose(self._session) if self._ticks is not None and is_renewal else None
            swaps = [] if tick is None else [tick.swap]
            clock = None if self.propose_clock is None else self.propose_clock()
            swaps += [] if clock is None else [clock.swap]
            renewals = list(self._renewals(claim, is_renewal=is_renewal))
            held, saved = self._tables.commit(renewals, swaps, None if tick is None else tick.after)
            for each in (tick, clock):
                if each is not None and each.swap.name in saved:
                    each.confirm()
        for renewal in renewals:
            if known := self._claims.get(renewal[:2]):
                known.expires_ms = renewal.now_ms + renewal.ttl_ms if renewal[:2] in held else 0

    def _renewals(self, claim: _Claim, *, is_renewal: bool) -> Sequence[Renewal]:
        """Return the leases to renew. A process that takes one lease also tries the others, so that it gets them all."""
        now_s = self._monotonic()
        others = [
            each
            for each in self._claims.values()
            if each is not claim
            and (each.expires_ms or not is_renewal)
            and (now_s - each.asked_s) * 1_000 <= each.asked.ttl_ms * SILENCE_MAX
        ]
        return [each.at(now_s) for each in (claim, *others)]
