"""Makes each worker listen for watchers. The code that answers them is loaded when the first one comes."""

from __future__ import annotations

import socket
from contextlib import suppress
from functools import partial
from logging import getLogger
from typing import Final

from bleepstore import runtime
from bleepstore.core.feature import Feature, Worker
from bleepstore.core.mode import Effect
from bleepstore.watching import sockets

IDLE_MAX_S: Final = 3_600.0
RETRY_S: Final = 0.1

_log = getLogger("bleepstore.server")


class Watching(Feature):
    def start(self, worker: Worker) -> None:
        if not sockets.is_prepared():
            return  # the application runs without our master, as in a test
        try:
            worker.run("watching", Effect.NONE, partial(_accept_forever, sockets.listen()))
        except OSError as error:
            _log.warning("watching.unavailable", extra={"reason": str(error)})


def _accept_forever(listener: socket.socket) -> None:
    """This goes on while the worker drains, because its last requests may be the slow ones."""
    answerer = None
    while True:
        with suppress(TimeoutError):
            runtime.wait_for_socket(listener.fileno(), IDLE_MAX_S, is_write=False)
        try:
            from bleepstore.watching.answering import Answerer

            answerer = answerer or Answerer()
            runtime.spawn(answerer.serve, listener.accept()[0])
        except OSError:  # nobody has connected, or there is no free file descriptor
            runtime.sleep(RETRY_S)
