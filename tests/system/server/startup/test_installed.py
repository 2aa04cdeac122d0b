"""Tests for the installed command, in directories with conflicting module names and with third-party packages."""

from __future__ import annotations

import subprocess
from dataclasses import dataclass
from pathlib import Path

import pytest

from tests.support.components import require_python
from tests.support.installed import command_of, environ_of, install
from tests.support.nowhere import NO_IDENTITY, NO_WAY_OUT
from tests.support.servers import RunningServer
from tests.support.waiting import PATIENCE_S

# Names of BleepStore's own modules, of standard library modules, and of the server's dependencies.
NAMES = (
    "app.py",
    "bleepstore.py",
    "config.py",
    "types.py",
    "logging.py",
    "flask.py",
    "secrets.py",
    "gunicorn.py",
    "server.py",
)
TRAP = "raise SystemExit('imported from the current folder')\n"


@pytest.fixture(scope="module")
def site(tmp_path_factory: pytest.TempPathFactory) -> Path:
    require_python("hatchling")
    return install(tmp_path_factory.mktemp("installed"))


@pytest.fixture
def crowded(tmp_path: Path) -> Path:
    folder = tmp_path / "project"
    for package in ("app", "bleepstore"):
        (folder / package).mkdir(parents=True)
        (folder / package / "__init__.py").write_text(TRAP)
    for name in NAMES:
        (folder / name).write_text(TRAP)
    return folder


@dataclass
class InstalledServer(RunningServer):
    site: Path = Path()
    packages: tuple[Path, ...] = ()

    def command(self) -> list[str]:
        return [command_of(self.site), *super().command()[3:]]

    def environment(self) -> dict[str, str]:
        return super().environment() | environ_of(self.site, *self.packages) | NO_IDENTITY | NO_WAY_OUT


@pytest.mark.full
def test_commands_work_in_a_directory_with_conflicting_module_names(site: Path, crowded: Path, tmp_path: Path) -> None:
    server = InstalledServer(tmp_path / "data", cwd=crowded, workers=2, site=site)
    try:
        s3 = server.start().client()
        s3.create_bucket(Bucket="bucket")
        s3.put_object(Bucket="bucket", Key="k", Body=bytes(100_000))
        server.restart()  # includes crash recovery
        where = ["--data-dir", str(server.data_dir)]
        address = ["--port", str(server.port)]
        for arguments in (
            ["version"],
            ["config", "check", *where],
            ["config", "show", *where],
            ["presign", "GET", "bucket", "k"],
            ["healthcheck", *address],
            ["fsck", *where],
            ["sweep", *where],
            ["backup", str(tmp_path / "backups"), *where],
            ["restore", str(tmp_path / "backups"), "--verify"],
        ):
            done = subprocess.run(
                [command_of(site), *arguments],
                cwd=crowded,
                env=environ_of(site),
                capture_output=True,
                text=True,
                timeout=PATIENCE_S,
            )
            assert done.returncode == 0, f"{arguments}: {done.stdout}{done.stderr}"
        assert server.client().get_object(Bucket="bucket", Key="k")["ContentLength"] == 100_000
    finally:
        server.kill9()


BACK_END = """
from bleepstore.storage.memory.backend import MemoryStorage


class Example(MemoryStorage):
    pass
"""


@pytest.mark.full
def test_a_third_party_backend_is_found_by_its_entry_point(site: Path, tmp_path: Path) -> None:
    packages = tmp_path / "packages"
    info = packages / "example_storage-1.0.dist-info"
    info.mkdir(parents=True)
    (info / "METADATA").write_text("Metadata-Version: 2.1\nName: example-storage\nVersion: 1.0\n")
    (info / "entry_points.txt").write_text("[bleepstore.storage]\nexample = example_storage:Example\n")
    (packages / "example_storage.py").write_text(BACK_END)
    server = InstalledServer(
        tmp_path / "data", workers=1, site=site, packages=(packages,), args=("--storage.backend", "example")
    )
    try:
        s3 = server.start().client()
        s3.create_bucket(Bucket="bucket")
        s3.put_object(Bucket="bucket", Key="k", Body=bytes(100_000))
        assert s3.get_object(Bucket="bucket", Key="k")["Body"].read() == bytes(100_000)
    finally:
        server.kill9()
