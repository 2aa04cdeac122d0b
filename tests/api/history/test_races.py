"""Single interleavings of a job with other work. test_interruptions.py tries others at every call."""

import itertools
from contextlib import suppress

import pytest

from bleepstore.core.durable_jobs.rounds import Refused
from bleepstore.domain.errors import NoSuchBucket
from bleepstore.history import commands
from bleepstore.history.jobs import Kind, State
from tests.api.history.race_checks import (
    check_overtaken_round,
    check_repeated_batch,
    check_write_before_the_commit,
    crash_after_first_rows,
)
from tests.api.history.workbench import BadDay, Meanwhile, Object, outcomes
from tests.support.faulty import Countdown, Crash


@pytest.mark.parametrize("kind", [Kind.REWIND, Kind.FORK])
def test_a_repeated_batch_writes_and_counts_each_key_once(bench, kind):
    check_repeated_batch(bench, kind)


def test_a_write_between_the_plan_and_the_commit_wins(bench):
    check_write_before_the_commit(bench)


def test_a_new_round_of_a_fork_rejects_the_rows_of_the_old_one(bench):
    check_overtaken_round(bench)


@pytest.mark.parametrize("kind", [Kind.REWIND, Kind.FORK])
@pytest.mark.parametrize("write", ["put", "upload"])
def test_bytes_that_are_condemned_before_the_commit_are_not_published(bench, kind, write):
    bench.create()
    bench.put("key", b"older")
    doomed, at_ms = getattr(bench, write)("key", b"doomed" * 10), bench.now_ms
    bench.put("key", b"bad")

    def condemn():
        bench.delete("key", doomed)
        garbage = bench.metadata.garbage(bench.tick(), 10)
        assert sum(len(bench.metadata.condemn(each.id, bench.now_ms)) for each in garbage) == 1

    job = bench.finish(bench.submit(kind, at_ms=at_ms), bench.through(Meanwhile(1, condemn), {"publish_each"}))
    assert (job.state, bench.objects(job.order.target)) == (State.DONE, {"key": Object(b"older")})


def test_a_fork_without_versioning_finishes_although_a_key_keeps_changing(bench):
    bench.create(is_versioned=False)
    for key in ("busy", "gone", "quiet"):
        bench.put(key, b"old")

    def rewrite():
        bench.put("busy", b"%d" % bench.now_ms)
        bench.delete("gone")

    job = bench.finish(bench.submit(Kind.FORK), bench.through(Meanwhile(None, rewrite), {"look_up"}))
    found = bench.objects(job.order.target)
    assert (job.error, list(found), job.progress.of("copied")) == ("", ["busy", "quiet"], 2)
    assert int(found["busy"].body) >= job.began_ms
    assert job.progress.of("size_bytes") == sum(len(each.body) for each in found.values())


def test_a_repeated_batch_of_a_fork_drops_the_rows_that_it_no_longer_counts(bench):
    bench.create(is_versioned=False)
    for key in ("changed", "gone"):
        bench.put(key, b"old")
    crash_after_first_rows(bench, job := bench.submit(Kind.FORK))
    bench.put("changed", b"new")
    bench.delete("gone")
    assert outcomes(bench.finish(job)) == {"copied": 1}
    assert bench.objects(job.order.target) == {"changed": Object(b"new")}


@pytest.mark.full
def test_a_discard_survives_a_crash_at_each_call(bench):
    day = BadDay(bench, Kind.FORK)
    for number in itertools.count(1):
        crash_after_first_rows(bench, job := bench.submit(**day.job.order._asdict()))
        commands.cancel(bench.store, job.id)
        assert bench.finish(job).state is State.FAILED
        job, countdown = bench.submit(Kind.DISCARD, bucket=day.target, target=day.target), Countdown(number, after=True)
        with suppress(Crash):
            bench.finish(job, bench.through(countdown))
        assert bench.finish(job).state is State.DONE
        with pytest.raises(NoSuchBucket):
            bench.metadata.bucket(day.target)
        if not countdown.has_failed:
            break
    assert bench.depths() == day.depths


def test_a_discard_spares_a_fork_that_finishes_first(bench):
    day = BadDay(bench, Kind.FORK)
    crash_after_first_rows(bench, day.job)
    names = {"bucket": day.target, "target": day.target}
    job = bench.submit(Kind.DISCARD, bench.through(Meanwhile(1, day.assert_undone), {"put_note"}), **names)
    assert "has finished in the meantime" in bench.finish(job).error
    with pytest.raises(Refused, match="has finished"):
        bench.submit(Kind.DISCARD, **names)
    day.assert_undone()
