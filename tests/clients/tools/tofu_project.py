"""Runs OpenTofu with the real AWS provider, configured as in docs/tasks/users.md."""

from __future__ import annotations

import base64
import os
import re
import threading
from collections.abc import Iterator
from dataclasses import dataclass
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path

import pytest

from tests import ROOT
from tests.clients.tools.drivers import run
from tests.conftest import StartServer
from tests.support.components import require_opentofu
from tests.support.nowhere import NO_IDENTITY
from tests.support.servers import RunningServer

TIMEOUT_S = 600  # each command loads the provider several times, and it is larger than 1 GB
PROVIDER, BACKEND = re.findall(
    r"^```hcl\n(.*?)^```$", (ROOT / "docs/tasks/users.md").read_text(), re.DOTALL | re.MULTILINE
)
AT_FIRST, CHANGED = "-var=changed=false", "-var=changed=true"


@dataclass(frozen=True)
class Tofu:
    program: str
    home: Path
    environ: dict[str, str]

    def __call__(self, *arguments: str, expect: int = 0) -> str:
        command = [self.program, *arguments]
        return run(command, environ=self.environ, cwd=self.home, expect=expect, timeout_s=TIMEOUT_S)


@pytest.fixture
def server(start_server: StartServer) -> RunningServer:
    """A server with the manual's keys, a master key, and the bucket for the state."""
    ring = f"main:{base64.b64encode(bytes(32)).decode()}"
    running = start_server(
        access_key="admin", secret_key="a-long-random-text", environ={"BLEEPSTORE_ENCRYPTION_KEYS": ring}
    )
    running.client().create_bucket(Bucket="state")
    return running


@pytest.fixture
def dead_end() -> Iterator[str]:
    """The URL of a proxy that forwards nothing. The test fails if the proxy receives any request."""
    asked = []

    class Refusing(BaseHTTPRequestHandler):
        """A handler that implements no method, so every request gets 501 and is logged."""

        def log_message(self, *_: object) -> None:
            asked.append(self.requestline)

    with ThreadingHTTPServer(("127.0.0.1", 0), Refusing) as proxy:
        threading.Thread(target=proxy.serve_forever, daemon=True).start()
        yield f"http://127.0.0.1:{proxy.server_port}"
        proxy.shutdown()
    assert not asked, f"requests for other hosts than the server: {set(asked)}"


@pytest.fixture
def tofu(server: RunningServer, dead_end: str, tmp_path: Path) -> Tofu:
    """OpenTofu in a directory with the manual's state backend.

    Requests for hosts other than 127.0.0.1 hit `dead_end`.
    """
    program, mirror = require_opentofu()
    home = tmp_path / "tofu"
    home.mkdir()
    (home / "backend.tf").write_text(at(server, BACKEND))
    # A mirror is the only source of providers, so OpenTofu contacts no registry.
    (home / "tofurc").write_text(f'provider_installation {{\n  filesystem_mirror {{\n    path = "{mirror}"\n  }}\n}}\n')
    environ = {
        "PATH": os.environ["PATH"], "HOME": str(home), "TF_CLI_CONFIG_FILE": str(home / "tofurc"),
        "TF_CLI_ARGS": "-no-color", "CHECKPOINT_DISABLE": "1", "AWS_EC2_METADATA_DISABLED": "true",
        "AWS_MAX_ATTEMPTS": "1", "http_proxy": dead_end, "https_proxy": dead_end, "no_proxy": "", **NO_IDENTITY,
    }  # fmt: skip
    return Tofu(program, home, environ)


def at(server: RunningServer, block: str) -> str:
    return block.replace("http://127.0.0.1:9000", server.endpoint)
