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
from bleepstore.origins.access import Origins, origins_of
from bleepstore.origins.gateway import Gateway
from bleepstore.origins.metrics import origin_gauges


class OriginsFeature(Feature):
    def build(self, parts: Parts) -> None:
        origins = Origins(self.config, is_command=parts.is_command)
        if (root := self.config.storage.gateway) and not parts.is_command:
            origins.gateway = Gateway(self.config, root)
        parts.features.provide(origins, OriginAccess)

    def check(self, start: Start) -> None:
        for text in startup.check(self.config, start.store) if start.is_whole else ():
            start.warn(text)

    def create_buckets(self, store: Store) -> None:
        startup.attach_missing(self.config, store, store.identities().root.id)
        if (gateway := origins_of(store).gateway) and not self.config.is_cluster:
            gateway.look(store, store.identities().root.id)

    def gauges(self, store: Store) -> Gauges:
        return {"origins": partial(origin_gauges, store)}

    def start(self, worker: Worker) -> None:
        store = worker.store
        if self.config.is_cluster:
            attach = partial(startup.attach_in_cluster, self.config, store, store.identities().root.id)
            worker.run("attach_origins", Effect.NONE, attach)
        if gateway := origins_of(store).gateway:
            worker.run("gateway", Effect.CHANGE, partial(gateway.run_forever, store, store.identities().root.id))
        worker.run(ORIGINS, Effect.CHANGE, Runner(store, task.KIND).run_forever)


class WritableGateway(Feature):
    """Makes CreateBucket and DeleteBucket change the folders of a gateway."""

    def build(self, parts: Parts) -> None:
        origins = parts.features[OriginAccess]
        if isinstance(origins, Origins) and origins.gateway:
            parts.features.provide(origins.gateway, GatewayRoot)
