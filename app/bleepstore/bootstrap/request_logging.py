"""Records each finished request in the request log and, if they are enabled, in the audit log and in traces."""

from __future__ import annotations

from typing import TYPE_CHECKING

from bleepstore.observe import logging

if TYPE_CHECKING:
    from bleepstore.config import Config
    from bleepstore.observe.logging import RequestLog
    from bleepstore.observe.traces import Traces
    from bleepstore.s3.outcome import Outcome, Recorder


def request_recorder(config: Config, traces: Traces | None) -> Recorder:
    """Return the callback that records the outcome and duration of each finished request."""
    record = _recorder(logging.request_log(config.server.log_level, config.server.log_format))
    if config.observability.audit_file:
        record = _audited(record, config.observability.audit_file)
    return record if traces is None else _traced(record, traces)


def _recorder(log_request: RequestLog) -> Recorder:
    def record(outcome: Outcome, seconds: float) -> None:
        log_request(
            request_id=outcome.request_id,
            operation=outcome.operation,
            bucket=outcome.bucket,
            key=outcome.key,
            status=outcome.status,
            code=outcome.code,
            bytes_in=outcome.bytes_in,
            bytes_out=outcome.bytes_out,
            seconds=seconds,
            principal=outcome.principal.name,
            remote_address=outcome.remote_address,
        )

    return record


def _audited(record: Recorder, path: str) -> Recorder:
    """Wrap the callback `record` so that it also writes each finished request to the audit log at `path`."""
    from bleepstore.observe.audit import audit_log

    audit = audit_log(path)

    def record_both(outcome: Outcome, seconds: float) -> None:
        record(outcome, seconds)
        audit(
            request_id=outcome.request_id,
            remote_address=outcome.remote_address,
            principal=outcome.principal.name,
            access_key=outcome.principal.access_key,
            method=outcome.method,
            operation=outcome.operation,
            bucket=outcome.bucket,
            key=outcome.key,
            status=outcome.status,
            code=outcome.code,
            bytes_in=outcome.bytes_in,
            bytes_out=outcome.bytes_out,
            seconds=seconds,
        )

    return record_both


def _traced(record: Recorder, traces: Traces) -> Recorder:
    """Wrap the callback `record` so that it also records a trace span for each finished request."""

    def record_both(outcome: Outcome, seconds: float) -> None:
        record(outcome, seconds)
        traces.record(outcome, seconds)

    return record_both
