"""Commands that root runs on the data of another user's server leave no files that the server cannot access."""

from __future__ import annotations

import functools
import os
import subprocess
import sys
import sysconfig
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path
from tempfile import TemporaryDirectory

import pytest
import yaml

from tests import ROOT
from tests.support.components import require, require_root
from tests.support.servers import RunningServer

USER = 12_345  # a uid that no real user has
BODIES = {"small": b"inline", "large": os.urandom(100_000)}

BESIDE = (".lock", "metadata.db.slots", "metadata.db.next", "metadata.db.turn", "metadata.db.state")


@dataclass
class UsersServer(RunningServer):
    """A server that runs as `USER`.

    It may use a different Python interpreter, because other users cannot read /root.
    """

    def command(self) -> list[str]:
        as_user = [require("setpriv"), "--reuid", str(USER), "--regid", str(USER), "--clear-groups"]
        return [*as_user, _python_for_others(), *super().command()[1:]]

    def environment(self) -> dict[str, str]:
        path = os.pathsep.join((str(ROOT / "app"), sysconfig.get_path("purelib")))
        return super().environment() | {"PYTHONPATH": path, "PYTHONDONTWRITEBYTECODE": "1"}

    def run_as_root(self, command: str, *words: str) -> None:
        subprocess.run(
            [sys.executable, "-m", "bleepstore", command, *words, "--data-dir", str(self.data_dir), *self.args],
            cwd=ROOT, env=self.environment(), check=True, timeout=120,
        )  # fmt: skip


@pytest.fixture
def home() -> Iterator[Path]:
    """Yield a directory owned by `USER`. It is outside pytest's directory, which only root can access."""
    require_root()
    with TemporaryDirectory() as directory:
        os.chown(directory, USER, USER)
        yield Path(directory)


@pytest.mark.parametrize(("main", "other"), [("local", "sqlite"), ("sqlite", "local")])
def test_files_created_by_commands_run_as_root_are_usable_by_the_server(home: Path, main: str, other: str) -> None:
    places = {"local": {"root_dir": str(home / "other")}, "sqlite": {"path": str(home / "other.db")}}
    storage = {"backend": main, "backends": {"other": {"backend": other, other: places[other]}}}
    configuration = home / "bleepstore.yaml"
    configuration.write_text(yaml.safe_dump({"storage": storage}))
    server = UsersServer(home / "data", args=("--config", str(configuration)))
    try:
        server.start().client().create_bucket(Bucket="bucket")
        put_all(server, "before")
        for command in (("sweep",), ("fsck",), ("move-bucket", "bucket", "other"), ("move-bucket", "bucket", "main")):
            server.run_as_root(*command)
            read_all(server, "before")
            put_all(server, "after")  # writes into directories that root may have created
        server.kill9()
        for name in BESIDE:  # as if the data had been restored from a copy without these files
            (server.data_dir / name).unlink()
        server.run_as_root("fsck")
        server.start()
        read_all(server, "before")
        put_all(server, "after")
    finally:
        server.kill9()


def put_all(server: RunningServer, prefix: str) -> None:
    client = server.client()
    for name, body in BODIES.items():
        for number in range(10):
            client.put_object(Bucket="bucket", Key=f"{prefix}-{name}-{number}", Body=body)


def read_all(server: RunningServer, prefix: str) -> None:
    client = server.client()
    for name, body in BODIES.items():
        for number in range(10):
            found = client.get_object(Bucket="bucket", Key=f"{prefix}-{name}-{number}")
            assert found["Body"].read() == body


@functools.cache
def _python_for_others() -> str:
    """Return a Python interpreter of the same version as this one that any user can run."""
    for path in (sys.executable, os.path.realpath(sys.executable)):
        try:
            subprocess.run([path, "-c", ""], user=USER, check=True)
        except OSError, subprocess.CalledProcessError:
            continue
        return path
    pytest.skip(
        "component missing: a Python that other users may run. Get it by: the package python3 of your distribution"
    )
