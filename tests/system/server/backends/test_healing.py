"""A real server on the erasure backend heals by itself, and the commands `disk` and `scrub` work beside it."""

from __future__ import annotations

import json
import os
import re
import signal
import socket
import sqlite3
import subprocess
import sys
import urllib.request
from contextlib import closing
from pathlib import Path
from random import Random

import pytest

from tests.conftest import StartServer
from tests.support.advice import advised
from tests.support.cluster import Cluster
from tests.support.damage import flip, lose, stored_bytes
from tests.support.pools import Disks
from tests.support.servers import RunningServer
from tests.support.waiting import eventually

BUCKET = "healing"


def flags(disks: Disks) -> list[str]:
    return ["--storage.backend", "erasure", "--storage.erasure.disks", ",".join(map(str, disks.paths))]


def run(server: RunningServer, *arguments: object, status: int = 0) -> str:
    """Run a command with the server's settings, and return what it printed. JSON comes without standard error."""
    command = [
        sys.executable,
        "-m",
        "bleepstore",
        *map(str, arguments),
        "--data-dir",
        str(server.data_dir),
        *server.args,
    ]
    done = subprocess.run(command, env=server.environment(), capture_output=True, text=True, check=False)
    assert done.returncode == status, done.stdout + done.stderr
    return done.stdout if "--json" in arguments else done.stdout + done.stderr


def metrics(server: RunningServer) -> dict[str, float]:
    with urllib.request.urlopen(f"{server.endpoint}/metrics") as response:
        lines = [each.removeprefix("bleepstore_") for each in response.read().decode().splitlines() if each[0] != "#"]
    return {name: float(value) for name, value in (each.rsplit(" ", 1) for each in lines)}


def wait_until_healthy(server: RunningServer, disks: int, tolerated: int = 2) -> None:
    wanted = {
        'erasure_disks{state="up"}': disks,
        'erasure_disks{state="draining"}': 0,
        "erasure_survey_sets_remaining": 0,
        "erasure_tolerated_failures": tolerated,
    }
    assert eventually(lambda: wanted.items() <= metrics(server).items()), server.log()


def fill(server: RunningServer, count: int = 12) -> dict[str, bytes]:
    s3, random = server.client(), Random(1)
    s3.create_bucket(Bucket=BUCKET)
    objects = {str(number): random.randbytes(random.randrange(70_000, 1_500_000)) for number in range(count)}
    for key, body in objects.items():
        s3.put_object(Bucket=BUCKET, Key=key, Body=body)
    return objects


def assert_serves(server: RunningServer, objects: dict[str, bytes]) -> None:
    s3 = server.client()
    for key, body in objects.items():
        assert s3.get_object(Bucket=BUCKET, Key=key)["Body"].read() == body


@pytest.mark.full
def test_after_a_wiped_disk_is_replaced_two_other_disks_can_be_lost(start_server: StartServer, tmp_path: Path) -> None:
    """Without the replacement, the last step leaves three of the four fragments that a read needs."""
    disks = Disks(tmp_path, 6, is_created=False)
    server = start_server(*flags(disks))
    objects = fill(server)
    wait_until_healthy(server, 6)
    disks.wipe(0)
    run(server, *advised(run(server, "disk", "status", status=1), "disk replace", "so the pool runs without it"))
    wait_until_healthy(server, 6)
    assert metrics(server)['background_actions_total{action="blobs_healed",task="survey"}'] == len(objects)
    disks.wipe(1)
    disks.wipe(2)
    assert_serves(server, objects)
    found = metrics(server)
    assert (found['erasure_disks{state="missing"}'], found["erasure_tolerated_failures"]) == (2, 0)


@pytest.mark.full
def test_a_slow_rebuild_delays_neither_other_work_nor_the_shutdown(start_server: StartServer, tmp_path: Path) -> None:
    disks, body = Disks(tmp_path, 3, is_created=False), Random(1).randbytes(64 << 20)  # ten minutes at this rate
    server = start_server(*flags(disks), "--storage.erasure.heal_bytes_per_s", "200KiB")
    fill(server, 0)
    server.client().put_object(Bucket=BUCKET, Key="large", Body=body)
    wait_until_healthy(server, 3)
    disks.wipe(0)
    run(server, "disk", "replace", disks.path(0))
    assert eventually(lambda: any(each.stat().st_size >= 1 << 20 for each in disks.path(0).glob("tmp/*/*")))
    disks.wipe(1)
    assert eventually(lambda: re.search(rf"survey\.disk_missing.*{disks.path(1)}", server.log()))
    assert_serves(server, {"large": body})
    assert server.terminate() == 0
    assert not list(disks.path(0).glob("fragments/*/*/*/*"))


