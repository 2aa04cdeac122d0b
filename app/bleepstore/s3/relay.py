"""Passes the S3 requests that another API makes for its caller through an extension's middleware and hooks."""

from __future__ import annotations

import io
from collections.abc import Callable, Iterable, Iterator
from contextlib import AbstractContextManager, ExitStack
from contextvars import ContextVar
from itertools import chain
from typing import Any, Final
from urllib.parse import unquote_to_bytes

from bleepstore.s3.internal_client import Refused, Stream
from bleepstore.s3.parsing.wsgi_input import WsgiInput
from bleepstore.s3.pipeline import Pipeline
from bleepstore.s3.routing.routed import Incoming
from bleepstore.s3.wsgi_adapter import PIPELINE, Closable, Environ

# These describe the caller's own request and the response that it accepts. Its other headers may be what a guard demands.
_NOT_PASSED_ON: Final = (
    "CONTENT_", "HTTP_ACCEPT", "HTTP_CONTENT_", "HTTP_EXPECT", "HTTP_IF_", "HTTP_RANGE", "HTTP_TRANSFER_", "HTTP_X_AMZ_",
)  # fmt: skip

RELAY: Final = ContextVar["Relay | None"]("relay", default=None)  # of the current request, if there is an extension


class Relay:
    """`served` is the outermost WSGI application. `context` gives each request a `flask.g` of its own."""

    def __init__(
        self,
        served: Callable[[Environ, Any], Iterable[bytes]],
        context: Callable[[], AbstractContextManager[object]],
        outer: Environ,
    ) -> None:
        self._served, self._context = served, context
        self._inherited = {
            name: value
            for name, value in outer.items()
            if name.startswith("wsgi.") or (name.isupper() and not name.startswith(_NOT_PASSED_ON))
        }

    def send(self, pipeline: Pipeline, incoming: Incoming) -> Stream:
        """Do what `internal_client.send` does."""
        environ = self._environ(pipeline, incoming)
        started: list[tuple[str, list[tuple[str, str]]]] = []
        with ExitStack() as closers, self._context():
            closers.callback(_close_all, environ["bleepstore.closables"])
            result = self._served(environ, lambda status, headers, *_: started.append((status, headers)))
            closers.callback(getattr(result, "close", bool))
            chunks = iter(result)
            if not started:  # a generator may start its response just before it yields (PEP 3333)
                chunks = chain([next(chunks, b"")], chunks)
            status, headers = started[-1]
            stream = Stream(
                int(status[:3]), {name.lower(): value for name, value in headers}, _Body(chunks, closers.pop_all())
            )
        if stream.status >= 300:
            raise Refused(stream.status, stream.read())
        return stream

    def _environ(self, pipeline: Pipeline, incoming: Incoming) -> Environ:
        target, stream = incoming.raw_target, io.BufferedReader(WsgiInput(incoming.wire))
        path, _, query = target.partition("?")
        headers = {f"HTTP_{name.upper().replace('-', '_')}": value for name, value in incoming.headers}
        del headers["HTTP_AUTHORIZATION"]  # it only stands in for the caller's
        return self._inherited | headers | {
            "REQUEST_METHOD": incoming.method, "RAW_URI": target, "REQUEST_URI": target, "QUERY_STRING": query,
            "PATH_INFO": unquote_to_bytes(path).decode("latin-1"), "REMOTE_ADDR": incoming.remote_address,
            "CONTENT_LENGTH": str(incoming.wire.length), "CONTENT_TYPE": incoming.headers.get("content-type") or "",
            "wsgi.url_scheme": "https" if incoming.is_secure else "http", "wsgi.input": stream,
            "bleepstore.input": stream, "bleepstore.body": incoming.wire, "bleepstore.target": target,
            "bleepstore.fields": incoming.headers, "bleepstore.protocols": incoming.protocols,
            "bleepstore.closables": [], PIPELINE: pipeline,
        }  # fmt: skip


class _Body:
    def __init__(self, chunks: Iterator[bytes], closers: ExitStack) -> None:
        self._chunks, self._closers = chunks, closers

    def __iter__(self) -> Iterator[bytes]:
        return self._chunks

    def close(self) -> None:
        self._closers.close()


def _close_all(closables: list[Closable]) -> None:
    while closables:
        closables.pop().close()
