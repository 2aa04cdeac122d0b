"""Operations that span several scopes, interrupted at every point by another process.

Each pair of actions is run once for every keyspace call that the first action makes.
"""

from __future__ import annotations

from itertools import count, pairwise

import pytest

from bleepstore.domain.errors import (
    BucketAlreadyExists,
    BucketNotEmpty,
    ConditionalRequestConflict,
    NoSuchBucket,
    NoSuchUpload,
    QuotaExceeded,
    S3Error,
)
from bleepstore.domain.quotas import Limits
from bleepstore.domain.types import (
    Content,
    NewBucket,
    PartRun,
    Published,
    Versioning,
)
from bleepstore.metadata.base import BlobCondemned, MetadataUnavailable, OutcomeUnknown
from bleepstore.metadata.kv.quotas import CLAIM_TIMEOUT_MS
from tests.contract.metadata.annotations import annotate, put
from tests.contract.metadata.quotas import KEPT, write, written
from tests.contract.metadata.scene import OTHER, OWNER, REGION, START_MS
from tests.unit.metadata.kv.interleaving import Action, Case, cuts


@pytest.mark.parametrize("place", ["same bucket", "holder", "new bucket"])
@pytest.mark.parametrize("kind", ["blob", "manifest"])
def test_content_copied_during_condemn_is_either_published_or_swept(place: str, kind: str) -> None:
    """I3: the content is either published or condemned, never both. Condemned content is swept to completion."""

    def run(case: Case) -> None:
        scene = case.scene
        bucket, holder, third = scene.bucket(), scene.bucket(), scene.bucket()
        if kind == "blob":
            blobs = [scene.blob()]
            content = Content(blob=blobs[0])
            scene.put(bucket, "k", content)
        else:
            manifest, blobs = scene.multipart(bucket, "k", 2)
            content = Content(manifest=manifest)
        scene.put(holder, "k", content)
        scene.delete(holder, "k")
        scene.later()
        scene.delete(bucket, "k")
        (older, newer) = scene.store.garbage(scene.later(), 10)
        assert scene.drain(older.id) == []
        target = {"same bucket": bucket, "holder": holder, "new bucket": third}[place]
        new = scene.new(target, "copy", content)
        condemned, published = case.run(
            lambda: scene.store.condemn(newer.id, scene.now_ms), lambda: case.other.publish(new, None, "copy")
        )
        assert not isinstance(condemned, S3Error)
        if published is None:
            assert sorted(scene.sweep()) == blobs
            return
        if isinstance(published, BlobCondemned):
            assert scene.sweep() == blobs
        else:
            assert not condemned
            assert scene.sweep() == []
            assert list(scene.store.unreferenced(blobs)) == []
            scene.delete(target, "copy")
            assert scene.sweep() == blobs

    cuts(run)


def test_a_blob_published_during_condemn_orphans_is_either_published_or_condemned() -> None:
    def run(case: Case) -> None:
        scene, blob = case.scene, case.scene.blob()
        new = scene.new(scene.bucket(), "k", Content(blob=blob))
        condemned, published = case.run(
            lambda: list(scene.store.condemn_orphans([blob], scene.now_ms)),
            lambda: case.other.publish(new, None, "op"),
        )
        refused = published is None or isinstance(published, BlobCondemned)
        assert condemned == ([blob] if refused else [])

    cuts(run)


def test_condemn_orphans_during_a_publish_condemns_the_blob_only_if_the_publish_fails() -> None:
    def run(case: Case) -> None:
        scene, blob = case.scene, case.scene.blob()
        new = scene.new(scene.bucket(), "k", Content(blob=blob))
        published, condemned = case.run(
            lambda: scene.store.publish(new, None, "op"),
            lambda: list(case.other.condemn_orphans([blob], scene.now_ms)),
        )
        if case.was_cut:
            assert condemned == ([blob] if isinstance(published, BlobCondemned) else [])

    cuts(run)


