"""The program that runs one caller's queries, one at a time, and exits after the first that fails.

Its standard input is a socket to the worker (see protocol.py). Its arguments are `select.memory_bytes`,
`select.timeout_s` and optionally a scratch directory, which it removes in case the worker is no longer there to do so.
"""

from __future__ import annotations

import gc
import os
import pickle
import shutil
import signal
import socket
import sys
import threading
import time
from contextlib import suppress
from typing import Final

from bleepstore.domain.errors import S3Error
from bleepstore.select.engine.database import open_sessions
from bleepstore.select.engine.execution import execute, threads_for
from bleepstore.select.formats.base import MEMORY_FILES_SHARE, Source
from bleepstore.select.protocol import HEADER, MESSAGE_MAX_CHARS, PAYLOAD_MAX_BYTES, RANGE, Frame
from bleepstore.util import syscalls
from bleepstore.util.child_python import confine, heap_size_bytes

WATCH_EVERY_S: Final = 0.1
# Memory that earlier queries have left allocated counts towards the limit of the next, and is wasted while idle.
GROWTH_MAX_BYTES: Final = 96 << 20


def main() -> None:
    connection = socket.socket(fileno=0)
    threading.Thread(target=_exit_with_worker, args=(connection,), daemon=True).start()
    incoming = connection.makefile("rb")
    memory_bytes, timeout_s = map(int, sys.argv[1:3])
    confine(int(memory_bytes * (1 - MEMORY_FILES_SHARE)))

    def send(kind: Frame, payload: bytes = b"") -> None:
        connection.sendall(HEADER.pack(kind, len(payload), source.scanned_bytes, source.processed_bytes) + payload)

    def fetch(start: int, length: int, stop: int) -> bytes:
        send(Frame.READ, RANGE.pack(start, length, stop))
        return incoming.read(length)

    source = Source(fetch, 0)
    try:
        with open_sessions(threads_for(memory_bytes), memory_bytes) as sessions:
            gc.freeze()  # a full collection would take longer than a small query
            size_max_bytes, end = heap_size_bytes() + GROWTH_MAX_BYTES, Frame.END
            while end == Frame.END:
                query, size_bytes = pickle.load(incoming)  # noqa: S301 - written by the worker
                # The worker enforces the time limit too, but not while it waits for a slow client.
                signal.alarm(timeout_s + 1)
                source = Source(fetch, size_bytes)
                for records in execute(query, source, sessions, memory_bytes):
                    for at in range(0, len(records) or 1, PAYLOAD_MAX_BYTES):
                        send(Frame.RECORDS, records[at : at + PAYLOAD_MAX_BYTES])
                end = Frame.END if heap_size_bytes() <= size_max_bytes else Frame.LAST_END
                send(end)
                signal.alarm(0)
    except S3Error as error:
        message = "".join(each if each.isprintable() else " " for each in error.message[:MESSAGE_MAX_CHARS])
        send(Frame.ERROR, f"{error.code} {message}".encode())


def _exit_with_worker(connection: socket.socket) -> None:
    while not syscalls.has_hung_up(connection.fileno()):  # on macOS, any input would end a poll that waits
        time.sleep(WATCH_EVERY_S)
    _remove_scratch()
    os._exit(1)


def _remove_scratch() -> None:
    for directory in sys.argv[3:]:
        shutil.rmtree(directory, ignore_errors=True)


if __name__ == "__main__":
    with suppress(ConnectionError, EOFError):  # the worker has ended
        main()
    _remove_scratch()
