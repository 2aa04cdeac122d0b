"""Runs a server that requires client certificates, and connects to each of its ports."""

from __future__ import annotations

import os
import subprocess
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Any

from cryptography.x509 import DNSName, ExtendedKeyUsageOID

from tests.conftest import StartServer
from tests.support.components import require_python
from tests.support.ports import free_port
from tests.support.servers import ACCESS_KEY, SECRET_KEY, RunningServer, boto_client
from tests.support.waiting import PATIENCE_S
from tests.system.server.certificates import LOOPBACK, signed


class MutualTls:
    """The files and ports of a server that trusts the CAs of ann and bob. Each file holds a certificate and its key."""

    server: RunningServer

    def __init__(self, place: Path) -> None:
        self.place, self.own = place, str(signed(place / "server", LOOPBACK, None))
        for name in ("ann", "bob", "stranger"):
            self.issue(f"{name}-ca", "")
            self.issue(name, f"{name}-ca")
        self.issue("expired", "ann-ca", days=(-2, -1))
        self.issue("early", "ann-ca", days=(1, 2))
        self.issue("for-servers", "ann-ca", usage=ExtendedKeyUsageOID.SERVER_AUTH)
        self.tls = {"server.tls.cert_file": self.own, "server.tls.key_file": self.own}
        self.tls["server.tls.client_ca_file"] = self.join("cas", "ann-ca", "bob-ca")
        self.ports = {name: free_port() for name in ("admin", "console", "website", "grpc", "metrics")}

    def issue(self, name: str, issuer: str, **options: Any) -> None:
        signed(self.place / name, DNSName(name), self.place / issuer if issuer else None, **options)

    def file(self, name: str) -> str:
        return name and str(self.place / name)

    def join(self, name: str, *parts: str) -> str:
        (self.place / "next").write_bytes(b"".join((self.place / each).read_bytes() for each in parts))
        return str((self.place / "next").replace(self.place / name))

    def start(self, start_server: StartServer, *flags: str) -> MutualTls:
        require_python("grpc_reflection", "bleepstore[grpc]")
        settings = self.tls | {f"server.{name}_bind": f"127.0.0.1:{port}" for name, port in self.ports.items()}
        settings["observability.metrics_bind"] = settings.pop("server.metrics_bind")
        environ = {f"BLEEPSTORE_{name.upper().replace('.', '_')}": value for name, value in settings.items()}
        self.server = start_server(*flags, environ=environ, scheme="https")
        self.ports["s3"] = self.server.port
        return self

    def s3(self, name: str = "ann", secret_key: str = SECRET_KEY) -> Any:
        return boto_client(self.server.endpoint, ACCESS_KEY, secret_key, verify=self.own, client_cert=self.file(name))

    def curl(self, name: str, listener: str = "s3", path: str = "/healthz", *options: str) -> int:
        """Return the status of the response, or 0 if there is none."""
        words = ["curl", "-so", os.devnull, "-w%{http_code}", "--noproxy", "*", "--cacert", self.own, *options]
        words += [f"https://127.0.0.1:{self.ports[listener]}{path}", *(("--cert", self.file(name)) if name else ())]
        return int(subprocess.run(words, capture_output=True, timeout=PATIENCE_S).stdout)

    @contextmanager
    def channel(self, name: str) -> Iterator[Any]:
        import grpc

        pem = (self.place / name).read_bytes() if name else None
        credentials = grpc.ssl_channel_credentials(Path(self.own).read_bytes(), pem, pem)
        with grpc.secure_channel(f"127.0.0.1:{self.ports['grpc']}", credentials) as channel:
            yield channel

    def admits(self, name: str) -> set[bool]:
        """Return the verdicts of the S3 port and the gRPC port."""
        with self.channel(name) as channel:
            return {self.curl(name) == 200, status_of(channel) == "OK"}


def status_of(channel: Any, method: str = "/grpc.health.v1.Health/Check") -> str:
    return str(channel.unary_unary(method).future(b"", timeout=PATIENCE_S).code().name)
