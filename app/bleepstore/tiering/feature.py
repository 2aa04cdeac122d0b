"""What the `tiered` backend adds to a store. The shipper is a process of its own (server/shipper_process.py)."""

from __future__ import annotations

from collections.abc import Iterator
from functools import partial

from bleepstore.config import ConfigError
from bleepstore.core.feature import Feature, Gauges, Parts, Probe, Start, Worker
from bleepstore.core.hooks import ColdCopies, Confirmation
from bleepstore.core.mode import UNREAD
from bleepstore.core.store import Store
from bleepstore.domain.types import Health
from bleepstore.metadata.sqlite.store import SqliteStore
from bleepstore.storage.base import MAIN
from bleepstore.tiering import startup, status
from bleepstore.tiering.backend import TieredStorage
from bleepstore.tiering.log import CommitLog
from bleepstore.tiering.rebuild import rebuild_if_missing
from bleepstore.tiering.tier import Tier
from bleepstore.tiering.two_tiers import TwoTiers


class Tiering(Feature):
    def build(self, parts: Parts) -> TwoTiers:
        metadata, metrics = parts.metadata, parts.metrics
        storage = TieredStorage.from_config(self.config, None if metrics is None else metrics.backend("cold_tier"))
        if metadata.name == "raft":
            from bleepstore.tiering.raft.startup import connect

            connect(storage, metadata)
        elif isinstance(metadata, SqliteStore):  # `config check` tries a new store with the memory engine
            storage.log, metadata.prepare = CommitLog(metadata), partial(startup.prepare, self.config)
        storage.report_states(parts.mode, metadata)
        parts.features.provide(storage, TwoTiers, ColdCopies, Confirmation)
        return storage

    def create_metadata(self, start: Start) -> None:
        if self.config.storage.tiered.auto_rebuild:
            rebuild_if_missing(Tier.of(start.store).cold, self.config.metadata.path, start.warn)

    def prepare(self, start: Start) -> None:
        """Set the fence now, because a fenced store must not claim its further backends."""
        tier = Tier.of(start.store)
        if tier.cold.directory and (warning := tier.cold.directory.same_disk_warning()):
            start.warn(warning)
        if problem := tier.log.why_unused() or (tier.ownership.check_at_start() if start.checks_cold_tier else ""):
            start.warn(problem)

    def check(self, start: Start) -> None:
        directory = start.store.features[TwoTiers].cold.directory
        if directory and start.checks_cold_tier and (objection := directory.objection()):
            raise ConfigError(objection)

    def gauges(self, store: Store) -> Gauges:
        return {"tier": partial(status.tier_gauges, store)}

    def health(self, store: Store) -> Iterator[Probe]:
        yield Probe("tier", partial(status.health, store), is_optional=True)  # the hot tier goes on serving
        if store.placement is not None and store.placement.default != MAIN:  # the main backend's check is optional then
            yield Probe("first_read", lambda: Health(not (reason := store.mode.why(UNREAD)), reason))

    def start(self, worker: Worker) -> None:
        worker.store.features[TwoTiers].start_serving()
