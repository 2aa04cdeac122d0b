"""Tests the runner of batch jobs step by step, with real requests on a store in memory."""

from __future__ import annotations

from contextlib import suppress
from dataclasses import replace

import pytest

from bleepstore.core.iterate import versions_of
from bleepstore.domain.batch import JobStatus
from bleepstore.domain.errors import OperationAborted, ServiceUnavailable
from bleepstore.jobs.batch import execution, progress, records, runner
from bleepstore.metadata import properties
from tests.support.faulty import Countdown, Crash, faulty
from tests.unit.core.world import BUCKET
from tests.unit.jobs.batch.definitions import COPY_IN_PLACE, GENERATOR, KEYS, MANIFEST, TAG
from tests.unit.jobs.batch.site import STEPS_MAX, WRITES, BatchWorld, Outage


@pytest.fixture(autouse=True)
def _small_batches(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(execution, "BATCH_TASKS", 2)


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
        site, countdown = BatchWorld(), Countdown(fail_at, after=after)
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
    site = BatchWorld()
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
    site = BatchWorld()
    worker = site.runner()
    site.create(site.job("j"))
    site.step(worker, 2)
    records.update(site.metadata, "j", lambda job: records.cancelled(job, ""))
    site.step(worker)
    assert (site.found("j").status, site.reported("j")) == (JobStatus.CANCELLED, KEYS[:2])
    assert [each.key for each in versions_of(site.metadata, BUCKET) if each.tags] == KEYS[:2]


def test_two_workers_that_both_believe_they_hold_the_lease_report_each_task_once() -> None:
    site = BatchWorld()
    site.create(site.job("j"))
    workers = [site.runner(), site.runner()]
    for number in range(10):
        site.step(workers[number % 2], 1)
    assert site.reported("j") == ["absent", *KEYS]
    stale = progress.Progress(files=1)
    with pytest.raises(OperationAborted):
        progress.save(site.metadata, "j", stale, stale)


def test_a_report_whose_files_were_deleted_fails_the_job() -> None:
    site = BatchWorld()
    worker = site.runner()
    site.create(site.job("j"))
    site.step(worker, 2)
    site.delete(next(versions_of(site.metadata, BUCKET, "job-j/")).key)
    site.step(worker)
    assert (site.found("j").status, site.found("j").failures[0].code) == (JobStatus.FAILED, "ReportIncomplete")


def test_a_lasting_outage_of_the_report_fails_the_job_and_a_short_one_does_not() -> None:
    for outages, status in ((runner.FAULTS_MAX - 1, JobStatus.COMPLETE), (2 * runner.FAULTS_MAX, JobStatus.FAILED)):
        site = BatchWorld()
        site.create(site.job("j"))
        worker = site.runner(faulty(site.metadata, Outage(outages), ("publish",)))
        for _ in range(STEPS_MAX):
            site.later(100)
            with suppress(ServiceUnavailable):
                site.step(worker)
        assert site.found("j").status is status


def test_a_job_from_a_backup_waits_for_confirmation() -> None:
    site = BatchWorld()
    site.create(site.job("j"))
    site.step(site.runner(), 2)
    site.metadata.put_note(properties.JOB_EPOCH.name, "another", records.epoch(site.metadata))
    site.step(site.runner())
    assert (site.found("j").status, site.found("j").suspended_cause) == (JobStatus.SUSPENDED, runner.RESTORED)
    records.update(site.metadata, "j", lambda job: records.confirmed(site.metadata, job, ""))
    site.step(site.runner())
    assert site.reported("j") == ["absent", *KEYS]


def test_an_unconfirmed_job_fails_after_30_days() -> None:
    site = BatchWorld()
    site.create(replace(site.job("j"), needs_confirmation=True))
    for days, status in ((0, JobStatus.SUSPENDED), (29, JobStatus.SUSPENDED), (2, JobStatus.FAILED)):
        site.later(days * 86_400)
        site.step(site.runner())
        assert site.found("j").status is status


def test_ended_jobs_are_limited_by_number_and_age(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(records, "ENDED_MAX", 2)
    site = BatchWorld()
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
    site = BatchWorld()
    site.create(site.job("over"))
    site.create(site.job("within", source=GENERATOR))
    site.step(site.runner())
    assert (site.found("over").status, site.found("over").counts.done) == (JobStatus.FAILED, 0)
    assert site.reported("within") == KEYS
