"""The worker process. Gunicorn starts, monitors and stops it, but server/http/ handles its connections.

Sequence: fork -> init_process (new gevent hub) -> load_wsgi (lock, open engines) -> run -> SIGTERM -> drain -> exit.
After a reload, the worker retires instead of receiving SIGTERM, and may drain for hours (old_workers.py).

Nothing relies on a clean shutdown. Once the requests in flight are done, the process exits without joining threads.
"""

from __future__ import annotations

import atexit
import gc
import logging
import math
import mmap
import os
import signal
import sys
import traceback
from collections.abc import Callable, Collection
from contextlib import suppress
from dataclasses import replace
from functools import partial
from itertools import zip_longest
from time import monotonic
from types import FrameType
from typing import TYPE_CHECKING, Any, NoReturn

import gevent
from gevent.event import Event
from gunicorn.workers.base import Worker

from bleepstore import runtime
from bleepstore.bootstrap.extensions import front_of
from bleepstore.bootstrap.policy_review import review_if_many
from bleepstore.bootstrap.worker_hooks import Lifecycle
from bleepstore.core.mode import Effect
from bleepstore.runtime.data_lock import DataLock
from bleepstore.runtime.fork import exit_now
from bleepstore.s3.parsing.proxies import TrustedProxies
from bleepstore.s3.routing.service_paths import CONSOLE, WEBSITE
from bleepstore.s3.wsgi_app import WsgiApp
from bleepstore.server.http.accept import Acceptor, fitting_limits
from bleepstore.server.http.balancing import ConnectionBalancer
from bleepstore.server.http.limits import WireLimits
from bleepstore.server.http.worker_state import Service
from bleepstore.server.listeners import CONSOLE_CONNECTIONS_MAX, CONSOLE_WEIGHT, GRPC, S3, SERVICE_CONNECTIONS_MAX
from bleepstore.server.open_files import weight_of
from bleepstore.server.relay import RelayAcceptor
from bleepstore.server.trim import trim_forever

if TYPE_CHECKING:
    from bleepstore.server.certificate import Certificate
    from bleepstore.server.grpc_process import GrpcProcess
    from bleepstore.server.single_process import SingleProcess

HEARTBEAT_S = 1.0
SWITCH_INTERVAL_S = 0.0005  # a CPU-bound thread hands the GIL back to the hub after this long
# The garbage collector's threshold for the youngest generation. A hundred requests that wait for one commit hold
# thousands of objects, none of them garbage. With 256 writing clients, the default threshold of 700 cost 4 % of the CPU
# time.
YOUNG_OBJECTS_MAX = 10_000
STOP_RESERVE_S = 2.0  # a stopping worker finishes this long before the master would kill it
RETIRED_MAX_S = 24 * 3_600  # how long the requests of a worker that a reload has replaced may go on
EXIT_HANDLERS_MAX_S = 5.0
RELEASE_MAX_S = 2.0  # how long such a worker delays its exit to release its leases

_log = logging.getLogger("bleepstore.server")


