"""The parts of a tiered store that its background tasks and commands work with."""

from __future__ import annotations

from collections.abc import Callable, Iterable
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass
from typing import Self

from bleepstore.config.sections.tiered import Tiered
from bleepstore.core.mode import READ_ONLY, SALVAGED
from bleepstore.core.store import Store
from bleepstore.tiering.cold import TRANSFERS_MAX, ColdTier
from bleepstore.tiering.hot import HotTier
from bleepstore.tiering.log import CommitLog
from bleepstore.tiering.ownership import Ownership
from bleepstore.tiering.two_tiers import TwoTiers


@dataclass(frozen=True, slots=True)
class Tier:
    store: Store
    settings: Tiered
    log: CommitLog
    hot: HotTier
    cold: ColdTier
    ownership: Ownership

    @classmethod
    def of(cls, store: Store) -> Self:
        backend = store.features[TwoTiers]
        assert backend.log is not None
        ownership = Ownership(backend.log, backend.cold, backend.seen_as, store.now_ms)
        return cls(
            store=store, settings=backend.settings, log=backend.log, hot=backend.hot, cold=backend.cold,
            ownership=ownership,
        )  # fmt: skip

    def why_held(self) -> str:
        """Return why nothing may be written to the cold tier, whoever owns it, or ""."""
        return self.store.mode.why(READ_ONLY, SALVAGED)

    def concurrently[T, R](self, transfer: Callable[[T], R], items: Iterable[T]) -> list[R]:
        """Run `transfer` on the items in threads, and return the results in order. An error cancels those not begun."""
        with ThreadPoolExecutor(TRANSFERS_MAX) as pool:
            return list(pool.map(transfer, items))
