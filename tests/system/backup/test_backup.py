"""Tests for `bleepstore backup` and `restore` with real servers: under load, killed, to directories and buckets."""

from __future__ import annotations

import hashlib
import itertools
import os
import random
import signal
import subprocess
import sys
import threading
import time
from collections.abc import Iterator, Mapping
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any, Self

import pytest

from tests import ROOT
from tests.conftest import StartServer
from tests.support import emulators, nowhere, storages
from tests.support.backups import AWS_KEYS
from tests.support.comparer import assert_alike
from tests.support.servers import ACCESS_KEY, SECRET_KEY, RunningServer, boto_client
from tests.support.waiting import eventually, let_pass, wait_until
from tests.system.reliability.instrumented import INSTRUMENTED, killed_at

BUCKET = "live"
BACKUPS = "backups"
MIB = 1 << 20
PAUSE_S = 0.02  # between a client's writes, because a backup runs at low priority
WAIT_MAX_S = 200.0

# When to kill a command: just before the nth call of a function, or after a number of seconds.
Moment = tuple[str, int] | float


def body(key: str, generation: int) -> bytes:
    """Return a body that starts with its key and generation. About a third are inline, and a tenth exceed 1 MiB."""
    seed = random.Random(f"{key} {generation}")
    size_bytes = seed.choice([500, 70_000, 200_000]) if seed.random() > 0.1 else MIB + 5
    return f"{key} {generation}\n".encode() + seed.randbytes(size_bytes)


@dataclass
class Place:
    """A backup repository: the command-line arguments that name it, and the variables needed to access it."""

    arguments: tuple[str, ...]
    environ: Mapping[str, str] = field(default_factory=dict)


@dataclass
class Command:
    """Runs `bleepstore` commands on a server's data directory or on a new one."""

    server: RunningServer

    def start(self, name: str, place: Place, *options: str, data: Path | None = None) -> subprocess.Popen[str]:
        arguments = ["--data-dir", str(data or self.server.data_dir), *self.server.args, *options, *place.arguments]
        return subprocess.Popen(
            [sys.executable, "-m", INSTRUMENTED, name, *arguments], cwd=ROOT, env=self.server.environment() | place.environ,
            stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True,
        )  # fmt: skip

    def run(self, name: str, place: Place, *options: str, data: Path | None = None, status: int = 0) -> str:
        process = self.start(name, place, *options, data=data)
        out, _ = process.communicate(timeout=WAIT_MAX_S)
        assert process.returncode == status, out
        return out

    def kill(self, moment: Moment, name: str, place: Place, *options: str, data: Path | None = None) -> None:
        """Run a command and kill it.

        In a directory repository, backdate its lock by ten minutes, so that later commands need not wait for it to
        expire.
        """
        if isinstance(moment, tuple):
            doomed = Place(place.arguments, {**place.environ, **killed_at(*moment)})
            self.run(name, doomed, *options, data=data, status=-signal.SIGKILL)
        else:
            process = self.start(name, place, *options, data=data)
            let_pass(moment)
            process.kill()
            process.communicate()
        for path in Path(place.arguments[-1]).glob("running/*"):
            os.utime(path, (time.time() - 600, time.time() - 600))

    def fsck(self, data: Path) -> str:
        return self.run("fsck", Place(()), data=data)


nightly = pytest.mark.nightly


@pytest.fixture
def place(request: pytest.FixtureRequest, tmp_path: Path, start_server: StartServer) -> Iterator[Place]:
    if request.param == "folder":
        yield Place((str(tmp_path / BACKUPS),))
    elif request.param == "bleepstore":
        yield in_bucket(start_server(data_dir=tmp_path / "target").endpoint)
    else:
        with emulators.moto() as endpoint:
            yield in_bucket(endpoint)


def in_bucket(endpoint: str) -> Place:
    boto_client(endpoint, ACCESS_KEY, SECRET_KEY).create_bucket(Bucket=BACKUPS)
    return Place(("--endpoint-url", endpoint, f"s3://{BACKUPS}/of/a/store"), AWS_KEYS)


