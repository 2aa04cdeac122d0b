"""A WSGI application for testing the server process. Each path triggers one behaviour of the HTTP layer.

To serve it, run `python -m tests.system.server.application '{"port": 9123, "workers": 1, …}'`.
"""

from __future__ import annotations

import hashlib
import importlib
import json
import os
import sys
import threading
import time
from collections.abc import Callable, Iterable, Iterator
from contextvars import ContextVar
from dataclasses import replace
from typing import Any
from urllib.parse import parse_qsl

import gevent

from bleepstore import runtime
from bleepstore.domain.types import FileSpan
from bleepstore.s3.request import S3Response
from bleepstore.s3.response import SentBody

Start = Callable[..., Any]

READY = "the worker is ready"  # logged once by each worker, as soon as it handles signals

noted: ContextVar[str | None] = ContextVar("noted", default=None)


class Span:
    """A file body like the real application's. The server uses `span` for sendfile, or iterates if it cannot."""

    def __init__(self, path: str, offset: int, length: int) -> None:
        self.span = FileSpan(os.open(path, os.O_RDONLY), offset, length)
        self.sent = 0

    def __iter__(self) -> Iterator[bytes]:
        at, end = self.span.offset, self.span.offset + self.span.length
        while piece := os.pread(self.span.fd, min(1 << 18, end - at), at):
            at += len(piece)
            yield piece

    def close(self) -> None:
        os.close(self.span.fd)


def application(environ: dict[str, Any], start: Start) -> Iterable[bytes]:
    query = dict(parse_qsl(environ["QUERY_STRING"], keep_blank_values=True))
    view = VIEWS.get(environ["PATH_INFO"], facts)
    return view(environ, start, query)


def facts(environ: dict[str, Any], start: Start, query: dict[str, str]) -> Iterable[bytes]:
    """Read the whole body, and return everything that the application received as JSON."""
    wire = environ["bleepstore.body"]
    digest, pieces = hashlib.sha256(), []
    while piece := wire.receive(int(query.get("piece", 1 << 20))):
        digest.update(piece)
        pieces.append(len(piece))
    texts = {name: value for name, value in environ.items() if isinstance(value, str)}
    return answer(start, {
        "target": environ["bleepstore.target"], "headers": environ["bleepstore.headers"], "environ": texts,
        "length": wire.length, "is_chunked": wire.is_chunked, "pieces": pieces, "sha256": digest.hexdigest(),
        "pid": os.getpid(), "fds": len(os.listdir("/proc/self/fd")),
    })  # fmt: skip


def take(environ: dict[str, Any], start: Start, query: dict[str, str]) -> Iterable[bytes]:
    """Receive the body in pool threads, into a buffer of `room` bytes, and stop after `enough` bytes.

    The response lists the size of each read in `pieces`.
    """
    wire, enough = environ["bleepstore.body"], int(query.get("enough", 1 << 60))
    room, digest, threads = memoryview(bytearray(int(query.get("room", 1 << 20)))), hashlib.sha256(), []
    pieces: list[int] = []

    def pump() -> None:
        threads.append(threading.get_ident())
        while sum(pieces) < enough and (count := wire.read_into(room)) is not None:
            digest.update(room[:count])
            pieces.append(count)

    while sum(pieces) < enough and wire.wait():
        runtime.offload(pump)
    return answer(start, {
        "pieces": pieces, "sha256": digest.hexdigest(), "on_the_hub": threading.get_ident() in threads,
        "jobs": len(threads),
    })  # fmt: skip


def answer(start: Start, value: object) -> list[bytes]:
    document = json.dumps(value).encode()
    start("200 OK", [("Content-Type", "application/json"), ("Content-Length", str(len(document)))])
    return [document]


def deny(environ: dict[str, Any], start: Start, query: dict[str, str]) -> Iterable[bytes]:
    """Respond with 403 without reading the body."""
    start("403 Forbidden", [("Content-Type", "application/xml"), ("Content-Length", "6")])
    return [b"denied"]


def read_input(environ: dict[str, Any], start: Start, query: dict[str, str]) -> Iterable[bytes]:
    """Read the body through wsgi.input, as an ordinary WSGI application does."""
    lines = environ["wsgi.input"].readlines()
    return answer(start, [line.decode() for line in lines])


def span(environ: dict[str, Any], start: Start, query: dict[str, str]) -> Iterable[bytes]:
    length = int(query["length"])
    start("200 OK", [("Content-Length", query.get("declared", str(length)))])
    return Span(query["path"], int(query.get("offset", 0)), length)


