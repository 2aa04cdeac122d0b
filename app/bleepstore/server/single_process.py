"""`server.workers: 0`: Gunicorn's master prepares the server as usual, and then becomes its worker without a fork.

That saves the memory of one process (decision 0022). In return, nothing replaces a worker that fails.
"""

from __future__ import annotations

import faulthandler
import signal
from collections.abc import Callable
from functools import partial
from logging import getLogger
from types import FrameType
from typing import TYPE_CHECKING, Any, NoReturn

from gunicorn.arbiter import Arbiter

from bleepstore.server import final_checkpoint

if TYPE_CHECKING:
    from gunicorn.workers.base import Worker

# The master's handlers of these signals stay in use. They reread the state file, or log why the signal is refused.
MASTER_SIGNALS = (signal.SIGHUP, signal.SIGTTIN, signal.SIGTTOU, signal.SIGUSR2)

_log = getLogger("bleepstore.server")


class SingleProcess(Arbiter):  # type: ignore[misc]  # gunicorn has no types
    becomes_worker = True

    def init_signals(self) -> None:
        """Hold signals back until the worker has its handlers."""
        signal.pthread_sigmask(signal.SIG_BLOCK, self.SIGNALS)

    def run(self) -> None:
        self.start()
        worker = self.worker_class(1, None, self.LISTENERS, self.app, self.timeout, self.cfg, self.log)
        self.cfg.pre_fork(self, worker)
        worker.pid, worker.own_master = self.pid, self
        _log.info("server.single_process", extra={"pid": self.pid})
        worker.init_process()

    def handle_signals_in(self, worker: Worker) -> None:
        from gevent import get_hub

        def defer(handler: Callable[[], None], *_: Any) -> None:
            get_hub().loop.run_callback(handler)  # a signal may interrupt a call that holds the log's stream

        def stop(number: int, frame: FrameType | None) -> None:
            if worker.alive:  # a master would kill a worker that takes longer, for example because a disk hangs
                faulthandler.dump_traceback_later(self.cfg.graceful_timeout, exit=True)
                defer(partial(_log.info, "server.stopping"))
            worker.handle_exit(number, frame)

        for each in MASTER_SIGNALS:
            signal.signal(each, partial(defer, getattr(self, f"handle_{self.SIG_NAMES[each]}")))
        signal.signal(signal.SIGTERM, stop)
        signal.siginterrupt(signal.SIGTERM, False)
        signal.pthread_sigmask(signal.SIG_UNBLOCK, self.SIGNALS)

    def exit(self, *, wants_successor: bool) -> NoReturn:
        """A worker that wants to be replaced exits with 1, so that a service manager starts the server again."""
        for each in self.SIGNALS:
            signal.signal(each, signal.SIG_IGN)  # the checkpoint has a time limit
        if wants_successor:
            _log.error("server.needs_restart", extra={"reason": "there is no master to replace this worker"})
        final_checkpoint.run_and_exit(self.master_state.config, int(wants_successor))
