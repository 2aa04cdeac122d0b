"""Runs MinIO's client `mc` against a dedicated server."""

from __future__ import annotations

import os
import secrets
import urllib.error
import urllib.request
from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from dataclasses import dataclass, field, replace
from pathlib import Path

from tests.clients.tools.drivers import run
from tests.support.components import require_mc
from tests.support.servers import RunningServer
from tests.support.waiting import PATIENCE_S


@dataclass
class Mc:
    command: list[str]
    home: Path
    server: RunningServer
    environ: Mapping[str, str] = field(default_factory=dict)

    def __call__(self, *arguments: str, expect: int = 0) -> str:
        # Disable update checks and terminal output, so that mc contacts only the server under test.
        environ = {**os.environ, "HOME": str(self.home), "MC_UPDATE": "off", "TERM": "dumb", **self.environ}
        return run([*self.command, *arguments], environ=environ, cwd=self.home, expect=expect)

    def bucket(self) -> str:
        name = f"mc-{secrets.token_hex(6)}"
        self("mb", f"b/{name}")
        return name

    def anonymously(self, path: str) -> tuple[int, bytes]:
        try:
            with urllib.request.urlopen(f"{self.server.endpoint}/{path}", timeout=PATIENCE_S) as answer:
                return answer.status, answer.read()
        except urllib.error.HTTPError as error:
            return error.code, error.read()

    def by(self, access_key: str, secret_key: str) -> Mc:
        """Return a client whose alias "b" uses another user's keys."""
        alias = self.server.endpoint.replace("//", f"//{access_key}:{secret_key}@")
        return replace(self, environ={"MC_HOST_b": alias})


@contextmanager
def mc_and_server(home: Path, *args: str) -> Iterator[Mc]:
    """Start a server with these flags, and yield a client whose alias "b" is its root user."""
    program = require_mc()
    server = RunningServer(home / "data", args=args)
    server.start()
    client = Mc([program, "--config-dir", str(home / "config"), "--no-color"], home, server)
    try:
        client("alias", "set", "b", server.endpoint, server.access_key, server.secret_key)
        yield client
    finally:
        server.kill9()