def test_uploading_a_part_again_during_its_move_cancels_the_move() -> None:
    """Reads from before and after the upload are inconsistent, so the move is retried and finds a different part."""

    def run(case: Case) -> None:
        scene = case.scene
        bucket = scene.bucket()
        upload_id = scene.upload(bucket, "k")
        (old,) = scene.put_parts(bucket, "k", upload_id, [1])
        (part,) = scene.store.parts(upload_id, 1, 1, 1)
        copy, again = scene.blob(), scene.part(1)
        moved, uploaded = case.run(
            lambda: scene.store.move_part(upload_id, part, copy, scene.now_ms),
            lambda: case.other.put_part(bucket, "k", upload_id, again, "op"),
        )
        assert moved is (not case.was_cut)
        assert uploaded is None
        if case.was_cut:
            assert [each.blob for each in scene.store.parts(upload_id, 1, 1, 1)] == [again.blob]
            assert scene.sweep() == [old]

    cuts(run)


def test_a_publish_during_delete_bucket_either_fails_or_prevents_the_deletion() -> None:
    def run(case: Case) -> None:
        scene = case.scene
        bucket = scene.bucket()
        new = scene.new(bucket, "k")
        deleted, published = case.run(lambda: scene.delete_bucket(bucket), lambda: case.other.publish(new, None, "op"))
        if published is None or isinstance(published, NoSuchBucket):
            assert deleted is None
        else:
            assert isinstance(deleted, BucketNotEmpty)
            assert scene.current(bucket, "k") is not None

    cuts(run)


def test_delete_bucket_during_a_publish_either_fails_or_prevents_the_publish() -> None:
    def run(case: Case) -> None:
        scene = case.scene
        bucket = scene.bucket()
        new = scene.new(bucket, "k")
        published, deleted = case.run(
            lambda: scene.store.publish(new, None, "op"), lambda: case.other.delete_bucket(bucket, "d", START_MS)
        )
        if isinstance(published, NoSuchBucket):
            assert deleted is None
        else:
            assert not isinstance(published, S3Error)
            assert isinstance(deleted, BucketNotEmpty) or not case.was_cut

    cuts(run)


@pytest.mark.parametrize("was_there", [True, False])
def test_only_one_of_two_concurrent_creations_of_a_bucket_succeeds(was_there: bool) -> None:
    def run(case: Case) -> None:
        scene = case.scene
        if was_there:
            scene.bucket(name="name")
            scene.delete_bucket("name")
        ours, theirs = NewBucket("name", OWNER, REGION, 1), NewBucket("name", OTHER, REGION, 1)
        first, second = case.run(
            lambda: scene.store.create_bucket(ours, "1"), lambda: case.other.create_bucket(theirs, "2")
        )
        winner = first if isinstance(second, BucketAlreadyExists) or second is None else second
        assert winner == scene.store.bucket("name")
        assert [first, second].count(winner) == 1

    cuts(run)


def test_concurrent_removals_of_two_versions_leave_the_right_current_version() -> None:
    def run(case: Case) -> None:
        scene = case.scene
        bucket = scene.bucket(Versioning.ENABLED)
        for _ in range(3):
            scene.put(bucket, "k")
        newest, middle, oldest = scene.ids(bucket, "k")
        case.run(
            lambda: scene.delete(bucket, "k", newest),
            lambda: case.other.remove(scene.removal(bucket, "k", middle), None, "op"),
        )
        expected = [oldest] if case.was_cut else [middle, oldest]
        assert scene.ids(bucket, "k") == expected
        current = scene.current(bucket, "k")
        assert current is not None
        assert current.version_id == expected[0]

    cuts(run)


def test_a_part_uploaded_during_completion_either_fails_or_makes_the_completion_conflict() -> None:
    def run(case: Case) -> None:
        scene = case.scene
        bucket = scene.bucket()
        upload_id = scene.upload(bucket, "k")
        (old,) = scene.put_parts(bucket, "k", upload_id, [1])
        new, part = scene.completing(bucket, "k", upload_id, (PartRun(1, 1, 5),)), scene.part(1)
        completed, put = case.run(
            lambda: scene.store.publish(new, None, "c"),
            lambda: case.other.put_part(bucket, "k", upload_id, part, "p"),
        )
        if case.was_cut and not isinstance(put, NoSuchUpload):
            assert isinstance(completed, ConditionalRequestConflict)
            assert scene.sweep() == [old]
        else:
            assert not isinstance(completed, S3Error)
            assert scene.sweep() == []

    cuts(run)


