"""Contract tests for replicas, which keep their ids and times and take their place among a key's versions by time."""

from __future__ import annotations

from collections.abc import Sequence
from functools import partial
from random import Random
from uuid import UUID

import pytest

from bleepstore.domain.errors import NoSuchKey, NoSuchVersion, ObjectLocked, PreconditionFailed, QuotaExceeded, S3Error
from bleepstore.domain.names import new_seed_id
from bleepstore.domain.object_lock import Lock
from bleepstore.domain.quotas import Limits, Quota
from bleepstore.domain.replicas import NEWER_MAX
from bleepstore.domain.types import (
    Attributes,
    Condition,
    Content,
    NewVersion,
    PartRun,
    UploadState,
    VersionChange,
    Versioning,
    VersionQuery,
)
from bleepstore.domain.types.objects import Replacement
from bleepstore.metadata.base import BlobCondemned
from bleepstore.metadata.engines.memory import MemoryStore
from tests.contract.metadata.annotations import annotate, sweep
from tests.contract.metadata.base import Contract
from tests.contract.metadata.exchange import export, load
from tests.contract.metadata.quotas import limit_bucket, quota_of
from tests.contract.metadata.scene import OWNER, START_MS, Scene, inline, race

MARKER = Content()


def replica(bucket: str, age_ms: int, content: Content | None = None, version_id: str = "") -> NewVersion:
    """Return a replica of the key "k" that was written `age_ms` before the scene began. Its id is a random UUID."""
    version_id = version_id or str(UUID(int=Random(age_ms).getrandbits(128)))
    content = inline(version_id.encode()) if content is None else content
    size_bytes, etag = (0, "") if content == MARKER else (len(content.inline or b"0123456789"), "e")
    return NewVersion(
        bucket, "k", version_id, OWNER, START_MS - age_ms, size_bytes, etag, content,
        Attributes(replication="REPLICA"), is_replica=True,
    )  # fmt: skip


def add(scene: Scene, *replicas: NewVersion) -> None:
    for new in replicas:
        published = scene.store.publish(new, None, scene.op())
        stored = scene.version(new.bucket, new.key, new.version_id)
        assert stored is not None
        assert published[:3] == (new.version_id, stored.sequence, new.created_ms)


def add_if(scene: Scene, new: NewVersion, condition: Condition) -> None:
    scene.store.publish(new, condition, scene.op())


