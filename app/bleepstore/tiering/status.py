"""The state of a tiered store, for `tier status`, the health check and the metrics. It makes no cold-tier calls."""

from __future__ import annotations

from math import inf
from typing import TYPE_CHECKING, Final, NamedTuple

from bleepstore.config.sections.tiered import NO_LIMIT
from bleepstore.core.store import Store
from bleepstore.domain.types import Health
from bleepstore.metadata import properties
from bleepstore.observe.metrics.store_collector import gauge
from bleepstore.tiering.history import parse_name
from bleepstore.tiering.log import State
from bleepstore.tiering.raft import read_check
from bleepstore.tiering.tier import Tier

if TYPE_CHECKING:
    from prometheus_client import Metric

_GAUGES: Final = {
    "lwm": "Position of the last commit",
    "hwm": "Position of the last commit that the cold tier has",
    "lag_bytes": "Bytes that wait for the cold tier",
    "lag_max_bytes": "Lag at which uploads are rejected",
    "lag_seconds": "Age of the oldest commit that waits for the cold tier",
    "hot_bytes": "Size of the hot tier",
    "hot_max_bytes": "Maximum size of the hot tier",
    "blobs_lost": "Blobs of which no tier has a good copy",
}


class Status(NamedTuple):
    lwm: int
    hwm: int
    lag_bytes: int
    lag_max_bytes: int | None  # None: unlimited
    lag_seconds: float
    hot_bytes: int
    hot_max_bytes: int | None
    blobs_lost: int
    is_fenced: bool
    checkpoint_ms: int | None  # the time of the newest checkpoint
    problems: dict[str, str]  # by their kind
    shipper: str | None  # in a cluster: the node that last took the lease


def read_status(tier: Tier) -> Status:
    log = tier.log
    if not log.is_active:
        limits = {"lag_max_bytes": _limit(tier.settings.lag_limit_bytes), "hot_max_bytes": _limit(tier.hot.max_bytes)}
        numbers = (limits.get(name, 0) for name in _GAUGES)
        return Status._make((*numbers, False, None, {"not in use": log.why_unused()}, None))
    state = log.state()
    waiting_since_ms = log.committed_ms(state.hwm + 1)
    lost = log.count_lost()
    newest = next((parse_name(each.name) for each in log.checkpoints()[-1:]), None)
    problems = {
        "not in use": log.why_unused(),
        **shared_problems(state, lost),
        "reads fail on this node": read_check.last_error(tier.hot.data_dir) if log.is_shared else "",
    }
    if not state.hwm and tier.hot.used_bytes >= tier.hot.max_bytes:
        advice = "uploads get SlowDown until the whole store is shipped; raise hot.max_bytes meanwhile"
        problems["hot tier too small"] = advice
    return Status(
        lwm=state.lwm, hwm=state.hwm, lag_bytes=state.lag_bytes, lag_max_bytes=_limit(state.lag_max_bytes),
        lag_seconds=0 if waiting_since_ms is None else max(tier.store.now_ms() - waiting_since_ms, 0) / 1_000,
        hot_bytes=max(tier.hot.used_bytes, 0), hot_max_bytes=_limit(tier.hot.max_bytes), blobs_lost=lost,
        is_fenced=bool(state.fence), checkpoint_ms=None if newest is None else newest.last_ms,
        problems={kind: text for kind, text in problems.items() if text}, shipper=properties.SHIPPER.text(log.metadata),
    )  # fmt: skip


def shared_problems(state: State, lost: int) -> dict[str, str]:
    """Return the problems that are the same on every node, by their kind. `lost` counts the lost blobs."""
    problems = {
        "fenced": state.fence,
        "shipping fails": "" if state.fence else state.shipping_error,
        "compaction fails": "" if state.fence else state.compaction_error,
        "lag at its limit": "uploads get SlowDown" if state.lag_bytes >= state.lag_max_bytes else "",
        "blobs lost": f"{lost}; `bleepstore fsck` names their objects" if lost else "",
    }
    return {kind: text for kind, text in problems.items() if text}


def health(store: Store) -> Health:
    """Return the tier's health. It names only the kinds of problems, because anyone may read the result."""
    if store.metadata.is_remote and store.metadata.trouble():  # a query would hold up the other checks
        return Health(ok=False, detail="the metadata is not available")
    problems = read_status(Tier.of(store)).problems
    return Health(not problems, f"{', '.join(problems)}: see `bleepstore tier status`" if problems else "")


def tier_gauges(store: Store) -> list[Metric]:
    status = read_status(Tier.of(store))
    values = {name: inf if value is None else value for name, value in status._asdict().items()}
    return [
        *(gauge(f"tier_{name}", text, {(): values[name]}) for name, text in _GAUGES.items()),
        gauge("tier_problems", "Problems that `bleepstore tier status` reports", {(): len(status.problems)}),
    ]


def _limit(limit_bytes: int) -> int | None:
    return None if limit_bytes == NO_LIMIT else limit_bytes