class Writers:
    """Client threads that keep overwriting objects, and record which writes were acknowledged."""

    def __init__(self, server: RunningServer, count: int = 2, keys: int = 20) -> None:
        self._stop = threading.Event()
        self._keys = keys
        self.generations = [dict.fromkeys((f"{n}/{key:03}" for key in range(keys)), 0) for n in range(count)]
        self._threads = [threading.Thread(target=self._run, args=(server.client(), each)) for each in self.generations]

    def __enter__(self) -> Self:
        for thread in self._threads:
            thread.start()
        return self

    def __exit__(self, *_: object) -> None:
        self._stop.set()
        for thread in self._threads:
            thread.join()

    def acknowledged(self) -> dict[str, int]:
        """Return the latest acknowledged generation of each key, or 0 if there is none."""
        return {key: generation for each in self.generations for key, generation in dict(each).items()}

    def _run(self, s3: Any, generations: dict[str, int]) -> None:
        for number in range(1, 1_000_000):
            for key in generations:
                if self._stop.is_set():
                    return
                s3.put_object(Bucket=BUCKET, Key=key, Body=body(key, number))
                generations[key] = number
                let_pass(PAUSE_S)


def check_restored(server: RunningServer, acknowledged: Mapping[str, int]) -> None:
    """Check that every object is intact and at least as new as its acknowledged generation."""
    s3 = server.client()
    found = 0
    for page in s3.get_paginator("list_objects_v2").paginate(Bucket=BUCKET):
        for entry in page.get("Contents", ()):
            data = s3.get_object(Bucket=BUCKET, Key=entry["Key"])["Body"].read()
            assert hashlib.md5(data).hexdigest() == entry["ETag"].strip('"')
            key, generation = data.split(b"\n", 1)[0].decode().split()
            assert key == entry["Key"]
            assert int(generation) >= acknowledged[key]
            found += 1
    assert found >= sum(generation > 0 for generation in acknowledged.values())


@pytest.mark.parametrize(
    ("back_end", "place"),
    [
        pytest.param("local", "folder", marks=pytest.mark.ci),
        ("sqlite", "moto"),
        ("aws", "bleepstore"),
        *(
            pytest.param(*each, marks=nightly)
            for each in itertools.product(["local", "sqlite"], ["folder", "bleepstore", "moto"])
        ),
    ],
    indirect=["place"],
)
def test_backup_taken_under_load_restores_every_object_intact(
    start_server: StartServer, place: Place, tmp_path: Path, back_end: str
) -> None:
    """R-30: objects are overwritten constantly, and their old blobs are deleted without a grace period.

    Each backup run copies only new blobs.
    """
    with storages.running(back_end, tmp_path) as variables:
        environ = dict(variables) | {"BLEEPSTORE_STORAGE_INLINE_MAX_BYTES": "65536"}
        server = start_server("--storage.garbage_grace_s", "0", environ=environ, workers=2)
        command = Command(server)
        server.client().create_bucket(Bucket=BUCKET)
        with Writers(server) as writers:
            wait_until(lambda: min(writers.acknowledged().values()), "a write of every key")
            for _ in range(2):
                acknowledged = writers.acknowledged()
                command.run("backup", place, "--keep", "1")
        assert len(command.run("backup", place, "--list").splitlines()) == 1
        command.run("restore", place, "--verify")
        prefix = {"BLEEPSTORE_STORAGE_AWS_PREFIX": "restored/"} if back_end == "aws" else {}
        restored = RunningServer(tmp_path / "restored", args=server.args, environ=environ | prefix)
        Command(restored).run("restore", place)
        assert "errors 0" in Command(restored).fsck(restored.data_dir)
        try:
            check_restored(restored.start(), acknowledged)
        finally:
            restored.kill9()


SUBMIT = "bleepstore.backup.workers.Workers.submit"
CHOSEN = (
    [(SUBMIT, 30), ("bleepstore.backup.snapshot.SnapshotWriter.write", 1), ("bleepstore.backup.repositories.directory.DirectoryRepository.delete", 1)],
    [(SUBMIT, 30), (SUBMIT, 70), ("bleepstore.backup.restore.SnapshotReader.restore_metadata", 1)],
)  # fmt: skip
TIMED = ([0.82, 0.94, 1.0], [1.14, 0.94, 1.12])


