"""Backups that a real server runs by itself."""

from __future__ import annotations

import json
import os
import signal
from collections.abc import Iterator
from contextlib import suppress
from pathlib import Path

import pytest

from tests.conftest import StartServer
from tests.support import engines, process_tree
from tests.support.backups import AWS_KEYS, scheduled, snapshots, wait_for
from tests.support.commands import admin_request, command
from tests.support.comparer import assert_alike
from tests.support.disks import mount_tmpfs, unmount
from tests.support.servers import RunningServer, with_own_place
from tests.support.waiting import wait_until
from tests.system.reliability.counting import samples, scrape


@pytest.fixture
def disk(tmp_path: Path) -> Iterator[Path]:
    (path := tmp_path / "disk").mkdir()
    mount_tmpfs(path, "64m")
    yield path
    if path.is_mount():
        unmount(path)


def status(server: RunningServer) -> dict[str, object]:
    return admin_request(server, "GET", "status")["backup"]


def metric(server: RunningServer, name: str) -> float:
    return samples(scrape(server), f"bleepstore_{name}")[()]


def children(server: RunningServer) -> list[int]:
    found = []
    for pid in process_tree.tree(server.pid):
        with suppress(OSError):
            found += [pid] if b"backup_child" in Path(f"/proc/{pid}/cmdline").read_bytes() else []
    return found


@pytest.mark.parametrize("engine", ["sqlite", "postgres", "raft"])
def test_scheduled_backups_are_pruned_and_restore(start_server: StartServer, tmp_path: Path, engine: str) -> None:
    target = start_server(data_dir=tmp_path / "target")
    target.client().create_bucket(Bucket="backups")
    place = ("s3://backups/store", "--endpoint-url", target.endpoint)
    settings = scheduled(
        place[0], BLEEPSTORE_BACKUP_ENDPOINT_URL=target.endpoint, BLEEPSTORE_BACKUP_KEEP="2", **AWS_KEYS
    )
    with engines.running(engine, tmp_path) as chosen:
        server = start_server(environ=settings | with_own_place(chosen, "store"), workers=2)
        s3 = server.client()
        s3.create_bucket(Bucket="kept")
        s3.put_object(Bucket="kept", Key="large", Body=b"x" * 200_000)
        wait_for(server, "backup.finished", 3)
        assert status(server)["last_success"]
        assert "removed 1 old snapshots" in server.log()
        assert "backup.failed" not in server.log()
        restored = RunningServer(tmp_path / "restored", environ=AWS_KEYS)
        command(restored, "restore", *place)
        assert_alike(s3, "kept", start_server(data_dir=restored.data_dir).client(), "kept")
        server.kill9()


def test_the_schedule_prunes_only_its_own_snapshots(start_server: StartServer, tmp_path: Path) -> None:
    server, repository = start_server(), tmp_path / "backups"
    s3 = server.client()
    s3.create_bucket(Bucket="kept")
    for body in (b"a", b"b"):
        s3.put_object(Bucket="kept", Key="large", Body=body * 200_000)
        command(server, "backup", repository)
    s3.delete_object(Bucket="kept", Key="large")
    server.kill9()
    by_hand = snapshots(repository)
    server = start_server(data_dir=server.data_dir, environ=scheduled(repository, BLEEPSTORE_BACKUP_KEEP="1"))
    wait_until(lambda: "removed 1 old snapshots" in server.log(), "the schedule to prune")
    server.kill9()
    listed = json.loads(command(server, "backup", repository, "--list", "--json")[0])["snapshots"]
    assert [each["id"] for each in listed if not each["is_scheduled"]] == by_hand
    assert listed[-1]["is_scheduled"]
    assert "is whole" in command(server, "restore", "--verify", repository, "--snapshot", by_hand[0])[0]


def test_a_restart_keeps_the_schedule(start_server: StartServer, disk: Path) -> None:
    server = start_server(environ=scheduled(disk, 3_600))
    first = wait_until(lambda: "backup.finished" in server.log() and snapshots(disk), "the first backup")
    server.restart()
    wait_until(lambda: metric(server, "backup_age_seconds") > 5, "time to pass")
    assert snapshots(disk) == first
    assert metric(server, "last_backup_timestamp_seconds") > 0


def test_an_unmounted_repository_is_not_started_again(start_server: StartServer, disk: Path) -> None:
    server = start_server(environ=scheduled(disk))
    wait_until(lambda: status(server)["last_success"], "the first backup")
    server.kill9()
    unmount(disk)
    server.start()
    assert "Is its disk mounted" in wait_until(lambda: status(server)["error"], "the failure")
    assert metric(server, "backup_failing") == 1
    assert not list(disk.iterdir())


def test_only_the_operator_starts_a_repository_on_the_root_disk(start_server: StartServer, tmp_path: Path) -> None:
    if tmp_path.stat().st_dev != os.stat("/").st_dev:
        pytest.skip("the temporary directory is not on the root file system; set TMPDIR")
    repository = tmp_path / "backups"
    server = start_server(environ=scheduled(repository, 3_600))
    assert "on the root file system" in wait_until(lambda: status(server)["error"], "the failure")
    assert not repository.exists()
    wait_until(lambda: metric(server, "backup_age_seconds") > 0, "an age without any success")
    command(server, "backup", repository)
    assert status(server)["last_success"]
    assert status(server)["error"] is None
    assert status(server)["last_success"] in command(server, "admin", "status")[0]


def test_an_outdated_store_neither_supersedes_nor_prunes(start_server: StartServer, disk: Path, tmp_path: Path) -> None:
    server = start_server()
    for _ in range(3):
        command(server, "backup", disk)
    made, outdated = snapshots(disk), RunningServer(tmp_path / "outdated")
    command(outdated, "restore", disk, "--snapshot", made[0], "--confirm")
    outdated = start_server(data_dir=outdated.data_dir, environ=scheduled(disk, BLEEPSTORE_BACKUP_KEEP="1"))
    wait_for(outdated, "backup.failed", 2)
    assert "--supersede" in status(outdated)["error"]
    assert snapshots(disk) == made


@pytest.mark.parametrize("number", [signal.SIGTERM, signal.SIGKILL])
def test_the_child_shows_no_secret_and_ends_with_the_server(start_server: StartServer, disk: Path, number: int) -> None:
    (disk / "running").mkdir()
    (disk / "running/1-2.deletes").touch()  # the child waits for this other run
    os.utime(disk / "running/1-2.deletes", (2**33, 2**33))
    server = start_server("--auth.identity_key", "a-secret-in-a-flag-0123456789", environ=scheduled(disk), workers=2)
    wait_until(lambda: len(list(disk.glob("running/*"))) > 1, "the child's lock")
    (child,) = children(server)
    assert Path(f"/proc/{child}/cmdline").read_bytes().endswith(b"backup_child\0backup\0")
    os.kill(server.pid, number)

    def has_ended() -> bool:
        with suppress(OSError):
            return not Path(f"/proc/{child}/cmdline").read_bytes()
        return True

    wait_until(has_ended, "the child to end")


def test_a_reload_hands_the_schedule_to_the_new_worker(start_server: StartServer, disk: Path) -> None:
    server = start_server(environ=scheduled(disk))
    wait_for(server, "backup.finished")
    os.kill(server.pid, signal.SIGHUP)
    wait_for(server, "backup.finished", 3)
