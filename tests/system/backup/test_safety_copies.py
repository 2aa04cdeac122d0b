"""Safety copies of a real server: when they are made, held and given up, and how a lost database comes back."""

from __future__ import annotations

import os
import stat
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path

import pytest

from bleepstore.util import safety_copies
from tests.conftest import StartServer
from tests.support.advice import advised
from tests.support.commands import command, start_command
from tests.support.disks import mount_tmpfs, unmount
from tests.support.servers import RunningServer
from tests.support.waiting import wait_until

OFTEN = {"BLEEPSTORE_BACKUP_SAFETY_COPY_EVERY_S": "1"}
MIB = 1 << 20
OBJECTS = {"small": b"inline", "large": bytes(range(256)) * 1_024}


def copies(server: RunningServer) -> list[safety_copies.Copy]:
    return safety_copies.listed(str(server.data_dir / "metadata.db"))


def settle(server: RunningServer) -> list[safety_copies.Copy]:
    """Wait until a run that began after this call has found nothing to copy."""
    seen = server.log().count("nothing has changed")
    wait_until(lambda: server.log().count("nothing has changed") >= seen + 2, "an idle run")
    return copies(server)


def filled(server: RunningServer) -> RunningServer:
    s3 = server.client()
    s3.create_bucket(Bucket="kept")
    for key, body in OBJECTS.items():
        s3.put_object(Bucket="kept", Key=key, Body=body)
    settle(server)
    return server


def refusal(server: RunningServer) -> str:
    seen = len(server.log())
    process = server.start(wait=False).process
    assert process is not None
    assert process.wait() != 0
    return server.log()[seen:]


def follow(server: RunningServer, message: str) -> None:
    """Run the indented lines of a message in a shell, from another directory and without the server's settings."""
    lines = [line for line in message.splitlines() if line.startswith("    ")]
    script = "\n".join([f'bleepstore() {{ "{sys.executable}" -m bleepstore "$@"; }}', *lines])
    environ = {"PATH": os.defpath, "PYTHONPATH": server.environment()["PYTHONPATH"]}
    subprocess.run(["sh", "-c", script], env=environ, cwd="/", check=True)


@pytest.mark.parametrize("loss", ["deleted", "deleted with its log", "emptied", "overwritten"])
def test_a_lost_database_comes_back_by_following_the_message(start_server: StartServer, loss: str) -> None:
    server = filled(start_server(environ=OFTEN))
    server.kill9()
    server.environ = {"BLEEPSTORE_BACKUP_SAFETY_COPY_EVERY_S": "0"}
    server.start().client().put_object(Bucket="kept", Key="newer", Body=b"n" * MIB)
    server.kill9()
    database, before = server.data_dir / "metadata.db", copies(server)
    if loss.startswith("deleted"):
        for path in server.data_dir.glob("metadata.db" if loss == "deleted" else "metadata.db*"):
            path.unlink()
    else:
        database.write_bytes(b"" if loss == "emptied" else b"x" * 8_192)

    message = refusal(server)
    assert f"The newest safety copy is {before[-1].path}" in message
    if loss != "overwritten":
        for words in (("fsck",), ("export", "-"), ("reset-identity-key",)):
            assert before[-1].path in command(server, *words, status=2)[1], words
    assert database.exists() == (not loss.startswith("deleted"))
    follow(server, message)
    remains = {path: path.read_bytes() for path in server.data_dir.glob(".replaced-*/*")}
    with pytest.raises(subprocess.CalledProcessError):
        follow(server, message)
    assert remains == {path: path.read_bytes() for path in remains}

    server.environ = OFTEN | {"BLEEPSTORE_STORAGE_ORPHAN_GRACE_S": "1", "BLEEPSTORE_STORAGE_GARBAGE_GRACE_S": "0"}
    server.environ |= {"BLEEPSTORE_STORAGE_ORPHAN_KEEP_S": "0"}
    s3 = server.start().client()
    assert {key: s3.get_object(Bucket="kept", Key=key)["Body"].read() for key in OBJECTS} == OBJECTS
    assert [each.name for each in settle(server) if each.is_held] == [each.name for each in before]
    command(server, "sweep", status=1)
    command(server, "fsck", "--adopt")
    (found,) = s3.list_objects_v2(Bucket="lost-and-found")["Contents"]
    assert s3.get_object(Bucket="lost-and-found", Key=found["Key"])["Body"].read() == b"n" * MIB


