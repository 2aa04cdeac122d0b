"""Measure how much metrics or rate limits add to the cost of a cached read, using two servers in one process.

    python -m loadtests.features.metrics_inside [--of limits]

One server has the feature turned on and the other has it turned off. They share a process, because two processes of the
same program differ in speed by more than metrics cost. Each server has sixteen connections over socket pairs, and the
two are measured in turn.

The servers still differ in their memory layout. The measurement is therefore repeated in several processes, and every
second process creates the servers in the opposite order. The figures are the CPU time of client and server together.
"""

from __future__ import annotations

import argparse
import os
import select
import shutil
import socket
import statistics
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable, Mapping, Sequence
from itertools import cycle
from pathlib import Path
from typing import Any, NoReturn

import gevent
from gevent.socket import socket as gevent_socket

from bleepstore import Lifecycle, create_app, runtime
from bleepstore.bootstrap.store_factory import ensure_default_buckets
from bleepstore.config import load_config
from bleepstore.observe.metrics import registry as metrics, worker_files
from bleepstore.server.http.connection import Connection
from bleepstore.server.http.environ import base_environ
from bleepstore.server.http.limits import WireLimits
from bleepstore.server.http.worker_state import Service
from loadtests.support.prepare import Signer

CONNECTIONS = 16
KEYS, BODY_BYTES = 200, 1_024
TURNS = 60  # requests per connection in one round
PORT = 9000  # only used in the signatures; no server listens there
NAP_S = 1e-7  # long enough for one iteration of the event loop
ANSWER_MAX_BYTES = 1 << 16

# For each feature, the settings that turn it on and the settings that turn it off.
SETTINGS = {
    "metrics": ({"observability.metrics": "true"}, {"observability.metrics": "false"}),
    "limits": (
        {"server.limits.user_requests_per_s": "1000000", "server.limits.address_requests_per_s": "1000000"},
        {},
    ),
}


class Side:
    """One of the two servers, with its connections and the requests that they send."""

    def __init__(self, directory: Path, settings: Mapping[str, str]) -> None:
        config = load_config({"data_dir": str(directory), "server.default_buckets": "measured", **settings}, {})
        lifecycle = create_app(config).lifecycle
        assert isinstance(lifecycle, Lifecycle)
        lifecycle.store.metadata.migrate()
        lifecycle.open()
        ensure_default_buckets(config, lifecycle.store)
        service = Service(_nothing_else, WireLimits(), None, lifecycle.short_way)
        base = base_environ("localhost", str(PORT), is_secure=False, is_multiprocess=False, listener="")
        self._clients: dict[int, socket.socket] = {}
        self._poll = select.poll()
        for _ in range(CONNECTIONS):
            ours, theirs = socket.socketpair()
            theirs.setblocking(False)
            served = gevent_socket(theirs.family, theirs.type, theirs.proto, fileno=theirs.detach())
            gevent.get_hub().loop.run_callback(Connection(served, ("127.0.0.1", 1), base, service).start)
            self._clients[ours.fileno()] = ours
            self._poll.register(ours, select.POLLIN)
        signer = Signer(
            f"http://localhost:{PORT}", config.auth.access_key, config.auth.secret_key, config.server.region
        )
        paths = [f"/measured/{number:03d}" for number in range(KEYS)]
        for path in paths:
            self._ask([signer.head("PUT", path, BODY_BYTES) + bytes(BODY_BYTES)])
        self._requests = cycle([signer.head("GET", path) for path in paths])
        self.round()

    def round(self) -> float:
        """Send one round of requests. Return the microseconds of processor time for a request."""
        began_s = time.process_time()
        for _ in range(TURNS):
            self._ask([next(self._requests) for _ in range(CONNECTIONS)])
        return (time.process_time() - began_s) / (TURNS * CONNECTIONS) * 1e6

    def _ask(self, requests: Sequence[bytes]) -> None:
        for client, request in zip(self._clients.values(), requests, strict=False):
            client.send(request)
        left = len(requests)
        while left:
            gevent.sleep(NAP_S)
            for number, _ in self._poll.poll(0):
                answer = self._clients[number].recv(ANSWER_MAX_BYTES)
                if not answer.startswith(b"HTTP/1.1 200"):
                    raise RuntimeError(answer[:500].decode("latin-1"))
                left -= 1


def _nothing_else(_environ: dict[str, Any], _start: Callable[..., Any]) -> list[bytes]:
    """Stand in for the WSGI application. It is never called, because every request here takes the fast path."""
    raise NotImplementedError


def main(arguments: Sequence[str] | None = None) -> int:
    parser = argparse.ArgumentParser(prog="python -m loadtests.features.metrics_inside", description=__doc__)
    parser.add_argument(
        "--starts", type=int, default=8, help="number of processes, one after the other; 0 measures in this process"
    )
    parser.add_argument("--rounds", type=int, default=100, help="rounds per process")
    parser.add_argument("--counted-first", action="store_true", help="create the server with metrics or limits first")
    parser.add_argument("--of", choices=sorted(SETTINGS), default="metrics", help="the feature to measure")
    options = parser.parse_args(arguments)
    if not options.starts:
        _measure(options.of, options.rounds, is_counted_first=options.counted_first)
    command = [sys.executable, "-m", "loadtests.features.metrics_inside", "--of", options.of, "--starts", "0"]
    command += ["--rounds", str(options.rounds)]
    results = []
    for number in range(options.starts):
        order = ["--counted-first"] if number % 2 else []
        done = subprocess.run([*command, *order], capture_output=True, text=True, check=True)
        results.append([float(word) for word in done.stdout.split()])
        print("off {:.2f} us, on {:.2f} us, median of the differences {:+.2f} us".format(*results[-1]), flush=True)
    off, on, surplus = (statistics.median(column) for column in zip(*results, strict=True))
    print(f"medians: off {off:.2f} us, on {on:.2f} us, {surplus:+.2f} us")
    return 0


def _measure(what: str, rounds: int, *, is_counted_first: bool) -> NoReturn:
    """Print the cost without the feature, with it, and the difference. Exit at once, as the threads never end."""
    runtime.enable_gevent()
    with tempfile.TemporaryDirectory() as directory, open(os.devnull, "wb") as nowhere:
        os.dup2(nowhere.fileno(), 2)  # each request is logged as usual, but the output is discarded
        metrics.setup(load_config({}, {}))
        sides = {
            is_counted: Side(Path(directory) / str(is_counted), SETTINGS[what][0 if is_counted else 1])
            for is_counted in ((True, False) if is_counted_first else (False, True))
        }
        costs: dict[bool, list[float]] = {True: [], False: []}
        for number in range(rounds):
            for is_counted in (True, False) if number % 2 else (False, True):
                costs[is_counted].append(sides[is_counted].round())
    shutil.rmtree(worker_files.directory() or "", ignore_errors=True)
    surplus = statistics.median(on - off for on, off in zip(costs[True], costs[False], strict=True))
    print(statistics.median(costs[False]), statistics.median(costs[True]), surplus, flush=True)
    os._exit(0)


if __name__ == "__main__":
    raise SystemExit(main())
