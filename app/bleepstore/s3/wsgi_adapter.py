"""Converts between WSGI and the S3 pipeline. This works both inside Flask and without it.

The signature covers the path, the query and the headers, so the pipeline gets them as the client sent them. Middleware
may change the client's address, the scheme and the host, as `ProxyFix` does, and may wrap `wsgi.input`.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable
from typing import Any, Final, Protocol

from bleepstore.domain.errors import S3Error
from bleepstore.s3.outcome import PLAIN, RequestTracker
from bleepstore.s3.parsing.body import Wire
from bleepstore.s3.parsing.wsgi_input import StreamWire
from bleepstore.s3.pipeline import Pipeline
from bleepstore.s3.request import Headers, S3Request, S3Response
from bleepstore.s3.response import SentBody, start_line
from bleepstore.s3.routing.routed import Incoming, Routed

Environ = dict[str, Any]

TRACKERS: Final = "bleepstore.trackers"  # a list in the environ, if there is middleware (flask_app/middleware.py)
PIPELINE: Final = "bleepstore.pipeline"  # in the environ of a relayed request, the pipeline that acts as its caller


class Closable(Protocol):
    def conclude(self, broken_by: str = "", error: S3Error | None = None) -> None: ...
    def close(self) -> None: ...


def serve_s3(pipeline: Pipeline, environ: Environ, start_response: Callable[..., Any]) -> Iterable[bytes]:
    """Handle a request as a WSGI application does."""
    incoming = incoming_of(environ)
    serving: Pipeline = environ.get(PIPELINE, pipeline)
    return respond(*serving.handle(incoming, routed_of(environ, incoming)), environ, start_response)


def respond(
    response: S3Response, tracker: RequestTracker, environ: Environ, start_response: Callable[..., Any]
) -> Iterable[bytes]:
    body = SentBody(response, tracker, tracker.begin)
    close_later(environ, body)
    note_tracker(environ, tracker)
    start_response(*start_line(response))
    return body


def close_later(environ: Environ, closable: Closable) -> None:
    """Make the HTTP server call both methods after the response. Middleware may forget `close`, and leak a file."""
    environ["bleepstore.closables"].append(closable)


def note_tracker(environ: Environ, tracker: RequestTracker) -> None:
    if TRACKERS in environ:
        environ[TRACKERS].append(tracker)


def incoming_of(
    environ: Environ, on_authorised: Callable[[S3Request], None] | None = None, *, reads_body: bool = True
) -> Incoming:
    wire = _wire_of(environ) if reads_body else environ["bleepstore.body"]
    is_secure = environ.get("wsgi.url_scheme") == "https"
    headers: Headers = environ["bleepstore.fields"]
    if (host := environ.get("HTTP_HOST")) != headers.get("host") and host:
        host = host.removesuffix(":443" if is_secure else ":80")  # clients sign for the host without these
        headers = Headers([("host", host), *(each for each in headers if each[0] != "host")])
    return Incoming(
        environ["REQUEST_METHOD"], environ["bleepstore.target"], headers, wire,
        environ.get("REMOTE_ADDR", ""), is_secure, environ.get("bleepstore.protocols", PLAIN[1]), None, on_authorised,
    )  # fmt: skip


def routed_of(environ: Environ, incoming: Incoming) -> Routed | None:
    """Return the route that the HTTP server has found, unless middleware has changed what it depends on."""
    routed: Routed | None = environ.get("bleepstore.routed")
    if routed is None or incoming.headers is not environ["bleepstore.fields"] or incoming.method != routed.rule.method:
        return None
    return routed


def _wire_of(environ: Environ) -> Wire:
    wire: Wire = environ["bleepstore.body"]
    if not (wire.length or wire.is_chunked):
        return wire
    stream, original = environ["wsgi.input"], environ["bleepstore.input"]
    if stream is not original:
        return StreamWire(wire, stream, lambda: original.raw.read_bytes)
    if stream.raw.read_bytes:
        raise RuntimeError("middleware has read the body of an S3 request, and has not replaced wsgi.input with it")
    return wire
