"""Interrupts a job at each of its calls to the metadata engine: with a failure, a rival round or a client."""

from contextlib import suppress
from dataclasses import replace

import pytest

from bleepstore.core.durable_jobs.rounds import Superseded
from bleepstore.core.mode import Mode
from bleepstore.domain.config.forks import fork_of
from bleepstore.domain.errors import NoSuchBucket, ServiceUnavailable
from bleepstore.history import commands
from bleepstore.history.jobs import Kind, State
from bleepstore.metadata.base import OutcomeUnknown
from tests.api.history.interruption_checks import (
    check_failures_between_commits,
    check_suspended_versioning,
    interrupted,
    raced,
)
from tests.api.history.workbench import BadDay, Object
from tests.support.faulty import Countdown, Crash

pytestmark = pytest.mark.full
each_kind = pytest.mark.parametrize("kind", [Kind.REWIND, Kind.FORK])
each_failure = pytest.mark.parametrize(
    ("error", "after"), [(ServiceUnavailable, False), (OutcomeUnknown, True), (Crash, True)]
)


def assert_whole_or_unfinished(day):
    with suppress(NoSuchBucket):
        if fork_of(day.bench.metadata.bucket(day.target)).is_finished:
            assert day.bench.objects(day.target) == day.good, "a partial fork is finished"


@each_kind
@each_failure
def test_a_failure_changes_neither_the_result_nor_the_counts(bench, kind, error, after):
    for day in interrupted(bench, kind, lambda number, _: Countdown(number, after=after, error=error), error):
        if kind is Kind.FORK:
            assert_whole_or_unfinished(day)
        day.assert_undone()


@each_kind
@each_failure
def test_a_failure_between_the_commits_of_a_key_value_engine_loses_no_annotation(tmp_path, kind, error, after):
    check_failures_between_commits(tmp_path, kind, error, after)


@each_kind
def test_a_round_that_wakes_after_its_job_has_ended_brings_no_key_back(bench, kind):
    def finish_and_empty(day):
        day.assert_undone()
        bench.bucket = day.target
        for key in day.good:
            bench.delete(key)
        day.rows = bench.rows()

    for day in raced(bench, kind, finish_and_empty, Superseded):
        assert bench.rows() == day.rows, "a stale round has written"
        assert bench.finish(day.job).state is State.DONE


def test_a_rewind_supersedes_no_write_of_a_client(bench):
    written = dict.fromkeys(("annotated", "blob", "new", "same", "unknown"), Object(b"client"))

    def write(_):
        for key, each in written.items():
            bench.put(key, each.body)
        bench.delete("parts")

    for day in raced(bench, Kind.REWIND, write):
        assert day.job.state is State.DONE
        assert bench.objects() == written | {"inline": day.good["inline"]}, "a write is superseded"


def test_a_rewind_writes_nothing_once_versioning_is_suspended(bench):
    check_suspended_versioning(bench)


@each_kind
@pytest.mark.parametrize("is_recreated", [False, True])
def test_a_job_ends_with_its_bucket_and_ignores_a_namesake(bench, kind, is_recreated):
    def replace(day):
        bench.destroy()
        if is_recreated:
            bench.create(bench.bucket)
            bench.put("inline", b"another's")

    for day in raced(bench, kind, replace):
        assert day.job.state is State.DONE or day.job.error == f"The bucket {bench.bucket} has been deleted."
        if is_recreated:
            assert bench.depths() == {"inline": 1}
        if kind is Kind.FORK:
            assert_whole_or_unfinished(day)


def test_a_fork_leaves_a_bucket_alone_that_has_taken_its_name(bench):
    def take(day):
        bench.create(day.target, is_versioned=False)  # its owner may repeat the creation of a bucket
        day.taken = bench.metadata.bucket(day.target)

    for day in raced(bench, Kind.FORK, take):
        if fork_of(day.taken):
            day.assert_undone()
        else:
            assert "already exists" in day.job.error
            assert (bench.metadata.bucket(day.target), bench.rows()) == (day.taken, [])


@each_kind
def test_a_cancelled_job_can_be_repeated(bench, kind):
    for day in raced(bench, kind, lambda day: commands.cancel(bench.store, day.job.id)):
        if day.job.state is State.FAILED:
            assert day.job.error == "The job was cancelled."
            if kind is Kind.FORK:
                with suppress(NoSuchBucket):
                    bench.run(Kind.DISCARD, bucket=day.target, target=day.target)
            bench.run(**day.job.order._asdict())
        assert bench.objects(day.target) == day.good


@each_kind
def test_a_retired_worker_leaves_its_job_to_another(bench, kind):
    day, retired = BadDay(bench, kind), replace(bench.rows_only, mode=Mode())
    retired.mode.retire()
    with pytest.raises(Superseded):
        bench.finish(day.job, retired)
    day.assert_undone()
