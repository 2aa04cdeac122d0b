"""The front of the WSGI application. It passes each request on, and loads Flask only when a request needs it.

Flask and its dependencies account for a fifth of an idle server's memory. A server with one worker may never need to
load Flask: the most frequent S3 requests bypass WSGI altogether, and this module serves the other S3 requests and the
health probes without Flask.

If there are several workers, the master process loads Flask in advance (`WsgiApp.load`), so that the workers share that
memory. `create_app` does so too, and returns the Flask application, whose `wsgi_app` leads here.
"""

from __future__ import annotations

import logging
from collections.abc import Callable, Collection, Iterable, Sequence
from functools import partial
from http import HTTPStatus
from threading import Lock
from time import perf_counter
from typing import TYPE_CHECKING, Any

from bleepstore import runtime
from bleepstore.observe.health import NOTHING_HERE, SERVICE_HEADERS, HealthChecks, probe_for
from bleepstore.s3.routing.service_paths import (
    ADMIN,
    ADMIN_PAGE,
    ICEBERG_PREFIX,
    LISTENER,
    START_PAGE,
    asks_service,
    first_segment,
    is_browser_at_root,
    is_for_admin,
    is_for_console,
    is_served_by_listener,
    path_of,
    template_of,
)
from bleepstore.s3.wsgi_adapter import PIPELINE
from bleepstore.util.lazy_import import LazyModule

if TYPE_CHECKING:
    from bleepstore.s3 import relay
    from bleepstore.s3.fast_path import FastPath
    from bleepstore.s3.flask_app.application import S3Flask
    from bleepstore.s3.web.website import Websites
else:
    relay = LazyModule("bleepstore.s3.relay")

Environ = dict[str, Any]
StartResponse = Callable[..., object]
CountService = Callable[[str, str, int, float, int], None]  # method, path template, status, seconds, bytes sent
Application = Callable[[Environ, Any], Iterable[bytes]]

_log = logging.getLogger("bleepstore.server")


class _LazyApp[A]:
    """Creates a Flask application on first use."""

    def __init__(self, make: Callable[[], A]) -> None:
        self._make = make
        self._app: A | None = None
        self._lock = Lock()

    @property
    def loaded(self) -> A | None:
        return self._app

    def get(self) -> A:
        """Return the application. Concurrent callers wait until it has been created."""
        # Loading takes about 0.1 s of Python execution. Run it in a thread so that other requests can proceed
        # (invariant I8 in app/DESIGN.md).
        return self._app or runtime.offload_scan(self._create_once)

    def _create_once(self) -> A:
        """Return the Flask application, and create it if this is the first call.

        This method waits for a thread lock, which would block the gevent hub, so it must run in a separate thread.
        """
        with self._lock:
            if self._app is None:
                self._app = self._make()
            return self._app