@pytest.mark.full
def test_no_disk_is_spare_if_one_holds_the_only_metadata(start_server: StartServer, tmp_path: Path) -> None:
    disks = Disks(tmp_path, 4, is_created=False)
    server = start_server(*flags(disks))
    wait_until_healthy(server, 4)
    assert json.loads(run(server, "disk", "status", "--json"))["spare_disks"] == 2
    server.terminate()
    (server.data_dir / "metadata.db").rename(disks.path(1) / "metadata.db")
    (server.data_dir / "metadata.db").symlink_to(disks.path(1) / "metadata.db")
    shown = run(server, "disk", "status")
    assert "0 more disks can be lost" in shown
    assert f"{disks.path(1)} holds the only copy of the metadata" in shown


@pytest.mark.full
def test_a_disk_is_added_and_another_is_drained_without_a_restart(start_server: StartServer, tmp_path: Path) -> None:
    disks, new = Disks(tmp_path, 4, is_created=False), tmp_path / "new disk"
    server = start_server(*flags(disks), workers=2)
    objects = fill(server)
    assert "not enough" in run(server, "disk", "remove", disks.paths[0], status=1)
    new.mkdir()
    exchange = run(server, "disk", "replace", disks.paths[0], status=1)
    add = advised(exchange, "disk add", "To exchange it", PATH=new)
    assert add == advised(run(server, "disk", "replace", new, status=1), "disk add", "to add a disk")
    assert "storage.erasure.disks" in run(server, *add)
    run(server, *advised(exchange, "disk remove", "To exchange it"))
    wait_until_healthy(server, 4)
    assert "2 more disks can be lost now" in run(server, "disk", "status")
    for number in range(3):
        disks.wipe(number)
    assert_serves(server, objects)
    assert_serves(server.restart(), objects)


@pytest.mark.full
def test_the_advice_on_damaged_and_returning_disks_loses_nothing(start_server: StartServer, tmp_path: Path) -> None:
    """Three of four disks lose their identities, so emptying them would lose every object."""
    disks = Disks(tmp_path, 4, is_created=False)
    server = start_server(*flags(disks))
    objects = fill(server)
    server.terminate()
    (disks.path(0) / "disk.json").unlink()
    for number in (1, 2):
        flip(disks.path(number) / "disk.json", -5)
    for path in disks.paths[:3]:
        replace = advised(run(server, "disk", "status", status=1), "disk replace", "if the disk belongs to this pool")
        assert replace == advised(run(server, "disk", "add", path, status=1), "disk replace", "or, if it is lost")
        run(server, *replace)
    for _ in range(3):
        given_up = run(server, *advised(run(server, "disk", "status", status=1), "disk remove", "To give up"))
    run(server, *advised(given_up, "scrub", "has left the pool"))

    disks.paths.append(tmp_path / "new")
    disks.paths[-1].mkdir()
    server.args = flags(disks)
    run(server, *advised(run(server, "disk", "status"), "disk add", "so the pool runs without it"))
    disks.path(0).rename(tmp_path / "away")
    (gone,) = (
        each for each in json.loads(run(server, "disk", "status", "--json", status=1))["disks"] if each["reason"]
    )
    run(server, *advised(run(server, "disk", "remove", gone["id"]), "scrub", "does this in the background"))
    (tmp_path / "away").rename(disks.path(0))  # with fragments that have since moved
    run(server, *advised(run(server, "disk", "status"), "disk add", "was replaced or removed"))
    run(server, "scrub")
    disks.wipe(1)
    disks.wipe(3)
    assert_serves(server.start(), objects)


@pytest.mark.full
def test_the_commands_name_disks_by_their_present_paths(start_server: StartServer, tmp_path: Path) -> None:
    """An operator who is given the path at which a disk was once added would pull out the wrong one."""
    disks = Disks(tmp_path, 5, is_created=False)
    server = start_server(*flags(disks), "--storage.erasure.data", "2")
    wait_until_healthy(server, 5)
    server.terminate()
    first, second = disks.paths[:2]
    for source, target in ((first, tmp_path / "aside"), (second, first), (tmp_path / "aside", second)):
        source.rename(target)
    shown = {each["path"]: each["id"] for each in json.loads(run(server, "disk", "status", "--json"))["disks"]}
    assert shown == {str(path): json.loads((path / "disk.json").read_bytes())["id"] for path in disks.paths}
    second.rename(tmp_path / "aside")
    output = run(server, "disk", "status", status=1)
    assert "another one is mounted at this path" in output
    assert "are on one file system" in output
    (tmp_path / "aside").rename(second)
    assert f"{first} will be drained" in run(server, "disk", "remove", first)


