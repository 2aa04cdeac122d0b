"""The server as a WSGI application that loads Flask only when a request needs it.

Flask and its dependencies take a fifth of an idle server's memory. Frequent requests go the short way and probes are
answered here, so a lone worker may never need Flask. If there are several workers, the master calls `load`, because
they share its memory.
"""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterable, Sequence
from http import HTTPStatus
from threading import Lock
from time import perf_counter
from typing import TYPE_CHECKING, Any

from bleepstore import runtime
from bleepstore.observe.health import NOTHING_HERE, PROBES, SERVICE_HEADERS, HealthChecks
from bleepstore.s3.routing.service_paths import (
    ADMIN,
    ADMIN_PAGE,
    LISTENER,
    START_PAGE,
    asks_service,
    is_browser_at_root,
    is_for_admin,
    is_served_by_listener,
    path_of,
    template_of,
)

if TYPE_CHECKING:
    from bleepstore.s3.flask_adapter import S3Flask
    from bleepstore.s3.web.website import Websites

Environ = dict[str, Any]
StartResponse = Callable[..., object]
CountService = Callable[[str, str, int, float, int], None]  # method, path's template, status, seconds, bytes sent


class Once:
    """A Flask application that is made when it is first needed."""

    def __init__(self, make: Callable[[], S3Flask]) -> None:
        self._make = make
        self._made: S3Flask | None = None
        self._making = Lock()

    def get(self) -> S3Flask:
        """Return the application. Concurrent callers wait until it is made."""
        # Loading runs Python code for a tenth of a second. In a thread, other requests can run meanwhile (I8).
        return self._made or runtime.offload_scan(self._make_once)

    def _make_once(self) -> S3Flask:
        """Only for threads, because waiting for the lock would block the hub."""
        with self._making:
            if self._made is None:
                self._made = self._make()
            return self._made


class Front:
    """The WSGI application. The worker uses `lifecycle`: see `bleepstore.Lifecycle`.

    `health` is None if probes are switched off. `elsewhere` are the service paths that only another listener answers.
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
    ) -> None:
        """`count` counts requests for service paths; the pipeline counts S3 requests.

        With `greets_browsers`, a browser that opens "/" is redirected to the start page. `websites` is None if the server
        has no domain and no port for them. The administration API is an application of its own, because its code takes
        megabytes and few servers need it.
        """
        self.lifecycle = lifecycle
        self._flask = Once(make_flask)
        self._administration = None if make_administration is None else Once(make_administration)
        self._health = health
        self._domains = domains
        self._elsewhere = elsewhere
        self._count = count
        self._greets_browsers = greets_browsers
        self._websites = websites

    def load(self) -> S3Flask:
        """Return the Flask application with all routes of S3 and of the service."""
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
            return self._answer(environ, start_response)
        began_s = perf_counter()
        started: list[tuple[str, list[tuple[str, str]]]] = []

        def start(status: str, headers: list[tuple[str, str]], *rest: Any) -> object:
            started.append((status, headers))
            return start_response(status, headers, *rest)

        body = self._answer(environ, start)
        if started:
            status, headers = started[-1]
            length = 0 if environ["REQUEST_METHOD"] == "HEAD" else _length(headers)
            self._count(environ["REQUEST_METHOD"], template, int(status[:3]), perf_counter() - began_s, length)
        return body

    def _answer(self, environ: Environ, start_response: StartResponse) -> Iterable[bytes]:
        path = path_of(environ)
        probe = PROBES.get(path)
        if not is_served_by_listener(environ) or (path in self._elsewhere and self._is_hidden(environ)):
            status, body = 404, NOTHING_HERE
        elif path == "/" and (environ.get(LISTENER) or self._greets(environ)):
            page = ADMIN_PAGE if environ.get(LISTENER) == ADMIN else START_PAGE
            start_response("302 Found", [("Location", page), ("Content-Length", "0"), *SERVICE_HEADERS])
            return []
        elif probe is None or self._health is None or not asks_service(environ, self._domains):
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

    def _greets(self, environ: Environ) -> bool:
        return self._greets_browsers and is_browser_at_root(environ, self._domains)

    def _is_hidden(self, environ: Environ) -> bool:
        """Return whether a request for a path in `elsewhere` came to S3's port and means the service, not a bucket."""
        return not environ.get(LISTENER) and asks_service(environ, self._domains)


def _length(headers: list[tuple[str, str]]) -> int:
    return next((int(value) for name, value in headers if name.lower() == "content-length"), 0)
