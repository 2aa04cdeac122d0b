"""The limits on jobs and on their records."""

from collections import Counter
from functools import partial

import pytest

from bleepstore import runtime
from bleepstore.core import tasks
from bleepstore.core.durable_jobs import runner
from bleepstore.core.leases import HeartbeatLease
from bleepstore.domain.errors import OperationAborted
from bleepstore.history import jobs, rounds, task
from bleepstore.history.jobs import Example, Kind, Outcome, Progress
from bleepstore.metadata import properties
from tests.api.history.workbench import Meanwhile
from tests.support.faulty import Countdown, Crash

VALUE_MAX_BYTES = 380_000  # on DynamoDB, which has the lowest limit


def stored(bench, family=properties.HISTORY_JOB):
    return {name[-16:]: text for name, text in bench.metadata.list_notes(family.of("").name, 1_000)}


def test_jobs_conflict_only_if_they_write_the_same_keys(bench):
    bench.create()
    at_ms = bench.now_ms
    accepted = [
        *(bench.submit(Kind.REWIND, at_ms=at_ms, prefix=prefix) for prefix in ("a/", "a/", "b/")),
        bench.submit(Kind.REWIND, at_ms=at_ms, is_dry_run=True),
        bench.submit(Kind.FORK, target="trial"),
    ]
    assert accepted[0] == accepted[1]
    for prefix in ("", "a/b"):
        with pytest.raises(OperationAborted, match=accepted[0].id):
            bench.submit(Kind.REWIND, at_ms=at_ms, prefix=prefix)
    with pytest.raises(OperationAborted, match=accepted[-1].id):
        bench.submit(Kind.FORK, target="trial", prefix="c/")
    assert stored(bench).keys() == {each.id for each in accepted}


@pytest.mark.parametrize("number", [1, 2, 3])
def test_one_of_two_simultaneous_forks_gets_the_name(bench, number):
    bench.create()
    rival = Meanwhile(number, lambda: bench.submit(Kind.FORK, target="trial", prefix="rival"))
    with pytest.raises(OperationAborted):
        bench.submit(Kind.FORK, bench.through(rival, {"put_note"}), target="trial")
    assert [jobs.read(bench.store, each).order.prefix for each in stored(bench)] == ["rival"]


def test_a_job_starts_without_waiting_for_the_next_poll(bench, monkeypatch):
    started = []
    monkeypatch.setattr(runtime, "spawn", lambda *call: started.append(partial(*call)))
    monkeypatch.setattr(runner, "LEASE_EVERY_S", 0)
    bench.create()
    runner.Runner(bench.rows_only, task.KIND).poll()
    for _ in range(2):
        job = bench.submit(Kind.FORK)
        while started:
            started.pop()()
        assert jobs.read(bench.store, job.id).has_ended


def test_running_jobs_are_limited(bench):
    bench.create()
    running = [bench.submit(Kind.FORK) for _ in range(jobs.RUNNING_MAX)]
    with pytest.raises(OperationAborted, match="Wait until one has ended"):
        bench.submit(Kind.FORK)
    bench.finish(running[0])
    bench.submit(Kind.FORK)


def test_only_the_last_jobs_keep_their_records_and_leases(bench):
    bench.create()
    running, ended = bench.submit(Kind.FORK), []
    for _ in range(jobs.ENDED_MAX + 3):
        job = bench.submit(Kind.FORK, is_dry_run=True)
        HeartbeatLease(bench.store, tasks.history_lease(job.id)).keep()
        ended.append(bench.finish(job).id)
    bench.finish(job)  # as a second process may
    assert [each.id for each in jobs.newest_first(bench.store)] == [*reversed(ended[3:]), running.id]
    assert stored(bench).keys() - {running.id} == stored(bench, properties.LEASES).keys() == set(ended[3:])


def test_the_record_of_an_interrupted_request_is_deleted_later(bench):
    bench.create()
    running = bench.submit(Kind.FORK)
    with pytest.raises(Crash):
        bench.submit(Kind.FORK, bench.through(Countdown(1, after=True), {"put_note"}))
    early = bench.run(Kind.FORK)
    assert len(stored(bench)) == 3
    bench.now_ms += jobs.UNLISTED_KEEP_MS
    assert {bench.run(Kind.FORK).id, early.id, running.id} == stored(bench).keys()


def test_the_largest_record_fits_into_every_engine(bench):
    bench.create()
    wide = "\U0001f600"  # twelve bytes of JSON
    job = bench.submit(Kind.FORK, prefix="\x01" * 1_024)
    # Unchanged keys get no examples. Only a fork has the other two outcomes, and it has few besides.
    shown = set(Outcome) - {Outcome.UNCHANGED, Outcome.COPIED, Outcome.TABLE}
    seen = [Example(each, wide * 256, wide * 9_999 * (each is Outcome.DENIED)) for each in sorted(shown)] * 100
    messages = jobs.abridged([wide * 255 + "x" * 300] * 2_000)  # each names a lifecycle rule
    largest = job._replace(
        caller=job.caller._replace(token="t" * 32_768),
        progress=Progress().advanced(job.order.prefix, Counter(jobs.COUNTS), seen),
        warnings=messages,
        obstacles=messages,
        error=wide * rounds.ERROR_MAX_CHARS,
    )
    jobs.change(bench.store, job.id, lambda _: largest)
    assert jobs.read(bench.store, job.id) == largest
    assert len(stored(bench)[job.id].encode()) < VALUE_MAX_BYTES
    assert messages[-1] == "1,981 more messages are not shown."
