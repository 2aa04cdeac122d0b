"""What goes into the trash, and what stays out of it."""

import pytest

from bleepstore.core.buckets import crud, quotas
from bleepstore.core.objects import replicas, write
from bleepstore.core.trash import settings
from bleepstore.domain.config.names import READ_ONLY
from bleepstore.domain.errors import (
    BucketReadOnly,
    InvalidBucketName,
    InvalidBucketState,
    NoSuchKey,
    PreconditionFailed,
    QuotaExceeded,
)
from bleepstore.domain.names import broken_bucket_rule, new_op_id
from bleepstore.domain.payload import BytesPayload
from bleepstore.domain.trash import trash_name
from bleepstore.domain.types import BucketQuery, Condition, NewBucket, Versioning
from tests.api.trash.bench import KEEP_S
from tests.unit.core.world import OWNER

LARGE = b"large" * 10


def put_if(bench, key, condition):
    return write.put_object(bench.store, write.NewObject(bench.bucket, key, OWNER), BytesPayload(b"new"), condition)


def test_an_entry_shares_its_blob_and_keeps_annotations(bench):
    bench.put("k", LARGE)
    bench.annotate("k", "note", b"text")
    before, blob = bench.objects()["k"], bench.version("k").content.blob
    bench.delete("k")
    (kept,) = bench.listed()
    assert (kept.row.content.blob, bench.objects(kept.row.bucket)) == (blob, {"k": before})


def test_a_rejected_change_leaves_no_entry(bench):
    bench.put("k", b"old")
    bench.put("other", b"other")
    quotas.set_bucket_quota(bench.store, bench.bucket, 20, None)
    with pytest.raises(PreconditionFailed):
        put_if(bench, "k", Condition(if_none_match_any=True))
    with pytest.raises(NoSuchKey):
        put_if(bench, "absent", Condition(if_match=("*",)))
    with pytest.raises(PreconditionFailed):
        bench.rename("other", "k", Condition(if_none_match_any=True))
    with pytest.raises(QuotaExceeded):
        bench.put("k", LARGE)
    outcomes = bench.delete_all([("k", None, Condition(if_match=("wrong",))), ("absent", None)])
    assert [type(each).__name__ for each in outcomes] == ["PreconditionFailed", "Removed"]
    assert bench.kept() == []


def test_a_condition_on_a_delete_marker_fails_as_without_a_trash(bench):
    bench.set_versioning(Versioning.SUSPENDED)
    bench.delete("k")
    (outcome,) = bench.delete_all([("k", "null", Condition(if_match=("*",)))])
    assert isinstance(outcome, PreconditionFailed)
    assert bench.kept() == []


def test_a_version_that_a_request_names_many_times_gets_one_entry(bench):
    bench.set_versioning(Versioning.ENABLED)
    version_id = bench.put("k", b"old")
    bench.delete_all([("k", version_id)] * 20)
    assert len(bench.kept()) == 1


def test_a_read_only_bucket_stays_read_only(bench):
    bench.put("k", b"old")
    bench.metadata.put_document(bench.bucket, READ_ONLY, "it is a test", new_op_id())
    for change in (lambda: bench.put("k", b"new"), lambda: bench.delete("k"), lambda: bench.rename("k", "other")):
        with pytest.raises(BucketReadOnly):
            change()
    assert isinstance(bench.delete_all([("k", None)])[0], BucketReadOnly)
    assert (list(bench.objects()), bench.kept()) == (["k"], [])


def test_an_append_keeps_only_a_null_version_that_it_does_not_extend(bench):
    bench.put("k", b"null")
    bench.append("k", b"+")
    bench.set_versioning(Versioning.ENABLED)
    bench.put("k", b"versioned")
    bench.set_versioning(Versioning.SUSPENDED)
    assert bench.lost() == []
    bench.append("k", b"+")
    assert bench.lost() == [("k", b"null+")]


def test_a_replica_that_replaces_the_null_version_keeps_it(bench):
    bench.set_versioning(Versioning.SUSPENDED)
    bench.put("k", b"own")
    bucket, etag = bench.metadata.bucket(bench.bucket), bench.version("k").etag
    with pytest.raises(PreconditionFailed):
        replicas.add_marker(bench.store, bucket, "k", "null", bench.tick(), OWNER, Condition(if_match=("wrong",)))
    replicas.add_marker(bench.store, bucket, "k", "null", bench.tick(), OWNER, Condition(if_match=(etag,)))
    assert [(each.entry.cause, bench.body(each.row)) for each in bench.kept()] == [("replica", b"own")]


def test_a_trash_above_its_limit_refuses_uploads_but_not_deletes(bench):
    for key in "abc":
        bench.put(key, LARGE)
    settings.turn_on(bench.store, bench.pair, KEEP_S, len(LARGE))
    bench.delete("a")
    bench.put("d", b"the trash is at its limit")
    bench.delete("b")
    for upload in (bench.put, bench.append, bench.upload):
        with pytest.raises(QuotaExceeded, match="trash holds more than"):
            upload("c", b"more")
    bench.delete("c")
    bench.restore()
    assert list(bench.objects()) == list("abcd")


def test_a_trash_that_is_off_keeps_what_it_has_and_takes_no_more(bench):
    for key in "ab":
        bench.put(key, key.encode())
    bench.delete("a")
    settings.turn_off(bench.store, bench.pair)
    bench.delete("b")
    assert (bench.lost(), bench.pair.keep_s) == ([("a", b"a")], KEEP_S)


def test_listings_of_buckets_omit_trashes_and_still_fill_their_pages(bench):
    for _ in range(2):
        bench.create()
    bench.metadata.create_bucket(NewBucket("old--trash", OWNER, "us-east-1", 0), new_op_id())
    first = crud.list_buckets(bench.store, BucketQuery(None, limit=3))
    second = crud.list_buckets(bench.store, BucketQuery(None, after=first.last, limit=3))
    names = [[each.name for each in page.entries] for page in (first, second)]
    assert names == [["bucket-0", "bucket-1", "bucket-2"], ["old--trash"]]


def test_the_suffix_is_reserved_unless_an_ordinary_bucket_already_has_the_name(bench):
    for name in ("new--trash", trash_name(bench.bucket)):
        with pytest.raises(InvalidBucketName, match="reserved"):
            bench.create(name)
    bench.metadata.create_bucket(NewBucket("old--trash", OWNER, "us-east-1", 0), new_op_id())
    bench.create("old--trash")
    with pytest.raises(InvalidBucketState, match="a bucket old--trash exists"):
        bench.create("old")


def test_long_names_have_valid_and_distinct_trashes():
    names = ["a" * length for length in range(54, 64)] + ["a" * 38 + ".b" + "c" * 23]
    names += [trash_name("a" * 63).removesuffix("--trash")]
    trashes = {trash_name(each) for each in names}
    assert len(trashes) == len(names)
    assert not any(map(broken_bucket_rule, trashes))