@pytest.mark.parametrize("second", ["changes", "publish", "register", "unregister"])
def test_the_change_feed_has_no_gaps_or_duplicates_under_concurrent_operations(second: str) -> None:
    def run(case: Case) -> None:
        scene = case.scene
        buckets = [scene.bucket(), scene.bucket()]
        mark = scene.store.register_consumer("feed")
        case.other.register_consumer("short")
        for number in range(4):
            scene.store.publish(scene.new(buckets[number % 2], "k"), None, f"{number}")
        actions: dict[str, Action] = {
            "changes": lambda: case.other.changes(mark, 10),
            "publish": lambda: case.other.publish(scene.new(buckets[0], "l"), None, "4"),
            "register": lambda: case.other.register_consumer("third"),
            "unregister": lambda: case.other.unregister_consumer("short"),
        }
        case.run(lambda: scene.store.changes(mark, 10), actions[second])
        changes = scene.store.changes(mark, 10)
        ops = [change.op_id for change in changes]
        expected = 5 if second == "publish" and case.was_cut else 4
        assert sorted(ops) == [f"{number}" for number in range(expected)]
        assert all(one.sequence < two.sequence for one, two in pairwise(changes))
        for evens_or_odds in (["0", "2", "4"], ["1", "3"]):
            assert [op for op in ops if op in evens_or_odds] == evens_or_odds[
                : len([o for o in ops if o in evens_or_odds])
            ]

    cuts(run)


def test_the_feed_has_every_publish_that_follows_a_consumers_registration() -> None:
    def run(case: Case) -> None:
        scene = case.scene
        bucket = scene.bucket()
        case.run(
            lambda: scene.store.register_consumer("feed"),
            lambda: case.other.publish(scene.new(bucket, "k"), None, "within"),
        )
        scene.store.publish(scene.new(bucket, "k"), None, "after")
        ops = [change.op_id for change in scene.store.changes(0, 10)]
        assert ops in (["after"], ["within", "after"])

    cuts(run)


@pytest.mark.ci
@pytest.mark.parametrize("is_patient", [True, False], ids=["at once", "after a long pause"])
@pytest.mark.parametrize("has_claims", [True, False], ids=["with claims", "first writes"])
def test_only_one_of_two_concurrent_writes_gets_the_last_byte_of_a_users_quota(
    has_claims: bool, is_patient: bool
) -> None:
    def run(case: Case) -> None:
        scene, store = case.scene, case.scene.store
        if not is_patient:
            now_ms = case.other._clock_ms()
            case.other._clock_ms = lambda: now_ms + 100 * CLAIM_TIMEOUT_MS
        one, two, full = (scene.bucket() for _ in range(3))
        store.limit_user(KEPT, Limits(1_000))
        write(scene, full, "k", 999, KEPT)
        for bucket in (one, two) if has_claims else ():
            write(scene, bucket, "empty", 0, KEPT)
        answers = case.run(
            lambda: write(scene, one, "k", 1, KEPT),
            lambda: case.other.publish(written(scene, two, "k", 1, KEPT), None, scene.op()),
        )
        assert sum(isinstance(each, Published) for each in answers) == 1
        assert store.user_quota(KEPT).size_bytes == 1_000
        for bucket in (one, two):
            with pytest.raises(QuotaExceeded):
                write(scene, bucket, "more", 1, KEPT)

    cuts(run)


def test_a_copy_with_annotations_is_rejected_only_if_it_was_not_published() -> None:
    """I9: the engine becomes unavailable at each point in turn. The blob of a rejected copy is deleted."""

    def go_away() -> None:
        raise MetadataUnavailable("away")

    for at in count(1):
        case = Case(at)
        scene, keyspace = case.scene, case.keyspace
        bucket = scene.bucket()
        source = put(scene, bucket, "source")
        annotate(scene, source, "a")
        keyspace.calls, keyspace.at, keyspace.interrupt = 0, at, go_away
        try:
            scene.store.publish_annotated(scene.new(bucket, "copy"), None, scene.op(), source)
            break
        except (MetadataUnavailable, OutcomeUnknown) as error:
            is_refused = isinstance(error, MetadataUnavailable)
        assert is_refused == (scene.current(bucket, "copy") is None)
