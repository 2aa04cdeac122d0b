"""Which requests are served without Flask, and that the Flask application is created once, on first use."""

from __future__ import annotations

import threading
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from typing import Any

import flask
import pytest

from bleepstore.domain.types import Health
from bleepstore.observe.endpoints import Services, service_blueprint
from bleepstore.observe.health import HealthChecks
from bleepstore.observe.metrics.registry import NoMetrics
from bleepstore.s3.wsgi_app import WsgiApp

CALLERS = 8
SIGNED = {"HTTP_AUTHORIZATION": "AWS4-HMAC-SHA256 Credential=…"}


def front(made: list[Any], *, ok: bool = True, is_watched: bool = True) -> WsgiApp:
    """Return a WSGI application whose Flask app serves only service paths and is appended to `made` when created."""
    health = HealthChecks({"metadata": lambda: Health(ok=ok)}) if is_watched else None

    def make(_: object) -> Any:
        application = flask.Flask("test", static_folder=None)
        application.register_blueprint(service_blueprint(lambda: Services(health, NoMetrics())))
        application.serve_s3 = application.serve_route = application.wsgi_app
        made.append(application)
        return application

    return WsgiApp(make, None, health, ("s3.example.com",))


def call(application: Callable[..., Any], path: str, method: str = "GET", **further: str) -> tuple[int, Any, bytes]:
    """Call the application as a server would, and return the status code, sorted headers and body."""
    environ = {
        "REQUEST_METHOD": method, "PATH_INFO": path, "bleepstore.target": path, "SERVER_NAME": "localhost",
        "SERVER_PORT": "80", "SERVER_PROTOCOL": "HTTP/1.1", "wsgi.url_scheme": "http", **further,
    }  # fmt: skip
    began: list[Any] = []
    body = b"".join(application(environ, lambda *answer: began.append(answer)))
    status, headers, *_ = began.pop()
    return int(status[:3]), sorted(headers), body


@pytest.mark.parametrize("path", ["/healthz", "/readyz"])
@pytest.mark.parametrize("method", ["GET", "HEAD"])
@pytest.mark.parametrize("ok", [True, False])
def test_probes_get_the_same_response_without_loading_flask(path: str, method: str, ok: bool) -> None:
    made: list[Any] = []
    this = front(made, ok=ok)
    answer = call(this, path, method)
    assert made == []
    assert answer == call(this.load(), path, method)


def test_s3_requests_to_a_probe_path_go_to_flask() -> None:
    """A bucket may be called `healthz`. A request that is signed, writes or names another host refers to the bucket."""
    for further in (SIGNED, {"REQUEST_METHOD": "PUT"}, {"HTTP_HOST": "bucket.s3.example.com"}):
        made: list[Any] = []
        call(front(made), "/healthz", **further)
        assert len(made) == 1


def test_disabled_probes_return_404() -> None:
    assert call(front([], is_watched=False), "/healthz")[0] == 404


def test_the_flask_application_is_created_once_for_concurrent_callers() -> None:
    made: list[Any] = []
    this = front(made)
    together = threading.Barrier(CALLERS)

    def need(_: int) -> Any:
        together.wait()
        return this.load()

    with ThreadPoolExecutor(CALLERS) as callers:
        given = list(callers.map(need, range(CALLERS)))
    assert given == made * CALLERS
