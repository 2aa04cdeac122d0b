"""Starts the task that writes inventories and analytics exports."""

from __future__ import annotations

from functools import partial

from bleepstore.core.feature import Feature, Gauges, Worker
from bleepstore.core.mode import Effect
from bleepstore.core.store import Store
from bleepstore.core.tasks import REPORTS
from bleepstore.jobs.reports.metrics import report_gauges
from bleepstore.jobs.reports.runner import ReportRunner


class Reports(Feature):
    def gauges(self, store: Store) -> Gauges:
        return {"reports": partial(report_gauges, store)}

    def start(self, worker: Worker) -> None:
        runner = ReportRunner(worker.store, worker.holder, watch=worker.watch(REPORTS))
        worker.run(REPORTS, Effect.CHANGE, runner.run_forever)
