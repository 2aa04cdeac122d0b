"""Distinguishes S3 requests from requests for the service paths: health probes, metrics, docs and the admin API."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import Any

from bleepstore.auth.bearer import is_bearer
from bleepstore.domain.names import bucket_of_host

METRICS_PATHS = frozenset(
    {"/metrics", "/_metrics", "/minio/v2/metrics/cluster", "/minio/v2/metrics/node", "/minio/v2/metrics/bucket"}
)
HEALTH_PATHS = frozenset(
    {
        "/health", "/healthz", "/readyz", "/_health", "/_ready",
        # MinIO's paths, for probes that were written for MinIO.
        "/minio/health/live", "/minio/health/ready", "/minio/health/cluster", "/minio/health/cluster/read",
    }
)  # fmt: skip
# An unsigned GET or HEAD of exactly one of these paths is a service request. A signed request, or any other method,
# addresses a bucket of that name.
SERVICE_PATHS = METRICS_PATHS | HEALTH_PATHS | {"/openapi.json", "/docs"}
_S3_PARAMETERS = frozenset(
    {"X-Amz-Signature", "AWSAccessKeyId", "list-type", "delimiter", "prefix", "encoding-type", "max-keys"}
)
SERVICE_PREFIX = "/.bleepstore/"  # no bucket can be called ".bleepstore"
# These paths belong to MinIO's admin API if the request is signed without a region (bootstrap/api_dispatch.py).
# Otherwise they name objects in a bucket called "minio".
MINIO_ADMIN_PATHS = ("/minio/admin/", "/minio/kms/")
ICEBERG_PREFIX = "/_iceberg/"  # Iceberg's catalogue, unless the host names a bucket. No bucket can be called so
API_PATHS = (*MINIO_ADMIN_PATHS, ICEBERG_PREFIX)

LISTENER = "bleepstore.listener"  # WSGI environ key for the listener's name, which is "" for S3
WEBSITE = "website"  # name of the listener that serves only websites (s3/web/website.py)
CONSOLE = "console"  # name of the listener that serves the web console, at all paths but the service paths
ADMIN = "admin"  # name of the listener that serves the administration API, below ADMIN_PREFIX
ADMIN_PREFIX = "/admin/"
ADMIN_METHODS = ("GET", "HEAD", "POST", "PUT", "PATCH", "DELETE")
DOCS_ASSETS = frozenset({"docs.css", "docs.js", "swagger-ui.css", "swagger-ui-bundle.js"})
START_PAGE = "/docs"  # "/" redirects to this page if there is no console
ADMIN_PAGE, ADMIN_DESCRIPTION = "/docs/admin", "/docs/admin.json"  # served only by the admin listener
# The service paths that each non-S3 listener serves for GET and HEAD, by listener name (server/listeners.py).
_DOCS_PATHS = frozenset({"/", START_PAGE, "/openapi.json", *(f"{SERVICE_PREFIX}docs/{name}" for name in DOCS_ASSETS)})
LISTENER_PATHS: Mapping[str, frozenset[str]] = {
    WEBSITE: frozenset(),
    "metrics": METRICS_PATHS | HEALTH_PATHS,
    CONSOLE: HEALTH_PATHS | _DOCS_PATHS,
    ADMIN: HEALTH_PATHS | _DOCS_PATHS | {ADMIN_PAGE, ADMIN_DESCRIPTION},
}


def asks_service(environ: dict[str, Any], domains: Sequence[str]) -> bool:
    """Return whether a WSGI request is for a service path, such as /health or /metrics, rather than for S3.

    On the S3 port, /metrics could also mean a bucket named "metrics". The signature decides: a signed request is for
    the bucket, and an unsigned GET or HEAD is for the service. A bearer token does not count as a signature, because S3
    does not use bearer tokens. A listing's parameters also mean the bucket, as does any query after /docs. Probes and
    scrapers may send other parameters.

    If the host names a bucket (virtual-hosted style), every path outside SERVICE_PREFIX is an object key.
    """
    path = path_of(environ)
    if environ.get(LISTENER) or path.startswith(SERVICE_PREFIX):
        return True
    if path not in SERVICE_PATHS or environ["REQUEST_METHOD"] not in ("GET", "HEAD"):
        return False
    query = environ.get("QUERY_STRING", "")
    if query and (path == START_PAGE or any(each.partition("=")[0] in _S3_PARAMETERS for each in query.split("&"))):
        return False
    if not is_bearer(environ.get("HTTP_AUTHORIZATION", "bearer")):
        return False
    return bucket_of_host(environ.get("HTTP_HOST", ""), domains) is None


def is_browser_at_root(environ: dict[str, Any], domains: Sequence[str]) -> bool:
    """Return whether a browser is opening "/".

    The S3 API would treat such a request as an anonymous ListBuckets call, and reject it.
    """
    return (
        environ["bleepstore.target"] == "/"
        and environ["REQUEST_METHOD"] in ("GET", "HEAD")
        and "text/html" in environ.get("HTTP_ACCEPT", "")
        and "HTTP_AUTHORIZATION" not in environ
        and bucket_of_host(environ.get("HTTP_HOST", ""), domains) is None
    )


def template_of(environ: dict[str, Any], domains: Sequence[str]) -> str | None:
    """Return the value of the metrics label `path` for a non-S3 request, such as /health, or None for an S3 request.

    The value comes from a fixed set, so that clients cannot create an unlimited number of time series.
    """
    path = path_of(environ)
    if path.startswith(SERVICE_PREFIX):
        return SERVICE_PREFIX
    if is_for_admin(environ):
        return ADMIN_PREFIX
    if environ.get(LISTENER) and path not in SERVICE_PATHS:
        return "/"
    return path if path in SERVICE_PATHS and asks_service(environ, domains) else None


def is_served_by_listener(environ: dict[str, Any]) -> bool:
    """Return whether the request's method and path are available on the port on which the request arrived.

    The S3 port accepts everything. The other ports, such as the metrics port, each serve only certain paths.
    """
    name = environ.get(LISTENER)
    if not name:
        return True
    if is_for_admin(environ):
        return environ["REQUEST_METHOD"] in ADMIN_METHODS
    return environ["REQUEST_METHOD"] in ("GET", "HEAD") and path_of(environ) in LISTENER_PATHS[name]


def is_for_admin(environ: dict[str, Any]) -> bool:
    """Return whether a request is for the administration API, which only the admin listener serves.

    On the S3 port, /admin is an ordinary bucket.
    """
    return environ.get(LISTENER) == ADMIN and path_of(environ).startswith(ADMIN_PREFIX)


def is_for_console(environ: dict[str, Any]) -> bool:
    if environ.get(LISTENER) != CONSOLE:
        return False
    path = path_of(environ)
    return path not in SERVICE_PATHS and not path.startswith(SERVICE_PREFIX)


def first_segment(environ: dict[str, Any], domains: Sequence[str]) -> str | None:
    """Return the first segment of the decoded path, or None if the host names a bucket and the path is a key."""
    path: str = environ.get("PATH_INFO", "")
    return path[1:].partition("/")[0] if bucket_of_host(environ.get("HTTP_HOST", ""), domains) is None else None


def path_of(environ: dict[str, Any]) -> str:
    target: str = environ["bleepstore.target"]
    return target.partition("?")[0]
