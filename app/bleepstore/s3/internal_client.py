"""Sends the server's own S3 requests through a pipeline: those of the console, batch jobs and state files.

The caller either signs the request, or passes a pipeline that takes every request to be from one principal.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from contextlib import closing
from typing import NamedTuple, Protocol
from urllib.parse import quote

from bleepstore.domain.errors import S3Error
from bleepstore.s3.outcome import INTERNAL
from bleepstore.s3.parsing.unhashed_body import ReceivedBody
from bleepstore.s3.pipeline import Pipeline
from bleepstore.s3.request import Headers
from bleepstore.s3.response import SentBody, start_line
from bleepstore.s3.routing.routed import Incoming, Routed
from bleepstore.util import xml_reader


class Refused(S3Error):
    """An error response. Its `code`, `reason` and `key` are empty if it has no body, as after HEAD."""

    def __init__(self, status: int, body: bytes) -> None:
        code, self.reason, self.key = (xml_reader.text(body, name) for name in ("Code", "Message", "Key"))
        super().__init__(self.reason)
        vars(self).update(status=status, code=code)


class StreamedBody(Protocol):
    def __iter__(self) -> Iterator[bytes]: ...
    def close(self) -> None: ...


class Stream(NamedTuple):
    """A response, with header names in lower case. The receiver must call `read`, or close `body`."""

    status: int
    headers: dict[str, str]
    body: StreamedBody

    def read(self) -> bytes:
        with closing(self.body):
            return b"".join(self.body)


def target(bucket: str, key: str | None, query: str) -> str:
    """Return the path and query of a request. `query` must be percent-encoded."""
    return f"/{quote(bucket, safe='')}{'' if key is None else f'/{quote(key)}'}{'?' if query else ''}{query}"


def unsigned(method: str, path: str, headers: Iterable[tuple[str, str]], body: bytes, address: str = "") -> Incoming:
    return Incoming(
        method=method, raw_target=path, headers=Headers(headers), wire=ReceivedBody(None, body), remote_address=address,
        is_secure=True, protocols=INTERNAL,
    )  # fmt: skip


def send(pipeline: Pipeline, incoming: Incoming, routed: Routed | None = None, *, is_logged: bool = True) -> Stream:
    """Return the successful response. `routed` is for an operation that clients cannot call. Raises: Refused."""
    response, tracker = pipeline.handle(incoming, routed)
    body = SentBody(response, tracker, tracker.begin) if is_logged else SentBody(response, lambda _: None)
    stream = Stream(response.status, {name.lower(): value for name, value in start_line(response)[1]}, body)
    if stream.status >= 300:
        raise Refused(stream.status, stream.read())
    return stream
