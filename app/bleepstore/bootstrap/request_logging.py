"""Records each finished request in the request log and, if they are enabled, in the audit log and in traces."""

from __future__ import annotations

from typing import TYPE_CHECKING

from bleepstore.config import Config
from bleepstore.observe import logging
from bleepstore.observe.logging import FinishedRequest, RequestLog
from bleepstore.observe.metrics.registry import Metrics

if TYPE_CHECKING:
    from bleepstore.observe.audit import AuditLog
    from bleepstore.observe.traces import Traces


def request_recorder(
    config: Config, audit: AuditLog | None, traces: Traces | None, metrics: Metrics | None = None
) -> RequestLog:
    """Return the callback that records the outcome and duration of each finished request."""
    count_broken = (lambda _: None) if metrics is None else metrics.response_broken
    record = logging.request_log(config.server.log_level, config.server.log_format, count_broken=count_broken)
    if audit is not None:
        record = _both(record, audit.request)
    return record if traces is None else _both(record, traces.record)


def _both(first: RequestLog, second: RequestLog) -> RequestLog:
    def record(request: FinishedRequest, seconds: float) -> None:
        first(request, seconds)
        second(request, seconds)

    return record
