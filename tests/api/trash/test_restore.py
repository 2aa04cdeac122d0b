"""Which version a restore takes, and where it puts it. `test_model.py` covers restores to a given time."""

import pytest

from bleepstore.core.durable_jobs.rounds import Refused
from bleepstore.core.trash import entries, settings
from bleepstore.domain.errors import InvalidBucketState
from bleepstore.domain.quotas import ROOT_ID
from bleepstore.domain.trash import trash_name
from bleepstore.domain.types import Versioning
from bleepstore.history.jobs import Kind
from tests.api.history.workbench import Object, outcomes
from tests.api.trash.bench import KEEP_S
from tests.unit.core.world import OWNER


def bodies(bench, bucket=None):
    return {key: each.body for key, each in bench.objects(bucket).items()}


def as_root(bench):
    """A tenant's entries cannot go into another bucket."""
    bench.owner_id = ROOT_ID
    bench.create(is_versioned=False)


def failure(bench, **fields):
    return bench.finish(bench.submit(Kind.RESTORE, **fields)).error


def test_it_overwrites_only_on_request_and_a_second_run_changes_nothing(bench):
    for key, body in (("gone", b"first"), ("gone", b"last"), ("hit", b"good"), ("hit", b"bad")):
        bench.put(key, body)
    bench.delete("gone")
    assert outcomes(bench.restore(is_dry_run=True)) == {"undeleted": 1, "exists": 1}
    assert bodies(bench) == {"hit": b"bad"}
    bench.restore()
    assert bodies(bench) == {"gone": b"last", "hit": b"bad"}
    job = bench.restore(overwrites=True)
    assert outcomes(job) == {"restored": 1, "unchanged": 1}
    assert outcomes(bench.restore(overwrites=True)) == {"unchanged": 2}
    assert bodies(bench) == {"gone": b"last", "hit": b"good"}
    bench.restore(job.began_ms, overwrites=True)
    assert bodies(bench) == {"gone": b"last", "hit": b"bad"}


def test_the_listed_time_of_a_removal_undoes_it_and_all_later_ones(bench):
    for body in (b"first", b"good", b"bad", b"worse"):
        bench.put("k", body)
    (removed_ms,) = (each.removed_ms for each in bench.listed() if bench.body(each.row) == b"good")
    bench.restore(removed_ms, overwrites=True)
    assert bodies(bench) == {"k": b"good"}


def test_since_includes_keys_that_are_younger_and_excludes_earlier_deletes(bench):
    bench.put("earlier", b"x")
    bench.delete("earlier")
    since_ms = bench.tick()
    for key in ("a/younger", "b/younger"):
        bench.put(key, b"x")
        bench.delete(key)
    bench.restore(since_ms, prefix="a/")
    assert list(bodies(bench)) == ["a/younger"]


def test_keys_with_a_delete_marker_stay_deleted(bench):
    bench.set_versioning(Versioning.ENABLED)
    expired = bench.put("expired", b"x")
    bench.delete("expired")
    bench.delete("expired", expired)
    bench.put("kept", b"old")
    bench.put("kept", b"new")
    bench.put("marked", b"x")
    assert outcomes(bench.restore()) == {"was_deleted": 1}
    since_ms = bench.tick()
    bench.delete("marked")
    bench.destroy()
    bench.restore()
    assert bodies(bench) == {"kept": b"new"}
    bench.restore(since_ms)
    assert bodies(bench) == {"kept": b"new", "marked": b"x"}


def test_a_delete_while_versioning_is_suspended_is_undone(bench):
    bench.put("k", b"old")
    bench.set_versioning(Versioning.SUSPENDED)
    bench.delete("k")
    bench.restore()
    assert bodies(bench) == {"k": b"old"}


