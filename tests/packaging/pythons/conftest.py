"""Installs the wheel with pip, in the locked versions, and runs servers and commands from those installations."""

from __future__ import annotations

import re
import shutil
import subprocess
from collections.abc import Sequence
from dataclasses import dataclass
from functools import cache

import pytest

from release.locks import pins
from tests import ROOT
from tests.api.console.site import settings
from tests.packaging.pythons import like_macos
from tests.support.components import require, require_conda_python, require_root
from tests.support.installed import install
from tests.support.servers import GUARD, RunningServer
from tests.support.waiting import LONG_PATIENCE_S
from tests.support.webhooks import Receiver

HIDE = 'for each in /proc /sys /dev/shm; do mount -t tmpfs -o ro none $each || exit; done; exec "$@"'


@dataclass
class InstalledServer(RunningServer):
    python: Sequence[str] = ()

    def command(self) -> list[str]:
        return [*self.python, *super().command()[1:]]

    def environment(self) -> dict[str, str]:
        return super().environment() | {"PYTHONPATH": str(GUARD)}

    def run(self, *arguments, status: int = 0) -> str:
        """Run a command with this server's settings, and return all that it prints."""
        place = {"BLEEPSTORE_SERVER_PORT": str(self.port), "BLEEPSTORE_DATA_DIR": str(self.data_dir)}
        done = subprocess.run(
            [*self.python, "-m", "bleepstore", *arguments], env=self.environment() | place, cwd=self.cwd,
            stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, timeout=LONG_PATIENCE_S,
        )  # fmt: skip
        assert (done.returncode, "Traceback" in done.stdout) == (status, False), done.stdout
        return done.stdout


@pytest.fixture(scope="session")
def installation(tmp_path_factory):
    """Return a function that gives the interpreter of a virtual environment with the wheel."""
    folder = tmp_path_factory.mktemp("pythons")
    (wheel,) = install(folder).parent.glob("*.whl")
    locked = pins((ROOT / "requirements/dev.lock").read_text())
    (folder / "pins").write_text("\n".join(f"{pin.name}=={pin.version}" for pin in locked if pin.marker is None))

    @cache
    def of(version: str) -> str:
        venv = folder / version
        subprocess.run([require_conda_python(version), "-m", "venv", venv], check=True)
        pip = [venv / "bin/pip", "install", "--quiet", "--no-compile", "--constraint", folder / "pins"]
        subprocess.run([*pip, f"{wheel}[aws,select]", "pytest"], check=True)
        site = venv / f"lib/python{version}/site-packages"
        shutil.copy(like_macos.__file__, site)
        # site.py reads a virtual environment's .pth files twice, but a module runs only once.
        (site / "hook.py").write_text("import os, like_macos\nif not os.listdir('/proc'): like_macos.imitate()")
        (site / "hook.pth").write_text("import hook")
        return str(venv / "bin/python")

    return of


@pytest.fixture(params=["3.14", "3.15", "like-macos"])
def python(request, installation):
    """The command that starts the interpreter."""
    if request.param != "like-macos":
        return [installation(request.param)]
    require_root()
    return [require("unshare"), "--mount", "--propagation", "private", "sh", "-c", HIDE, "sh", installation("3.14")]


@pytest.fixture
def webhook():
    with Receiver() as receiver:
        yield receiver


@pytest.fixture
def scratch(tmp_path):
    """The servers' directory for temporary files. As on macOS, its path has a symbolic link."""
    (tmp_path / "it's private").mkdir()
    (tmp_path / "tmp").symlink_to("it's private")
    return tmp_path / "tmp"


@pytest.fixture
def new_server(python, tmp_path, scratch, webhook):
    """Return a function that prepares a server, without starting it. Its keywords are settings, as in variables."""
    servers = []

    def prepare(workers=1, **more):
        environ = settings(tmp_path, webhook.url) | {f"BLEEPSTORE_{name.upper()}": str(more[name]) for name in more}
        environ["TMPDIR"] = str(scratch)
        data_dir = tmp_path / f"data{len(servers)}"
        servers.append(InstalledServer(data_dir, environ=environ, workers=workers, cwd=tmp_path, python=python))
        return servers[-1]

    yield prepare
    for server in servers:
        server.kill9()
    for server in servers:
        assert re.findall(".*(?:Traceback|Warning:).*", server.log()) == [], server.log_path
