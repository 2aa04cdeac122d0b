"""Other ways to start a server: from a configuration file, with plain Gunicorn, and with MinIO's command line."""

from __future__ import annotations

import os
import signal
import subprocess
import sys
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any, Self

from botocore.exceptions import ClientError, ConnectionClosedError

from tests import ROOT
from tests.support.ports import free_port
from tests.support.servers import RunningServer, boto_client
from tests.support.waiting import NEVER_S, PATIENCE_S, eventually

IN_MEMORY = ("--metadata.engine", "memory", "--storage.backend", "memory")
IN_MEMORY_VARIABLES = {"BLEEPSTORE_METADATA_ENGINE": "memory", "BLEEPSTORE_STORAGE_BACKEND": "memory"}
GUNICORN_CONF = ROOT / "gunicorn.conf.py"
USER_ENTRY = "  - {name: %s, access_key: %s-key, secret_key: %s-secret-0123456789}\n"


class PlainGunicorn(RunningServer):
    """`gunicorn -c gunicorn.conf.py wsgi:app`, configured only through environment variables."""

    def command(self) -> list[str]:
        return [sys.executable, "-W", "error", "-m", "gunicorn", "-c", str(GUNICORN_CONF), "wsgi:app"]

    def environment(self) -> dict[str, str]:
        return super().environment() | IN_MEMORY_VARIABLES | {"BLEEPSTORE_SERVER_PORT": str(self.port)}


class Configured(RunningServer):
    """`bleepstore serve` with a configuration file next to its data directory."""

    @property
    def file(self) -> Path:
        return self.data_dir.parent / "bleepstore.yaml"

    def command(self) -> list[str]:
        return [sys.executable, "-m", "bleepstore", "serve", "--config", str(self.file), "--port", str(self.port)]

    def environment(self) -> dict[str, str]:
        return super().environment() | {
            "BLEEPSTORE_SERVER_WORKERS": str(self.workers),
            "BLEEPSTORE_DATA_DIR": str(self.data_dir),  # otherwise a `data` directory in the checkout would be used
            "BLEEPSTORE_SERVER_SHUTDOWN_TIMEOUT_S": str(NEVER_S),
            "BLEEPSTORE_SERVER_LIMITS_BODY_STALL_TIMEOUT_S": str(NEVER_S),
        }

    def configure(self, *users: str, more: str = "") -> None:
        self.file.write_text(f"{more}\nauth:\n  users:\n{''.join(USER_ENTRY % (name, name, name) for name in users)}")

    def reload(self) -> None:
        """Send SIGHUP, and wait until every worker has been replaced."""
        before = set(self.worker_pids())
        os.kill(self.pid, signal.SIGHUP)
        assert eventually(lambda: len(self.worker_pids()) == self.workers and not before & set(self.worker_pids()))

    def refuse_reload(self) -> str:
        """Send SIGHUP, expect the server to reject the new configuration, and return the log line with the reason."""
        before, logged = self.worker_pids(), len(self.log())
        os.kill(self.pid, signal.SIGHUP)
        assert eventually(lambda: "reload.refused" in self.log()[logged:])
        assert self.worker_pids() == before
        return next(line for line in self.log()[logged:].splitlines() if "reload.refused" in line)

    def client_of(self, user: str) -> Any:
        return boto_client(self.endpoint, f"{user}-key", f"{user}-secret-0123456789")

    def answer(self, user: str) -> str:
        """Return an empty string if the user's key works, and the error code otherwise."""
        return answer_to(self.client_of(user))


def answer_to(client: Any) -> str:
    try:
        client.list_buckets()
    except ClientError as error:
        return str(error.response["Error"]["Code"])
    except ConnectionClosedError:  # an exiting worker closed the connection before the request arrived
        return "closed"
    return ""


class Gunicorn(Configured):
    """The same server, started with `gunicorn -c gunicorn.conf.py wsgi:app`."""

    def command(self) -> list[str]:
        return [sys.executable, "-m", "gunicorn", "-c", str(GUNICORN_CONF), "wsgi:app"]

    def environment(self) -> dict[str, str]:
        return super().environment() | {"BLEEPSTORE_CONFIG": str(self.file), "BLEEPSTORE_SERVER_PORT": str(self.port)}


@dataclass
class LikeMinio(RunningServer):
    console_port: int = field(default_factory=free_port)

    def command(self) -> list[str]:
        return [
            sys.executable, "-m", "bleepstore", "minio", "server", str(self.data_dir), "--address", f":{self.port}",
            "--console-address", f":{self.console_port}", "--quiet", *self.args,
        ]  # fmt: skip

    def environment(self) -> dict[str, str]:
        ours = super().environment()
        keys = {"MINIO_ROOT_USER": self.access_key, "MINIO_ROOT_PASSWORD": self.secret_key}
        keys |= {"MINIO_IDENTITY_LDAP_LOOKUP_BIND_PASSWORD": "not-for-the-log"}
        return {name: value for name, value in ours.items() if not name.startswith("BLEEPSTORE_AUTH_")} | keys


class InImage(RunningServer):
    """The command line `args`, with the image's variables. `data_dir` is the configured directory, the image's /data."""

    def command(self) -> list[str]:
        return [sys.executable, "-m", "bleepstore", *self.args]

    def environment(self) -> dict[str, str]:
        image = {"BLEEPSTORE_DATA_DIR": str(self.data_dir), "BLEEPSTORE_SERVER_HOST": self.host}
        return image | {"BLEEPSTORE_SERVER_WORKERS": str(self.workers)} | super().environment()

    @contextmanager
    def running(self) -> Iterator[Self]:
        try:
            self.start()
            yield self
        finally:
            self.kill9()

    def execute(self, *words: str, **variables: str) -> subprocess.CompletedProcess[str]:
        """Run another command in the server's environment, as `docker exec` does."""
        command, environ = [sys.executable, "-m", "bleepstore", *words], self.environment() | variables
        return subprocess.run(command, env=environ, capture_output=True, text=True, timeout=PATIENCE_S, check=False)


def refusal_at_start(server: RunningServer) -> str:
    """Return the error message of a server that refuses to start."""
    logged = len(server.log())
    server.start(wait=False)
    assert server.process is not None
    assert server.process.wait(PATIENCE_S) != 0
    return server.log()[logged:]
