"""Measures the rate of a batch job, its memory, and the delay that it causes to other requests."""

from __future__ import annotations

import time

from tests.api.s3 import raw
from tests.conftest import StartServer
from tests.limits.conftest import Figure
from tests.limits.peak_memory import MemoryWatch
from tests.support.jobs import ENDED, TAG, Jobs, outcome, rows

OBJECTS = 500
TASKS = 30_000
LONG_MANIFEST_ROWS = 1_000_000


def test_a_job_is_fast_and_lets_other_requests_through(start_server: StartServer, figure: Figure) -> None:
    jobs = Jobs(start_server())
    keys = [f"in/{number}" for number in range(OBJECTS)]
    for key in keys:
        raw.request(jobs.server, "PUT", f"/{jobs.bucket}/{key}", b"x" * 1_024)
    copy = {"S3PutObjectCopy": {"TargetResource": f"arn:aws:s3:::{jobs.bucket}", "TargetKeyPrefix": "out"}}
    for name, operation in (("tagging", TAG), ("copying 1 KiB", copy)):
        request, waits_s = jobs.request(operation, rows(jobs.bucket, keys * (TASKS // OBJECTS))), []
        began_s, job_id = time.monotonic(), jobs.control.create_job(**request)["JobId"]
        while (job := jobs.describe(job_id))["Status"] not in ENDED:
            for _ in range(10):
                sent_s = time.monotonic()
                raw.request(jobs.server, "GET", f"/{jobs.bucket}/{keys[0]}")
                waits_s.append(time.monotonic() - sent_s)
                time.sleep(0.02)
        assert outcome(job) == ("Complete", TASKS, 0)
        figure(f"tasks of a batch job, {name}", TASKS / (time.monotonic() - began_s), "/s", at_least=500)
        figure(f"p99 of a GET beside it, {name}", 1_000 * sorted(waits_s)[len(waits_s) * 99 // 100], "ms", at_most=50)


def test_a_long_manifest_is_read_in_little_memory(start_server: StartServer, figure: Figure) -> None:
    jobs = Jobs(start_server())
    tasks = rows(jobs.bucket, (f"photos/2026/{number:032d}.jpg" for number in range(LONG_MANIFEST_ROWS)))
    request = jobs.request(TAG, tasks, ConfirmationRequired=True)
    jobs.run(TAG, b"abc,a\n")  # loads the code
    with MemoryWatch(jobs.server.worker_pids()) as watch:
        began_s = time.monotonic()
        job = jobs.wait(jobs.control.create_job(**request)["JobId"], "Suspended")
        took_s = time.monotonic() - began_s
    assert job["ProgressSummary"]["TotalNumberOfTasks"] == LONG_MANIFEST_ROWS
    (peak,) = watch.peaks.values()
    figure("checking a manifest of a million rows", took_s, "s", at_most=20)
    figure("memory for that manifest", (peak.proportional - peak.idle_proportional) / (1 << 20), "MiB", at_most=8)