def replace_null(scene: Scene, old: NewVersion, new: NewVersion, now_ms: int = START_MS) -> None:
    condition = Condition(if_match=(old.etag,), if_match_modified_s=old.created_ms // 1000)
    add_if(scene, new._replace(replaces=Replacement(now_ms, now_ms)), condition)


def assert_order(scene: Scene, newest_first: Sequence[NewVersion]) -> None:
    """Check a key's versions, their times and their inline bytes, and that only the first is current."""
    bucket = newest_first[0].bucket
    found = [(each.version_id, each.modified_ms, each.is_current) for each in scene.versions(bucket, "k")]
    assert found == [(each.version_id, each.created_ms, each is newest_first[0]) for each in newest_first]
    for new in newest_first:
        stored = scene.store.look_up(bucket, "k", new.version_id, inline=True).version
        assert stored is not None
        assert (stored.content, stored.is_delete_marker) == (new.content, new.content == MARKER)
    assert list(scene.store.verify()) == []


class ReplicaContract(Contract):
    @pytest.mark.parametrize("seed", range(3))
    def test_replicas_have_one_order_however_they_arrive(self, scene: Scene, seed: int) -> None:
        bucket = scene.bucket(Versioning.ENABLED)
        contents = [None, MARKER, Content(blob=scene.blob()), None, MARKER, None]
        replicas = [replica(bucket, age_ms, each) for age_ms, each in enumerate(contents[seed:])]
        replicas.append(replica(bucket, 9, version_id="null"))
        add(scene, *Random(seed).sample(replicas * 2, 2 * len(replicas)))
        assert_order(scene, replicas)
        for newest in replicas:
            assert getattr(scene.current(bucket, "k"), "version_id", None) == newest.version_id
            scene.delete(bucket, "k", newest.version_id)

    def test_replicas_of_one_millisecond_are_ordered_by_the_times_in_their_ids(self, scene: Scene) -> None:
        bucket = scene.bucket(Versioning.ENABLED)
        first, second, third = (replica(bucket, 0, version_id=scene.version_id()) for _ in range(3))
        early, late = (replica(bucket, 0, version_id=str(UUID(digit * 32))) for digit in "f0")
        add(scene, second, early, third, late, first)
        assert_order(scene, [third, second, first, late, early])

    @pytest.mark.parametrize("step", [1, -1])
    def test_a_seed_ranks_below_older_versions_also_after_an_import(self, scene: Scene, step: int) -> None:
        bucket = scene.bucket(Versioning.ENABLED)
        seeds = [replica(bucket, age_ms, None, new_seed_id()) for age_ms in (1, 9)]
        newest_first = [replica(bucket, 3, MARKER), replica(bucket, 4), *seeds]
        add(scene, *newest_first[::step])
        assert_order(scene, newest_first)
        copy = Scene(MemoryStore())
        copy.store.open()
        load(copy.store, export(scene.store))
        assert_order(copy, newest_first)

    def test_a_local_write_follows_a_replica_from_a_server_whose_clock_is_ahead(self, scene: Scene) -> None:
        bucket, other = scene.bucket(Versioning.ENABLED), scene.bucket(Versioning.ENABLED)
        ahead = replica(bucket, -5_000, version_id=str(UUID("f" * 32)))
        add(scene, ahead)
        local = scene.put(bucket, "k")
        assert scene.ids(bucket, "k") == [local.version_id, ahead.version_id]
        add(scene, replica(other, START_MS - local.modified_ms, version_id=local.version_id))
        add(scene, ahead._replace(bucket=other))
        assert scene.ids(other, "k") == scene.ids(bucket, "k")

    def test_a_replica_obeys_its_condition_unless_it_is_a_repeat(self, scene: Scene) -> None:
        bucket, absent = scene.bucket(Versioning.ENABLED), Condition(if_none_match_any=True)
        marker, first, late = replica(bucket, 1, MARKER), replica(bucket, 2), replica(bucket, 3)
        with pytest.raises(NoSuchKey):
            add_if(scene, first, Condition(if_match=("e",)))
        for _ in range(2):
            add_if(scene, first, absent)
        for refused in (marker, late, first._replace(created_ms=1)):
            with pytest.raises(PreconditionFailed):
                add_if(scene, refused, absent)
        for new in (late, marker):
            add_if(scene, new, Condition(if_match=("e",)))
        assert_order(scene, [marker, first, late])

    def test_a_replica_that_replaces_the_null_version_goes_from_any_place_to_any_other(self, scene: Scene) -> None:
        bucket = scene.bucket(Versioning.ENABLED)
        others, old = [replica(bucket, 10_000), replica(bucket, 20_000)], replica(bucket, 0, version_id="null")
        add(scene, old, *others)
        for step, age_s in enumerate((1, 11, 12, 21, 22, 2, 23, 13, 3)):
            new = replica(bucket, age_s * 1000, MARKER if step % 4 == 1 else inline(b"x" * age_s), "null")
            for _ in range(2):
                replace_null(scene, old, new)
            assert_order(scene, sorted([new, *others], key=lambda each: -each.created_ms))
            old = new

    def test_a_replica_replaces_only_the_unlocked_version_that_it_names(self, scene: Scene) -> None:
        bucket, blob = scene.bucket(), scene.blob()
        old = replica(bucket, 9_000, Content(blob=blob), "null")._replace(lock=Lock("GOVERNANCE", START_MS - 1))
        new = replica(bucket, 5_000, version_id="null")
        with pytest.raises(NoSuchVersion):
            replace_null(scene, old, new)
        add(scene, old)
        for other in (old._replace(etag="other"), old._replace(created_ms=1)):
            with pytest.raises(PreconditionFailed):
                replace_null(scene, other, new)
        with pytest.raises(ObjectLocked):
            replace_null(scene, old, new._replace(created_ms=START_MS), now_ms=START_MS - 2)
        assert_order(scene, [old])
        replace_null(scene, old, new)
        assert_order(scene, [new])
        assert not scene.store.garbage(START_MS - 1, 10), "the grace period starts now, not at the replica's time"
        assert scene.sweep() == [blob]

    def test_a_replica_without_a_condition_never_replaces_a_version(self, scene: Scene) -> None:
        bucket = scene.bucket(Versioning.ENABLED)
        held = replica(bucket, 5)._replace(lock=Lock(legal_hold=True))
        add(scene, held)
        scene.put(bucket, "k")
        before = scene.versions(bucket, "k")
        add(scene, held._replace(lock=None, tags=(("a", "b"),)))
        for other in (held._replace(etag="other"), held._replace(size_bytes=1), replica(bucket, 5, MARKER)):
            with pytest.raises(PreconditionFailed):
                add(scene, other)
        assert scene.versions(bucket, "k") == before

    def test_a_bucket_without_versioning_takes_only_a_null_object_as_a_replica(self, scene: Scene) -> None:
        bucket = scene.bucket()
        for refused in (replica(bucket, 1), replica(bucket, 1, MARKER, "null")):
            with pytest.raises(PreconditionFailed):
                add(scene, refused)
        null = replica(bucket, 1, version_id="null")
        add(scene, null)
        assert_order(scene, [null])

    def test_a_late_replica_completes_its_upload_and_can_share_its_parts(self, scene: Scene) -> None:
        bucket = scene.bucket(Versioning.ENABLED)
        current, upload_id = replica(bucket, 1), scene.upload(bucket, "k")
        *_, unlisted = scene.put_parts(bucket, "k", upload_id, [1, 2, 3])
        whole = scene.completing(bucket, "k", upload_id, [PartRun(1, 2, 5)])
        late, shared = (replica(bucket, age_ms, whole.content) for age_ms in (3, 2))
        add(scene, current, late._replace(completes=whole.completes), shared)
        assert_order(scene, [current, shared, late])
        upload = scene.store.upload(bucket, "k", upload_id)
        assert upload.state is UploadState.COMPLETED
        assert getattr(upload.completed, "version_id", None) == late.version_id
        assert scene.sweep() == [unlisted]

    def test_a_replica_cannot_use_a_condemned_blob(self, scene: Scene) -> None:
        bucket, plain = scene.bucket(Versioning.ENABLED), scene.bucket()
        blob = scene.put_blob(plain, "k")
        scene.delete(plain, "k")
        assert scene.sweep() == [blob]
        with pytest.raises(BlobCondemned):
            add(scene, replica(bucket, 1, Content(blob=blob)))

    def test_a_late_replica_leaves_newer_versions_their_annotations_and_pending_changes(self, scene: Scene) -> None:
        bucket = scene.bucket(Versioning.ENABLED)
        add(scene, replica(bucket, 2), replica(bucket, 1))
        before = scene.versions(bucket, "k")
        notes = [(annotate(scene, each, "n", each.version_id.encode()), each.version_id.encode()) for each in before]
        add(scene, replica(bucket, 3))
        sweep(scene)
        assert [scene.store.annotation(each, "n") for each in scene.versions(bucket, "k")] == [*notes, None]
        change = VersionChange(tags=(("a", "b"),), sequence=before[0].sequence)
        assert scene.store.update_version(bucket, "k", before[0].version_id, change, scene.op()).tags == change.tags

    def test_a_late_replica_counts_as_bytes_but_not_as_a_current_object(self, scene: Scene) -> None:
        bucket = scene.bucket(Versioning.ENABLED)
        limit_bucket(scene, bucket, Limits(80, 1))
        add(scene, replica(bucket, 1), replica(bucket, 3))
        with pytest.raises(QuotaExceeded):
            add(scene, replica(bucket, 2))
        assert quota_of(scene, bucket) == Quota(80, 1, 72, 1)
        add(scene, replica(bucket, 0, MARKER))
        assert scene.store.user_quota(OWNER) == Quota(None, None, 72, 0)

    def test_each_replica_is_one_change_in_the_log(self, scene: Scene) -> None:
        bucket = scene.bucket(Versioning.ENABLED)
        position = scene.store.register_consumer("reader")
        marker, late = replica(bucket, 1, MARKER), replica(bucket, 2)
        add(scene, marker, late, marker, late)
        local = scene.put(bucket, "k")
        assert [(each.kind, each.version_id) for each in scene.store.changes(position, 10)] == [
            ("remove", marker.version_id),
            ("publish", late.version_id),
            ("publish", local.version_id),
        ]

    def test_a_listing_of_replicas_goes_on_after_a_late_one_and_after_a_deleted_one(self, scene: Scene) -> None:
        bucket = scene.bucket(Versioning.ENABLED)
        replicas = [replica(bucket, age_ms) for age_ms in range(4)]
        add(scene, *replicas[:2], replicas[3], replicas[2])
        query = VersionQuery(bucket, after="k", after_version_id=replicas[0].version_id)
        for _ in range(2):
            listed = scene.store.list_versions(query).entries
            assert [each.version_id for each in listed] == [each.version_id for each in replicas[1:]]
            scene.delete(bucket, "k", replicas[0].version_id)

    def test_an_import_keeps_the_ids_of_replicas_that_are_out_of_order(self, scene: Scene) -> None:
        source = Scene(MemoryStore())
        source.store.open()
        bucket = source.bucket(Versioning.ENABLED)
        contents = (None, MARKER, None)
        replicas = [replica(bucket, age_ms, each, source.version_id()) for age_ms, each in enumerate(contents)]
        replicas += [replica(bucket, 3, MARKER), replica(bucket, 4)]
        add(source, *replicas)
        load(scene.store, export(source.store))
        assert_order(scene, replicas)
        assert {each.attributes.replication for each in scene.versions(bucket, "k")} == {"REPLICA"}

    def test_replicas_that_race_with_each_other_and_with_local_writes_end_up_in_order(self, scene: Scene) -> None:
        bucket = scene.bucket(Versioning.ENABLED)
        replicas = [replica(bucket, age_ms) for age_ms in range(1, 9)]
        calls = [partial(scene.store.publish, new, None, scene.op()) for new in replicas]
        calls += [partial(scene.store.publish, scene.new(bucket, "k"), None, scene.op()) for _ in range(3)]
        assert not [each for each in race(calls) if isinstance(each, S3Error)]
        assert scene.ids(bucket, "k")[3:] == [each.version_id for each in replicas]
        assert list(scene.store.verify()) == []

    @pytest.mark.full
    def test_a_replica_goes_below_a_limited_number_of_versions(self, scene: Scene) -> None:
        bucket = scene.bucket(Versioning.ENABLED)
        newer = [replica(bucket, age_ms) for age_ms in range(NEWER_MAX + 1)]
        scene.store.publish_all(newer[::-1])
        late = replica(bucket, 2 * NEWER_MAX)
        add(scene, late)
        rest = scene.store.list_versions(VersionQuery(bucket, after="k", after_version_id=newer[-2].version_id))
        assert [each.version_id for each in rest.entries] == [late.version_id, newer[-1].version_id]