@pytest.mark.full
def test_the_commands_work_on_a_node_of_a_cluster(tmp_path: Path) -> None:
    with Cluster(tmp_path).running() as cluster:
        first, second, _ = cluster.nodes
        objects = fill(first, 3)
        files = sorted(second.data_dir.rglob("fragments/*/*/*/*"))
        flip(files[0], 0)
        lose(files[1])
        done = second.run("scrub", "--json")
        assert (done.returncode, json.loads(done.stdout)["fragments_damaged"]) == (0, 1), done.stdout + done.stderr
        assert stored_bytes(files[1])
        (tmp_path / "new").mkdir()
        for arguments in (("add", tmp_path / "new"), ("remove", files[0].parents[4])):
            done = second.run("disk", *map(str, arguments))
            assert done.returncode == 0, done.stderr
        wait_until_healthy(first, 3)
        assert "1 more node," in first.run("disk", "status").stdout  # the quorum tolerates less than the copies
        assert len(list((tmp_path / "new").glob("fragments/*/*/*/*"))) == len(objects)


@pytest.mark.full
def test_scrub_repairs_damage_and_its_exit_code_tells_of_loss(start_server: StartServer, tmp_path: Path) -> None:
    disks = Disks(tmp_path, 4, is_created=False)
    server = start_server(*flags(disks))
    fill(server, 2)
    first, second = sorted(each.name for each in disks.paths[0].glob("fragments/*/*/*/*"))
    intact = stored_bytes(disks.files(0, first)[0])
    disks.corrupt(0, first)
    report = json.loads(run(server, "scrub", "--json"))
    assert (report["fragments_damaged"], report["healthy"], report["tolerated_disks"]) == (1, True, 2)
    assert stored_bytes(disks.files(0, first)[0]) == intact
    for number in range(3):
        flip(disks.files(number, second)[0], 0)
    assert f"blob {second}): " in run(server, "scrub", status=3)  # on the line that names the object
    found = metrics(server)
    assert found["erasure_blobs_lost"] == found["damaged_objects"] == 1
    assert found[f'erasure_last_scrub_timestamp_seconds{{disk="{disks.paths[0]}",node=""}}'] > 0


@pytest.mark.full
def test_a_local_store_is_converted_through_a_backup(start_server: StartServer, tmp_path: Path) -> None:
    old, disks = start_server(), Disks(tmp_path, 4, is_created=False)
    objects = fill(old)
    old.terminate()
    run(old, "backup", tmp_path / "backup")
    new = RunningServer(tmp_path / "new", flags(disks))
    assert "pool.warning" not in run(new, "restore", tmp_path / "backup")
    run(new, "scrub")
    disks.wipe(0)
    disks.wipe(1)
    assert_serves(start_server(*flags(disks), data_dir=new.data_dir), objects)


@pytest.mark.full
def test_scrub_exits_with_1_if_the_metadata_is_unreachable(tmp_path: Path) -> None:
    with Disks(tmp_path, 2) as disks, socket.socket() as refusing:
        refusing.bind(("127.0.0.1", 0))
        url = f"http://127.0.0.1:{refusing.getsockname()[1]}"
        server = RunningServer(
            tmp_path / "data", [*flags(disks), "--metadata.engine", "raft", "--metadata.raft.urls", url]
        )
        assert "bleepstore: scrub: " in run(server, "scrub", status=1)


@pytest.mark.full
def test_the_successor_of_a_killed_worker_renews_its_heal_lease(start_server: StartServer, tmp_path: Path) -> None:
    """Under another name, the successor would have to wait until the lease has expired."""

    def lease() -> tuple[str, int] | None:
        with closing(sqlite3.connect(f"file:{server.data_dir}/metadata.db?mode=ro", uri=True)) as database:
            return database.execute("SELECT holder, expires_ms FROM leases WHERE name = 'heal:'").fetchone()

    server = start_server(*flags(Disks(tmp_path, 2, is_created=False)), workers=1)
    assert eventually(lease)
    before = lease()
    os.kill(int(re.findall(r"Booting worker with pid: (\d+)", server.log())[-1]), signal.SIGKILL)
    assert eventually(lambda: lease() != before)
    assert lease()[0] == before[0]
