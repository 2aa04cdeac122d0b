"""A change meets a crash, or another client's change, at each of its calls to the engine."""

from dataclasses import replace
from itertools import count

import pytest

from bleepstore.core.trash import settings
from bleepstore.domain.errors import ServiceUnavailable
from bleepstore.domain.types import Versioning
from bleepstore.history.jobs import Kind
from bleepstore.metadata.base import OutcomeUnknown
from tests.api.history.workbench import CALLS, Meanwhile, Object, outcomes
from tests.api.trash.bench import KEEP_S
from tests.support.faulty import Countdown, Crash, faulty

CHANGES = {
    "put": lambda bench: bench.put("k", b"new"),
    "upload": lambda bench: bench.upload("k", b"new"),
    "delete": lambda bench: bench.delete("k"),
    "batch": lambda bench: bench.delete_all([("k", None), ("source", None)]),
    "rename": lambda bench: bench.rename("source", "k"),
}
each_change = pytest.mark.parametrize("change", CHANGES.values(), ids=CHANGES)
pytestmark = pytest.mark.full


def prepare(bench, is_versioned=False):
    bench.create(is_versioned=False)
    bench.put("k", b"old")
    bench.put("source", b"source")
    if is_versioned:
        bench.set_versioning(Versioning.ENABLED)


def through(bench, countdown, change):
    """Make a change whose calls to the engine pass through `countdown`."""
    own = type(bench).__new__(type(bench))
    vars(own).update(vars(bench), store=replace(bench.store, metadata=faulty(bench.metadata, countdown, CALLS)))
    return change(own)


def everything(bench):
    """Return the bytes of each version in the bucket or listed in its trash."""
    return sorted(
        [*(bench.body(row) for row in bench.rows() if not row.is_delete_marker), *(b for _, b in bench.lost())]
    )


@each_change
@pytest.mark.parametrize("after", [False, True])
def test_a_crash_loses_nothing_and_a_spare_entry_is_ignored(bench, change, after):
    spares = 0
    for number in count(1):
        prepare(bench)
        try:
            through(bench, Countdown(number, after=after), change)
            break
        except Crash:
            assert {b"old", b"source"} <= set(everything(bench))
            if bench.objects().get("k") == Object(b"old"):
                spares += len(bench.kept())
                assert ("k", b"old") not in bench.lost()
    assert spares, "no crash fell between the two commits"


@each_change
def test_an_entry_stays_if_the_outcome_of_the_change_is_unknown(bench, change):
    for number in count(1):
        prepare(bench)
        countdown = Countdown(number, after=True, error=OutcomeUnknown)
        try:
            through(bench, countdown, change)
        except ServiceUnavailable:
            pass
        assert {b"old", b"source"} <= set(everything(bench))
        if not countdown.has_failed:
            break


@each_change
@pytest.mark.parametrize("rival", ["put", "suspend", "shorten"])
def test_what_another_client_writes_meanwhile_is_kept_once(bench, change, rival):
    rivals = {
        "put": lambda: bench.put("k", b"rival"),
        "suspend": lambda: bench.set_versioning(Versioning.SUSPENDED),
        "shorten": lambda: settings.turn_on(bench.store, bench.pair, KEEP_S - 1, None),
    }
    for number in count(1):
        prepare(bench, is_versioned=rival == "suspend")
        meanwhile = Meanwhile(number, rivals[rival])
        results = through(bench, meanwhile, change)
        if meanwhile.calls < number:
            break
        assert not [each for each in results or () if isinstance(each, Exception)]
        found = [each for each in everything(bench) if each not in (b"new", b"source")]
        assert found == ([b"old", b"rival"] if rival == "put" else [b"old"])
        assert len(bench.kept()) == len(bench.listed()), "a spare entry"


@pytest.mark.parametrize("after", [False, True])
def test_a_restore_that_crashes_at_any_call_ends_the_same(bench, after):
    for number in count(1):
        bench.create(is_versioned=False)
        for key in "abcd":
            bench.put(key, key.encode() * (1, 20)[key in "ab"])
        bench.annotate("c", "note", b"text")
        good = bench.objects()
        bench.destroy()
        job, countdown = bench.submit(Kind.RESTORE), Countdown(number, after=after)
        try:
            job = bench.finish(
                job, bench.through(countdown, {"publish_each", "publish_annotated", "create_bucket", "put_note"})
            )
        except Crash:
            job = bench.finish(job)
        assert (bench.objects(), outcomes(job), len(bench.kept())) == (good, {"undeleted": 4}, 4)
        if not countdown.has_failed:
            break


def test_a_restore_leaves_what_a_client_writes_meanwhile(bench):
    for key in "ab":
        bench.put(key, b"old")
        bench.put(key, b"bad")
    job = bench.submit(Kind.RESTORE, overwrites=True)
    job = bench.finish(job, bench.through(Meanwhile(1, lambda: bench.put("a", b"client")), {"publish_each"}))
    assert {key: each.body for key, each in bench.objects().items()} == {"a": b"client", "b": b"old"}


def test_a_restore_does_not_fill_a_bucket_that_somebody_else_has_just_created(bench):
    bench.put("k", b"secret")
    bench.destroy()
    job = bench.submit(Kind.RESTORE)
    bench.create(bench.bucket)
    assert "created by somebody else" in bench.finish(job).error
    assert bench.objects() == {}
