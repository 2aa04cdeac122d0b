"""R-11: a disk that fills up at any write of any request loses nothing acknowledged, and the server recovers.

Another program fills the disk except for a given number of pages, so that each request fails at its first write, then
at its second, and so on. The tests do not cover a program that immediately takes any space that is freed. If no space
is free at all, deletes have to wait too.
"""

from __future__ import annotations

import os
import shutil
import subprocess
from functools import partial
from itertools import takewhile
from pathlib import Path

import pytest

from tests.conftest import StartServer
from tests.support.cases import full_except
from tests.support.commands import command
from tests.support.disks import mount_tmpfs, unmount
from tests.support.servers import ServerDied
from tests.support.waiting import wait_until
from tests.system.released.stores import unpack
from tests.system.reliability.instrumented import INSTRUMENTED, NO_BACKGROUND
from tests.system.reliability.outages.full_disk_checks import LARGE, Client, disk, fill_again_and_again, filled, is_done

__all__ = ["disk"]  # a fixture

PAGES_FREE_MAX = 10  # a small request writes no more pages than this
NOT_INLINE = {"BLEEPSTORE_STORAGE_INLINE_MAX_BYTES": "2000"}


@pytest.mark.ci
@pytest.mark.parametrize("backend", full_except(["local", "sqlite"], "local"))
def test_a_disk_that_gets_full_loses_nothing(disk: Path, start_server: StartServer, backend: str) -> None:
    """R-11, shortened. Background work is off, because its commit could free the ballast while the disk fills."""
    fill_again_and_again(disk, partial(start_server, module=INSTRUMENTED, environ=NO_BACKGROUND), backend, (0, 2))


@pytest.mark.nightly
@pytest.mark.parametrize("backend", ["local", "sqlite"])
def test_a_disk_that_gets_full_at_any_write_loses_nothing(disk: Path, start_server: StartServer, backend: str) -> None:
    """R-11"""
    fill_again_and_again(disk, start_server, backend, range(PAGES_FREE_MAX))


@pytest.mark.parametrize(
    ("engine", "backend"),
    [pytest.param("sqlite", "local", marks=pytest.mark.ci), ("sqlite", "sqlite"), ("rocksdb", "local")],
)
def test_a_stopped_store_opens_on_a_full_disk_again_and_again(
    disk: Path, start_server: StartServer, engine: str, backend: str
) -> None:
    """R-11: a stop gives up the space of SQLite's log, and the first start uses up the ballast."""
    chosen = {"BLEEPSTORE_METADATA_ENGINE": engine, "BLEEPSTORE_STORAGE_BACKEND": backend}
    server = start_server(data_dir=disk / "data", environ=chosen | NOT_INLINE)
    client = Client(server)
    assert server.terminate() == 0
    for first in (("fsck",), (), ("export", "-"), ()):
        with filled(disk, 0, "first"):
            if first:
                command(server, *first)
            with filled(disk, 0, "second"):
                server.start()
                assert client.read("spare299") == client.held["spare299"]
                client.delete()
                assert server.terminate() == 0
    server.start()
    wait_until(lambda: is_done(lambda: client.put("after", LARGE)), "the server to recover")
    assert {key: client.read(key) for key in client.held} == client.held


@pytest.mark.parametrize("lacking", ["inodes", "bytes"])
@pytest.mark.parametrize("backend", [pytest.param("erasure", marks=pytest.mark.ci), "local"])
def test_deletes_make_room_on_a_full_disk_after_a_restart(
    disk: Path, start_server: StartServer, backend: str, lacking: str
) -> None:
    """Uploads leave some inodes. Another program takes those too, so no new ownership marker can be created."""
    subprocess.run(
        ["mount", "-o", f"remount,nr_inodes={300 if lacking == 'inodes' else 9_000},size=4g", disk], check=True
    )
    environ = NOT_INLINE | {
        "BLEEPSTORE_STORAGE_BACKEND": backend,
        "BLEEPSTORE_STORAGE_GARBAGE_GRACE_S": "0",
        **({"BLEEPSTORE_STORAGE_ERASURE_DISKS": f"{disk}/disk{{1...4}}"} if backend == "erasure" else {}),
        **({"BLEEPSTORE_STORAGE_LOCAL_ROOT_DIR": f"{disk}/objects"} if backend == "local" else {}),
    }
    server = start_server(environ=environ)
    s3 = server.client()
    s3.create_bucket(Bucket="bucket")

    def put(key: str) -> bool:
        return is_done(lambda: s3.put_object(Bucket="bucket", Key=key, Body=bytes(LARGE)))

    keys = list(takewhile(put, map(str, range(300 if lacking == "inodes" else 20))))
    assert (10 < len(keys) < 300, os.statvfs(disk).f_favail > 0) == (True, True)
    assert server.terminate() == 0
    status = os.statvfs(disk)
    if lacking == "inodes":
        for number in range(status.f_favail):
            (disk / f"other-{number}").touch()
    else:
        used_bytes = (status.f_blocks - status.f_bfree) * status.f_frsize
        subprocess.run(["mount", "-o", f"remount,size={used_bytes}", disk], check=True)
    server.start()
    for key in keys:
        s3.delete_object(Bucket="bucket", Key=key)
    command(server, "sweep")
    assert not [path for path in disk.glob("**/?/?/*") if len(path.name) == 32]


def test_a_start_names_the_inodes_that_another_program_has_used_up(disk: Path, start_server: StartServer) -> None:
    subprocess.run(["mount", "-o", "remount,nr_inodes=100", disk], check=True)
    server = start_server(data_dir=disk / "data")
    assert server.terminate() == 0
    for number in range(os.statvfs(disk).f_favail):
        (disk / f"other-{number}").touch()
    with pytest.raises(ServerDied, match="no free inodes"):
        server.start()


def test_blobs_in_sqlite_are_served_after_their_own_disk_has_filled(disk: Path, start_server: StartServer) -> None:
    """R-11: the metadata's ballast is on another disk."""
    blobs = {"BLEEPSTORE_STORAGE_BACKEND": "sqlite", "BLEEPSTORE_STORAGE_SQLITE_PATH": str(disk / "objects.db")}
    server = start_server(environ=blobs | NOT_INLINE)
    client = Client(server)
    for _ in range(2):
        assert server.terminate() == 0
        with filled(disk, 0):
            command(server, "scrub")
            server.start()
            assert client.read("spare298") == client.held["spare298"]
            client.delete()


def test_a_start_without_any_reserved_space_names_the_full_disk(disk: Path, start_server: StartServer) -> None:
    server = start_server(data_dir=disk / "data")
    assert server.terminate() == 0
    for suffix in (".ballast", ".spare"):
        (server.data_dir / f"metadata.db{suffix}").unlink(missing_ok=True)
    with filled(disk, 0):
        assert "the disk is full" in command(server, "fsck", status=2)[1]
        with pytest.raises(ServerDied, match="the disk is full"):
            server.start()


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
