"""`bleepstore serve` on a node of a cluster, or on disks that also hold the metadata. See cluster/DESIGN.md."""

from __future__ import annotations

import os
import sys
from collections.abc import Callable
from contextlib import ExitStack
from functools import partial
from logging import getLogger
from typing import Any, Final, NoReturn

from gunicorn.systemd import sd_notify

from bleepstore.cluster.machine.disk_voters import Machine
from bleepstore.cluster.node import forker
from bleepstore.cluster.node.forker import Supervision
from bleepstore.cluster.node.idle import Activity
from bleepstore.cluster.node.state import RAFT_DIRECTORY, Refusal
from bleepstore.cluster.node.steps import ClusterNode
from bleepstore.cluster.node.supervisor import EXIT_USAGE, Supervisor
from bleepstore.cluster.voters import joining, rqlited, voter_space
from bleepstore.config import Config
from bleepstore.config.checks.cluster import VOTERS
from bleepstore.config.kinds import ConfigError, host_and_port
from bleepstore.domain.errors import S3Error
from bleepstore.observe import logging
from bleepstore.runtime.data_lock import DataLock, DataLocked
from bleepstore.server import bind_errors, durability, open_files
from bleepstore.server.certificate import check_certificate
from bleepstore.server.placeholder import Placeholder
from bleepstore.server.reload import Reread, reread_or_keep
from bleepstore.util.file_modes import with_user_advice
from bleepstore.watching import question, sockets

# Commands such as `restore` take the data directory's ordinary lock while the supervisor keeps running.
LOCK_NAME: Final = ".supervisor.lock"
NOTIFY_SOCKET: Final = "NOTIFY_SOCKET"

RunMaster = Callable[[Config, Reread | None, Supervision], object]


def supervise(
    config: Config, reread: Reread | None, run_master: RunMaster, import_master: Callable[[], object]
) -> NoReturn:
    """Run the supervisor until it is stopped, then exit the process. Call this before any thread has been started."""
    logging.configure(config.server.log_level, config.server.log_format)
    activity = Activity()
    sockets.prepare()
    channel = forker.start(partial(_master, config, reread, run_master), import_master, activity)
    open_files.raise_limit()
    with ExitStack() as held:
        try:
            check_certificate(config)
            durability.require_none(durability.file_system_problems(config))
            durability.require_none(durability.program_problems(config))
            voter_space.make_room(config)
            lock = held.enter_context(DataLock(config.cluster.data_dir, name=LOCK_NAME).exclusive())
            lock.claim("supervisor", os.getpid())
            if reason := bind_errors.lasting_problem(partial(_port_problem, config)):
                raise Refusal(reason)
            placeholder = Placeholder(config)
            placeholder.open()
            services = ClusterNode(config, activity) if config.is_cluster else Machine(config, activity)
            if config.manages_rqlite and (warning := rqlited.stock_warning(config)):
                getLogger("bleepstore.cluster").warning("rqlited.unpatched", extra={"advice": warning})
            supervisor = Supervisor(services, channel, placeholder, config.server.shutdown_timeout_s, _notify_systemd)
            services.server.route("node.pause", supervisor.pause, (Refusal, ValueError))
            raft_directory = os.path.join(config.cluster.data_dir, RAFT_DIRECTORY)
            services.server.route("node.room", lambda _: {"bytes": joining.room_bytes(raft_directory)})
            services.server.route(question.ROUTE, partial(_ask_workers, config))
            services.server.start()
        except (Refusal, DataLocked, ConfigError, S3Error, OSError) as error:
            sys.stderr.write(f"bleepstore: cannot start: {with_user_advice(str(error))}\n")
            raise SystemExit(1) from None
        raise SystemExit(supervisor.run())


def _master(config: Config, reread: Reread | None, run_master: RunMaster, supervision: Supervision) -> None:
    os.environ.pop(NOTIFY_SOCKET, None)  # Gunicorn would send its own message, which systemd rejects with a warning
    try:
        if supervision.must_reload and reread is not None:
            config = reread_or_keep(config, reread)
        run_master(config, reread, supervision)
    except ConfigError as error:
        sys.stderr.write(f"bleepstore: {with_user_advice(str(error))}\n")
        raise SystemExit(EXIT_USAGE) from None


def _ask_workers(config: Config, fields: dict[str, Any]) -> dict[str, Any]:
    from bleepstore.watching.asking import ask_workers

    return ask_workers(config.cluster.node_id, question.Question.parse(fields))


def _notify_systemd() -> None:
    """Report that the server is ready. By default, systemd believes only the process that it has started."""
    if NOTIFY_SOCKET in os.environ:
        sd_notify("READY=1", getLogger("bleepstore.cluster"))


def _port_problem(config: Config) -> str | None:
    host, first = host_and_port(config.cluster.bind_addr)
    host, voters = (host, int(config.manages_rqlite)) if config.is_cluster else ("127.0.0.1", VOTERS)
    count = 1 + 2 * voters
    setting = "cluster.bind_addr" + (f", which takes {count} consecutive ports" if count > 1 else "")
    for port in range(first, first + count):
        if (error := bind_errors.try_bind((host, port))) is not None:
            return bind_errors.explained(error, (host, port), setting)
    return next((reason for _, reason in bind_errors.bind_failures(config)), None)