@pytest.mark.parametrize(
    ("place", "backup_kills", "restore_kills"),
    [
        pytest.param("folder", *CHOSEN, id="folder-chosen"),
        pytest.param("folder", *TIMED, marks=nightly, id="folder"),
        pytest.param("bleepstore", *TIMED, marks=nightly, id="bleepstore"),
        pytest.param("moto", *TIMED, marks=nightly, id="moto"),
    ],
    indirect=["place"],
)
def test_killed_backup_or_restore_loses_nothing_and_can_be_rerun(
    start_server: StartServer, place: Place, tmp_path: Path, backup_kills: list[Moment], restore_kills: list[Moment]
) -> None:
    """R-30: a killed backup leaves earlier backups intact and saves the next one work. A killed restore resumes."""
    server = start_server("--storage.garbage_grace_s", "0")
    command, s3 = Command(server), server.client()
    s3.create_bucket(Bucket=BUCKET)
    for number in range(60):
        s3.put_object(Bucket=BUCKET, Key=f"k/{number:03}", Body=body(f"k/{number:03}", 1))
    command.run("backup", place)
    for number in range(60, 120):
        s3.put_object(Bucket=BUCKET, Key=f"k/{number:03}", Body=body(f"k/{number:03}", 1))
    for moment in backup_kills:
        command.kill(moment, "backup", place, "--keep", "1")
        command.run("restore", place, "--verify")
    command.run("backup", place)
    assert not list(server.data_dir.glob("backup.tmp/*"))

    data = tmp_path / "restored"
    for moment in restore_kills:
        command.kill(moment, "restore", place, data=data)
        if (data / "metadata.db").exists():
            break
    else:
        command.run("restore", place, data=data)
    restored = start_server(data_dir=data)
    assert_alike(s3, BUCKET, restored.client(), BUCKET)
    assert "errors 0, orphans 0, young orphans 0" in command.fsck(data)


@pytest.mark.full
def test_backup_and_restore_failures_name_the_problem(start_server: StartServer, tmp_path: Path) -> None:
    """A failure gives exit code 1 and one line that names the problem. Earlier backups are unchanged."""
    server = start_server()
    command, s3 = Command(server), server.client()
    folder = Place((str(tmp_path / BACKUPS),))
    s3.create_bucket(Bucket=BUCKET)
    s3.put_object(Bucket=BUCKET, Key="good", Body=os.urandom(100_000))
    command.run("backup", folder)
    assert "Stop the server first" in command.run("restore", folder, status=1)
    missing = Place((str(tmp_path / "no" / "such"),))
    assert "Is its disk mounted?" in command.run("backup", missing, status=1)
    assert "does not exist" in command.run("restore", missing, data=tmp_path / "new", status=1)
    away = Place(("--endpoint-url", f"http://{nowhere.ADDRESS}", "s3://bucket"), AWS_KEYS)
    assert "s3://bucket at http://127.0.0.1:" in command.run("backup", away, "--list", status=1)
    no_bucket = Place(("--endpoint-url", server.endpoint, "s3://no-such-bucket"), AWS_KEYS)
    assert "NoSuchBucket: check the repository's bucket" in command.run("backup", no_bucket, status=1)
    assert "where the store keeps its data" in command.run("backup", Place((str(server.data_dir),)), status=2)
    assert "would be lost with the store" in command.run("backup", Place((str(server.data_dir / BACKUPS),)))
    s3.put_object(Bucket=BUCKET, Key="lost", Body=os.urandom(100_000))
    (newest,) = sorted(server.data_dir.glob("objects/blobs/*/*/*"), key=lambda each: each.stat().st_mtime_ns)[1:]
    newest.unlink()
    out = command.run("backup", folder, status=1)
    assert f"{BUCKET}/lost: its bytes are missing" in out
    assert "There is no new backup" in out
    command.run("restore", folder, "--verify")
    assert len(command.run("backup", folder, "--list").splitlines()) == 1
    command.run("backup", folder, "--skip-damaged", status=1)
    for flags in (["--verify"], []):
        assert "without 1 damaged" in command.run("restore", folder, *flags, data=tmp_path / "new", status=1)


def test_metadata_only_restore_does_not_cause_newer_blobs_to_be_deleted(
    start_server: StartServer, tmp_path: Path
) -> None:
    """R-30: the restore happens seconds after the backup.

    Only the restored system properties reveal that the storage location is newer than the metadata.
    """
    server = start_server("--storage.garbage_grace_s", "0")
    command, s3 = Command(server), server.client()
    folder = Place((str(tmp_path / BACKUPS),))
    s3.create_bucket(Bucket=BUCKET)
    s3.put_object(Bucket=BUCKET, Key="old", Body=os.urandom(100_000))
    command.run("backup", folder, "--metadata-only")
    s3.put_object(Bucket=BUCKET, Key="new", Body=os.urandom(100_000))
    server.kill9()
    for path in server.data_dir.glob("metadata.db*"):
        path.unlink()
    command.run("restore", folder, "--metadata-only")
    let_pass(1.1)  # let the orphan age, by the file system's clock
    server.args = (*server.args, "--storage.orphan_grace_s", "1", "--storage.orphan_keep_s", "0")
    server.start()
    assert eventually(lambda: "sweep.refused" in server.log(), WAIT_MAX_S)
    assert s3.get_object(Bucket=BUCKET, Key="old")["ContentLength"] == 100_000
    assert len(list(server.data_dir.glob("objects/blobs/*/*/*"))) == 2
