"""Without versioning, an append replaces an object's earlier state. Rewinds and forks then refuse the key by name."""

import pytest

from bleepstore.domain.types import Versioning
from bleepstore.history.jobs import Kind
from tests.api.history.workbench import outcomes

LARGE = b"large" * 10
BEGINNINGS = {
    "inline": (lambda bench: bench.put("log", b"small"), "first 5 bytes"),
    "blob": (lambda bench: bench.put("log", LARGE), "first 50 bytes"),
    "parts": (lambda bench: bench.upload("log", LARGE), "first 50 bytes"),
    "appended": (lambda bench: (bench.put("log", LARGE), bench.append("log", b"!")), "first 51 bytes"),
    "empty": (lambda bench: bench.put("log", b""), "empty or absent"),
}


def refusal(bench, kind, at_ms):
    job = bench.finish(bench.submit(kind, at_ms=at_ms, deletes=kind is Kind.REWIND))
    assert job.total is None
    return f"{job.error} {job.progress.examples}"


@pytest.mark.parametrize("beginning", BEGINNINGS)
def test_an_appended_object_is_refused_by_name_and_never_deleted(bench, beginning):
    write, reason = BEGINNINGS[beginning]
    write(bench)
    at_ms = bench.tick()
    for _ in range(2):
        bench.append("log", b"junk")
    bench.put("new", b"junk")
    before = bench.objects()
    for kind in (Kind.REWIND, Kind.FORK):
        why = refusal(bench, kind, at_ms)
        assert ("appended to 'log' since" in why, reason in why) == (True, True), why
    job = bench.run(Kind.REWIND, at_ms=at_ms, accepts_gaps=True)
    assert (outcomes(job), bench.objects()) == ({"appended": 1, "kept": 1}, before)


def test_a_rotated_log_is_not_deleted_under_its_new_name(bench):
    bench.put("today", LARGE)
    at_ms = bench.tick()
    bench.append("today", b"more")
    bench.rename("today", "monday")
    job = bench.finish(bench.submit(Kind.REWIND, at_ms=at_ms, deletes=True, accepts_gaps=True))
    assert ("'today' would not be put back" in job.error, list(bench.objects())) == (True, ["monday"])


def test_a_restore_gives_the_object_of_the_time_with_its_appends_and_not_what_has_replaced_it(bench):
    bench.put("log", LARGE)
    since_ms = bench.tick()
    bench.append("log", b"more")
    wanted = bench.objects()
    bench.put("log", b"junk")
    bench.delete("log")
    bench.restore(since_ms)
    assert bench.objects() == wanted


@pytest.mark.parametrize("later", ["deleted", "overwritten", "renamed", "versioned"])
def test_it_is_also_recognised_after_later_changes(bench, later):
    bench.put("log", LARGE)
    at_ms = bench.tick()
    bench.append("log", b"junk")
    if later == "versioned":
        bench.set_versioning(Versioning.ENABLED)
    if later == "deleted":
        bench.delete("log")
    elif later == "renamed":
        bench.rename("log", "moved")
    else:
        bench.put("log", b"other")
    assert "appended to 'log' since" in refusal(bench, Kind.REWIND, at_ms)


def test_objects_whose_state_is_known_are_not_refused(bench):
    for key in ("early", "replaced", "moved"):
        bench.put(key, LARGE)
        bench.append(key, b"!")
    good, at_ms = bench.objects(), bench.tick()
    for key in ("young", "replaced"):
        bench.put(key, b"new")
        bench.append(key, b"!")
    bench.upload("parts", LARGE)
    bench.rename("moved", "target")
    bench.run(Kind.REWIND, at_ms=at_ms, deletes=True)
    assert bench.objects() == good


def test_an_append_during_a_rewind_stays(bench):
    bench.put("log", LARGE)
    job = bench.submit(Kind.REWIND, at_ms=bench.tick(), deletes=True)
    bench.append("log", b"!")
    assert outcomes(bench.finish(job)) == {"concurrent": 1}
    assert bench.objects()["log"].body == LARGE + b"!"
