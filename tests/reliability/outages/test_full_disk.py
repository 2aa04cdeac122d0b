"""R-11: a disk that fills up at any write of any request loses nothing acknowledged, and the server recovers.

Another program fills the disk except for a given number of pages, so that each request fails at its first write, then
at its second, and so on. The tests do not cover a program that immediately takes any space that is freed. If no space
is free at all, deletes have to wait too.
"""

from __future__ import annotations

import shutil
from functools import partial
from pathlib import Path

import pytest

from tests.conftest import StartServer
from tests.released.stores import unpack
from tests.reliability.instrumented import INSTRUMENTED, NO_BACKGROUND
from tests.reliability.outages.full_disk_checks import disk, fill_again_and_again, filled
from tests.support.disks import mount_tmpfs, unmount
from tests.support.servers import ServerDied

__all__ = ["disk"]  # a fixture

PAGES_FREE_MAX = 10  # a small request writes no more pages than this


@pytest.mark.ci
@pytest.mark.parametrize("backend", ["local", "sqlite"])
def test_a_disk_that_gets_full_loses_nothing(disk: Path, start_server: StartServer, backend: str) -> None:
    """R-11, shortened. Background work is off, because its commit could free the ballast while the disk fills."""
    fill_again_and_again(disk, partial(start_server, module=INSTRUMENTED, environ=NO_BACKGROUND), backend, (0, 2))


@pytest.mark.nightly
@pytest.mark.parametrize("backend", ["local", "sqlite"])
def test_a_disk_that_gets_full_at_any_write_loses_nothing(disk: Path, start_server: StartServer, backend: str) -> None:
    """R-11"""
    fill_again_and_again(disk, start_server, backend, range(PAGES_FREE_MAX))


@pytest.mark.ci
def test_ballast_lets_a_migration_run_on_a_full_disk(tmp_path: Path) -> None:
    """R-11: the ballast is freed to make room for the metadata migration.

    Without a ballast, the server refuses to start and reports why.
    """
    server = unpack("schema5-local", tmp_path)
    disk, ballast = server.data_dir, server.data_dir / "metadata.db.ballast"
    released = disk.rename(tmp_path / "released")
    disk.mkdir()
    mount_tmpfs(disk, "100m")
    try:
        shutil.copytree(released, disk, dirs_exist_ok=True)
        with filled(disk, 0), pytest.raises(ServerDied, match="the disk is full"):
            server.start()
        ballast.write_bytes(bytes(6 << 20))  # the size that the released server uses on such a disk
        with filled(disk, 0):
            server.start()
            assert server.client().get_object(Bucket="plain", Key="blob")["Body"].read()
    finally:
        server.kill9()
        unmount(disk)