def whole(environ: dict[str, Any], start: Start, query: dict[str, str]) -> Iterable[bytes]:
    """Return an in-memory `S3Response` of `size` bytes, filled with consecutive eight-digit numbers."""
    size = int(query["size"])
    body = b"".join(b"%08d" % number for number in range(size // 8 + 1))[:size]
    sent = SentBody(S3Response(body=body, content_length=size), lambda _: None)
    start("200 OK", [("Content-Length", str(size))])
    return sent


def pieces(environ: dict[str, Any], start: Start, query: dict[str, str]) -> Iterable[bytes]:
    """Stream `count` chunks of `size` bytes, and raise before chunk number `fail`.

    `declared` is the Content-Length, or "" to omit it.
    """
    declared = query.get("declared", str(int(query["count"]) * int(query["size"])))
    start("200 OK", [("Content-Length", declared)] if declared else [])

    def generate() -> Iterator[bytes]:
        for number in range(int(query["count"])):
            if str(number) == query.get("fail"):
                raise RuntimeError("the disk is gone")
            yield b"x" * int(query["size"])

    return generate()


def bare(environ: dict[str, Any], start: Start, query: dict[str, str]) -> Iterable[bytes]:
    """Respond with the status, headers and body given in the query, even if they are inconsistent."""
    start(query["status"], [(name, value) for name, value in query.items() if name not in ("status", "body")])
    return [query.get("body", "").encode()]


def legacy(environ: dict[str, Any], start: Start, query: dict[str, str]) -> Iterable[bytes]:
    write = start("200 OK", [("Content-Length", "9")])
    write(b"one")
    write(b"two")
    return [b"end"]


def twice(environ: dict[str, Any], start: Start, query: dict[str, str]) -> Iterable[bytes]:
    start("200 OK", [])
    try:
        raise RuntimeError("on second thoughts")
    except RuntimeError:
        start("503 Slow Down", [("Content-Length", "4")], sys.exc_info())
    return [b"sad\n"]


def slow(environ: dict[str, Any], start: Start, query: dict[str, str]) -> Iterable[bytes]:
    """Wait without blocking other requests."""
    _wait(environ, query, gevent.sleep)
    return answer(start, "slept")


def stuck(environ: dict[str, Any], start: Start, query: dict[str, str]) -> Iterable[bytes]:
    """Block the gevent hub, which real code must never do."""
    _wait(environ, query, time.sleep)  # noqa: TID251 - the fault that this view provokes
    return answer(start, "awake")


def _wait(environ: dict[str, Any], query: dict[str, str], sleep: Callable[[float], object]) -> None:
    """Wait for `seconds`, and then until the file `until` exists.

    A client can send `Expect: 100-continue` to learn when the wait begins.
    """
    environ["bleepstore.body"].receive(1)
    # Sleep in short steps. A signal that arrives just before a blocking sleep is only handled when that sleep ends.
    whole_s, rest_s = divmod(float(query.get("seconds", 0)), 1)
    for _ in range(int(whole_s)):
        sleep(1)
    sleep(rest_s)
    while "until" in query and not os.path.exists(query["until"]):
        sleep(0.01)


def boom(environ: dict[str, Any], start: Start, query: dict[str, str]) -> Iterable[bytes]:
    raise RuntimeError("a fault of the application")


def process(environ: dict[str, Any], start: Start, query: dict[str, str]) -> Iterable[bytes]:
    """Return details of this worker process: pid, switch interval, frozen objects, threads and monkey-patching."""
    import gc

    from gevent import monkey

    return answer(start, {
        "pid": os.getpid(), "switch_interval_s": sys.getswitchinterval(), "frozen": gc.get_freeze_count(),
        "threads": threading.active_count(), "is_patched": any(map(monkey.is_module_patched, ("socket", "threading", "time"))),
    })  # fmt: skip


def turn(environ: dict[str, Any], start: Start, query: dict[str, str]) -> Iterable[bytes]:
    """Return the number of event loop iterations so far."""
    return answer(start, gevent.get_hub().loop.iteration)


def own(environ: dict[str, Any], start: Start, query: dict[str, str]) -> Iterable[bytes]:
    """Set a context variable, and report any value that an earlier request leaked into it."""
    found = noted.get()
    noted.set(query["note"])
    gevent.sleep(float(query.get("seconds", 0)))
    if "fails" in query:
        raise RuntimeError("before it could tidy up")
    return answer(start, {"found": found, "left": noted.get()})


VIEWS = {
    "/take": take,
    "/deny": deny, "/input": read_input, "/span": span, "/whole": whole, "/pieces": pieces, "/bare": bare, "/legacy": legacy,
    "/twice": twice, "/slow": slow, "/stuck": stuck, "/boom": boom, "/process": process, "/turn": turn, "/own": own,
}  # fmt: skip


def main(options: dict[str, Any]) -> None:
    from bleepstore.config import Config, Metadata, Server, Storage, Tls
    from bleepstore.server.http.limits import WireLimits
    from bleepstore.server.run import run_gunicorn
    from bleepstore.server.settings import gunicorn_settings

    config = Config(
        server=Server(
            port=options["port"], workers=options["workers"], shutdown_timeout_s=options["shutdown_timeout_s"],
            tls=Tls(options["certificate"], options["certificate"]), log_level="debug",
        ),
        metadata=Metadata(engine="memory"), storage=Storage(backend="memory"),
    )  # fmt: skip
    settings = gunicorn_settings(config, limits=replace(WireLimits(), **options["limits"]), shared=options["shared"])
    settings["post_worker_init"] = lambda _: os.write(2, f"{READY}\n".encode())
    for path, value in options["constants"].items():
        module_name, name = path.rsplit(".", 1)
        module = importlib.import_module(f"bleepstore.server.{module_name}")
        assert hasattr(module, name), path
        setattr(module, name, value)
    run_gunicorn(settings | options["settings"], lambda: application)


if __name__ == "__main__":
    main(json.loads(sys.argv[1]))
