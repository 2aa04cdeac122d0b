"""Runs the background tasks of the `tiered` backend (tiering/tasks.py) as a child of Gunicorn's master.

In a process of their own, the service's client library does not compete with requests for a worker's GIL. The child
reads its settings from standard input. One more byte asks it to ship what is left and to end.
"""

from __future__ import annotations

import os
import pickle
import signal
import subprocess
import threading
from collections.abc import Callable
from contextlib import suppress
from dataclasses import replace
from logging import getLogger
from typing import Final

from bleepstore.bootstrap.store_factory import build_store
from bleepstore.config import Config
from bleepstore.observe import logging
from bleepstore.runtime.data_lock import DataLock
from bleepstore.server.child_process import ChildProcess
from bleepstore.tiering import tasks
from bleepstore.tiering.tier import Tier
from bleepstore.util.child_python import start_module

NICE: Final = 10

_log = getLogger("bleepstore.server")


class ShipperProcess(ChildProcess):
    """`lifeline` is the read end of a pipe that closes when the master dies."""

    def __init__(self, config: Config, server_id: str, lifeline: int) -> None:
        super().__init__("shipper")
        storage = replace(config.storage, backends=())
        needed = Config(server=config.server, metadata=config.metadata, storage=storage, cluster=config.cluster)
        self._settings = pickle.dumps((needed, server_id, lifeline))
        self._lifeline = lifeline

    def _spawn(self) -> subprocess.Popen[bytes]:
        child = start_module(__name__, environ=os.environ, bufsize=0, stdin=subprocess.PIPE, pass_fds=[self._lifeline])
        _send(child, self._settings)
        _log.info("shipper.started", extra={"pid": child.pid})
        return child

    def _stop_with(self, stop_workers: Callable[[], object]) -> None:
        stop_workers()
        if self._child is not None:
            _send(self._child, b".")

    def _end(self, patience_s: float) -> None:
        was_running = self._child is not None and self._child.returncode is None
        super()._end(patience_s)
        if was_running and self._child is not None and self._child.returncode:
            _log.warning("tier.not_flushed", extra={"reason": "the shipper was stopped; run `bleepstore tier flush`"})


def main() -> None:
    # A terminal or systemd sends these to every process of the server, but the shipper must outlast the workers.
    for number in (signal.SIGINT, signal.SIGTERM, signal.SIGHUP):
        signal.signal(number, signal.SIG_IGN)
    with open(0, "rb", buffering=0, closefd=False) as unbuffered:
        config, server_id, lifeline = pickle.load(unbuffered)  # noqa: S301 - from the parent
    logging.configure(config.server.log_level, config.server.log_format)
    if config.storage.tiered.ack == "hot" and not config.storage.cold_directory:  # a second disk should keep up
        os.nice(NICE)  # no client waits for this process until the lag has reached its limit
    finishing = threading.Event()
    _after(lambda: os.read(lifeline, 1), lambda: os._exit(1))
    _after(lambda: os.read(0, 1), finishing.set)
    DataLock(config.data_dir).share(server_id)
    store = build_store(config)
    store.ownership.forbid_claims()
    store.metadata.open()
    store.storage.open()
    tier = Tier.of(store)
    if config.is_cluster:
        from bleepstore.cluster.status import cold_tier
        from bleepstore.tiering.raft import tasks as node_tasks

        node_tasks.run(tier, finishing, config.cluster.node_id, lambda: cold_tier.prepare(config, tier))
    else:
        tasks.run(tier, finishing, tasks.Lease())
    os._exit(0)  # transfers may still hang in other threads


def _after(wait: Callable[[], object], action: Callable[[], object]) -> None:
    threading.Thread(target=lambda: (wait(), action()), daemon=True).start()


def _send(child: subprocess.Popen[bytes], message: bytes) -> None:
    assert child.stdin is not None
    with suppress(BrokenPipeError):
        child.stdin.write(message)


if __name__ == "__main__":
    main()
