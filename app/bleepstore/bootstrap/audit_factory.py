"""Builds the audit log from the settings."""

from __future__ import annotations

from collections.abc import Callable
from functools import partial
from typing import TYPE_CHECKING

from bleepstore.config import Config
from bleepstore.observe.audit import AuditLog, Destination
from bleepstore.observe.audit_file import AuditFile

if TYPE_CHECKING:
    from bleepstore.observe.metrics.registry import Metrics


def build_audit_log(config: Config, metrics: Metrics | None, *, is_command: bool) -> AuditLog:
    """A command writes only to the file, because the senders run in workers."""
    settings, destinations = config.observability, list[Destination]()

    def counter(kind: str) -> Callable[[int], object]:
        return int if metrics is None else partial(metrics.audit_dropped, kind)

    if settings.audit_file:
        file = AuditFile(settings.audit_file, settings.audit_file_max_bytes, settings.audit_keep_files, counter("file"))
        destinations.append(file.write)
    if settings.audit_targets and not is_command:
        from bleepstore.events.audit import Sender

        destinations += [Sender(each, counter("target")) for each in settings.audit_targets]
    return AuditLog(destinations)
