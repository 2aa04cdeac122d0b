"""Gunicorn's hooks in the master: recovery before the server listens, and what the master hands to its workers.

The master opens no connection, thread, hub or lock, because every worker would inherit it.
"""

from __future__ import annotations

import gc
import importlib
import os
import secrets
import sys
from collections.abc import Callable
from dataclasses import dataclass
from functools import partial
from logging import getLogger
from typing import TYPE_CHECKING, Any

from bleepstore import registry
from bleepstore.config.kinds import ConfigError
from bleepstore.domain.errors import S3Error
from bleepstore.observe import logging
from bleepstore.observe.metrics import registry as metrics
from bleepstore.s3 import xml
from bleepstore.server.bind_errors import complaint
from bleepstore.server.certificate import check_certificate
from bleepstore.server.http.balancing import Shares
from bleepstore.server.http.limits import WireLimits
from bleepstore.server.listeners import names_of
from bleepstore.server.locks import DataLock, DataLocked
from bleepstore.server.recovery import needs_recovery, recover_in_child
from bleepstore.server.reload import Reloading, reload
from bleepstore.server.startup_log import announce, warn

if TYPE_CHECKING:
    from bleepstore.config import Config
    from bleepstore.server.worker import BleepWorker


# Modules that every worker uses and that nothing has imported before the fork. The master imports them, so that their
# memory is shared and no worker has to wait for the import.
WORKERS_NEED = (
    "bleepstore.core.lifecycle.worker",
    "bleepstore.core.gc.sweep",
    "concurrent.futures.thread",
    "gevent.threadpool",
    "gevent.time",
)

SETTLE_WAIT_MS = 1_000  # for a killed worker to end and release its lock
SETTLE_MAX_S = 10.0

_log = getLogger("bleepstore.server")


@dataclass(frozen=True, slots=True)
class Reign:
    """What stays the same while one master lives. It is an attribute of gunicorn's arbiter, so a reload keeps it.

    Only the master holds the writing end of the `lifeline` pipe, so the pipe breaks when the master dies, however that
    happens.
    """

    server_id: str
    lifeline_read: int
    lifeline_write: int
    shares: Shares
    config: Config  # as it was at startup


@dataclass(frozen=True, slots=True)
class MasterHooks:
    """Gunicorn's server hooks, under gunicorn's names. `shared`: the engines allow several worker processes."""

    config: Config
    limits: WireLimits
    shared: bool
    reloading: Reloading | None = None

    def on_starting(self, server: Any) -> None:
        """Recover the data before the listeners are bound. Exit if the data or an address cannot be used."""
        self._observe()
        warn(self.config)
        try:
            check_certificate(self.config)
        except ConfigError as error:
            sys.stderr.write(f"bleepstore: cannot start: {error}\n")
            sys.exit(1)
        server.reign = Reign(secrets.token_hex(8), *os.pipe(), Shares(), self.config)
        if needs_recovery(self.config) and not recover_in_child(self.config, server.reign.server_id):
            sys.exit(1)
        reason = complaint(server.cfg, self.config)
        if reason is not None:
            sys.stderr.write(f"bleepstore: cannot start: {reason}\n")
            sys.exit(1)

    def when_ready(self, server: Any) -> None:
        """Replace signal handlers, import shared modules and log the addresses, before the first fork."""
        server.setup = partial(_set_up_where_it_listens, server, server.setup)
        server.handle_usr2 = _refusal("usr2", "two masters must not share one directory")
        if self.reloading is not None:
            server.handle_hup = partial(reload, server, server.handle_hup, self.reloading, self.config)
        if not self.shared:
            for name in ("hup", "ttin"):
                setattr(server, f"handle_{name}", _refusal(name, "the chosen engines allow one process at a time"))
        for name in WORKERS_NEED:
            importlib.import_module(name)
        _share_modules(server, self.config)
        announce(self.config, server.cfg.bind)
        _freeze()

    def on_reload(self, server: Any) -> None:
        self._observe()  # the settings for logs and metrics may have changed
        _share_modules(server, self.config)
        _freeze()

    def pre_fork(self, server: Any, worker: BleepWorker) -> None:
        worker.limits = self.limits
        worker.listener_names = names_of(server.cfg.bind, server.reign.config, self.config)
        worker.data_dir = server.reign.config.data_dir  # a reload does not move data
        worker.server_id = server.reign.server_id
        worker.lifeline = server.reign.lifeline_read
        worker.shares = shares = server.reign.shares
        worker.slot = shares.take(each.slot for each in server.WORKERS.values())

    def post_fork(self, server: Any, worker: BleepWorker) -> None:
        os.close(server.reign.lifeline_write)

    def child_exit(self, server: Any, worker: BleepWorker) -> None:
        server.reign.shares.give_back(worker.slot)

    def on_exit(self, server: Any) -> None:
        """After the last worker has ended, write each database's log into its main file, because people copy only that.

        Nothing depends on this.
        """
        config: Config = server.reign.config
        if (data_dir := config.data_dir) is None:
            return
        if not os.path.isdir(data_dir):  # no longer mounted: do not create it
            return
        try:
            with DataLock(data_dir).exclusive(SETTLE_WAIT_MS):
                try:
                    registry.object_storages(config).settle(SETTLE_MAX_S)
                except (ConfigError, S3Error, OSError) as error:
                    _log.warning("storage.not_settled", extra={"reason": str(error)})
                registry.metadata_store(config.metadata.engine, config).settle(SETTLE_MAX_S)
        except (DataLocked, ConfigError, S3Error, OSError) as error:
            _log.warning("metadata.not_settled", extra={"reason": str(error)})

    def _observe(self) -> None:
        logging.configure(self.config.server.log_level, self.config.server.log_format)
        metrics.setup(self.config)


def _freeze() -> None:
    """Exempt the master's objects from garbage collection, which would unshare their memory in the workers.

    Objects that a reload has replaced are collected first.
    """
    gc.unfreeze()
    gc.collect()
    gc.freeze()


def _share_modules(server: Any, config: Config) -> None:
    """Import Flask, S3's documents and what a metrics scrape needs if several workers share the memory.

    A single worker imports them for the first request that needs them.
    """
    load = getattr(server.app.wsgi(), "load", None)  # any WSGI application may be served, and middleware may forward it
    if load is not None and server.cfg.workers > 1:
        load()
        for name in xml.MODULES:
            importlib.import_module(f"{xml.__name__}.{name}")
        if config.observability.metrics:
            importlib.import_module("prometheus_client")


def _set_up_where_it_listens(server: Any, setup: Callable[[Any], None], app: Any) -> None:
    """Replace gunicorn's `setup` in a reload, and keep all listeners if only some of their addresses have changed.

    Gunicorn would bind all addresses again, including those on which its workers still listen. That fails, and the
    master would end.
    """
    bound = list(server.cfg.bind)
    setup(app)
    wanted = list(server.cfg.bind)
    if wanted != bound and set(wanted) & set(bound):
        server.cfg.set("bind", bound)
        _log.warning("reload.listeners_kept", extra={"kept": ",".join(bound), "wanted": ",".join(wanted)})


def _refusal(name: str, reason: str) -> Callable[[], None]:
    """Return a handler that refuses a signal, to replace gunicorn's, which its main loop looks up by name."""

    def refuse() -> None:
        _log.warning("signal.refused", extra={"signal": f"SIG{name.upper()}", "reason": reason})

    return refuse
