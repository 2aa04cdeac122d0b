"""Clients that record every response while workers are killed, for comparison with the server's metrics.

The server must have counted every response that a client read completely. A request whose connection broke may or may
not have been counted.
"""

from __future__ import annotations

import itertools
import os
import random
import re
import signal
import threading
import time
import urllib.request
from collections import Counter
from dataclasses import dataclass, field

from bleepstore.auth.credentials import Credential
from bleepstore.auth.signing import presign
from bleepstore.domain.principals import Principal
from tests.support.metrics import scrape_token
from tests.support.servers import RunningServer
from tests.support.waiting import PATIENCE_S, wait_until
from tests.system.server.wire import Truncated, Wire

BUCKET = "counted"
SMALL, LARGE_BYTES = b"x" * 1_000, 600_000
OBJECT, BUCKET_PATH = "/{bucket}/{key}", "/{bucket}"
URL_LIFE_S = 3_600
EXPECTED = (200, 204, 403, 404)

Account = Counter[tuple[str, str, int]]  # method, path template, status


@dataclass(frozen=True)
class Ask:
    """One serialised request. `path` is the path template under which the metrics count it."""

    method: str
    path: str
    data: bytes


@dataclass
class Book:
    """The totals of all clients. `broken` counts the requests without a complete response, by method and path."""

    answered: Account = field(default_factory=Counter)
    broken: Counter[tuple[str, str]] = field(default_factory=Counter)
    received_bytes: int = 0
    lock: threading.Lock = field(default_factory=threading.Lock)

    def total(self) -> int:
        """Return the number of requests that received a complete response."""
        with self.lock:
            return self.answered.total()


def asks(server: RunningServer) -> list[Ask]:
    """Return a mix of cached reads, file reads, writes, requests for the WSGI path, and several kinds of errors."""
    made = [ask(server, "GET", f"/{BUCKET}/small-{number % 20}") for number in range(200)]
    made += [ask(server, "HEAD", f"/{BUCKET}/small-{number % 20}") for number in range(60)]
    made += [ask(server, "PUT", f"/{BUCKET}/new-{number}", SMALL) for number in range(100)]
    made += [ask(server, "DELETE", f"/{BUCKET}/new-{number}") for number in range(30)]
    made += [ask(server, "GET", f"/{BUCKET}/missing-{number}") for number in range(30)]
    made += [ask(server, "GET", f"/no-such-bucket/{number}") for number in range(20)]
    made += [ask(server, "GET", f"/{BUCKET}/large") for _ in range(20)]
    made += [ask(server, "PUT", f"/{BUCKET}/large-{number}", b"y" * 100_000) for number in range(10)]
    made += [ask(server, "GET", f"/{BUCKET}") for _ in range(10)]
    made += [ask(server, "GET", f"/{BUCKET}/small-1", is_signed=False) for _ in range(20)]
    random.Random(5).shuffle(made)
    return made


def ask(server: RunningServer, method: str, path: str, body: bytes = b"", *, is_signed: bool = True) -> Ask:
    target = path
    if is_signed:
        credential = Credential(server.access_key, server.secret_key, Principal(id=""))
        url = presign(
            method, server.endpoint + path, credential, expires_s=URL_LIFE_S, region="us-east-1", now_s=time.time()
        )
        target = url[len(server.endpoint) :]
    length = f"Content-Length: {len(body)}\r\n" if method == "PUT" else ""
    head = f"{method} {target} HTTP/1.1\r\nHost: {server.host}:{server.port}\r\n{length}\r\n"
    return Ask(method, BUCKET_PATH if path.count("/") == 1 else OBJECT, head.encode() + body)


class Client(threading.Thread):
    """A thread that sends requests one at a time until it is stopped, and reconnects when its connection breaks."""

    def __init__(self, server: RunningServer, book: Book, wanted: list[Ask], stop: threading.Event) -> None:
        super().__init__(daemon=True)
        self._server, self._book, self._wanted, self._end = server, book, wanted, stop
        self._wire: Wire | None = None

    def run(self) -> None:
        for ask in itertools.cycle(self._wanted):
            if self._end.is_set():
                break
            self._do(ask)
        self._hang_up()

    def _hang_up(self) -> None:
        if self._wire is not None:
            self._wire.close()
            self._wire = None

    def _do(self, ask: Ask) -> None:
        try:
            if self._wire is None:
                self._wire = Wire(self._server.port)
        except OSError:
            return  # the connection failed, so no request was sent
        try:
            self._wire.send(ask.data)
            answer = self._wire.answer(ask.method)
        except OSError, Truncated:
            self._hang_up()
            with self._book.lock:
                self._book.broken[ask.method, ask.path] += 1
            return
        assert answer.status in EXPECTED, answer
        with self._book.lock:
            self._book.answered[ask.method, ask.path, answer.status] += 1
            self._book.received_bytes += len(answer.body)
        if answer.header("connection") == "close":
            self._hang_up()


def kill_one(server: RunningServer, number: int) -> None:
    """Kill a worker with SIGKILL, and wait until it has been replaced."""
    before = server.worker_pids()
    os.kill(before[number % len(before)], signal.SIGKILL)
    wait_until(lambda: set(server.worker_pids()) - set(before), "another worker")


def scrape(server: RunningServer) -> str:
    """Fetch /metrics on a new connection, so that any worker may respond."""
    bearer = {"Authorization": f"Bearer {scrape_token(server.access_key, server.secret_key)}"}  # for buckets' names
    request = urllib.request.Request(f"{server.endpoint}/metrics", headers=bearer)
    with urllib.request.urlopen(request, timeout=PATIENCE_S) as answer:
        text: str = answer.read().decode()
        return text


def wait_for_requests_in_flight(server: RunningServer, count: int) -> None:
    """Wait until exactly `count` S3 requests are in flight on the server."""
    family = "bleepstore_s3_requests_in_flight"
    wait_until(lambda: samples(scrape(server), family) == {(): count}, f"{count} requests in flight")


def samples(text: str, family: str) -> dict[tuple[tuple[str, str], ...], float]:
    """Return the values of one metric, keyed by its sorted labels."""
    found = {}
    for labels, value in re.findall(rf"^{family}(?:\{{(.*?)\}})? (\S+)$", text, re.MULTILINE):
        found[tuple(sorted(re.findall(r'(\w+)="((?:[^"\\]|\\.)*)"', labels)))] = float(value)
    return found