def test_a_deleted_bucket_returns_as_the_same_one_and_private(bench):
    for key in "ab":
        bench.put(key, key.encode())
    before = bench.metadata.bucket(bench.bucket)
    bench.destroy()
    assert "settings" in bench.restore(prefix="a").warnings[0]
    bench.restore(prefix="b")
    after = bench.metadata.bucket(bench.bucket)
    assert (bodies(bench), bench.pair.setting.keep_s) == ({"a": b"a", "b": b"b"}, KEEP_S)
    assert (after.created_ms, after.owner_id, bench.version("a").owner_id) == (before.created_ms, OWNER, OWNER)
    assert "OnlyRoot" in after.documents["policy"]


def test_the_entries_of_an_earlier_bucket_come_back_only_on_request(bench):
    as_root(bench)
    bench.put("k", b"earlier")
    bench.destroy()
    bench.create(bench.bucket, is_versioned=False)
    assert "add --earlier" in failure(bench)
    assert (bench.listed(), len(bench.listed(has_earlier=True))) == ([], 1)
    bench.run(Kind.REWIND, at_ms=bench.now_ms - 35, accepts_gaps=True)
    assert bodies(bench) == {}
    for _ in range(2):
        bench.restore(target="elsewhere", takes_earlier=True)
    assert (bodies(bench, "elsewhere"), bench.metadata.bucket("elsewhere").owner_id) == ({"k": b"earlier"}, ROOT_ID)


def test_a_restore_that_finds_nothing_says_so_and_creates_no_bucket(bench):
    bench.put("k", b"x")
    bench.destroy()
    assert "no entries under 'typo/'" in failure(bench, prefix="typo/")
    assert bench.pair.bucket is None
    bench.create(keep_s=None)
    with pytest.raises(Refused, match="nothing in a trash"):
        bench.restore()


def test_a_trash_is_neither_source_nor_target_of_a_job(bench):
    as_root(bench)
    bench.put("k", b"x")
    bench.delete("k")
    trash = trash_name(bench.bucket)
    for kind, fields in (
        (Kind.RESTORE, {"target": trash}),
        (Kind.RESTORE, {"bucket": trash}),
        (Kind.FORK, {"bucket": trash}),
    ):
        with pytest.raises(InvalidBucketState, match="is a trash"):
            bench.submit(kind, **fields)


def test_a_rewind_warns_of_what_the_trash_lacks(bench):
    bench.put("k", b"old")
    at_ms = bench.tick()
    bench.put("k", b"new")
    entries.empty(bench.store, bench.pair, entries.Selection(), list, is_dry_run=False)
    with pytest.raises(Refused, match="only since"):
        bench.submit(Kind.REWIND, at_ms=at_ms)
    at_ms = bench.tick()
    bench.now_ms += KEEP_S * 1_000
    with pytest.raises(Refused, match="only since"):
        bench.submit(Kind.REWIND, at_ms=at_ms)


def test_it_overwrites_nothing_that_would_be_lost(bench):
    for body in (b"old", b"precious"):
        bench.put("k", body)
    settings.turn_off(bench.store, bench.pair)
    assert "would be lost" in failure(bench, overwrites=True)
    assert bodies(bench) == {"k": b"precious"}


@pytest.mark.parametrize("depth", [1, 3, 7])  # a page has three rows
def test_one_key_is_listed_restored_forked_and_rewound_without_longer_ones(bench, depth):
    as_root(bench)
    for key in ("j", "k", "k.sig", "k/inner"):
        bench.put(key, b"good")
    at_ms, one = bench.tick(), {"prefix": "k", "is_key": True}
    for key in ("j", *["k"] * depth, "k.sig", "k/inner"):
        bench.put(key, b"bad")
    assert [each.row.key for each in bench.listed(**one)] == ["k"] * depth
    for job in (bench.restore(at_ms, target="into", **one), bench.run(Kind.FORK, at_ms=at_ms, **one)):
        assert bench.objects(job.order.target) == {"k": Object(b"good")}
    bench.run(Kind.REWIND, at_ms=at_ms, **one)
    assert [key for key, each in bench.objects().items() if each.body == b"good"] == ["k"]
