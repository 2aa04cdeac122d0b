"""The server's WSGI application, which loads Flask only when a request needs it.

Flask and its dependencies account for a fifth of an idle server's memory. A server with one worker may never need to
load Flask: the most frequent S3 requests bypass WSGI altogether, and this module serves the other S3 requests and the
health probes without Flask.

If there are several workers, the master process loads Flask in advance (`WsgiApp.load`), so that the workers share that
memory.
"""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterable, Sequence
from http import HTTPStatus
from threading import Lock
from time import perf_counter
from typing import TYPE_CHECKING, Any, Generic, TypeVar

from bleepstore import runtime
from bleepstore.observe.health import NOTHING_HERE, SERVICE_HEADERS, HealthChecks, probe_for
from bleepstore.s3.routing.service_paths import (
    ADMIN,
    ADMIN_PAGE,
    LISTENER,
    START_PAGE,
    asks_service,
    is_browser_at_root,
    is_for_admin,
    is_for_console,
    is_served_by_listener,
    path_of,
    template_of,
)

if TYPE_CHECKING:
    from bleepstore.s3.flask_adapter import S3Flask
    from bleepstore.s3.web.website import Websites

Environ = dict[str, Any]
StartResponse = Callable[..., object]
CountService = Callable[[str, str, int, float, int], None]  # method, path template, status, seconds, bytes sent
Application = Callable[[Environ, Any], Iterable[bytes]]
A = TypeVar("A")


class _LazyApp(Generic[A]):
    """Creates a Flask application on first use."""

    def __init__(self, make: Callable[[], A]) -> None:
        self._make = make
        self._app: A | None = None
        self._lock = Lock()

    @property
    def is_loaded(self) -> bool:
        return self._app is not None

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
        make_flask: Callable[[], S3Flask],
        lifecycle: object,
        health: HealthChecks | None,
        domains: Sequence[str],
        elsewhere: Collection[str] = (),
        count: CountService | None = None,
        *,
        greets_browsers: bool = False,
        websites: Websites | None = None,
        make_administration: Callable[[], S3Flask] | None = None,
        make_console: Callable[[], Application] | None = None,
        console_url: str = "",
        serve_s3: Application | None = None,
    ) -> None:
        """Create the application without loading Flask.

        * `count` is a callback that records metrics for the server's own endpoints, such as /health. S3 requests are
          counted by the code that handles them.
        * `greets_browsers` is true if a browser that opens "/" should be redirected to the console, or else to /docs.
        * `websites` serves buckets as static websites. It is None if no website domain or port is configured.
        * `make_administration` is called on first use to create the admin API. That API is a separate Flask
          application, because its code takes megabytes of memory and few servers need it.
        * `make_console` does the same for the web console. `console_url` is the setting `server.console_url`.
        * `serve_s3` serves S3, IAM and STS requests until Flask has been loaded. If it is None, they load Flask.
        """
        self.lifecycle = lifecycle
        self._flask = _LazyApp(make_flask)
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

    def __call__(self, environ: Environ, start_response: StartResponse) -> Iterable[bytes]:
        if self._websites is not None:
            bucket = self._websites.bucket_of(environ)
            if bucket is not None:
                return self._websites.serve(bucket, environ, start_response)
        template = (
            None if self._count is None else "/" if self._greets(environ) else template_of(environ, self._domains)
        )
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
            # A program that has called `load()` may have added hooks to the Flask application.
            serve_s3: Application = self.load() if self._flask.is_loaded or self._serve_s3 is None else self._serve_s3
            return serve_s3(environ, start_response)
        elif probe is None or self._health is None:
            administers = self._administration is not None and is_for_admin(environ)
            application = self._administration.get() if administers else self.load()  # type: ignore[union-attr]
            return application(environ, start_response)  # type: ignore[arg-type]  # the server's own start_response
        else:
            status, body = probe(self._health)
        start_response(
            f"{status} {HTTPStatus(status).phrase}",
            [("Content-Type", "application/json"), ("Content-Length", str(len(body))), *SERVICE_HEADERS],
        )
        return [] if environ["REQUEST_METHOD"] == "HEAD" else [body]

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
