"""One S3 request on its way through Flask: from the hooks to the pipeline, and back as a response.

Whatever the hooks do, the request gets one entry in the logs and metrics, with the status that the client receives.
"""

from __future__ import annotations

import io
from collections.abc import Iterable, Iterator
from typing import TYPE_CHECKING, Any, Final, NamedTuple, Protocol

import flask

from bleepstore.domain.errors import AccessDenied, InvalidRequest, S3Error
from bleepstore.observe.endpoints import Services
from bleepstore.s3.flask_app.operations import (
    OTHER_ENDPOINTS,
    UNKNOWN,
    identify,
    identify_page,
    track_unhandled,
    view_args_of,
)
from bleepstore.s3.outcome import RequestTracker
from bleepstore.s3.pipeline import Pipeline
from bleepstore.s3.request import S3Request, S3Response
from bleepstore.s3.response import STATUS_LINES, SentBody, start_line
from bleepstore.s3.wsgi_adapter import PIPELINE, Environ, close_later, incoming_of, note_tracker, routed_of

if TYPE_CHECKING:
    from bleepstore.s3.web.website import Websites

EXCHANGE: Final = "bleepstore.exchange"  # the key in the WSGI environ

_NOT_ROUTED: Final = frozenset(operation for _, operation, _, _ in OTHER_ENDPOINTS) - {UNKNOWN}


class Front(Protocol):
    """`s3.wsgi_app.WsgiApp`, which decides who serves a request."""

    lifecycle: object
    console_port: int | None

    def __call__(self, environ: Environ, start_response: Any) -> Iterable[bytes]: ...


class Backing(NamedTuple):
    """What the Flask application needs from the current configuration."""

    front: Front
    pipeline: Pipeline
    websites: Websites | None
    services: Services


