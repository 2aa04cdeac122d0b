"""Tests batch jobs across kills, restores and exports, and what a server without jobs pays for them."""

from __future__ import annotations

import os
import re
from contextlib import ExitStack
from functools import partial
from pathlib import Path
from typing import Any

import pytest

from bleepstore.jobs.batch import records
from tests.api.s3 import raw
from tests.conftest import StartServer
from tests.support import engines
from tests.support.comparer import IDS_AND_TIMES, assert_holds, snapshot
from tests.support.identities import identities_of
from tests.support.jobs import ACCOUNT, ENDED, TAG, Jobs, generated, outcome, rows
from tests.support.waiting import attempts, wait_until
from tests.system.reliability.aftermath import run

pytestmark = pytest.mark.full

OBJECTS = 50
ROUNDS = 60  # each object is in the manifest this many times


def copy_to(bucket: str, prefix: str) -> dict[str, Any]:
    return {"S3PutObjectCopy": {"TargetResource": f"arn:aws:s3:::{bucket}", "TargetKeyPrefix": prefix}}


def has_progress(jobs: Jobs, job_id: str, done: int) -> Any:
    job = jobs.describe(job_id)
    return job if outcome(job)[1] > done or job["Status"] in ENDED else None


@pytest.mark.skipif(engines.VARIABLE in os.environ, reason="these servers have engines of their own")
@pytest.mark.parametrize("engine", ["sqlite", "rocksdb", "redis", "postgres", "raft"])
def test_a_job_resumes_after_kills_and_reports_each_task_once(
    start_server: StartServer, tmp_path: Path, engine: str
) -> None:
    """The server is killed whenever the job has advanced. A job that ends before any kill is run again."""
    with ExitStack() as stack:
        environ = stack.enter_context(engines.running(engine, tmp_path))
        server = start_server(environ=dict(environ), workers=1 if engine == "rocksdb" else 2)
        stack.callback(server.kill9)
        jobs, kills = Jobs(server), 0
        keys = [f"in/{number}" for number in range(OBJECTS)]
        for key in keys:
            jobs.s3.put_object(Bucket=jobs.bucket, Key=key, Body=key.encode())
        for _ in attempts():
            job_id, done = jobs.create(copy_to(jobs.bucket, "out"), rows(jobs.bucket, keys * ROUNDS)), 0
            while (
                kills < 2
                and outcome(job := wait_until(partial(has_progress, jobs, job_id, done), "progress"))[0] == "Active"
            ):
                server.kill9()
                server.start()
                kills, done = kills + 1, outcome(job)[1]
            job = jobs.wait(job_id)
            assert outcome(job) == ("Complete", OBJECTS * ROUNDS, 0)
            assert [row[1] for row in jobs.report(job)] == keys * ROUNDS
            if kills:
                break
        assert kills
        expected = {f"out/{key}": each for key, each in snapshot(jobs.s3, jobs.bucket, prefix="in/").items()}
        assert_holds(jobs.s3, jobs.bucket, expected, IDS_AND_TIMES, prefix="out/")


@pytest.mark.skipif(engines.VARIABLE in os.environ, reason="only SQLite has backups")
def test_a_restored_job_waits_for_confirmation_and_an_export_has_no_jobs(
    start_server: StartServer, tmp_path: Path
) -> None:
    server = start_server()
    jobs = Jobs(server)
    for name in ("source", "target"):
        jobs.s3.create_bucket(Bucket=name)
    jobs.s3.put_object(Bucket="source", Key="a", Body=b"a" * 100_000, Tagging="t=1")
    job_id = jobs.create(copy_to("target", "copies"), ManifestGenerator=generated("source"), ConfirmationRequired=True)
    jobs.wait(job_id, "Suspended")
    server.kill9()
    with identities_of(server) as identities:  # confirm the job while no server can run it
        metadata = identities.metadata
        records.update(metadata, job_id, lambda job: records.confirmed(metadata, job, ""))
    assert job_id not in run(server, "export", "-")
    run(server, "backup", str(tmp_path / "backups"))
    server.data_dir = tmp_path / "restored"
    run(server, "restore", str(tmp_path / "backups"))
    server.start()

    job = jobs.wait(job_id, "Suspended")
    assert (job["Status"], job["SuspendedCause"]) == ("Suspended", "RestoredFromBackup")
    jobs.ask(job_id, "Ready")
    job = jobs.wait(job_id)
    assert (outcome(job), len(jobs.report(job))) == (("Complete", 1, 0), 1)
    assert_holds(jobs.s3, "target", {"copies/a": snapshot(jobs.s3, "source")["a"]}, IDS_AND_TIMES)


def test_metrics_show_waiting_and_failed_work_once_there_is_a_job(start_server: StartServer) -> None:
    jobs = Jobs(start_server())

    def scraped() -> str:
        return raw.request(jobs.server, "GET", "/metrics", is_anonymous=True).body.decode()

    assert "bleepstore_batch_" not in scraped()
    jobs.wait(jobs.create(TAG, b"abc,a\n", ConfirmationRequired=True), "Suspended")
    jobs.run(TAG, b"abc,a\nabc,b\n")
    jobs.run(TAG, b"")
    wait_until(lambda: 'actions_total{action="jobs_failed",task="batch"} 1' in scraped(), "the counter")
    text = scraped()
    assert 'bleepstore_background_actions_total{action="tasks_failed",task="batch"} 2' in text
    assert 'bleepstore_batch_jobs{status="Suspended"} 1' in text
    assert "bleepstore_batch_tasks_waiting 0" in text


def test_a_server_imports_nothing_for_jobs_until_it_is_asked_about_them(start_server: StartServer) -> None:
    jobs = Jobs(start_server(environ={"PYTHONPROFILEIMPORTTIME": "1"}))
    assert not re.search(r"bleepstore\.\w+\.batch", jobs.server.log())
    assert jobs.control.list_jobs(AccountId=ACCOUNT)["Jobs"] == []
    assert "bleepstore.jobs.batch" in jobs.server.log()
