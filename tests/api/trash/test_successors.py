"""DeleteBucket and CreateBucket do not turn a trash off."""

from bleepstore.core.buckets.crud import BucketSpec, create_bucket, delete_bucket
from bleepstore.core.lifecycle.rules import LifecycleReport
from bleepstore.core.trash import expiry, settings, successors
from bleepstore.domain.names import new_op_id
from tests.api.trash.bench import KEEP_S

STRANGER = "b" * 64


def make_anew(bench):
    bench.create(bench.bucket, is_versioned=False, keep_s=None)


def expire(bench):
    list(expiry.expire(bench.store, bench.pair.trash, bench.now_ms, 0, LifecycleReport()))


def test_a_new_bucket_of_that_name_and_owner_keeps_what_it_loses(bench):
    settings.turn_on(bench.store, bench.pair, KEEP_S, 1_000)
    bench.put("old", b"old")
    bench.destroy()
    make_anew(bench)
    bench.put("new", b"new")
    bench.delete("new")
    assert (bench.pair.keep_s, bench.pair.setting.max_bytes, bench.lost()) == (KEEP_S, 1_000, [("new", b"new")])


def test_the_setting_outlasts_the_entries_and_another_owners_bucket(bench):
    bench.destroy()
    bench.now_ms += 10 * KEEP_S * 1_000
    expire(bench)
    create_bucket(bench.store, BucketSpec(bench.bucket, STRANGER))
    assert bench.pair.setting is None
    expire(bench)
    delete_bucket(bench.store, bench.bucket)
    make_anew(bench)
    assert bench.pair.setting.keep_s == KEEP_S


def test_a_trash_that_was_turned_off_stays_off(bench):
    bench.destroy()
    make_anew(bench)
    settings.turn_off(bench.store, bench.pair)
    bench.destroy()
    make_anew(bench)
    assert bench.pair.setting is None


def test_the_default_setting_leaves_no_empty_trash_behind(bench):
    successors.before_deleting(bench.store, bench.pair.bucket, KEEP_S)
    assert not successors.are_awaited(bench.pair.trash, None)


def test_a_bucket_that_an_earlier_release_has_deleted_passes_on_its_time(bench):
    bench.metadata.delete_bucket(bench.bucket, new_op_id(), bench.tick())
    make_anew(bench)
    assert bench.pair.setting.keep_s == KEEP_S
