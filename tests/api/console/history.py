"""Gives buckets a past, and brings jobs into the states that usually pass too quickly to be seen."""

from __future__ import annotations

import json
import time
from contextlib import closing, contextmanager

from bleepstore.domain.dates import exact_time
from bleepstore.metadata.sqlite.connections import open_writer
from tests.api.console.site import Client, ConsoleServer
from tests.support.bucket_jobs import BucketJobs
from tests.support.waiting import PATIENCE_S, wait_until

BEFORE = {"team/changed": b"old", "team/same": b"same", "team/sub/gone": b"gone", "teammate": b"old"}
WRITTEN = {"team/changed": b"new", "team/later/added": b"added", "teammate": b"new"}
AFTER = {"team/same": b"same"} | WRITTEN
REWOUND = BEFORE | {"teammate": b"new"}  # after a rewind of team/ that deletes


def moment(step_ms: int = 1) -> str:
    """Return a multiple of `step_ms` that lies between all earlier and all later writes."""
    at_ms = (int(time.time() * 1_000) // step_ms + 1) * step_ms
    wait_until(lambda: time.time() * 1_000 > at_ms + 1, "a later time")
    return exact_time(at_ms)


def damaged(site: ConsoleServer, step_ms: int = 1, name: str = "") -> tuple[str, str]:
    """Return a bucket that has AFTER, and the time at which it had BEFORE."""
    bucket = site.bucket(BEFORE | {"team/emptied/a": b""}, versioned=True, name=name)
    site.s3.delete_object(Bucket=bucket, Key="team/emptied/a")
    then = moment(step_ms)
    site.s3.delete_object(Bucket=bucket, Key="team/sub/gone")
    for key, body in WRITTEN.items():
        site.s3.put_object(Bucket=bucket, Key=key, Body=body)
    return bucket, then


def with_trash(site: ConsoleServer, objects=BEFORE, **options) -> str:
    bucket = site.bucket(objects, **options)
    assert site.admin.ask("PUT", f"/admin/buckets/{bucket}/trash", {"keep": "7d"}).status == 200
    return bucket


def delete(site: ConsoleServer, bucket: str, keys) -> None:
    result = site.s3.delete_objects(Bucket=bucket, Delete={"Objects": [{"Key": key} for key in keys]})
    assert "Errors" not in result, result


def remove_by_force(site: ConsoleServer, bucket: str) -> None:
    """Send the requests of `mc rb --force`."""
    delete(site, bucket, site.contents(bucket))
    site.s3.delete_bucket(Bucket=bucket)


def run(client: Client, path: str, **fields) -> tuple[str, str]:
    """Start a job, and return its id and its page once it has ended."""
    response = client.post(path, **fields)
    assert response.status_code == 204, response.text
    location = json.loads(response.headers["HX-Trigger"])["done"]["location"]
    job_id = location.rpartition("=")[2]
    wait_until(lambda: client.post("/bucket-job/progress", id=job_id).status_code == 204, "the job")
    return job_id, client.get(location).text


def execute(site: ConsoleServer, statement: str) -> None:
    with closing(open_writer(str(site.server.data_dir / "metadata.db"), "normal")) as connection:
        connection.set_busy_timeout(int(PATIENCE_S * 1_000))
        connection.execute(statement)


def holding_jobs(site: ConsoleServer):
    """Keep new jobs from getting their leases."""
    return _rejecting(site, "notes WHEN NEW.name LIKE 'feed.lease.history.%'", "IGNORE")


def unfinished_fork(site: ConsoleServer, source: str, target: str) -> None:
    with _rejecting(site, "versions", "ABORT, 'broken'"):
        assert BucketJobs(site.server).attempt("fork", source, target=target)["state"] == "failed"


@contextmanager
def _rejecting(site: ConsoleServer, rows: str, how: str):
    execute(site, f"CREATE TRIGGER rejecting BEFORE INSERT ON {rows} BEGIN SELECT RAISE({how}); END")
    try:
        yield
    finally:
        execute(site, "DROP TRIGGER rejecting")
