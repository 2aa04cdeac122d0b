"""Builds the audit log from the settings, and starts the writer of its file in each worker."""

from __future__ import annotations

import atexit
import os
from collections.abc import Callable
from functools import partial
from typing import TYPE_CHECKING

from bleepstore.config import Config, ConfigError
from bleepstore.core.feature import Feature, Start, Worker
from bleepstore.observe.audit import AuditLog, Destination
from bleepstore.observe.audit_file import AuditFile

if TYPE_CHECKING:
    from bleepstore.observe.metrics.registry import Metrics


class AuditFileWriter(Feature):
    def check(self, start: Start) -> None:
        """The server creates only its data directory."""
        path = os.path.abspath(self.config.observability.audit_file)
        folder = os.path.dirname(path)
        if start.is_whole and os.path.isdir(path):
            raise ConfigError(f"observability.audit_file: {path} is a directory, so no record could be written")
        if start.is_whole and not os.path.isdir(folder) and folder != os.path.abspath(self.config.data_dir or ""):
            raise ConfigError(f"observability.audit_file: {folder} does not exist, so no record could be written")

    def start(self, worker: Worker) -> None:
        assert worker.store.audit is not None
        (file,) = (each for each in worker.store.audit.destinations if isinstance(each, AuditFile))
        file.start()
        worker.store.tasks.on_exit.insert(0, file.flush)  # it runs last, because the others may still record something
        atexit.register(file.flush)  # for other servers than ours


def build_audit_log(config: Config, metrics: Metrics | None, *, is_command: bool) -> AuditLog:
    """A command writes only to the file, because the senders run in workers."""
    settings, destinations = config.observability, list[Destination]()

    def counter(kind: str) -> Callable[[int], object]:
        return int if metrics is None else partial(metrics.audit_dropped, kind)

    if settings.audit_file:
        file = AuditFile(settings.audit_file, settings.audit_file_max_bytes, settings.audit_keep_files, counter("file"))
        destinations.append(file)
    if settings.audit_targets and not is_command:
        from bleepstore.events.audit import Sender

        destinations += [Sender(each, counter("target")) for each in settings.audit_targets]
    return AuditLog(destinations)
