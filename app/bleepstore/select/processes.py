"""Starts a worker's query processes, and keeps each for a while in case its caller sends another query.

A process only ever serves one caller, because its heap still holds parts of earlier statements and objects.
"""

from __future__ import annotations

import socket
import subprocess
import threading
from collections.abc import Hashable
from contextlib import ExitStack
from dataclasses import dataclass, field
from functools import cached_property
from tempfile import TemporaryDirectory
from typing import Any, Final

from bleepstore import runtime
from bleepstore.config import Config
from bleepstore.config.sections.select import Select
from bleepstore.core.store import Store
from bleepstore.storage.base import CHUNK_MAX_BYTES
from bleepstore.util import syscalls
from bleepstore.util.child_python import bare_environ, start_module

IDLE_MAX_S: Final = 60.0
CHECK_EVERY_S: Final = 1.0

_ENGINE: Final = "bleepstore.select.engine"
_MALLOC: Final = {
    # Keeps glibc from returning the memory of each batch to the kernel, only to fault it in again.
    "MALLOC_MMAP_THRESHOLD_": str(16 << 20),
    "MALLOC_TRIM_THRESHOLD_": str(64 << 20),
    # Planning a statement allocates and frees thousands of small nodes. By default, a thread caches 7 of each size.
    "GLIBC_TUNABLES": "glibc.malloc.tcache_count=256",
}


class QueryProcess:
    """A running query process, and the non-blocking connection to it."""

    def __init__(self, caller: Hashable, limits: Select) -> None:
        self.caller, self.idle_since_s, self.is_closed = caller, 0.0, False
        # Plain numbers spare the process the import of `config`, which would be a third of its start.
        environ, arguments = _MALLOC | bare_environ(), [str(limits.memory_bytes), str(limits.timeout_s)]
        self.connection, theirs = socket.socketpair()
        with theirs, ExitStack() as stack:
            stack.enter_context(self.connection)
            self.connection.setblocking(False)
            self.connection.setsockopt(socket.SOL_SOCKET, socket.SO_SNDBUF, CHUNK_MAX_BYTES)
            if not syscalls.HAS_PROC:  # the process's files then have names, and would outlive it
                scratch = runtime.offload(lambda: TemporaryDirectory(prefix="bleepstore-select-"))
                stack.callback(runtime.offload, scratch.cleanup)
                environ["TMPDIR"] = scratch.name
                arguments.append(scratch.name)
            process = runtime.offload(
                lambda: start_module(
                    _ENGINE,
                    *arguments,
                    environ=environ,
                    stdin=theirs.fileno(),
                    stdout=subprocess.DEVNULL,
                    process_group=0,
                )
            )
            stack.callback(runtime.offload, process.wait)
            stack.callback(process.kill)
            self._resources = stack.pop_all()

    def close(self) -> None:
        """Kill the process, and wait until it has ended."""
        self.is_closed = True
        self._resources.close()


@dataclass(frozen=True)
class Queries:
    """The limits and the state of S3 Select in this worker."""

    limits: Select
    running: set[object] = field(default_factory=set)  # one token for each query that holds a slot
    idle_processes: list[QueryProcess] = field(default_factory=list)  # the one that has been idle longest comes first

    @classmethod
    def from_config(cls, config: Config) -> Queries:
        return cls(config.select)

    @cached_property
    def slots(self) -> Any:
        """A semaphore, which the first query creates for the kind of thread in which queries run."""
        hub = runtime.own_hub()
        return (threading.Semaphore if hub is None else hub.Semaphore)(self.limits.queries_max)


def take(store: Store, caller: Hashable) -> QueryProcess:
    """Return an idle process of this caller, or a new one. The query must hold a slot, and `keep` or close the process.

    Idle processes count towards `select.queries_max`, so a new process may replace the one that has been idle longest.
    """
    queries = store.features[Queries]
    idle = queries.idle_processes
    for process in idle[::-1]:
        if process.caller == caller and _claim(store, process):
            if not syscalls.has_hung_up(process.connection.fileno()):
                return process
            process.close()
    for process in idle[:]:
        if len(idle) + len(queries.running) > queries.limits.queries_max and _claim(store, process):
            process.close()
    process = QueryProcess(caller, queries.limits)
    runtime.spawn(_close_when_unused, store, process)
    return process


def keep(store: Store, process: QueryProcess) -> None:
    """Let a process wait for its caller's next query, for up to IDLE_MAX_S."""
    process.idle_since_s = store.monotonic()
    store.features[Queries].idle_processes.append(process)


def _close_when_unused(store: Store, process: QueryProcess) -> None:
    while not process.is_closed:
        runtime.sleep(CHECK_EVERY_S)
        if store.monotonic() - process.idle_since_s >= IDLE_MAX_S and _claim(store, process):
            process.close()


def _claim(store: Store, process: QueryProcess) -> bool:
    """Remove a process from the idle ones, and return whether it was idle. Of several threads, only one succeeds."""
    try:
        store.features[Queries].idle_processes.remove(process)
    except ValueError:
        return False
    return True
