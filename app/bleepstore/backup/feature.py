"""Starts scheduled backups and safety copies. Most servers make the latter, so their code is loaded only when one is due."""

from __future__ import annotations

from functools import partial
from typing import TYPE_CHECKING, Final

from bleepstore import runtime
from bleepstore.core.feature import Feature, Gauges, Worker
from bleepstore.core.mode import Effect
from bleepstore.core.store import Store
from bleepstore.util.lazy_import import LazyModule

if TYPE_CHECKING:
    from bleepstore.backup import scheduled
else:
    scheduled = LazyModule("bleepstore.backup.scheduled")

SAFETY_COPY_DELAY_S: Final = 600  # after a start, so that a copy does not compete with it


class Backups(Feature):
    def gauges(self, store: Store) -> Gauges:
        return {"backup": partial(scheduled.backup_gauges, self.config, store)} if self.config.makes_backups else {}

    def start(self, worker: Worker) -> None:
        config = self.config

        def copy_later() -> None:
            runtime.sleep(min(SAFETY_COPY_DELAY_S, config.backup.safety_copy_every_s))
            scheduled.run_safety_copies(config, worker.store, worker.holder)

        if config.makes_safety_copies:
            worker.run("safety_copy", Effect.CHANGE, copy_later)
        if config.makes_backups:
            worker.run("backup", Effect.CHANGE, partial(scheduled.run_backups, config, worker.store, worker.holder))
