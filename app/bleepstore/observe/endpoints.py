"""The Flask blueprint for the server's own endpoints: health checks, metrics and API documentation.

A path such as /health could also refer to a bucket of that name, so s3/routing/service_paths.py decides whether a
request goes to this blueprint or to S3. The response bodies come from modules that do not depend on Flask.
"""

from __future__ import annotations

import json
from collections.abc import Callable
from functools import cache, partial
from pathlib import Path
from typing import NamedTuple

import flask

from bleepstore import runtime
from bleepstore.observe.health import NOTHING_HERE, PROBES, SERVICE_HEADERS, HealthChecks, probe_for
from bleepstore.observe.metrics.minio import MinioCollector
from bleepstore.observe.metrics.registry import Metrics, NoMetrics
from bleepstore.observe.metrics.token import ANYBODY, CHALLENGE, Access
from bleepstore.observe.singleflight import SingleFlight

ASSETS = Path(__file__).parent / "assets"
ASSET_AGE_S = 3_600
OPEN_METRICS = "application/openmetrics-text; version=1.0.0; charset=utf-8"

# Only these files are served. Each name maps to its directory.
_DOCS_ASSETS = {
    "docs.css": ASSETS,
    "docs.js": ASSETS,
    "swagger-ui.css": ASSETS / "swagger-ui",
    "swagger-ui-bundle.js": ASSETS / "swagger-ui",
}

# The schemas are in the assets directory of an installed package, and in schemas/ in a checkout.
_SCHEMA_DIRECTORIES = (ASSETS, Path(__file__).parents[3] / "schemas")
S3_SCHEMA, ADMIN_SCHEMA = "s3-api.openapi.yaml", "admin-api.openapi.yaml"

_TO_S3 = b'<nav><a href="/docs">The S3 API</a></nav>'
_DOCS_POLICY = (
    "default-src 'none'; script-src 'self'; style-src 'self' 'unsafe-inline'; img-src 'self' data:; "
    "connect-src 'self'; base-uri 'none'; form-action 'none'; frame-ancestors 'none'"
)


class Services(NamedTuple):
    """What the endpoints report. If `health` is None or `metrics` is a `NoMetrics`, their endpoints return 404.

    `access_of` takes a request's Authorization header and returns how much of the metrics the request may read (see
    metrics/token.py). `server` is this server's address, for metrics that use it as a label.
    """

    health: HealthChecks | None
    metrics: Metrics | NoMetrics
    access_of: Callable[[str], Access] = ANYBODY
    server: str = ""


def service_blueprint(current: Callable[[], Services]) -> flask.Blueprint:
    """Return the blueprint for health, metrics and API documentation. The result of `current` changes with a reload."""
    blueprint = flask.Blueprint("observe", __name__)
    description = cache(partial(runtime.offload_scan, _read_schema))  # parsing the YAML is slow
    scrapes = Scrapes()

    def respond_to_probe() -> flask.Response:
        health, probe = current().health, probe_for(flask.request.path, flask.request.environ.get("QUERY_STRING", ""))
        return _not_found() if health is None or probe is None else _json(*probe(health))

    for path in PROBES:
        blueprint.add_url_rule(path, view_func=respond_to_probe)

    @blueprint.get("/metrics")
    @blueprint.get("/_metrics")
    @blueprint.get("/minio/v2/metrics/<any(cluster, node, bucket):page>")
    def render_metrics(page: str = "") -> flask.Response:
        _, metrics, access_of, server = current()
        if isinstance(metrics, NoMetrics):
            return _not_found()
        access = access_of(flask.request.headers.get("Authorization", ""))
        if access is Access.NONE:
            return _unauthorized()
        return _response(200, *scrapes.get(metrics, flask.request.headers.get("Accept", ""), page, server, access))

    @blueprint.get("/openapi.json")
    def openapi() -> flask.Response:
        return _json(200, description(S3_SCHEMA))

    @blueprint.get("/docs/admin.json")
    def admin_openapi() -> flask.Response:
        return _json(200, description(ADMIN_SCHEMA))

    # /docs/admin and /docs/admin.json are served only on the administration API's listener.
    @blueprint.get("/docs")
    @blueprint.get("/docs/<any(admin):api>")
    def docs(api: str = "") -> flask.Response:
        page = (ASSETS / "docs.html").read_bytes()
        if api:
            page = page.replace(b"<body>", b"<body>\n  " + _TO_S3)
        response = _response(200, page, "text/html; charset=utf-8")
        response.headers["Content-Security-Policy"] = _DOCS_POLICY
        return response

    @blueprint.get("/.bleepstore/docs/<name>")
    def docs_asset(name: str) -> flask.Response:
        if name not in _DOCS_ASSETS:
            return _not_found()
        response = flask.send_from_directory(_DOCS_ASSETS[name], name, max_age=ASSET_AGE_S)
        response.headers["X-Content-Type-Options"] = "nosniff"
        return response

    return blueprint


class Scrapes:
    """Renders the metrics pages. A scrape that arrives while the same page is being rendered shares that result."""

    def __init__(self) -> None:
        self._shared: SingleFlight[tuple[bytes, str]] = SingleFlight()

    def get(self, metrics: Metrics, accept: str, page: str, server: str, access: Access) -> tuple[bytes, str]:
        """Return the rendered metrics and their content type.

        `page` is the name of a MinIO metrics page, or empty for BleepStore's own metrics. MinIO's pages always use the
        Prometheus text format, regardless of `accept`.
        """
        view = None if not page else partial(MinioCollector, page, server=server)
        kind = "openmetrics" if "openmetrics" in accept and not page else f"text {page}"
        accepted = OPEN_METRICS if kind == "openmetrics" else ""
        # Reading every worker's file is a long Python loop, so it runs in a thread and does not block requests.
        render = partial(metrics.render, accepted, view, is_redacted=access is not Access.FULL)
        return self._shared.get(f"{kind} {access.name}", partial(runtime.offload_scan, render))


def _read_schema(name: str) -> bytes:
    import yaml

    path = next(directory / name for directory in _SCHEMA_DIRECTORIES if (directory / name).is_file())
    loader = getattr(yaml, "CSafeLoader", yaml.SafeLoader)
    return json.dumps(yaml.load(path.read_bytes(), loader), default=str).encode()  # noqa: S506  # safe loaders, both


def _json(status: int, document: bytes) -> flask.Response:
    return _response(status, document, "application/json")


def _unauthorized() -> flask.Response:
    response = _json(401, b'{"status": "error", "detail": "the token in observability.metrics_token is required"}')
    response.headers.add(*CHALLENGE)
    return response


def _not_found() -> flask.Response:
    return _json(404, NOTHING_HERE)


def _response(status: int, body: bytes, content_type: str) -> flask.Response:
    response = flask.Response(body, status, content_type=content_type)
    response.headers.extend(SERVICE_HEADERS)
    return response
