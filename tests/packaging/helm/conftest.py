"""Fixtures that run the server as a local process, with the arguments, variables and files of the chart's pod."""

from __future__ import annotations

import json
import os
from collections.abc import Iterator
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

import pytest

from tests import ROOT
from tests.packaging.helm.charts import Rendered, rendered
from tests.packaging.helm.pods import Sandbox, image_environment
from tests.support.ports import free_port
from tests.support.servers import GUARD, PASSED_ON, RunningServer
from tests.system.server.certificates import self_signed

PLUGIN = "example-sql"

# The existing Secrets that the sets of values refer to.
SECRETS = {
    "bobs": {"key": "bobs-secret-text", "tool": "secret-of-bobs-tool"},
    "identity": {"identity-key": "encrypts-the-users-secrets", "former": "encrypted-them-before"},
    "redis": {"url": "redis://:password-of-redis@redis.example.com:6379/0"},
    "root-keys": {"rootUser": "openshift-root", "rootPassword": "openshift-secret-text"},
    "aws-keys": {"access-key-id": "aws-key", "secret-access-key": "aws-secret"},
    "events": {"redis-url": "redis://:password-of-redis@redis.example.com:6379/1", "webhook-token": "the-hooks-token"},
    "masters": {"master-keys": f"2026:{'A' * 43}=\n"},
    "nodes": {"shared": "the-secret-that-the-nodes-share-0123456789"},
    "postgres": {"url": "postgresql://bleepstore:password-of-postgres@postgres.example.com/bleepstore"},
    "scraper": {"token": "the-scrapers-token"},
}


@pytest.fixture(scope="session")
def secrets(tmp_path_factory: pytest.TempPathFactory) -> dict[str, dict[str, str]]:
    """All of SECRETS, with a certificate and a service account that have real keys."""
    pem = self_signed(tmp_path_factory.mktemp("certificate")).read_text()
    key, begin, certificate = pem.partition("-----BEGIN CERTIFICATE-----")
    account = {
        "type": "service_account", "project_id": "p", "private_key_id": "1", "client_id": "1", "private_key": key,
        "client_email": "objects@p.iam.gserviceaccount.com", "token_uri": "https://oauth2.googleapis.com/token",
    }  # fmt: skip
    tls = {"tls.crt": begin + certificate, "tls.key": key}
    return SECRETS | {"demo-bleepstore-tls": tls, "gcp-account": {"credentials.json": json.dumps(account)}}


@pytest.fixture
def plugin(tmp_path: Path) -> Path:
    """A directory for PYTHONPATH with an installed package that provides the engine named in one set of values."""
    info = tmp_path / "packages" / "example_sql-1.0.dist-info"
    info.mkdir(parents=True)
    (info / "METADATA").write_text("Metadata-Version: 2.1\nName: example-sql\nVersion: 1.0\n")
    (info / "entry_points.txt").write_text(
        f"[bleepstore.metadata]\n{PLUGIN} = bleepstore.metadata.engines.memory:MemoryStore\n"
    )
    return info.parent


@dataclass
class PodServer(RunningServer):
    """The server's container as a local process, on local ports."""

    sandbox: Sandbox | None = None
    metrics_port: int = field(default_factory=free_port)
    console_port: int = field(default_factory=free_port)
    website_port: int = field(default_factory=free_port)
    grpc_port: int = field(default_factory=free_port)
    admin_port: int = field(default_factory=free_port)
    search_path: str = str(ROOT / "app")

    def command(self) -> list[str]:
        assert self.sandbox is not None
        return self.sandbox.command(self.sandbox.chart.container)

    def environment(self) -> dict[str, str]:
        assert self.sandbox is not None
        kept = {name: os.environ[name] for name in PASSED_ON if name in os.environ}
        given = self.sandbox.environment(self.sandbox.chart.container, image_environment())
        moved = {"BLEEPSTORE_SERVER_HOST": self.host, "BLEEPSTORE_SERVER_PORT": str(self.port)}
        if "metrics_bind" in self.sandbox.chart.config["observability"]:
            moved["BLEEPSTORE_OBSERVABILITY_METRICS_BIND"] = f"{self.host}:{self.metrics_port}"
        if "console_bind" in self.sandbox.chart.config["server"]:
            moved["BLEEPSTORE_SERVER_CONSOLE_BIND"] = f"{self.host}:{self.console_port}"
        if "website_bind" in self.sandbox.chart.config["server"]:
            moved["BLEEPSTORE_SERVER_WEBSITE_BIND"] = f"{self.host}:{self.website_port}"
        if "grpc_bind" in self.sandbox.chart.config["server"]:
            moved["BLEEPSTORE_SERVER_GRPC_BIND"] = f"{self.host}:{self.grpc_port}"
        if given["BLEEPSTORE_SERVER_ADMIN_BIND"] != "auto":
            moved["BLEEPSTORE_SERVER_ADMIN_BIND"] = f"{self.host}:{self.admin_port}"
        return kept | given | moved | {"PYTHONPATH": f"{self.search_path}:{GUARD}"} | dict(self.environ)

    @property
    def probes_at(self) -> str:
        """The address that the kubelet would probe."""
        assert self.sandbox is not None
        name = self.sandbox.chart.container["readinessProbe"]["httpGet"]["port"]
        port = self.metrics_port if name == "metrics" else self.port
        return f"{self.scheme}://{self.host}:{port}"


@pytest.fixture
def start_pod(tmp_path: Path, secrets: dict[str, dict[str, str]], plugin: Path) -> Iterator[Any]:
    """`start_pod("default")` starts the server as the chart configures it for that set of values.

    All servers are killed when the test ends.
    """
    started: list[PodServer] = []

    def start(values: str, *further: str, **fields: Any) -> PodServer:
        sandbox = boxed(rendered(4, values, *further), tmp_path / f"pod{len(started)}", secrets)
        made = PodServer(
            tmp_path / f"data{len(started)}",
            sandbox=sandbox,
            search_path=f"{ROOT / 'app'}{os.pathsep}{plugin}",
            **fields,
        )
        started.append(made)
        return made.start()  # type: ignore[return-value]  # itself

    yield start
    for each in started:
        each.kill9()


def boxed(chart: Rendered, place: Path, secrets: dict[str, dict[str, str]]) -> Sandbox:
    return Sandbox(chart, chart.pod, place, secrets).fill()
