"""Tests the runner of batch jobs step by step, with real requests on a store in memory."""

from __future__ import annotations

import hashlib
import json
from collections.abc import Callable
from contextlib import suppress
from dataclasses import replace
from functools import partial
from typing import Any

import pytest

from bleepstore.core.clock.store_clock import StoreClock
from bleepstore.core.iterate import versions_of
from bleepstore.domain.batch import Job, JobStatus, Location, Report
from bleepstore.domain.errors import OperationAborted, ServiceUnavailable
from bleepstore.domain.principals import Principal
from bleepstore.jobs.batch import execution, progress, records, runner
from bleepstore.jobs.batch.runner import JobRunner
from bleepstore.metadata import properties
from bleepstore.metadata.base import MetadataStore
from bleepstore.s3.batch.requests import RoleSession, Server
from bleepstore.s3.routing.router import Router
from bleepstore.s3.views import BLUEPRINTS
from tests.support.faulty import Countdown, Crash, faulty
from tests.unit.core.world import BUCKET, OWNER, World

ROUTER = Router(rule for blueprint in BLUEPRINTS for rule in blueprint.rules)
ARN = f"arn:aws:s3:::{BUCKET}"
KEYS = [f"in/{number}" for number in range(5)]
WRITES = ("put_note", "change_identities", "publish", "update_version")
STEPS_MAX = 100

TAG = "<S3PutObjectTagging><TagSet><member><Key>a</Key><Value/></member></TagSet></S3PutObjectTagging>"
COPY_IN_PLACE = (
    f"<S3PutObjectCopy><TargetResource>{ARN}</TargetResource><StorageClass>STANDARD_IA</StorageClass></S3PutObjectCopy>"
)
LISTED = "".join(f"{BUCKET},{key}\n" for key in [*KEYS, "absent"]).encode()
MANIFEST = (
    f"<Manifest><Spec><Format>S3BatchOperations_CSV_20180820</Format></Spec><Location><ObjectArn>{ARN}/list</ObjectArn>"
    f"<ETag>{hashlib.md5(LISTED, usedforsecurity=False).hexdigest()}</ETag></Location></Manifest>"
)
GENERATOR = (
    f"<ManifestGenerator><S3JobManifestGenerator><SourceBucket>{ARN}</SourceBucket><Filter><KeyNameConstraint>"
    "<MatchAnyPrefix><member>in/</member></MatchAnyPrefix></KeyNameConstraint></Filter></S3JobManifestGenerator>"
    "</ManifestGenerator>"
)


