"""Interrupts a job at each of its calls to the metadata engine. tests/system/mutants also runs these checks."""

import itertools
from contextlib import suppress
from functools import partial

import pytest

from bleepstore.domain.errors import ServiceUnavailable
from bleepstore.domain.types import Versioning
from bleepstore.history.jobs import Kind
from tests.api.history.workbench import BadDay, Meanwhile, opened
from tests.support.faulty import Countdown, Crash, faulty

CALLS_MIN = 10


def interrupted(bench, kind, countdown_for, expected=()):
    """Yield a bad day for each call, after its job has ended or raised `expected`."""
    for number in itertools.count(1):
        day = BadDay(bench, kind)
        countdown = countdown_for(number, day)
        with suppress(expected):
            day.job = bench.finish(day.job, bench.through(countdown))
        if not countdown.has_failed:
            assert number > CALLS_MIN
            return
        yield day


def raced(bench, kind, action, expected=()):
    return interrupted(bench, kind, lambda number, day: Meanwhile(number, partial(action, day)), expected)


def check_failures_between_commits(tmp_path, kind, error, after):
    with opened("memory", tmp_path, page_rows=5) as bench:
        for number in itertools.count(1):
            day, countdown = BadDay(bench, kind), Countdown(number, after=after, error=error)
            with pytest.MonkeyPatch.context() as patch, suppress(ServiceUnavailable, Crash):
                patch.setattr(bench.metadata, "_keyspace", faulty(bench.metadata._keyspace, countdown, {"commit"}))
                bench.finish(day.job)
            day.assert_undone()
            if not countdown.has_failed:
                break
    assert number > CALLS_MIN


def check_suspended_versioning(bench):
    def suspend(day):
        bench.set_versioning(Versioning.SUSPENDED)
        day.rows = bench.rows()

    for day in raced(bench, Kind.REWIND, suspend):
        assert bench.rows() == day.rows, "written without versioning"
        if "Versioning is suspended" not in day.job.error:
            day.assert_undone()
