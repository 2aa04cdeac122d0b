"""What a node of a cluster, or a machine with a pool of disks, adds to its store."""

from __future__ import annotations

from collections.abc import Sequence

from bleepstore.cluster.greetings.master_keys import SharedKey
from bleepstore.cluster.membership.converted_pool import ConvertedPool
from bleepstore.cluster.membership.moving import record_address
from bleepstore.cluster.recovery.flag import suspend_deletes
from bleepstore.cluster.status.metrics import pool_gauges
from bleepstore.cluster.status.reader import StatusReader
from bleepstore.core.feature import Feature, Gauges, Parts, Start, Worker
from bleepstore.core.hooks import InheritedBlobs, NodeUpgrades
from bleepstore.core.mode import Effect
from bleepstore.core.store import Store
from bleepstore.metadata import properties
from bleepstore.storage.erasure.disks.directory import BLOBS
from bleepstore.storage.peers.record_format import (
    ACCOUNTS,
    LAST_USE,
    TRASH,
    TRASH_RULES,
    WRITABLE_ORIGINS,
    RecordFormat,
)


class Cluster(Feature):
    def build(self, parts: Parts) -> None:
        config, directory = self.config, self.config.cluster.data_dir
        if config.storage.uses_pool:
            parts.features.provide(StatusReader(config, parts.metadata))
        if config.is_cluster:
            upgrades = NodeUpgrades(
                know_accounts=RecordFormat(directory, ACCOUNTS).is_shared,
                have_master_key=SharedKey(directory).is_shared,
                record_last_use=RecordFormat(directory, LAST_USE).is_shared,
                know_writable_origins=RecordFormat(directory, WRITABLE_ORIGINS).is_shared,
                know_trash=RecordFormat(directory, TRASH).is_shared,
                know_trash_rules=RecordFormat(directory, TRASH_RULES).is_shared,
            )
            parts.features.provide(upgrades)
        if config.is_cluster and config.storage.uses_pool:
            converted = ConvertedPool(parts.metadata, [f"{disk}/{BLOBS}" for disk in config.storage.erasure.disks])
            parts.features.provide(converted, InheritedBlobs)

    def prepare(self, start: Start) -> None:
        config, store = self.config, start.store
        if config.manages_rqlite:
            suspend_deletes(config, store.ownership)
        if not config.is_cluster:
            return
        record_address(config, store.metadata)
        if config.storage.backend == "tiered":
            from bleepstore.cluster.status import cold_tier
            from bleepstore.tiering.tier import Tier

            cold_tier.prepare(config, Tier.of(store))
        else:
            properties.COLD_TIER.update(store.metadata, lambda _: "")  # after `tier detach`, tiering may begin again

    def gauges(self, store: Store) -> Gauges:
        if not self.config.storage.uses_pool:
            return {}
        return {"erasure": pool_gauges(self.config, store.metadata)}

    def obstacles(self, store: Store) -> Sequence[str]:
        read_status = store.features.get(StatusReader)
        return () if read_status is None else read_status()["obstacles"]

    def start(self, worker: Worker) -> None:
        if converted := worker.store.features.get(ConvertedPool):
            worker.run("converted_pool", Effect.NONE, converted.watch)
