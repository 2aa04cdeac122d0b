"""Checks single interleavings of a job with other work. tests/system/mutants also runs these checks."""

import pytest

from bleepstore.core.durable_jobs.rounds import Superseded
from bleepstore.history.jobs import Kind
from bleepstore.history.rounds import HistoryRound
from tests.api.history.workbench import BadDay, Meanwhile, Object, outcomes
from tests.support.faulty import Countdown, Crash


def crash_after_first_rows(bench, job):
    with pytest.raises(Crash):
        bench.finish(job, bench.through(Countdown(1, after=True), {"publish_each"}))


def check_repeated_batch(bench, kind):
    day = BadDay(bench, kind)
    crash_after_first_rows(bench, day.job)
    day.assert_undone()


def check_write_before_the_commit(bench):
    day = BadDay(bench, Kind.REWIND)
    job = bench.finish(day.job, bench.through(Meanwhile(1, lambda: bench.put("blob", b"client")), {"publish_each"}))
    assert bench.objects() == day.good | {"blob": Object(b"client")}, "a write is superseded"
    assert outcomes(job) == {"restored": 2, "undeleted": 1, "deleted": 1, "unchanged": 1, "concurrent": 1}


def check_overtaken_round(bench):
    day = BadDay(bench, Kind.FORK)

    def overtake():
        bench.delete("blob", [row for row in bench.rows() if row.key == "blob"][-1].version_id)
        HistoryRound(bench.rows_only, day.job.id).step()

    with pytest.raises(Superseded):
        bench.finish(day.job, bench.through(Meanwhile(1, overtake), {"publish_each"}))
    assert list(bench.objects(day.target)) == ["annotated"], "a stale round has written"
