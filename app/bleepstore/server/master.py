"""Gunicorn's hooks in the master process. They run recovery before the server listens, and pass state to the workers.

The master must not create database connections, threads, locks or a gevent event loop, because every forked worker
would inherit them.
"""

from __future__ import annotations

import gc
import os
import secrets
import sys
from collections.abc import Callable
from dataclasses import replace
from functools import partial
from logging import getLogger
from typing import TYPE_CHECKING, Any

from bleepstore.bootstrap.declared_state import declared_state_of
from bleepstore.bootstrap.extensions import front_of
from bleepstore.config import Config
from bleepstore.config.kinds import ConfigError
from bleepstore.observe import logging
from bleepstore.observe.metrics import registry as metrics
from bleepstore.server import final_checkpoint, open_files
from bleepstore.server.bind_errors import bind_problem
from bleepstore.server.http.balancing import ConnectionBalancer
from bleepstore.server.http.limits import WireLimits
from bleepstore.server.listeners import names_of
from bleepstore.server.old_workers import OldWorkers
from bleepstore.server.preload import preload
from bleepstore.server.recovery import needs_recovery, recover_in_child
from bleepstore.server.reload import Reloading, reload
from bleepstore.server.startup_log import announce, warn, warn_after_reload
from bleepstore.util import syscalls
from bleepstore.util.frozen import frozen_dataclass
from bleepstore.watching import sockets

if TYPE_CHECKING:
    from bleepstore.cluster.node.forker import Supervision
    from bleepstore.server.certificate import Certificate
    from bleepstore.server.grpc_process import GrpcProcess
    from bleepstore.server.worker import BleepWorker

_log = getLogger("bleepstore.server")


@frozen_dataclass
class MasterState:
    """State that lasts as long as the master process. It is stored on Gunicorn's arbiter, so it survives a reload.

    The fields `lifeline_read` and `lifeline_write` are the ends of a pipe that lets the workers detect the master's
    death. Only the master holds the write end, so the pipe closes when the master exits, even if it is killed.
    """

    server_id: str
    lifeline_read: int
    lifeline_write: int
    shares: ConnectionBalancer  # of the workers since the last reload
    config: Config  # as it was at startup
    grpc: GrpcProcess | None = None
    certificate: Certificate | None = None
    old_workers: OldWorkers | None = None


@frozen_dataclass
class MasterHooks:
    """Gunicorn's server hooks.

    `shared` is True if the metadata engine and the storage backends can be used by several worker processes at once.
    """

    config: Config
    limits: WireLimits
    shared: bool
    reloading: Reloading | None = None
    supervision: Supervision | None = None

    def on_starting(self, server: Any) -> None:
        """Run startup recovery, before the listeners are bound. Exit if the store or a listen address is unusable."""
        if self.config.server.workers == 0 and not getattr(server, "becomes_worker", False):
            sys.exit("bleepstore: cannot start: server.workers: 0 works only with `bleepstore serve`")
        syscalls.prepare_to_fork()
        open_files.raise_limit()
        sockets.prepare()
        self._configure_observability()
        warn(self.config)
        server.master_state = MasterState(secrets.token_hex(8), *os.pipe(), ConnectionBalancer(), self.config)
        try:
            front_of(server.app.wsgi())
            _load_certificate(server, self.config)
        except ConfigError as error:
            sys.stderr.write(f"bleepstore: cannot start: {error}\n")
            sys.exit(1)
        server_id, is_supervised = server.master_state.server_id, self.supervision is not None
        prepare = partial(preload, server, self.config)
        if not needs_recovery(self.config):
            prepare()
        elif not recover_in_child(self.config, server_id, is_supervised=is_supervised, meanwhile=prepare):
            sys.exit(1)
        if self.supervision is not None:
            self.supervision.take_ports()
        reason = bind_problem(server.cfg, self.config)
        if reason is not None:
            sys.stderr.write(f"bleepstore: cannot start: {reason}\n")
            sys.exit(1)
        if self.config.server.grpc_bind:
            self._start_grpc(server)

    def when_ready(self, server: Any) -> None:
        """Prepare the master before it forks the first worker.

        This replaces some of Gunicorn's signal handlers, and logs the listen addresses.
        """
        server.master_state = replace(server.master_state, old_workers=OldWorkers(server, self.config))
        server.setup = partial(_setup_keeping_listeners, server, server.setup)
        server.manage_workers = partial(_manage_with_certificate, server, server.manage_workers)
        server.handle_usr2 = _ignoring_handler("usr2", "two masters must not share one directory")
        if self.reloading is not None:
            server.handle_hup = partial(reload, server, server.handle_hup, self.reloading, self.config, self.config)
        if self.config.server.workers == 0:
            _keep_the_only_worker(server, "with server.workers: 0, changed settings and users need a restart")
        elif not self.shared:
            _keep_the_only_worker(server, "the chosen engines allow one process at a time")
        announce(self.config, server.cfg.bind)
        if self.config.storage.backend == "tiered":
            from bleepstore.server.shipper_process import ShipperProcess

            ShipperProcess(self.config, server.master_state.server_id, server.master_state.lifeline_read).attach(server)
        if self.supervision is not None:
            self.supervision.report_listening()
        # The workers share the pages of the master's objects. A collection would write to them, and so force copies.
        gc.freeze()

    def on_reload(self, server: Any) -> None:
        self._configure_observability()  # the settings for logs and metrics may have changed
        warn_after_reload(self.config)
        before = server.master_state.certificate
        try:
            _load_certificate(server, self.config)
        except ConfigError as error:  # the files have changed since the reload checked them
            _log.warning("certificate.not_renewed", extra={"pid": os.getpid(), "reason": str(error)})
        if server.master_state.grpc is not None:
            server.master_state.grpc.reload(self.config, self.limits)
        preload(server, self.config)
        gc.unfreeze()
        gc.collect()  # the previous application
        gc.freeze()
        state = server.master_state = replace(server.master_state, shares=ConnectionBalancer())
        has_other_cas = before is not None and before.has_had_other_cas(state.certificate)
        state.old_workers.retire_all(self.config, has_other_cas=has_other_cas)

    def pre_fork(self, server: Any, worker: BleepWorker) -> None:
        worker.limits = self.limits
        worker.listener_names = names_of(server.cfg.bind, server.master_state.config, self.config)
        worker.data_dir = server.master_state.config.data_dir  # a reload does not move data
        worker.server_id = server.master_state.server_id
        worker.lifeline = server.master_state.lifeline_read
        worker.trusted_proxies = self.config.server.trusted_proxies
        worker.note_client = self.supervision.activity.note if self.supervision else None
        worker.grpc = server.master_state.grpc
        worker.certificate = server.master_state.certificate
        worker.shares = shares = server.master_state.shares
        worker.slot = shares.take(each.slot for each in server.WORKERS.values() if each.shares is shares)
        worker.share_retirement()

    def post_fork(self, server: Any, worker: BleepWorker) -> None:
        os.close(server.master_state.lifeline_write)
        server.master_state.old_workers.close_in_worker()
        if worker.grpc is not None:
            worker.grpc.close_in_worker()

    def child_exit(self, server: Any, worker: BleepWorker) -> None:
        if worker.shares is not None:
            worker.shares.give_back(worker.slot)
        if exporter := sys.modules.get("bleepstore.observe.metrics.flask_exporter"):
            exporter.forget_worker(worker.pid)

    def on_exit(self, server: Any) -> None:
        final_checkpoint.run(server.master_state.config)

    def _start_grpc(self, server: Any) -> None:
        from bleepstore.server.grpc_process import GrpcProcess

        try:
            grpc = GrpcProcess(self.config, self.limits)
        except ConfigError as error:
            sys.stderr.write(f"bleepstore: cannot start: {error}\n")
            sys.exit(1)
        grpc.attach(server)
        server.master_state = replace(server.master_state, grpc=grpc)

    def _configure_observability(self) -> None:
        logging.configure(self.config.server.log_level, self.config.server.log_format)
        if self.config.is_dev and self.config.server.log_level == "info":
            getLogger("gunicorn").setLevel("WARNING")  # its lines about each worker would bury the welcome
        metrics.setup(self.config)


