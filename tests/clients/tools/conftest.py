"""One server for all client tests. It also accepts virtual-hosted requests, which several clients send by default."""

from __future__ import annotations

import secrets
import subprocess
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest

from tests.clients.tools import DOMAIN
from tests.support.components import require
from tests.support.servers import RunningServer


@pytest.fixture(scope="session")
def service(tmp_path_factory: pytest.TempPathFactory) -> Iterator[RunningServer]:
    """A server with two workers that all client tests share. Tests must use unique bucket names and not stop it."""
    shared = RunningServer(tmp_path_factory.mktemp("service") / "data", args=("--server.domain", DOMAIN), workers=2)
    try:
        yield shared.start()
    finally:
        shared.kill9()


@pytest.fixture(scope="session")
def admin(service: RunningServer) -> Any:
    """A boto3 client for setting up tests, and for checking results independently of the client under test."""
    return service.client()


@pytest.fixture
def bucket(admin: Any) -> str:
    """A new bucket on the shared server."""
    name = f"test-{secrets.token_hex(8)}"
    admin.create_bucket(Bucket=name)
    return name


@pytest.fixture(scope="session")
def certificate(tmp_path_factory: pytest.TempPathFactory) -> Path:
    """The path of certificate.pem, which is self-signed for 127.0.0.1. key.pem is in the same directory."""
    directory = tmp_path_factory.mktemp("certificate")
    subprocess.run(
        [require("openssl"), "req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:prime256v1", "-nodes",
         "-days", "2", "-subj", "/CN=bleepstore", "-addext", "subjectAltName=IP:127.0.0.1", "-keyout", "key.pem",
         "-out", "certificate.pem"],
        check=True, capture_output=True, cwd=directory,
    )  # fmt: skip
    return directory / "certificate.pem"


def tls_flags(certificate: Path) -> list[str]:
    """Return the flags that make a server use TLS with this certificate."""
    return ["--server.tls.cert_file", str(certificate), "--server.tls.key_file", str(certificate.with_name("key.pem"))]
