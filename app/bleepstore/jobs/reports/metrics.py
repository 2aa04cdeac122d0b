"""The gauges of failed and overdue reports.

The runner stores when the earliest report is due, and a scrape compares that with the date. A runner that is stuck or
absent therefore shows as an overdue report too.
"""

from __future__ import annotations

from typing import TYPE_CHECKING

from bleepstore.core.store import Store
from bleepstore.jobs.reports import status
from bleepstore.observe.metrics.store_collector import Samples, gauge

if TYPE_CHECKING:
    from prometheus_client import Metric


def report_gauges(store: Store) -> list[Metric]:
    summaries, date_ms = status.summaries(store).items(), store.date_ms()
    failed: Samples = {(kind.value,): each.failed for kind, each in summaries}
    late: Samples = {(kind.value,): max(date_ms - (each.due_ms or date_ms), 0) / 1_000 for kind, each in summaries}
    return [
        gauge("reports_failed", "Enabled reports whose last run failed", failed, "kind"),
        gauge("reports_overdue_seconds", "How long the most overdue report has been due", late, "kind"),
    ]
