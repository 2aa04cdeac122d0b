"""Tests how the runner of batch jobs waits during an outage."""

from __future__ import annotations

from contextlib import suppress

import pytest

from bleepstore import runtime
from bleepstore.core.background import BACKOFF_MIN_S
from bleepstore.core.durable_jobs.runner import LOOK_EVERY_S, JobKind, Runner
from bleepstore.core.leases import HeartbeatLease
from bleepstore.core.tasks import BATCH
from bleepstore.domain.batch import JobStatus
from bleepstore.domain.errors import ServiceUnavailable
from bleepstore.jobs.batch import runner
from bleepstore.metadata import properties
from tests.support.faulty import faulty
from tests.unit.jobs.batch.site import STEPS_MAX, BatchWorld, Outage

pytestmark = pytest.mark.full


def test_many_attempts_within_a_short_outage_do_not_fail_a_job() -> None:
    """Every change of a job wakes the runner, so attempts can follow each other closely."""
    site = BatchWorld()
    site.create(site.job("j"))
    worker = site.runner(faulty(site.metadata, Outage(2 * runner.FAULTS_MAX), ("publish",)))
    for _ in range(STEPS_MAX):
        site.later(1)
        with suppress(ServiceUnavailable):
            site.step(worker)
    assert site.found("j").status is JobStatus.COMPLETE


def test_a_failing_runner_keeps_its_pause_until_a_job_changes(monkeypatch: pytest.MonkeyPatch) -> None:
    site = BatchWorld()
    site.create(site.job("j"))
    worker = site.runner(faulty(site.metadata, Outage(STEPS_MAX), ("publish",)))
    monkeypatch.setattr(runtime, "spawn", lambda call, *args: call(*args) if worker._run in args else None)
    poll = Runner(worker.store, JobKind(BATCH, properties.JOBS_CHANGED, lambda _: [worker])).poll
    for _ in range(5):
        site.later(LOOK_EVERY_S * 2)
        poll()
    assert (worker.failures, worker.due_s) == (5, site.store.monotonic() + 16 * BACKOFF_MIN_S)
    site.later(LOOK_EVERY_S)
    poll()
    assert worker.failures == 5
    site.create(site.job("k"))
    poll()
    assert worker.failures == 6


def test_no_job_runs_while_another_process_holds_the_lease_named_batch() -> None:
    """Nodes of earlier releases take this lease too, so its name and kind must stay."""
    site = BatchWorld()
    site.create(site.job("j"))
    other, worker = HeartbeatLease(site.store, "batch"), site.runner()
    other.keep()
    worker.step()
    assert site.found("j").status is JobStatus.NEW
    other.release()
    worker.step()
    assert site.found("j").status is JobStatus.COMPLETE
    other.keep()
    assert other.is_held
