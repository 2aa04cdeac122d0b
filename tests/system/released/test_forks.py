"""Tests that the current server serves the forks of a released version, and finishes its rewinds and forks.

`python -m tests.system.released.test_forks` writes the archive with the code of this checkout. Its `jobs.json` has every job
as the administration API described it. The dump omits the two buckets that the unfinished jobs write to.
"""

from __future__ import annotations

import json
from collections import Counter
from collections.abc import Iterator
from pathlib import Path

import pytest

from tests.api.history import held
from tests.api.history.scene import error_of, moment
from tests.support import replication
from tests.support.bucket_jobs import BucketJobs
from tests.support.commands import administered, command
from tests.support.guard import no_safety_net
from tests.support.origins import assert_serves
from tests.system.released.dump import differences, dump
from tests.system.released.fill import fill_versions
from tests.system.released.make import local_server, pack
from tests.system.released.stores import StoreServer, recorded, resumed
from tests.system.released.sweeping import sweep_garbage

pytestmark = pytest.mark.full

NAME = "fork-v0.20/schema8-local"
SOURCE, FORKS = "versioned", ("writable", "frozen")
OLD = {key: key.encode() * size for key, size in zip("abcdef", (10, 70_000) * 3, strict=True)}  # inline, and blobs


def make() -> Path:
    """Kill a server that has two forks and a rewound bucket, in the middle of another fork and another rewind."""
    with local_server(administered()) as server:
        server.module, server.environ = held.__name__, {**server.environ, held.VARIABLE: str(server.cwd)}
        s3, jobs = server.start().client(), BucketJobs(server)
        fill_versions(s3)
        s3.put_object(Bucket=SOURCE, Key="secret", Body=b"x" * 70_000, ServerSideEncryption="AES256", Tagging="k=v")
        then = moment()
        s3.put_object(Bucket=SOURCE, Key="before", Body=b"after" * 20_000)
        s3.delete_object(Bucket=SOURCE, Key="parts")
        ended = [
            jobs.fork(SOURCE, "writable"),
            jobs.fork(SOURCE, "frozen", time=then, read_only=True),
            jobs.rewind(SOURCE, then),
        ]
        s3.put_bucket_versioning(Bucket="writable", VersioningConfiguration=replication.ON)
        s3.put_object(Bucket="writable", Key="before", Body=b"the fork's own" * 9_000)
        s3.delete_object(Bucket="writable", Key="parts-plain")
        (server.cwd / "dump.json").write_text(json.dumps(dump(s3), sort_keys=True))
        (server.cwd / "jobs.json").write_text(json.dumps({"ended": ended, "running": _start_held_jobs(server)}))
        server.kill9()
        return pack(NAME, server.cwd)


def _start_held_jobs(server: StoreServer) -> list[object]:
    """Overwrite OLD in a new bucket. Return a fork and a rewind back to OLD that have written their first batches."""
    s3, jobs = server.client(), BucketJobs(server)
    s3.create_bucket(Bucket="rewinding")
    s3.put_bucket_versioning(Bucket="rewinding", VersioningConfiguration=replication.ON)
    for key, body in OLD.items():
        s3.put_object(Bucket="rewinding", Key=key, Body=body)
    then = moment()
    for key in OLD:
        s3.put_object(Bucket="rewinding", Key=key, Body=b"new")
    (server.cwd / "rewinding").touch()
    started = jobs.start("fork", "rewinding", target="forking", time=then), jobs.start("rewind", "rewinding", time=then)
    return [jobs.wait(each, lambda job: job["state"] == "writing" and job["counts"]["keys"]) for each in started]


@pytest.fixture
def released(tmp_path: Path) -> Iterator[StoreServer]:
    with resumed(NAME, tmp_path, administered(**no_safety_net.ENVIRON)) as server:
        yield server


def test_the_forks_of_a_released_store_are_served_and_outlive_their_source(released: StoreServer) -> None:
    """It fails if a shared blob is deleted from the archive."""
    s3, before = released.client(), recorded(released.cwd)
    assert differences(before, dump(s3, *before)) == []
    for each in replication.listing(s3, SOURCE):
        s3.delete_object(Bucket=SOURCE, Key=each["Key"], VersionId=each["VersionId"])
    s3.delete_bucket(Bucket=SOURCE)
    sweep_garbage(released)
    assert differences({name: before[name] for name in FORKS}, dump(s3, *FORKS)) == []

    assert "read-only" in error_of(s3.put_object, Bucket="frozen", Key="new", Body=b"new")
    BucketJobs(released).thaw("frozen")
    for name in FORKS:
        s3.put_object(Bucket=name, Key="new", Body=b"new")
    assert "errors 0" in command(released, "fsck", "--config", "bleepstore.yaml")[0]


def test_the_rewinds_and_forks_of_a_released_store_are_remembered_and_finished(released: StoreServer) -> None:
    """It fails if the cursors of the jobs in the archive are moved."""
    s3, jobs, before = released.client(), BucketJobs(released), recorded(released.cwd, "jobs.json")
    assert differences(before["ended"], [jobs.status(each) for each in before["ended"]]) == []
    fork, rewind = map(jobs.wait, before["running"])
    assert (fork["state"], fork["counts"]["copied"]) == ("done", len(OLD)), fork
    assert (rewind["state"], rewind["counts"]["restored"]) == ("done", len(OLD)), rewind
    for name, versions in (("forking", 1), ("rewinding", 3)):
        assert_serves(s3, name, OLD)
        assert Counter(replication.keys(s3, name)) == dict.fromkeys(OLD, versions)
        s3.put_object(Bucket=name, Key="new", Body=b"new")
    assert "errors 0" in command(released, "fsck", "--config", "bleepstore.yaml")[0]


if __name__ == "__main__":
    print(make())
