"""Tests how the runner of batch jobs waits during an outage."""

from __future__ import annotations

from contextlib import suppress

import pytest

from bleepstore import runtime
from bleepstore.core.background import BACKOFF_MIN_S
from bleepstore.domain.batch import JobStatus
from bleepstore.domain.errors import ServiceUnavailable
from bleepstore.jobs.batch import runner
from tests.support.faulty import faulty
from tests.unit.jobs.batch.site import STEPS_MAX, Outage, Site

pytestmark = pytest.mark.full


def test_many_attempts_within_a_short_outage_do_not_fail_a_job() -> None:
    """Every change of a job wakes the runner, so attempts can follow each other closely."""
    site = Site()
    site.create(site.job("j"))
    worker = site.runner(faulty(site.metadata, Outage(2 * runner.FAULTS_MAX), ("publish",)))
    for _ in range(STEPS_MAX):
        site.later(1)
        with suppress(ServiceUnavailable):
            site.step(worker)
    assert site.found("j").status is JobStatus.COMPLETE


def test_a_failing_runner_pauses_before_a_new_job_wakes_it(monkeypatch: pytest.MonkeyPatch) -> None:
    site, slept = Site(), list[float]()
    worker = site.runner()
    site.create(site.job("j"))
    monkeypatch.setattr(runtime, "sleep", slept.append)
    worker.steps[0].postpone(0)
    worker._wait(60)
    assert slept == [BACKOFF_MIN_S]