class BleepWorker(Worker):  # type: ignore[misc]  # gunicorn has no types
    """The Gunicorn worker class.

    The master sets these attributes before the fork:

    * `data_dir` is the data directory, or None if there is none.
    * `lifeline` is the read end of a pipe that closes when the master dies.
    * `shares` is the object that balances connections across the workers, and `slot` is this worker's index in it.
    * `listener_names` gives the name of the listener that each socket belongs to, in the order of the sockets.
    * `grpc` is the gRPC process, whose calls this worker also serves, or None if there is none.
    * `certificate` is the TLS certificate in use, or None if the master has loaded none.
    * `trusted_proxies` is the setting of that name.
    * `note_client` tells the supervisor, if there is one, that the worker has had a client in the last second.
    * `own_master` is set if there is no fork, because the master itself becomes this worker.
    """

    sockets: list[Any]
    limits = WireLimits()
    data_dir: str | None = None
    server_id: str | None = None
    lifeline: int | None = None
    shares: ConnectionBalancer | None = None
    slot = 0
    listener_names: tuple[str, ...] = (S3,)
    grpc: GrpcProcess | None = None
    certificate: Certificate | None = None
    trusted_proxies: tuple[str, ...] = ()
    note_client: Callable[[], None] | None = None
    own_master: SingleProcess | None = None
    opens_store = True  # `create_app` refuses a worker class without this
    _front: WsgiApp | None = None
    _is_troubled = False
    _requests_noted = 0
    _retirement: mmap.mmap | None = None  # one byte, which the master sets
    _drains_until_s = math.inf

    # -- in the master -------------------------------------------------------------------------------------------

    def share_retirement(self) -> None:
        """Call this before the fork. A signal alone would not do, because a worker that is starting loses it."""
        self._retirement = mmap.mmap(-1, 1)

    def retire(self) -> None:
        """Make the worker finish its requests, take no other work, and exit."""
        if self._retirement is not None:
            self._retirement[0] = 1
            with suppress(ProcessLookupError):
                os.kill(self.pid, signal.SIGWINCH)

    # -- start ---------------------------------------------------------------------------------------------------

    def init_process(self) -> None:
        sys.setswitchinterval(SWITCH_INTERVAL_S)
        gevent.config.format_context = "builtins.repr"  # for error reports; the default would import pprint
        gevent.reinit()
        self.sockets = [each.sock for each in self.sockets]  # without Gunicorn's wrappers
        super().init_process()

    def init_signals(self) -> None:
        self._wake = Event()
        super().init_signals()
        signal.siginterrupt(signal.SIGWINCH, False)
        if self.own_master is not None:
            self.own_master.handle_signals_in(self)

    def load_wsgi(self) -> None:
        runtime.enable_gevent()
        self._lock = self._share_data()
        super().load_wsgi()
        self._front = front_of(self.wsgi)
        if (lifecycle := getattr(self._front or self.wsgi, "lifecycle", None)) is not None:
            lifecycle.open()
        if self.age == 1 and isinstance(lifecycle, Lifecycle):
            lifecycle.store.tasks.run("policy_review", Effect.NONE, partial(review_if_many, lifecycle.store))
        gc.collect()
        gc.freeze()
        gc.set_threshold(YOUNG_OBJECTS_MAX, *gc.get_threshold()[1:])

    def _share_data(self) -> DataLock | None:
        """Take a shared lock on the data directory for as long as the process lives. Raises: DataLocked."""
        if self.data_dir is None or self.server_id is None:
            return None
        lock = DataLock(self.data_dir)
        lock.share(self.server_id)
        return lock

    # -- serving -------------------------------------------------------------------------------------------------

    def run(self) -> None:
        lifecycle = _lifecycle_of(self._front or self.wsgi)
        if self.cfg.is_ssl and self.certificate is None:
            from bleepstore.server.certificate import Certificate

            self.certificate = Certificate(self.cfg.certfile, self.cfg.keyfile, self.cfg.ca_certs)
        services = self._services(lifecycle)
        if self.certificate is not None:
            runtime.spawn(_follow_renewals, self.certificate, services)
        acceptors = self._acceptors(services)
        self._watch_master()
        runtime.spawn(trim_forever)
        for acceptor in acceptors:
            acceptor.start()
        while self.alive and not self._is_retired:
            self.notify()
            self._note_clients(services.values())
            if services[S3].requests_served >= self.max_requests:
                _log.info("worker.served_its_share", extra={"requests": services[S3].requests_served})
                break
            if lifecycle is not None and lifecycle.store.ownership.is_outdated:
                # The metadata was rolled back. The master starts a replacement without stale caches and connections.
                _log.warning("worker.outdated", extra={"pid": os.getpid()})
                break
            self._wake.wait(HEARTBEAT_S)
            if lifecycle is not None:
                self._log_trouble(lifecycle.store.metadata.trouble())
        if lifecycle is not None:
            lifecycle.store.feed.is_stopping = True
        if not self._is_retired:
            self._limit_drain()
        releasing = gevent.spawn(lifecycle.store.tasks.retire) if lifecycle and self._is_retired else None
        self._drain(list(services.values()), acceptors, lifecycle)
        if releasing is not None:
            releasing.join(RELEASE_MAX_S)
        if lifecycle is not None:
            # If the write-ahead log was deleted, this check rescues its content while this process still has it open.
            runtime.offload(lifecycle.store.metadata.check)
            lifecycle.leave()
        self._run_exit_handlers()
        self._exit(wants_successor=self.alive)

    @property
    def _is_retired(self) -> bool:
        return self._retirement is not None and bool(self._retirement[0])

    def _note_clients(self, services: Collection[Service]) -> None:
        """Keep the supervisor alert. An open connection counts, because its request may be waiting for a hung disk."""
        if self.note_client is not None:
            before, self._requests_noted = self._requests_noted, sum(each.requests_served for each in services)
            if before != self._requests_noted or any(each.connections for each in services):
                self.note_client()

    def _log_trouble(self, trouble: str) -> None:
        """Log once when the metadata becomes unwritable, and once when it becomes writable again.

        `trouble` is the reason why the metadata is currently unwritable, or "" if it is writable.
        """
        if trouble and not self._is_troubled:
            _log.error("metadata.unwritable", extra={"pid": os.getpid(), "reason": trouble})
        elif self._is_troubled and not trouble:
            _log.info("metadata.writable", extra={"pid": os.getpid()})
        self._is_troubled = bool(trouble)

    def _services(self, lifecycle: Lifecycle | None) -> dict[str, Service]:
        """Return each listener's `Service`, keyed by the listener's name.

        A `Service` holds the state that a listener's connections share.

        Only the S3 listener and gRPC get the fast path, which serves requests without going through WSGI.

        S3, websites and gRPC each get the configured connection limit, reduced if the process has too few file
        descriptors. Every other listener has its own small limit.
        """
        tls = None if self.certificate is None else self.certificate.context
        with_files = weight_of(self.listener_names, has_grpc=self.grpc is not None)
        shares, limits = self.shares, fitting_limits(self.limits, with_files)
        short_way, counters = (None, None) if lifecycle is None else (lifecycle.short_way, lifecycle.counters)
        app = self.wsgi
        if self._front is not None:
            app = self._front.honour_extensions(app, short_way, logs=self.age == 1)
        rejected = None if counters is None else counters.rejected
        note = None if shares is None else partial(shares.note, self.slot)
        services = {S3: Service(app, limits, tls, short_way, note, rejected)}
        for name in self.listener_names:
            if name not in (S3, WEBSITE):
                most = CONSOLE_CONNECTIONS_MAX if name == CONSOLE else SERVICE_CONNECTIONS_MAX
                few = replace(limits, connections_max=min(limits.connections_max, most))
                few = fitting_limits(few, with_files / CONSOLE_WEIGHT) if name == CONSOLE else few
                services[name] = Service(
                    self.wsgi, few, self.certificate.context_for(name) if self.certificate else None
                )
        if WEBSITE in self.listener_names:
            services[WEBSITE] = Service(self.wsgi, limits, tls, note_rejected=rejected)
        if self.grpc is not None:
            services[GRPC] = Service(app, limits, tls if self.grpc.is_secure else None, short_way, None, rejected)
        if tls is not None and self.trusted_proxies:
            for service in services.values():
                service.is_proxy = TrustedProxies(self.trusted_proxies).is_trusted
        return services

    def _acceptors(self, services: dict[str, Service]) -> list[Acceptor]:
        """Return one acceptor per socket. Unnamed sockets, such as those that systemd passes in, serve S3."""
        is_ahead = None if self.shares is None else partial(self.shares.is_ahead, self.slot)
        is_multiprocess = self.cfg.workers > 1
        acceptors = [
            Acceptor(
                sock,
                services[name],
                is_ahead if name == S3 else None,
                is_multiprocess=is_multiprocess,
                listener=name,
            )
            for sock, name in zip_longest(self.sockets, self.listener_names[: len(self.sockets)], fillvalue=S3)
        ]
        console = dict(zip(self.listener_names, self.sockets, strict=False)).get(CONSOLE)
        if console is not None and self._front is not None:
            self._front.console_port = console.getsockname()[1]
        if self.grpc is not None:
            acceptors.append(RelayAcceptor(self.grpc.relay, services[GRPC], None, is_multiprocess=is_multiprocess))
        return acceptors

    def notify(self) -> None:
        """Send Gunicorn's heartbeat, and exit if the master has died.

        A worker normally notices the master's death when a pipe from the master (`lifeline`) closes. The check here is
        for a worker that has no such pipe.
        """
        self.tmp.notify()
        if self.own_master is None and self.ppid != os.getppid():
            self._end_as_orphan()

    def _watch_master(self) -> None:
        if self.lifeline is not None:
            self._lifeline_watcher = gevent.get_hub().loop.io(self.lifeline, 1)
            self._lifeline_watcher.start(self._end_as_orphan)

    def _end_as_orphan(self) -> NoReturn:
        """Exit because the master has died.

        Without a master, nothing would ever stop this worker, and it would keep the port and the data directory locked.
        """
        _log.info("worker.orphaned", extra={"pid": os.getpid()})
        exit_now(0)

    # -- shutdown ------------------------------------------------------------------------------------------------

    def _drain(self, services: list[Service], acceptors: list[Acceptor], lifecycle: Lifecycle | None) -> None:
        """Close the listeners and idle connections, then wait for the requests in flight, for a bounded time."""
        self._drains_until_s = min(self._drains_until_s, monotonic() + RETIRED_MAX_S)
        for service in services:
            service.is_stopping, service.is_retired = True, self._is_retired
        for acceptor in acceptors:
            acceptor.stop()
        for service in services:
            service.stop()
            gevent.spawn_later(service.limits.fresh_grace_ms / 1_000, service.end_idle)
        while (left_s := self._drains_until_s - monotonic()) > 0:
            self.notify()
            self._note_clients(services)
            unfinished = [service for service in services if service.connections]
            if not unfinished:
                return
            if lifecycle is not None and lifecycle.store.ownership.is_outdated:
                self._limit_drain()
            unfinished[0].is_empty.wait(min(left_s, HEARTBEAT_S))
        connections = sum(service.connections for service in services)
        _log.warning("worker.stopped_unfinished", extra={"pid": os.getpid(), "connections": connections})

    def _limit_drain(self) -> None:
        """From now on, give the requests in flight only as long as `server.shutdown_timeout_s` allows."""
        patience_s = max(self.cfg.graceful_timeout - STOP_RESERVE_S, self.cfg.graceful_timeout / 2)
        self._drains_until_s = min(self._drains_until_s, monotonic() + patience_s)

    def _run_exit_handlers(self) -> None:
        """Let extensions flush their buffers, as they would in Gunicorn's own workers. The server registers none."""
        if self._front is not None and self.wsgi is not self._front:
            gevent.spawn(runtime.offload_scan, atexit._run_exitfuncs).join(EXIT_HANDLERS_MAX_S)

    def _exit(self, *, wants_successor: bool) -> NoReturn:
        if self.own_master is not None:
            self.own_master.exit(wants_successor=wants_successor)
        exit_now(0)

    def handle_exit(self, sig: int, frame: FrameType | None) -> None:
        self.alive = False
        self._limit_drain()
        gevent.get_hub().loop.run_callback(self._wake.set)

    def handle_winch(self, sig: int, fname: FrameType | None) -> None:
        if self._is_retired:
            gevent.get_hub().loop.run_callback(self._wake.set)

    def handle_quit(self, sig: int, frame: FrameType | None) -> NoReturn:
        """Exit at once on SIGINT and SIGQUIT. No cleanup is needed, because the server runs recovery at every start."""
        self._exit(wants_successor=False)

    def handle_abort(self, sig: int, frame: FrameType | None) -> NoReturn:
        """Log the stack and exit. The master sends SIGABRT when this worker's heartbeat has timed out."""
        _log.critical("worker.stood_still", extra={"pid": os.getpid(), "stack": "".join(traceback.format_stack(frame))})
        exit_now(1)


def _lifecycle_of(application: object) -> Lifecycle | None:
    """Return the application's `lifecycle` attribute, or None for a plain WSGI application that has none."""
    lifecycle = getattr(application, "lifecycle", None)
    return lifecycle if isinstance(lifecycle, Lifecycle) else None


def _follow_renewals(certificate: Certificate, services: dict[str, Service]) -> NoReturn:
    """Give new connections the renewed certificate. A thread reads the files, because their volume may hang."""
    while True:
        runtime.sleep(HEARTBEAT_S)
        if runtime.offload(certificate.renew):
            for name, service in services.items():
                if service.tls is not None:
                    service.tls = certificate.context_for(name)