class WsgiApp:
    """The WSGI application. It dispatches to websites, health probes, the console, the admin API and Flask.

    The constructor's arguments include:

    * `lifecycle`: the hooks that open and close a worker process's resources (see `bleepstore.Lifecycle`). The worker
      reads them from the `lifecycle` attribute. This class never calls them.
    * `health`: the health checks, or None if probes are disabled.
    * `elsewhere`: the non-S3 paths, such as /metrics, that are served on a separate port instead of the S3 port.
    """

    def __init__(
        self,
        make_flask: Callable[[S3Flask | None], S3Flask],
        lifecycle: object,
        health: HealthChecks | None,
        domains: Sequence[str],
        elsewhere: Collection[str] = (),
        count: CountService | None = None,
        *,
        greets_browsers: bool = False,
        websites: Websites | None = None,
        make_administration: Callable[[], Application] | None = None,
        make_console: Callable[[], Application] | None = None,
        console_url: str = "",
        serve_s3: Application | None = None,
    ) -> None:
        """Create the application without loading Flask.

        * `make_flask` returns the Flask application. It reuses the one that it is given, if any.
        * `count` is a callback that records metrics for the server's own endpoints, such as /health. S3 requests are
          counted by the code that handles them.
        * `greets_browsers` is true if a browser that opens "/" should be redirected to the console, or else to /docs.
        * `websites` serves buckets as static websites. It is None if no website domain or port is configured.
        * `make_administration` is called on first use to create the admin API. That API is a separate Flask
          application, because its code takes megabytes of memory and few servers need it.
        * `make_console` does the same for the web console. `console_url` is the setting `server.console_url`.
        * `serve_s3` serves S3, IAM and STS requests that no hook concerns. If it is None, they go through Flask.
        """
        self.lifecycle = lifecycle
        self._make_flask = make_flask
        self._flask = _LazyApp(partial(make_flask, None))
        self._extended: S3Flask | None = None  # the Flask application, if it has hooks or routes of an extension
        self._hooked: frozenset[str] = frozenset()  # the operations that the fast path leaves alone
        self._relay: Callable[[Environ], relay.Relay] | None = None  # only with hooks or middleware
        self._administration = None if make_administration is None else _LazyApp(make_administration)
        self._console = None if make_console is None else _LazyApp(make_console)
        self._console_url = console_url
        self.console_port: int | None = None  # set by the worker, because an automatic port may have been taken
        self._health = health
        self._domains = domains
        self._elsewhere = elsewhere
        self._count = count
        self._greets_browsers = greets_browsers
        self._websites = websites
        self._serve_s3 = serve_s3

    def load(self) -> S3Flask:
        """Return the Flask application, which has the S3 routes and non-S3 routes such as /metrics.

        Create it if needed.
        """
        return self._flask.get()

    def adopt(self, application: S3Flask) -> None:
        """Stand behind the Flask application of an earlier configuration, so that a reload keeps its hooks."""
        self._flask = _LazyApp(partial(self._make_flask, application))
        self.load()

    def honour_extensions(self, served: Application, fast_path: FastPath | None, *, logs: bool) -> Application:
        """Make sure that no request bypasses middleware or a hook. A worker calls this before it accepts connections.

        `served` is what Gunicorn has loaded, and may be middleware. Return the application that the worker should call.
        """
        application = self._flask.loaded
        if application is None:
            return served
        is_wrapped = served is not self and served is not application
        if is_wrapped or "wsgi_app" in vars(application):
            from bleepstore.s3.flask_app.middleware import Outermost

            served = Outermost(served, application.backing.pipeline, self._is_for_s3)

        def review(*, logs: bool) -> None:
            operations, causes = application.hooked_operations()
            if causes or application.own_segments:
                self._extended = application
            if is_wrapped:
                operations, causes = frozenset(application.s3_rules), ["middleware", *causes]
            if operations:
                self._relay = partial(relay.Relay, served, application.app_context)
            if fast_path is not None and (operations or application.own_segments):
                fast_path.leave_to_wsgi(operations, application.own_segments)
            if fast_path is not None and logs and operations != self._hooked:
                shown = "all" if len(operations) == len(application.s3_rules) else ",".join(sorted(operations))
                _log.info("fast_path.disabled", extra={"operations": shown, "because_of": ",".join(causes)})
            self._hooked = operations

        review(logs=logs)
        application.end_setup(partial(review, logs=True))
        return served

    def __call__(self, environ: Environ, start_response: StartResponse) -> Iterable[bytes]:
        if PIPELINE in environ:  # whatever its path, it is for S3
            return self._serve_s3_port(environ, start_response)
        if self._websites is not None:
            bucket = self._websites.bucket_of(environ)
            if bucket is not None and self._extended is not None:
                return self._extended.serve_s3(environ, start_response, bucket)
            if bucket is not None:
                return self._websites.serve(bucket, environ, start_response)
        template = None if self._count is None else self._template_of(environ)
        if template is None or self._count is None:
            return self._dispatch(environ, start_response)
        began_s = perf_counter()
        started: list[tuple[str, list[tuple[str, str]]]] = []

        def start(status: str, headers: list[tuple[str, str]], *rest: Any) -> object:
            started.append((status, headers))
            return start_response(status, headers, *rest)

        body = self._dispatch(environ, start)
        if started:
            status, headers = started[-1]
            length = 0 if environ["REQUEST_METHOD"] == "HEAD" else _length(headers)
            self._count(environ["REQUEST_METHOD"], template, int(status[:3]), perf_counter() - began_s, length)
        return body

    def _dispatch(self, environ: Environ, start_response: StartResponse) -> Iterable[bytes]:
        if self._console is not None and is_for_console(environ):
            return self._console.get()(environ, start_response)
        path = path_of(environ)
        probe = probe_for(path, environ.get("QUERY_STRING", ""))
        if not is_served_by_listener(environ) or (path in self._elsewhere and self._is_hidden(environ)):
            status, body = 404, NOTHING_HERE
        elif path == "/" and (environ.get(LISTENER) or self._greets(environ)):
            page = ADMIN_PAGE if environ.get(LISTENER) == ADMIN else self._start_page(environ)
            start_response("302 Found", [("Location", page), ("Content-Length", "0"), *SERVICE_HEADERS])
            return []
        elif not asks_service(environ, self._domains):
            relays = self._relay is not None and path.startswith(ICEBERG_PREFIX)
            return (self._serve_relaying if relays else self._serve_s3_port)(environ, start_response)
        elif self._administration is not None and is_for_admin(environ):
            return self._administration.get()(environ, start_response)
        elif probe is None or self._health is None or self._extended is not None:
            return self.load().serve_route(environ, start_response)
        else:
            status, body = probe(self._health)
        start_response(
            f"{status} {HTTPStatus(status).phrase}",
            [("Content-Type", "application/json"), ("Content-Length", str(len(body))), *SERVICE_HEADERS],
        )
        return [] if environ["REQUEST_METHOD"] == "HEAD" else [body]

    def _serve_relaying(self, environ: Environ, start_response: StartResponse) -> Iterable[bytes]:
        token = relay.RELAY.set(self._relay and self._relay(environ))
        try:
            return self._serve_s3_port(environ, start_response)
        finally:
            relay.RELAY.reset(token)

    def _serve_s3_port(self, environ: Environ, start_response: StartResponse) -> Iterable[bytes]:
        """Serve a request for S3, for another API on its port, or for a route that an extension has added."""
        extended = self._extended
        if extended is None:
            return (self._serve_s3 or self.load().serve_s3)(environ, start_response)
        if self._own_segment(environ) and PIPELINE not in environ:
            return extended.serve_route(environ, start_response)
        return extended.serve_s3(environ, start_response)

    def _own_segment(self, environ: Environ) -> str | None:
        """Return the first segment of the path, if it leads to the routes of an extension."""
        if self._extended is None or not self._extended.own_segments:
            return None
        segment = first_segment(environ, self._domains)
        return segment if segment in self._extended.own_segments else None

    def _template_of(self, environ: Environ) -> str | None:
        """Return the metrics label `path`, or None for an S3 request."""
        if self._greets(environ):
            return "/"
        template = template_of(environ, self._domains)
        if template is None and (segment := self._own_segment(environ)):
            return f"/{segment}/"
        return template

    def _is_for_s3(self, environ: Environ) -> bool:
        is_website = self._websites is not None and self._websites.bucket_of(environ) is not None
        return not is_website and self._template_of(environ) is None

    def _start_page(self, environ: Environ) -> str:
        """Return the console's URL if it is known, and otherwise the path of the API reference.

        If the browser asks for another port than the server's, a proxy or a port mapping is in between.
        """
        if self.console_port is None or self._console is None:
            return START_PAGE
        host, _, port = environ.get("HTTP_HOST", "").rpartition(":")
        direct = f"{environ['wsgi.url_scheme']}://{host}:{self.console_port}/"
        return self._console_url or (direct if port == environ["SERVER_PORT"] else START_PAGE)

    def _greets(self, environ: Environ) -> bool:
        return self._greets_browsers and is_browser_at_root(environ, self._domains)

    def _is_hidden(self, environ: Environ) -> bool:
        """Return whether to respond with 404 because the request arrived on the S3 port but belongs on another.

        The request's path must be one that is served on a separate port, such as /metrics. An S3 request for a bucket
        named "metrics" has the same path, but belongs on the S3 port, so the result for it is False.
        """
        return not environ.get(LISTENER) and asks_service(environ, self._domains)


def _length(headers: list[tuple[str, str]]) -> int:
    return next((int(value) for name, value in headers if name.lower() == "content-length"), 0)