def _load_certificate(server: Any, config: Config) -> None:
    """Raises: ConfigError."""
    certificate = None
    if server.cfg.is_ssl:
        from bleepstore.server.certificate import Certificate

        certificate = Certificate(server.cfg.certfile, server.cfg.keyfile, server.cfg.ca_certs, config.further_pairs)
    server.master_state = replace(server.master_state, certificate=certificate)


def _manage_with_certificate(server: Any, manage_workers: Callable[[], None]) -> None:
    """Look for a renewed certificate whenever Gunicorn looks after its workers, which it does every second."""
    state: MasterState = server.master_state
    if state.certificate is not None and state.certificate.renew() and state.grpc is not None:
        state.grpc.use_certificate(*state.certificate.contents)
    manage_workers()


def _setup_keeping_listeners(server: Any, setup: Callable[[Any], None], app: Any) -> None:
    """Run Gunicorn's `setup()` for a reload, but ignore new listen addresses if they overlap with the old ones.

    For example, after a change from [:9000] to [:9000, :9001], the server still listens only on :9000. Without this
    function, Gunicorn would try to bind :9000 again while the workers are using it, and the failure would stop the
    master.
    """
    bound = list(server.cfg.bind)
    setup(app)
    wanted = list(server.cfg.bind)
    if wanted != bound and set(wanted) & set(bound):
        server.cfg.set("bind", bound)
        _log.warning("reload.listeners_kept", extra={"kept": ",".join(bound), "wanted": ",".join(wanted)})


def _keep_the_only_worker(server: Any, reason: str) -> None:
    """Refuse the signals that would start a second worker. SIGHUP can still make the first apply the state file."""
    server.handle_hup, server.handle_ttin = _ignoring_handler("hup", reason), _ignoring_handler("ttin", reason)
    if provisioner := declared_state_of(front_of(server.app.wsgi())):

        def apply_state_file() -> None:
            _log.warning("reload.state_file_only", extra={"reason": reason})
            provisioner.request_reread()

        provisioner.outlives_sighup, server.handle_hup = True, apply_state_file


def _ignoring_handler(name: str, reason: str) -> Callable[[], None]:
    """Return a signal handler that only logs why the signal is ignored. It replaces Gunicorn's `handle_<name>`."""

    def ignore() -> None:
        _log.warning("signal.refused", extra={"signal": f"SIG{name.upper()}", "reason": reason})

    return ignore
