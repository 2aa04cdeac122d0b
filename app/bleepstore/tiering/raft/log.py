"""The commit log in rqlite. Every query goes to the leader, so each process caches a *view* of the tier's state."""

# ruff: noqa: S608 - the statements are built from constants
from __future__ import annotations

import time
from math import inf
from typing import Final, NamedTuple

from bleepstore.config.sections.tiered import Tiered
from bleepstore.domain.errors import S3Error
from bleepstore.metadata import properties
from bleepstore.metadata.rqlite.store import RqliteStore
from bleepstore.metadata.sql.execution import Request
from bleepstore.metadata.sql.mutation import Value
from bleepstore.metadata.sqlite.commit_log import rejection
from bleepstore.tiering.log import READ_STATE, CommitLog, State

DETACHED: Final = "detached"  # the value of COLD_TIER after `tier detach`, until a node starts with another backend
VIEW_MAX_S: Final = 0.5
POLL_S: Final = 0.2
EAGER_S: Final = 0.02  # the view's maximum age while clients wait for the shipper, or a limit is near
REFRESH_SHARE: Final = 32  # a process refreshes its view early once it has used 1/32 of the remaining capacity

_READ_VIEW: Final = f"""
SELECT state.*, hot_bytes, page_count * page_size, (SELECT body FROM notes WHERE name = '{properties.COLD_TIER.name}')
FROM ({READ_STATE}) AS state, tier_pool, pragma_page_count, pragma_page_size
"""


class View(NamedTuple):
    state: State
    hot_bytes: int
    database_bytes: int
    cold_tier: str | None  # the address on which the nodes have agreed


class RaftLog(CommitLog):
    """The commit log that all nodes share. `cold_tier` is the address of the cold tier in this node's settings."""

    is_shared = True
    metadata: RqliteStore

    def __init__(self, metadata: RqliteStore, settings: Tiered, cold_tier: str) -> None:
        super().__init__(metadata)
        self.cold_tier = cold_tier
        self._settings = settings
        self._is_active = False
        self._view: View | None = None
        self._asked_s = -inf
        self._allowance_bytes = 0
        metadata.tier_rejection = self._rejection

    @property
    def is_active(self) -> bool:
        # The log is removed only while no server runs.
        if not self._is_active and time.monotonic() - self._asked_s >= VIEW_MAX_S:
            self._is_active = self.metadata.is_tiered
            self._asked_s = time.monotonic()
        return self._is_active

    def why_unused(self) -> str:
        agreed = self.view().cold_tier if self.is_active else properties.COLD_TIER.text(self.metadata)
        if agreed == DETACHED:
            return "The cluster was detached from its cold tier. Restart each node without storage.backend: tiered."
        if not (agreed and self.is_active):
            directory = self._settings.directory
            shared = f", and can all write to one shared directory at {directory}" if directory else ""
            return (
                f"Tiering begins when all nodes run with the same cold tier{shared}. See `bleepstore cluster status`."
            )
        if agreed != self.cold_tier:
            return f"The cluster uses {agreed}, but this node has {self.cold_tier}. Give all nodes the same settings."
        return ""

    def awaits_first_read(self) -> bool:
        if self.is_active:
            return super().awaits_first_read()
        # The nodes have not agreed yet. A cluster with buckets is being converted node by node, and must go on serving.
        return properties.COLD_TIER.text(self.metadata) != DETACHED and not self.read("SELECT 1 FROM buckets LIMIT 1")

    def view(self, age_max_s: float | None = None) -> View:
        """Return the cached view, or refresh it after `age_max_s`. During a refresh, other callers get the old one."""
        if age_max_s is None:
            age_max_s = VIEW_MAX_S if self._allowance_bytes > 0 else EAGER_S
        view = self._view
        now_s = time.monotonic()
        if view is None or not age_max_s or now_s - self._asked_s >= age_max_s:
            self._asked_s = now_s
            *state, hot_bytes, database_bytes, cold_tier = self.read(_READ_VIEW)[0]
            view = View(State(*state), hot_bytes, database_bytes, cold_tier)
            self._view = view
            remaining_bytes = min(
                self._settings.hot.limit_bytes - hot_bytes, view.state.lag_max_bytes - view.state.lag_bytes
            )
            self._allowance_bytes = remaining_bytes // REFRESH_SHARE
        return view

    def spend(self, size_bytes: int) -> None:
        """Count data that this process adds, so that a burst cannot pass a limit unnoticed."""
        self._allowance_bytes -= size_bytes

    def state(self) -> State:
        return self.view(0).state

    def recent_state(self) -> State:
        return self.view(EAGER_S if self._settings.ack == "cold" else POLL_S).state

    def limits(self) -> tuple[bool, bool]:
        state = self.view().state
        return bool(state.fence), state.lag_bytes >= state.lag_max_bytes

    def is_fenced(self) -> bool:
        return bool(self.view(VIEW_MAX_S).state.fence)

    def database_bytes(self) -> int:
        return self.view(VIEW_MAX_S).database_bytes

    def swap(self, before: State, **columns: Value) -> bool:
        is_swapped = super().swap(before, **columns)
        self.expire_view()
        return is_swapped

    def update(self, **columns: Value) -> None:
        super().update(**columns)
        self.expire_view()

    def expire_view(self) -> None:
        self._asked_s = -inf

    def _rejection(self, request: Request) -> S3Error | None:
        if request.mutation.plan is None or not self.is_active:
            return None
        self.spend(request.size_bytes)
        return rejection(request, *self.limits())
