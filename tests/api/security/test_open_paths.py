"""S-19: Tests that anonymous callers see only health checks and paths configured as public, and never a secret.

The test of a server without authentication below, and tests/system/mutants/test_security_mutants.py, show that these tests can
fail.
"""

from __future__ import annotations

from typing import Any

import pytest

from tests.api.security.open_paths import DOCS, HEALTH, METRICS, TOKEN, check_only_these_answer, secrets_of, sweep
from tests.conftest import StartServer
from tests.support.ports import free_port
from tests.support.servers import RunningServer


def filled(server: RunningServer) -> RunningServer:
    client: Any = server.client()
    client.create_bucket(Bucket="hidden-bucket")
    client.put_object(Bucket="hidden-bucket", Key="hidden-key", Body=b"body")
    return server


@pytest.mark.parametrize(
    ("options", "expected"),
    [
        ({"metrics_token": TOKEN}, {*HEALTH, *DOCS}),
        pytest.param({"metrics": "false"}, {*HEALTH, *DOCS}, marks=pytest.mark.full),
        pytest.param({"metrics": "false", "health_check": "false"}, {*DOCS}, marks=pytest.mark.full),
    ],
)
def test_anonymous_callers_see_only_the_paths_configured_as_public(
    start_server: StartServer, options: dict[str, str], expected: set[str]
) -> None:
    """S-19."""
    flags = [text for name, value in options.items() for text in (f"--observability.{name}", value)]
    server = filled(start_server(*flags))
    check_only_these_answer(sweep(server.port), expected, secrets_of(server))


@pytest.mark.ci
def test_metrics_are_public_by_default(start_server: StartServer) -> None:
    """S-19: Metrics include bucket names, which is why they can be protected by a token or moved to a separate port."""
    server = filled(start_server())
    secrets = [secret for secret in secrets_of(server) if secret != "hidden-bucket"]
    check_only_these_answer(sweep(server.port), {*HEALTH, *DOCS, *METRICS}, secrets)


@pytest.mark.full
def test_separate_metrics_port_removes_metrics_from_the_s3_port(start_server: StartServer) -> None:
    """S-19."""
    port = free_port()
    server = filled(start_server("--observability.metrics_bind", f"127.0.0.1:{port}"))
    check_only_these_answer(sweep(server.port), {*HEALTH, *DOCS}, secrets_of(server))
    # Bucket names may appear on the metrics port, because the operator controls who can reach it.
    secrets = [secret for secret in secrets_of(server) if secret != "hidden-bucket"]
    check_only_these_answer(sweep(port), {*HEALTH, *METRICS}, secrets)


@pytest.mark.full
def test_open_path_check_detects_disabled_authentication(start_server: StartServer) -> None:
    """S-19: This control shows that the check fails if authentication is disabled."""
    server = filled(start_server("--auth.enabled", "false", "--observability.metrics", "false"))
    with pytest.raises(AssertionError, match="^strangers see other paths"):
        check_only_these_answer(sweep(server.port), {*HEALTH, *DOCS}, secrets_of(server))
