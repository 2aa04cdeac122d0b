"""The server uses the open files that the system allows, and warns about a machine that does not suit it."""

from __future__ import annotations

import resource
import subprocess
import sys
from dataclasses import dataclass
from pathlib import Path

import pytest

from bleepstore.config import load_config
from bleepstore.server.startup_log import database_warnings
from bleepstore.util.mounts import Mount
from tests.support.servers import RunningServer

TABLE = [Mount("1", "/", "/", "ext4"), Mount("2", "/", "/net", "nfs4"), Mount("3", "/", "/net/disk", "xfs")]
TABLE += [Mount("4", "/", "/ssh", "fuse.sshfs")]


@dataclass
class Limited(RunningServer):
    hard: int = 0

    def limited(self, *command: str) -> list[str]:
        return ["sh", "-c", f'ulimit -n {self.hard}; ulimit -Sn 256; exec "$@"', "sh", *command]

    def command(self) -> list[str]:
        return self.limited(*super().command())


@pytest.mark.full
@pytest.mark.parametrize(("hard", "workers"), [(4_096, 1), (1_024, 0)])
def test_the_soft_limit_is_raised_and_a_low_hard_limit_is_reported(tmp_path: Path, hard: int, workers: int) -> None:
    server = Limited(tmp_path / "data", hard=hard, workers=workers)
    check = server.limited(sys.executable, "-m", "bleepstore", "config", "check", "--data-dir", str(server.data_dir))
    checked = subprocess.run(check, env=server.environment(), capture_output=True, text=True)
    try:
        server.start()
        for pid in (server.pid, *server.worker_pids()):
            assert resource.prlimit(pid, resource.RLIMIT_NOFILE) == (hard, hard)
    finally:
        server.kill9()
    for text in (server.log(), checked.stderr):
        assert ("each worker admits 464 connections instead of 1000" in text) == (hard == 1_024)


@pytest.mark.parametrize(
    ("settings", "paths"),
    [
        ({"data_dir": "/net/data"}, ["/net/data/metadata.db"]),
        ({"data_dir": "/net/disk/data"}, []),
        ({"data_dir": "/network"}, []),
        ({"storage.local.root_dir": "/net/objects"}, []),
        ({"metadata.engine": "rocksdb", "metadata.rocksdb.path": "/ssh/db"}, ["/ssh/db"]),
        ({"metadata.engine": "local", "metadata.local.root_dir": "/net/lines"}, ["/net/lines"]),
        ({"storage.backend": "sqlite", "storage.sqlite.path": "/net/o.db"}, ["/net/o.db"]),
        ({"storage.backends": '{"b": {"backend": "sqlite", "sqlite": {"path": "/net/b.db"}}}'}, ["/net/b.db"]),
        (
            {"metadata.engine": "raft", "storage.backend": "erasure", "storage.erasure.disks": "/d1,/d2,/net/d3"},
            ["/net/d3"],
        ),
    ],
)
def test_a_database_on_a_network_file_system_is_reported(settings: dict[str, str], paths: list[str]) -> None:
    assert [fields["path"] for _, fields in database_warnings(load_config(settings, {}), TABLE)] == paths


def test_a_link_to_a_network_file_system_is_followed(tmp_path: Path) -> None:
    (tmp_path / "data").symlink_to("/net/data")
    assert list(database_warnings(load_config({"data_dir": str(tmp_path / "data")}, {}), TABLE))
