"""Starts the tasks that heal, scrub and survey a pool of disks."""

from __future__ import annotations

import os

from bleepstore.core.feature import Feature, Worker
from bleepstore.core.mode import Effect
from bleepstore.healing import healer
from bleepstore.observe.metrics.worker_files import live_workers
from bleepstore.storage.erasure.pool import Pool


class Healing(Feature):
    def start(self, worker: Worker) -> None:
        pool, holder = Pool.from_config(self.config), worker.holder
        # With metrics, a worker inherits the index of the one that it replaces, and so gets its leases at once.
        for each in live_workers():
            if each.pid == os.getpid():
                holder = f"{pool.node}/worker-{each.worker_index}"
        for task in healer.tasks(self.config, worker.store, pool, holder, worker.metrics):
            worker.run(task.name, Effect.CHANGE, task.run_forever)
