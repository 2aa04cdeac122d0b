"""Contract tests for object lock: the commit rejects deleting a version under retention or a legal hold."""

from __future__ import annotations

import pytest

from bleepstore.domain.errors import ConditionalRequestConflict, ObjectLocked
from bleepstore.domain.object_lock import COMPLIANCE, GOVERNANCE, Lock, LockChange
from bleepstore.domain.types import NewBucket, Upload, VersionChange, Versioning
from tests.contract.metadata.base import Contract
from tests.contract.metadata.scene import OWNER, REGION, Scene, race, task

HOLD = Lock(legal_hold=True)


def put_locked(scene: Scene, bucket: str, key: str, lock: Lock | None) -> str:
    new = scene.new(bucket, key)._replace(lock=lock)
    return scene.store.publish(new, None, scene.op()).version_id


def change(scene: Scene, bucket: str, key: str, version_id: str, seen: Lock | None, new: Lock | None) -> None:
    version = scene.version(bucket, key, version_id)
    assert version is not None
    given = VersionChange(sequence=version.sequence, lock=LockChange(seen, new))
    scene.store.update_version(bucket, key, version_id, given, scene.op())


class LockContract(Contract):
    def test_a_bucket_can_begin_with_versioning(self, scene: Scene) -> None:
        new = NewBucket("begins", OWNER, REGION, scene.now_ms, {"a": "b"}, Versioning.ENABLED)
        made = scene.store.create_bucket(new, scene.op())
        assert made == scene.store.bucket("begins")
        assert made.versioning is Versioning.ENABLED

    @pytest.mark.parametrize(
        ("lock", "protects", "yields"),
        [
            (None, False, False),
            (Lock(legal_hold=False), False, False),
            (HOLD, True, False),
            (Lock(GOVERNANCE, 10), False, False),  # expired long ago
            (Lock(GOVERNANCE, 1 << 50), True, True),
            (Lock(COMPLIANCE, 1 << 50, False), True, False),
            (Lock(GOVERNANCE, 1 << 50, True), True, False),
        ],
    )
    def test_a_protected_version_stays(self, scene: Scene, lock: Lock | None, protects: bool, yields: bool) -> None:
        bucket = scene.bucket(Versioning.ENABLED)
        version_id = put_locked(scene, bucket, "k", lock)
        found = scene.version(bucket, "k", version_id)
        assert found is not None
        assert found.lock == lock
        scene.delete(bucket, "k")  # a delete marker removes no data
        removal = scene.removal(bucket, "k", version_id)
        if protects:
            with pytest.raises(ObjectLocked):
                scene.store.remove(removal, None, scene.op())
            (outcome,) = scene.store.remove_all([(removal, None, scene.op())])
            assert isinstance(outcome, ObjectLocked)
        bypassing = removal._replace(bypasses_governance=True)
        if protects and not yields:
            with pytest.raises(ObjectLocked):
                scene.store.remove(bypassing, None, scene.op())
            assert version_id in scene.ids(bucket, "k")
        else:
            scene.store.remove(bypassing if protects else removal, None, scene.op())
            assert version_id not in scene.ids(bucket, "k")

    def test_a_retention_ends_with_its_last_millisecond(self, scene: Scene) -> None:
        bucket = scene.bucket(Versioning.ENABLED)
        version_id = put_locked(scene, bucket, "k", Lock(COMPLIANCE, scene.now_ms + 5))
        scene.later(5)
        with pytest.raises(ObjectLocked):
            scene.delete(bucket, "k", version_id)
        scene.later(1)
        scene.delete(bucket, "k", version_id)
        assert scene.ids(bucket, "k") == []

    def test_a_write_does_not_replace_a_protected_null_version(self, scene: Scene) -> None:
        """This state cannot be reached through S3, because a bucket with object lock always stays versioned."""
        bucket = scene.bucket()
        put_locked(scene, bucket, "k", HOLD)
        for refused in (lambda: scene.put(bucket, "k"), lambda: scene.delete(bucket, "k")):
            with pytest.raises(ObjectLocked):
                refused()
        scene.suspend(bucket)
        for refused in (lambda: scene.put(bucket, "k"), lambda: scene.delete(bucket, "k")):
            with pytest.raises(ObjectLocked):
                refused()
        change(scene, bucket, "k", "null", HOLD, None)
        scene.put(bucket, "k")

    def test_a_lock_is_changed_only_as_it_was_seen(self, scene: Scene) -> None:
        bucket = scene.bucket(Versioning.ENABLED)
        version_id = put_locked(scene, bucket, "k", None)
        change(scene, bucket, "k", version_id, None, HOLD)
        for seen in (None, Lock(legal_hold=False)):
            with pytest.raises(ConditionalRequestConflict):
                change(scene, bucket, "k", version_id, seen, None)
        scene.store.update_version(bucket, "k", version_id, VersionChange(tags=(("a", "b"),), sequence=scene.current(bucket, "k").sequence), scene.op())  # fmt: skip
        assert scene.current(bucket, "k").lock == HOLD
        change(scene, bucket, "k", version_id, HOLD, None)
        assert scene.current(bucket, "k").lock is None

    def test_one_of_many_changes_of_a_lock_wins(self, scene: Scene) -> None:
        bucket = scene.bucket(Versioning.ENABLED)
        version_id = put_locked(scene, bucket, "k", None)
        wishes = [Lock(COMPLIANCE, 1_000 + number) for number in range(8)]
        outcomes = race([task(change, scene, bucket, "k", version_id, None, wish) for wish in wishes])
        assert sum(isinstance(outcome, ConditionalRequestConflict) for outcome in outcomes) == 7
        assert scene.current(bucket, "k").lock == wishes[outcomes.index(None)]

    def test_an_upload_keeps_its_lock(self, scene: Scene) -> None:
        bucket = scene.bucket(Versioning.ENABLED)
        lock = Lock(GOVERNANCE, 1 << 50, True)
        scene.store.create_upload(Upload("u", bucket, "k", OWNER, OWNER, scene.now_ms, lock=lock), scene.op())
        assert scene.store.upload(bucket, "k", "u").lock == lock