def test_a_new_database_never_displaces_the_copies_of_the_lost_one(start_server: StartServer) -> None:
    server = filled(start_server(environ=OFTEN, workers=2))
    server.terminate()
    old = [each.name for each in copies(server)]
    for path in (copies(server)[-1].path, safety_copies.directory_of(str(server.data_dir / "metadata.db"))):
        assert stat.S_IMODE(os.stat(path).st_mode) & 0o077 == 0
    subprocess.run(["sh", "-c", "rm -r objects metadata.db*"], cwd=server.data_dir, check=True)
    s3 = server.start().client()
    assert old[-1] in server.log().partition("starts with a new, empty database")[2]
    for number in range(3):
        s3.create_bucket(Bucket=f"new-{number}")
        settle(server)
    assert [each.name for each in copies(server) if each.is_held] == old
    assert len(copies(server)) == len(old) + 2

    assert command(server, "safety-copies", "list")[0].count(", held") == len(old)
    for _ in range(2):
        command(server, "safety-copies", "release")
        assert [each.is_held for each in copies(server)] == [False, False]


def test_a_read_only_server_makes_no_copy(start_server: StartServer) -> None:
    server = start_server()
    server.client().create_bucket(Bucket="kept")
    server.terminate()
    server.environ = OFTEN | {"BLEEPSTORE_SERVER_READ_ONLY": "true"}
    server.start()
    settle(start_server(environ=OFTEN))  # this one started later, and has had two runs
    assert not (server.data_dir / safety_copies.DIRECTORY).exists()


@pytest.fixture
def small_disk(tmp_path: Path) -> Iterator[Path]:
    (disk := tmp_path / "disk").mkdir()
    mount_tmpfs(disk, "128m")
    yield disk
    unmount(disk)


@pytest.mark.parametrize("size_bytes", [10, MIB], ids=["metadata", "blob"])
def test_copies_give_way_before_a_write_is_refused(
    start_server: StartServer, small_disk: Path, size_bytes: int
) -> None:
    reserve = {"BLEEPSTORE_STORAGE_RESERVE_BYTES": "32MiB"}
    server = start_server(data_dir=small_disk / "data", environ=OFTEN | reserve)
    s3 = server.client()
    s3.create_bucket(Bucket="kept")
    for number in range(80):
        s3.put_object(Bucket="kept", Key=str(number), Body=b"x" * 60_000)
    newest = settle(server)[-1]
    server.terminate()
    server.environ = reserve
    server.start()
    disk = os.statvfs(small_disk)
    # The blob's case leaves the metadata its reserve, so that only the storage backend lacks space.
    left_bytes = 32 * MIB + (MIB // 2 if size_bytes == MIB else -MIB)
    (small_disk / "filler").write_bytes(bytes(disk.f_bavail * disk.f_frsize - left_bytes))
    before = copies(server)
    s3.put_object(Bucket="kept", Key="last", Body=b"x" * size_bytes)
    assert copies(server) != before
    assert "safety_copy.gave_way" in server.log()

    server.terminate()
    Path(newest.path).unlink(missing_ok=True)
    server.environ = OFTEN | reserve
    server.start()
    wait_until(lambda: "The safety copy was skipped" in server.log(), "the warning")


def test_a_salvage_holds_the_earlier_copies(start_server: StartServer) -> None:
    server = filled(start_server(environ=OFTEN))
    server.terminate()
    before = [each.name for each in copies(server)]
    with open(server.data_dir / "metadata.db", "r+b") as file:
        file.write(bytes(100))
    with start_command(server, *advised(refusal(server), "salvage", "save what is readable")) as salvage:
        salvage.communicate()
    assert "is damaged" not in command(server, "config", "check")[1]
    assert [each.name for each in copies(server) if each.is_held] == before
