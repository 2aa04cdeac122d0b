"""A take-over that is killed, runs out of space, or finds MinIO still running."""

from __future__ import annotations

import fcntl
import json
import os
import random
import signal
from contextlib import contextmanager

import pytest

from tests.support.disks import mount_tmpfs, unmount
from tests.support.waiting import LONG_PATIENCE_S, PATIENCE_S, eventually, wait_until
from tests.system.migration.volume import sample
from tests.system.migration.volume.editing import write_object
from tests.system.migration.volume.lab import MIB, Minio, OnVolume, files, view

KILLS = 40
MORE_KEYS = 1_500


def state(server):
    record = server.data_dir / ".bleepstore/minio.json"
    return json.loads(record.read_text())["state"] if record.exists() else ""


def written_bytes(server):
    """Return how much the server's processes have written so far, which shows how far a start has come."""
    total, waiting = 0, [server.pid]
    for pid in waiting:
        try:
            with open(f"/proc/{pid}/io") as io, open(f"/proc/{pid}/task/{pid}/children") as children:
                total += int(io.read().split("wchar:")[1].split()[0])
                waiting += map(int, children.read().split())
        except FileNotFoundError, ProcessLookupError:
            continue
    return total


@contextmanager
def held_before_the_copy(server):
    """Hold the lock of the store's folder, so that a start waits after its survey."""
    (server.data_dir / ".bleepstore").mkdir()
    with open(server.data_dir / ".bleepstore/.take-over.lock", "w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        server.start(wait=False)
        wait_until(lambda: is_open_elsewhere(lock.name), "the start to reach the lock")
        yield


def is_open_elsewhere(path):
    for pid in (each for each in os.listdir("/proc") if each.isdigit() and int(each) != os.getpid()):
        try:
            if any(os.readlink(f"/proc/{pid}/fd/{fd}") == path for fd in os.listdir(f"/proc/{pid}/fd")):
                return True
        except OSError:
            continue
    return False


@pytest.mark.timeout(900)
def test_forty_kills_change_neither_the_result_nor_minios_files(filled):
    minio, served = filled()
    for number in range(MORE_KEYS):
        write_object(minio.data_dir / f"many/{number % 10}/{number}", b"%d" % number)
    before, ours, chance, kills = files(minio.data_dir), OnVolume(minio.data_dir), random.Random(3), 0
    while kills < KILLS:
        ours.start(wait=False)
        limit_bytes = 2 ** chance.uniform(5, 25)

        def has_come_that_far(limit_bytes=limit_bytes):
            status = ours.status("/objects/public/a")
            assert status in (0, 503) or (status, state(ours)) == (200, "done")
            assert ours.process.poll() is None, ours.log()
            return status == 200 or written_bytes(ours) > limit_bytes

        wait_until(has_come_that_far, "the take-over's progress", LONG_PATIENCE_S)
        ours.kill9()
        if state(ours) == "done":
            check_result(ours, served)
            os.rename(minio.data_dir / ".bleepstore", minio.data_dir.parent / f"finished-{kills}-{chance.random()}")
        else:
            kills += 1
    check_result(ours, served)
    assert files(minio.data_dir) == before
    assert "take_over.restarted" not in ours.log()


def check_result(ours, served):
    with ours.running():
        s3 = ours.client()
        listed = s3.get_paginator("list_objects_v2").paginate(Bucket="many").build_full_result()["Contents"]
        assert {each["Key"] for each in listed} == {f"{number % 10}/{number}" for number in range(MORE_KEYS)}
        for at in range(0, MORE_KEYS, 1_000):
            s3.delete_objects(
                Bucket="many", Delete={"Objects": [{"Key": each["Key"]} for each in listed[at : at + 1_000]]}
            )
        s3.delete_bucket(Bucket="many")
        assert view(ours) == served
        assert "Uploads" not in s3.list_multipart_uploads(Bucket="objects")


def test_the_ports_say_alive_but_not_ready_and_a_stop_ends_every_process(ours):
    with held_before_the_copy(ours):
        assert eventually(lambda: ours.status("/minio/health/live") == 200)
        assert [ours.status(each) for each in ("/readyz", "/minio/health/cluster", "/objects/public/a")] == [503] * 3
        assert ours.terminate() == 0
        assert ours.status("/minio/health/live") == 0
    with ours.running():
        assert view(ours) == sample.served()


def test_killing_only_the_first_process_frees_the_ports(ours):
    with held_before_the_copy(ours):
        assert eventually(lambda: ours.status("/healthz") == 200)
        os.kill(ours.pid, signal.SIGKILL)
        assert eventually(lambda: ours.status("/healthz") == 0)


@pytest.mark.parametrize("sign", ["an object", "a start"])
def test_a_change_during_the_copy_stops_it_and_the_next_start_has_it(ours, sign):
    with held_before_the_copy(ours):
        if sign == "an object":
            write_object(ours.data_dir / "objects/small", b"changed", 1_600_000_000 * 10**9)
        else:
            os.utime(ours.data_dir / ".minio.sys/tmp", (1, 1))
    assert ours.process.wait(PATIENCE_S) == 2
    assert "have changed during the copy. Stop MinIO first" in ours.log()
    assert state(ours) == "copying"
    with ours.running():
        body = ours.client().get_object(Bucket="objects", Key="small")["Body"].read()
    assert (body, "take_over.restarted" in ours.log()) == (
        (b"changed", True) if sign == "an object" else (b"abc", False)
    )


def test_minio_on_the_same_port_is_named_before_anything_is_written(tmp_path):
    with Minio(tmp_path / "volume").running() as minio:
        ours = OnVolume(minio.data_dir, port=minio.port)
        assert ours.start(wait=False).process.wait(PATIENCE_S) == 2
    assert "If that is MinIO, stop it first" in ours.log()
    assert not (minio.data_dir / ".bleepstore").exists()


@pytest.fixture
def small_disk(tmp_path):
    (volume := tmp_path / "volume").mkdir()
    mount_tmpfs(volume, "200m")
    try:
        sample.unpack(volume)
        for number in range(40):
            write_object(volume / f"many/{number}", bytes([number]) * MIB)
        server = OnVolume(volume)
        yield server
        server.kill9()
    finally:
        unmount(volume)


def test_too_little_space_is_refused_with_both_figures(small_disk):
    (small_disk.data_dir / ".filler").write_bytes(bytes(100 * MIB))
    said = small_disk.refusal()
    assert "needs 94." in said
    assert "only 62." in said
    assert f"bleepstore migrate {small_disk.data_dir}" in said
    assert not (small_disk.data_dir / ".bleepstore").exists()


def test_a_disk_that_fills_during_the_copy_stops_it_and_the_next_start_finishes(small_disk):
    filler = small_disk.data_dir / ".filler"
    with held_before_the_copy(small_disk):
        filler.write_bytes(bytes(90 * MIB))
    assert small_disk.process.wait(LONG_PATIENCE_S) == 2
    assert "space" in small_disk.log().lower()
    assert state(small_disk) == "copying"
    filler.unlink()
    with small_disk.running():
        seen = view(small_disk)
    assert len(seen["objects"].pop("many")) == 40
    del seen["settings"]["many"]
    assert seen == sample.served()
