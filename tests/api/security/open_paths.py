"""S-19: Checks what a server shows to a caller without credentials."""

from __future__ import annotations

from collections.abc import Collection, Iterable
from typing import Any

from bleepstore.s3.routing.service_paths import DOCS_ASSETS
from tests.support.exchange import exchange
from tests.system.server.wire import Answer, get

HEALTH = (
    "/health", "/healthz", "/readyz", "/_health", "/_ready", "/minio/health/live", "/minio/health/ready",
    "/minio/health/cluster", "/minio/health/cluster/read",
)  # fmt: skip
METRICS = ("/metrics", "/_metrics", "/minio/v2/metrics/cluster", "/minio/v2/metrics/node", "/minio/v2/metrics/bucket")
DOCS = ("/docs", "/openapi.json", *(f"/.bleepstore/docs/{name}" for name in sorted(DOCS_ASSETS)))

# Names that vulnerability scanners request. Each is tried under every prefix that the server responds on.
NAMES = (
    "", ".env", ".git/config", ".git/HEAD", ".aws/credentials", ".htpasswd", ".ssh/id_rsa", ".well-known/security.txt",
    "actuator", "actuator/env", "actuator/heapdump", "admin", "admin/users", "admin/v3/info", "api", "api/v1/users",
    "auth", "backup.sql", "bleepstore.yaml", "browser", "bucket", "cgi-bin/test.cgi", "config", "config.json",
    "console", "credentials", "data/metadata.db", "debug", "debug/pprof/", "debug/vars", "docker-compose.yaml", "dump",
    "environ", "etc/passwd", "favicon.ico", "graphql", "healthz/", "info", "internal", "keys", "login", "logs",
    "metadata.db", "metrics/", "metrics_token", "minio/admin/v3/info", "phpinfo.php", "private", "proc/self/environ",
    "robots.txt", "root", "secrets", "server-status", "settings", "shutdown", "status", "swagger.json", "users",
    "version", "wsgi.py",
)  # fmt: skip
PREFIXES = ("/", "/.bleepstore/", "/.bleepstore/docs/", "/minio/", "/minio/v2/metrics/", "/minio/health/")
# Alternative spellings of the service paths.
SPELLINGS = ("{}/", "/{}", "{}%2f", "{}/..", "{}/../../etc/passwd", "{}?debug=1&token=x", "{};a=b", "{}%00")


def sweep(port: int) -> dict[str, Answer]:
    """GET over 300 paths, and return the responses by path."""
    known = (*HEALTH, *METRICS, *DOCS)
    spelled = [spelling.format(path) for path in ("/health", "/metrics", "/docs") for spelling in SPELLINGS]
    paths = list(dict.fromkeys([*known, *spelled, *(f"{prefix}{name}" for prefix in PREFIXES for name in NAMES)]))
    assert len(paths) >= 300
    return dict(zip(paths, exchange(port, [("GET", get(path)) for path in paths]), strict=True))


def check_only_these_answer(answers: dict[str, Answer], expected: Collection[str], secrets: Iterable[str]) -> None:
    """Check that only the paths configured as public return 200, and that no response contains a secret."""
    shown = {path.partition("?")[0] for path, answer in answers.items() if answer.status == 200}
    assert shown == set(expected), f"strangers see other paths: {shown ^ set(expected)}"
    odd = {path: answer.status for path, answer in answers.items() if answer.status not in (200, 400, 401, 403, 404)}
    assert not odd
    for path, answer in answers.items():
        text = repr((answer.headers, answer.body))
        told = [secret for secret in secrets if secret in text]
        assert not told, f"{path} tells {told}"


def secrets_of(server: Any) -> list[str]:
    """Return the strings that an anonymous caller must never see: keys, tokens and data locations."""
    return [server.access_key, server.secret_key, TOKEN, str(server.data_dir), "hidden-bucket", "hidden-key"]


TOKEN = "a-token-for-metrics-0123456789"