class Exchange:
    """The state of one request. Inside its `with` block, hooks cannot read the request's body."""

    request: Any  # Flask's `Request`, once Flask has made it

    def __init__(self, app: Any, environ: Environ, website: str | None) -> None:
        self._app = app
        backing: Backing = app.backing
        if PIPELINE in environ:
            backing = backing._replace(pipeline=environ[PIPELINE])
        self._backing = backing
        self._environ = environ
        self._website = website
        self._incoming = incoming = incoming_of(environ, self._after_auth)
        self._routed = routed_of(environ, incoming)
        self._input = environ["wsgi.input"]
        self._tracker: RequestTracker | None = None
        self._body: SentBody | None = None  # of the pipeline's response
        self._sent: SentBody | _HookBody | None = None  # the same, unless a hook has replaced it
        self._verdict: Any = None  # what an `after_auth` function has raised or returned
        self._flask_response: flask.Response | None = None
        self.operation, self.view_args = (
            identify(backing.pipeline, incoming, self._routed) if website is None else identify_page(website, incoming)
        )
        self._failure: S3Error | None = None
        if "key" in (names := self.view_args):
            try:
                names["key"] = backing.pipeline.stored_key(names["bucket"], names["key"])
            except S3Error as error:  # the hooks may see another key than the pipeline would, so that must not run
                self._failure = error.with_traceback(None)

    def __enter__(self) -> None:
        environ, wire = self._environ, self._incoming.wire
        environ[EXCHANGE] = self
        close_later(environ, self)
        if wire.length or wire.is_chunked:
            environ["wsgi.input"] = _Unreadable()

    def __exit__(self, *_: object) -> None:
        del self._environ[EXCHANGE]
        self._environ["wsgi.input"] = self._input
        # Break the reference cycles, or the bodies would stay in memory until the garbage collector runs.
        self.request = self._verdict = None
        del self._environ, self._incoming

    def run(self) -> Any:
        """Run the request through the pipeline, and return what a Flask view does."""
        if self._tracker is not None:
            raise RuntimeError("the view of an S3 request can run only once")
        if self._failure is not None:
            return self.refuse(self._failure)
        if self._website is None or self._backing.websites is None:
            response, self._tracker = self._backing.pipeline.handle(self._incoming, self._routed)
        else:
            response, self._tracker = self._backing.websites.handle(self._website, self._environ, self._after_auth)
        self.request.principal = self._tracker.outcome.principal
        converted = self._converted(response)
        if self._verdict is None:
            return converted
        self._tracker.outcome.code = ""
        if isinstance(self._verdict, Exception):
            raise self._verdict
        return self._verdict

    def refuse(self, error: S3Error) -> flask.Response:
        """Return the response for an error that a hook has raised."""
        return self._converted(self._backing.pipeline.refuse(error, self._incoming, self._tracked().outcome))

    def send(self, response: flask.Response, environ: Environ, start_response: Any) -> Iterable[bytes]:
        """Start the response that the hooks have left, as a WSGI application does."""
        tracker, headers = self._tracked(), response.headers.to_wsgi_list()
        outcome, self._flask_response = tracker.outcome, response
        if response.status_code != outcome.status:
            outcome.code = ""
        outcome.status = response.status_code
        if self._body is not None and response.response is self._body:
            self._body.track(tracker)
            self._sent = self._body
        else:
            if "x-amz-request-id" not in response.headers:
                headers.append(("x-amz-request-id", outcome.request_id))
            self._sent = _HookBody(response, tracker)
        note_tracker(environ, tracker)
        start_response(STATUS_LINES.get(outcome.status) or response.status, headers)
        return self._sent

    def conclude(self, broken_by: str = "", error: S3Error | None = None) -> None:
        if isinstance(self._sent, SentBody):
            self._sent.conclude(broken_by, error)
        elif broken_by and self._tracker is not None:
            self._tracker.fail(broken_by, error)

    def close(self) -> None:
        """Release the bodies, and record the request. The HTTP server calls this."""
        if self._sent is not None:
            self._sent.close()
        elif self._tracker is not None:
            self._tracker.end(0)
        if self._body is not None:
            self._body.close()
        if self._flask_response is not None:
            self._flask_response.close()

    def _tracked(self) -> RequestTracker:
        """Return the request's tracker, which a request that never reached the pipeline does not have yet."""
        if self._tracker is None:
            self._tracker = track_unhandled(self._backing.pipeline, self._incoming, self.operation, self.view_args)
        return self._tracker

    def _converted(self, response: S3Response) -> flask.Response:
        if self._body is not None:
            self._body.close()
        self._body = SentBody(response)
        _, headers = start_line(response)
        # Werkzeug would check each header with a pattern, which takes a tenth of the request's time. The server checks
        # them anyway. This also drops Flask's default Content-Type.
        converted: flask.Response = self._app.response_class(self._body, response.status, content_type="")
        converted.headers._list[:] = headers
        return converted

    def _after_auth(self, authorised: S3Request) -> None:
        """Call the `after_auth` functions. If one ends the request, stop the pipeline, and leave the rest to `run`."""
        if self.operation != authorised.rule.operation and self.operation not in _NOT_ROUTED:
            raise InvalidRequest("The request's query and its headers name different operations.")
        self.request.principal = authorised.principal
        self.view_args.update(view_args_of(authorised.target))  # a form names its key in the body
        if self._verdict is None:
            try:
                self._verdict = _first_result(self._app, self.request.blueprint)
            except Exception as error:  # `run` raises it again, for Flask's error handlers
                self._verdict = error
        if self._verdict is not None:
            raise AccessDenied


def serve_operation(**_: str) -> Any:
    """The view function of every S3 endpoint."""
    return flask.request.environ[EXCHANGE].run()


def current_exchange() -> Exchange | None:
    exchange: Exchange | None = flask.request.environ.get(EXCHANGE)
    return exchange


def _first_result(app: Any, blueprint: str) -> Any:
    for name in (None, blueprint):
        for function in app.after_auth_funcs.get(name, ()):
            if (result := app.ensure_sync(function)()) is not None:
                return result
    return None


class _Unreadable(io.RawIOBase):
    def readinto(self, _: Any) -> int:
        raise RuntimeError("a hook cannot read the body of an S3 request, because it is streamed to the store")


class _HookBody:
    """A body that a hook has made or read. Unlike the pipeline's bodies, it is never read in a thread."""

    def __init__(self, response: flask.Response, tracker: RequestTracker) -> None:
        self._response = response
        self._tracker: RequestTracker | None = tracker
        self._sent_bytes = 0
        tracker.begin(None)

    def __iter__(self) -> Iterator[bytes]:
        for chunk in self._response.iter_encoded():
            yield chunk
            self._sent_bytes += len(chunk)

    def close(self) -> None:
        if self._tracker is not None:
            self._tracker.end(self._sent_bytes)
            self._tracker = None
