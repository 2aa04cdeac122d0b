"""A server refuses a database that may lose acknowledged writes, unless the operator accepts that. Commands do not."""

from __future__ import annotations

import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path

import pytest

from bleepstore.config import load_config
from bleepstore.server.durability import file_system_problems
from bleepstore.server.recovery import recover
from bleepstore.util import mounts
from bleepstore.util.mounts import Mount
from tests.support.components import require_stock_rqlited
from tests.support.databases import Database, Redis, Rqlite
from tests.support.launchers import refusal_at_start
from tests.support.servers import RunningServer

ACCEPT = "metadata.accept_weak_durability"
TABLE = [Mount("1", "/", f"/{kind}", kind) for kind in ("nfs", "nfs4", "cifs", "smb3", "9p", "fuse.sshfs", "ext4")]


@pytest.mark.parametrize(
    ("settings", "setting"),
    [
        *(({"data_dir": f"/{kind}/data"}, "metadata.sqlite.path") for kind in ("nfs", "nfs4", "cifs", "smb3")),
        *(({"data_dir": f"/{kind}/data"}, "") for kind in ("9p", "fuse.sshfs", "ext4")),
        ({"data_dir": "/nfs/data", ACCEPT: "true"}, ""),
        ({"data_dir": "/nfs/data", "metadata.sqlite.path": "/ext4/m.db"}, ""),
        ({"data_dir": "/nfs/data", "metadata.engine": "local"}, ""),
        ({"storage.backend": "sqlite", "storage.sqlite.path": "/cifs/o.db"}, "storage.sqlite.path"),
        (
            {"storage.backends": '{"b": {"backend": "sqlite", "sqlite": {"path": "/nfs/b.db"}}}'},
            "backends.b.sqlite.path",
        ),
        ({"storage.erasure.disks": "/d1,/d2,/nfs/d3"}, "storage.erasure.disks"),
    ],
)
def test_only_sqlite_on_nfs_or_smb_is_refused(settings: dict[str, str], setting: str) -> None:
    problems = file_system_problems(load_config(settings, {}), TABLE)
    assert [f"{setting}. " in each and ACCEPT in each for each in problems] == ([True] if setting else [])


def test_the_start_creates_nothing_on_nfs(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    monkeypatch.setattr(mounts, "mounts", lambda: [Mount("1", "/", str(tmp_path.resolve()), "nfs4")])
    assert recover(load_config({"data_dir": str(tmp_path / "data")}, {}), "server", 1) == 1
    assert "network file system (nfs4)" in capsys.readouterr().err
    assert not list(tmp_path.iterdir())


@pytest.fixture(params=["renamed", "denied", "stock"])
def weak(request: pytest.FixtureRequest, tmp_path: Path) -> Iterator[Database]:
    flags = {"renamed": ("--rename-command", "CONFIG", ""), "denied": ("--user", "default on nopass ~* +@all -config")}
    database = Rqlite(tmp_path, program=require_stock_rqlited()) if request.param == "stock" else Redis(tmp_path)
    try:
        database.start(*(word for each in flags.get(request.param, ()) for word in each.split(" ")))
        yield database
    finally:
        database.kill9()


@pytest.mark.full
def test_only_the_server_refuses_a_weak_database(weak: Database, tmp_path: Path) -> None:
    server = RunningServer(tmp_path / "data", environ=dict(weak.environ))

    def run(*words: str) -> subprocess.CompletedProcess[str]:
        command = [sys.executable, "-m", "bleepstore", *words, "--data-dir", str(server.data_dir)]
        return subprocess.run(command, env=server.environment(), capture_output=True, text=True)

    try:
        assert ACCEPT in refusal_at_start(server)
        server.args = (f"--{ACCEPT}", "true")
        server.start().client().create_bucket(Bucket="kept")
    finally:
        server.kill9()
    checked = run("config", "check")
    assert (checked.returncode, ACCEPT in checked.stderr) == (1, True)
    assert run("config", "check", f"--{ACCEPT}", "true").returncode == 0
    assert run("fsck").returncode == 0
    assert "kept" in run("export", "-").stdout