@pytest.fixture(autouse=True)
def _small_batches(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(execution, "BATCH_TASKS", 2)


class Site(World):
    def __init__(self) -> None:
        super().__init__()
        self._client = RoleSession(self._server(self.metadata), self.job("client"))
        for key, body in {**dict.fromkeys(KEYS, b""), "list": LISTED}.items():
            self._client.write(Report(BUCKET, "", only_failures=False), key, body, "text/plain")

    def job(self, name: str, operation: str = TAG, source: str = MANIFEST) -> Job:
        report = f"<Report><Enabled>true</Enabled><Bucket>{ARN}</Bucket></Report>"
        return Job(
            id=name, fingerprint="", document=f"<Operation>{operation}</Operation>{source}{report}", operation="",
            role_arn="", role_id="", writer_id="", priority=1, created_ms=self.now_ms(),
        )  # fmt: skip

    def create(self, job: Job) -> None:
        records.create(self.metadata, job)
        self.later(1)

    def runner(self, metadata: MetadataStore | None = None) -> JobRunner:
        server = self._server(metadata or self.metadata)
        return JobRunner(server.store, partial(RoleSession, server))

    def step(self, worker: JobRunner, times: int = STEPS_MAX) -> None:
        """Let the runner work until it is idle, for at most `times` steps."""
        all(worker.work(StoreClock(self.store).read()) for _ in range(times))

    def found(self, name: str) -> Job:
        job = records.find(self.metadata, name)
        assert job is not None
        return job

    def reported(self, name: str) -> list[str]:
        """Return the keys in a report, whose manifest must list every file that exists."""
        files = [each["Key"] for each in json.loads(self._read(f"job-{name}/manifest.json"))["Results"]]
        assert files == [each.key for each in versions_of(self.metadata, BUCKET, f"job-{name}/results/")]
        return sorted(line.split(",")[1] for key in files for line in self._read(key).splitlines())

    def _read(self, key: str) -> str:
        return self._client.read(Location(BUCKET, key), 0, 1 << 20).data.decode()

    def _server(self, metadata: MetadataStore) -> Server:
        return Server(replace(self.store, metadata=metadata), ROUTER, lambda *_, **__: None, Principal(OWNER))


@pytest.mark.ci
@pytest.mark.parametrize("after", [pytest.param(False, marks=pytest.mark.full), True])
@pytest.mark.parametrize(
    ("operation", "source", "expected"),
    [pytest.param(TAG, MANIFEST, ["absent", *KEYS], marks=pytest.mark.full), (COPY_IN_PLACE, GENERATOR, KEYS)],
    ids=["manifest", "generated"],
)
def test_each_task_is_counted_and_reported_once_after_a_crash_at_any_write(
    operation: str, source: str, expected: list[str], after: bool
) -> None:
    """Fails if claimed tasks are not stored, because a copied object is newer than the job and no longer selected."""
    for fail_at in range(1, STEPS_MAX):
        site, countdown = Site(), Countdown(fail_at, after=after)
        site.create(site.job("j", operation, source))
        with suppress(Crash):
            site.step(site.runner(faulty(site.metadata, countdown, WRITES)))
        site.step(site.runner())
        job = site.found("j")
        assert (job.status, job.total, job.counts.succeeded) == (JobStatus.COMPLETE, len(expected), len(KEYS))
        assert (job.counts.done, site.reported("j")) == (len(expected), expected)
        assert progress.read_all(site.metadata) == {}
        if not countdown.has_failed:
            break
    assert 20 < fail_at < STEPS_MAX - 1


def test_a_job_with_a_higher_priority_pauses_the_active_one() -> None:
    site = Site()
    worker = site.runner()
    site.create(site.job("low"))
    site.step(worker, 2)
    assert site.found("low").status is JobStatus.ACTIVE
    site.create(site.job("equal"))
    site.create(replace(site.job("high"), priority=2))
    site.step(worker, 3)
    assert [site.found(name).status for name in ("low", "equal", "high")] == ["Paused", "Ready", "Active"]
    site.step(worker, 5)
    assert [site.found(name).status for name in ("low", "equal", "high")] == ["Active", "Ready", "Complete"]
    site.step(worker)
    assert site.reported("low") == ["absent", *KEYS]


def test_a_cancelled_job_stops_and_reports_the_tasks_that_ran() -> None:
    site = Site()
    worker = site.runner()
    site.create(site.job("j"))
    site.step(worker, 2)
    records.update(site.metadata, "j", lambda job: records.cancelled(job, ""))
    site.step(worker)
    assert (site.found("j").status, site.reported("j")) == (JobStatus.CANCELLED, KEYS[:2])
    assert [each.key for each in versions_of(site.metadata, BUCKET) if each.tags] == KEYS[:2]


def test_two_workers_that_both_believe_they_hold_the_lease_report_each_task_once() -> None:
    site = Site()
    site.create(site.job("j"))
    workers = [site.runner(), site.runner()]
    for number in range(10):
        site.step(workers[number % 2], 1)
    assert site.reported("j") == ["absent", *KEYS]
    stale = progress.Progress(files=1)
    with pytest.raises(OperationAborted):
        progress.save(site.metadata, "j", stale, stale)


def test_a_report_whose_files_were_deleted_fails_the_job() -> None:
    site = Site()
    worker = site.runner()
    site.create(site.job("j"))
    site.step(worker, 2)
    site.delete(next(versions_of(site.metadata, BUCKET, "job-j/")).key)
    site.step(worker)
    assert (site.found("j").status, site.found("j").failures[0].code) == (JobStatus.FAILED, "ReportIncomplete")


def test_a_lasting_outage_of_the_report_fails_the_job_and_a_short_one_does_not() -> None:
    for outages, status in ((runner.FAULTS_MAX - 1, JobStatus.COMPLETE), (2 * runner.FAULTS_MAX, JobStatus.FAILED)):
        site = Site()
        site.create(site.job("j"))
        worker = site.runner(faulty(site.metadata, _Outage(outages), ("publish",)))
        for _ in range(STEPS_MAX):
            site.later(100)
            with suppress(ServiceUnavailable):
                site.step(worker)
        assert site.found("j").status is status


class _Outage(Countdown):
    """Fails the first `calls` calls."""

    def __init__(self, calls: int) -> None:
        super().__init__(0)
        self._left = calls

    def run(self, call: Callable[..., Any], *args: Any, **options: Any) -> Any:
        self._left -= 1
        if self._left >= 0:
            raise ServiceUnavailable
        return call(*args, **options)


def test_a_job_from_a_backup_waits_for_confirmation() -> None:
    site = Site()
    site.create(site.job("j"))
    site.step(site.runner(), 2)
    site.metadata.put_note(properties.JOB_EPOCH.name, "another", records.epoch(site.metadata))
    site.step(site.runner())
    assert (site.found("j").status, site.found("j").suspended_cause) == (JobStatus.SUSPENDED, runner.RESTORED)
    records.update(site.metadata, "j", lambda job: records.confirmed(site.metadata, job, ""))
    site.step(site.runner())
    assert site.reported("j") == ["absent", *KEYS]


def test_an_unconfirmed_job_fails_after_30_days() -> None:
    site = Site()
    site.create(replace(site.job("j"), needs_confirmation=True))
    for days, status in ((0, JobStatus.SUSPENDED), (29, JobStatus.SUSPENDED), (2, JobStatus.FAILED)):
        site.later(days * 86_400)
        site.step(site.runner())
        assert site.found("j").status is status


def test_ended_jobs_are_limited_by_number_and_age(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(records, "ENDED_MAX", 2)
    site = Site()
    for name in "cba":
        site.create(site.job(name))
        site.step(site.runner())
    site.create(site.job("unfinished"))
    for age_ms, kept in ((0, ["a", "b"]), (records.ENDED_KEEP_MS - 1_500, ["a"]), (records.ENDED_KEEP_MS, [])):
        records.prune(site.metadata, site.now_ms() + age_ms)
        assert [job.id for job in records.ended(site.metadata)] == kept
    assert site.found("unfinished")


def test_a_job_with_too_many_tasks_fails_before_it_runs(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(execution, "TASKS_MAX", len(KEYS))
    monkeypatch.setattr(execution, "SLICE_ENTRIES", 2)
    site = Site()
    site.create(site.job("over"))
    site.create(site.job("within", source=GENERATOR))
    site.step(site.runner())
    assert (site.found("over").status, site.found("over").counts.done) == (JobStatus.FAILED, 0)
    assert site.reported("within") == KEYS
