"""What origins add to a store. A store without configured origins loads this when it meets an attached bucket."""

from __future__ import annotations

from functools import partial

from bleepstore.core.durable_jobs.runner import Runner
from bleepstore.core.feature import Feature, Gauges, Parts, Start, Worker
from bleepstore.core.hooks import GatewayRoot, OriginAccess
from bleepstore.core.mode import Effect
from bleepstore.core.store import Store
from bleepstore.core.tasks import ORIGINS
from bleepstore.origins import startup, task
from bleepstore.origins.access import Origins
from bleepstore.origins.gateway import Gateway
from bleepstore.origins.metrics import origin_gauges


class OriginsFeature(Feature):
    def build(self, parts: Parts) -> None:
        parts.features.provide(Origins(self.config, is_command=parts.is_command), OriginAccess)

    def check(self, start: Start) -> None:
        for text in startup.check(self.config, start.store) if start.is_whole else ():
            start.warn(text)

    def create_buckets(self, store: Store) -> None:
        startup.attach_missing(self.config, store, store.identities().root.id)

    def gauges(self, store: Store) -> Gauges:
        return {"origins": partial(origin_gauges, store)}

    def start(self, worker: Worker) -> None:
        store = worker.store
        if self.config.is_cluster:
            attach = partial(startup.attach_in_cluster, self.config, store, store.identities().root.id)
            worker.run("attach_origins", Effect.NONE, attach)
        worker.run("check_origins", Effect.NONE, partial(startup.warn_if_unnamed, store))
        worker.run(ORIGINS, Effect.CHANGE, Runner(store, task.KIND).run_forever)


class GatewayFeature(Feature):
    def build(self, parts: Parts) -> None:
        if not parts.is_command:
            gateway = Gateway(self.config)
            parts.features.provide(gateway, *([GatewayRoot] if gateway.settings.writable else []))

    def create_buckets(self, store: Store) -> None:
        if (gateway := store.features.get(Gateway)) and not self.config.is_cluster:
            gateway.look(store, store.identities().root.id)

    def start(self, worker: Worker) -> None:
        store = worker.store
        worker.run(
            "gateway", Effect.CHANGE, partial(store.features[Gateway].run_forever, store, store.identities().root.id)
        )
