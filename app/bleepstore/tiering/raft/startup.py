"""Turns tiering on and off in a cluster. Other nodes may be serving, or taking the same steps, at the same time."""

# ruff: noqa: S608 - the statements are built from constants
from __future__ import annotations

from collections.abc import Callable, Iterable, Sequence
from typing import Final

from bleepstore.healing import survey_state
from bleepstore.metadata import properties
from bleepstore.metadata.base import MetadataStore
from bleepstore.metadata.rqlite.store import VERSION_NOTE, RqliteStore
from bleepstore.metadata.sql.mutation import Value, unplanned
from bleepstore.metadata.sql.schema import SCHEMA_VERSION
from bleepstore.metadata.sqlite import commit_log, row_log
from bleepstore.tiering.log import PAGE_ROWS
from bleepstore.tiering.raft.hot_pool import HotPool
from bleepstore.tiering.raft.log import DETACHED, RaftLog
from bleepstore.tiering.startup import ADD_BARRIER
from bleepstore.tiering.tier import Tier
from bleepstore.tiering.two_tiers import TwoTiers

REGISTER_ROWS: Final = 10_000  # per commit, because nothing else commits meanwhile

_IS_LOGGING: Final = "SELECT 1 FROM sqlite_master WHERE name = 'tier_seal'"
_IS_OUTDATED: Final = f"NOT EXISTS ({_IS_LOGGING})"
_BEGIN: Final = (
    f"{ADD_BARRIER} WHERE {_IS_OUTDATED}",
    f"UPDATE tier_state SET schema_version = {SCHEMA_VERSION}, lag_max_bytes = :lag_max_bytes WHERE {_IS_OUTDATED}",
)
_DOUBT_BLOBS: Final = f"""
UPDATE tier_blobs SET position = 1 WHERE ref IN (
    SELECT ref FROM tier_blobs, tier_state WHERE position = 0 AND dropped IS NULL AND token = :token LIMIT {PAGE_ROWS})
RETURNING 1
"""
_ADOPT: Final = (
    "DELETE FROM tier_checkpoints WHERE (SELECT token = :token FROM tier_state)",
    """
    UPDATE tier_state SET hwm = 0, timeline = '', next_timeline = '', is_owner = 0, fence = '', token = '',
        approved_token = :token WHERE token = :token
    """,
)
_DETACH: Final = f"REPLACE INTO notes (name, body) VALUES ('{properties.COLD_TIER.name}', '{DETACHED}')"


def connect(backend: TwoTiers, metadata: MetadataStore) -> None:
    """Create the commit log of a node's backend, on the cluster's metadata."""
    assert isinstance(backend.hot, HotPool)
    assert isinstance(metadata, RqliteStore)
    backend.log = backend.hot.log = RaftLog(metadata, backend.settings, backend.cold.address)


def prepare(tier: Tier, adopt: str, cold_tiers: Callable[[], Sequence[str | None]]) -> None:
    """Begin or continue the log, if the nodes agree on this node's cold tier. Also apply `storage.adopt`.

    `cold_tiers` asks each node for the address in its settings. None stands for a node that does not answer.
    """
    log = tier.log
    assert isinstance(log, RaftLog)
    agreed = properties.COLD_TIER.text(log.metadata)
    was_tiered = log.metadata.is_tiered
    if agreed == DETACHED:
        return
    is_agreed = (was_tiered and agreed == log.cold_tier) or _is_agreed(log.cold_tier, cold_tiers(), was_tiered)
    needs_log = was_tiered or is_agreed
    if needs_log and not log.read(_IS_LOGGING) and _knows_schema(log):
        _begin(log, tier.store.now_ms(), tier.settings.lag_limit_bytes)
    if is_agreed:
        properties.COLD_TIER.update(log.metadata, lambda _: log.cold_tier)
        if adopt and log.state().token == adopt:
            _adopt(log, adopt)
        log.update(lag_max_bytes=tier.settings.lag_limit_bytes)
    log.expire_view()


def _adopt(log: RaftLog, token: str) -> None:
    """Forget what the cold tier is supposed to have, so that the shipper checks every blob and takes a checkpoint."""
    while log.metadata.write(unplanned(result=_DOUBT_BLOBS), {"token": token}).rows:
        pass
    _commit(log, _ADOPT, token=token)


def detach(tier: Tier) -> None:
    """Remove the log. The pool must have every blob, and no server may be running."""
    log = tier.log
    hot = tier.hot
    assert isinstance(log, RaftLog)
    assert isinstance(hot, HotPool)
    survey_state.update(log.metadata, hot.storage.pool.layout, survey_state.SurveyState.restarted)
    _commit(log, [*log.metadata.drop_tier_triggers(), *(f"DROP TABLE {name}" for name in row_log.TABLES), _DETACH])


def _is_agreed(own: str, found: Sequence[str | None], was_tiered: bool) -> bool:
    """Return whether the nodes agree on the cold tier `own`.

    To begin tiering, all must answer, because a node without the setting could not read evicted blobs. Later, it is
    enough that a majority agrees and no node that answers disagrees.
    """
    if was_tiered:
        return {*found} <= {own, None} and 2 * found.count(own) > len(found)
    return {*found} == {own}


def _knows_schema(log: RaftLog) -> bool:
    """Return False if a newer release has migrated the schema. This release's triggers would miss its new columns."""
    return int(log.metadata.note(VERSION_NOTE) or 0) <= SCHEMA_VERSION


def _begin(log: RaftLog, now_ms: int, lag_max_bytes: int) -> None:
    """Register all blobs, and then start the log with a barrier."""
    _commit(log, row_log.CREATE)
    for table in ("versions", "parts"):
        page = f"(SELECT * FROM {table} WHERE blob > :after AND blob <= :last) AS page"
        end = f"SELECT max(blob) FROM (SELECT blob FROM {table} WHERE blob > :after ORDER BY blob LIMIT :limit)"
        after = ""
        while last := log.read(end, after=after, limit=REGISTER_ROWS)[0][0]:
            log.write(commit_log.register_blobs(table, "page", f"FROM {page}"), after=after, last=last)
            after = last
    _commit(log, [*_BEGIN, *row_log.triggers()], now_ms=now_ms, lag_max_bytes=lag_max_bytes)


def _commit(log: RaftLog, statements: Iterable[str], **named: Value) -> None:
    log.metadata.write(unplanned(*map(str.strip, statements)), named)
    log.expire_view()
