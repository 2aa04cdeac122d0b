"""Contract tests for removals with a premise.

Such a removal deletes only the row that was evaluated, and only if every fact behind the decision is still true. Each
test evaluates a row, changes one thing, and then commits. Each test fails if its clause is removed from `_PREMISE`
(metadata/sql/objects.py) or from `check_premise` (metadata/kv/key_rows.py).
"""

from __future__ import annotations

import pytest

from bleepstore.domain.errors import ObjectLocked, PreconditionFailed
from bleepstore.domain.object_lock import COMPLIANCE, Lock
from bleepstore.domain.renames import Rename
from bleepstore.domain.types import NULL_VERSION, Premise, Removal, Tags, VersionChange, Versioning
from tests.contract.metadata.base import Contract
from tests.contract.metadata.scene import OWNER, Scene

TAGS = (("temporary", "yes"), ("größe", "ü"))


def judge(
    scene: Scene, bucket: str, version_id: str | None = None, *, newer_min: int = 0, is_alone: bool = False
) -> Removal:
    """Return a removal for a row of the key "k", with the row's current state as its premise."""
    rows = scene.versions(bucket, "k")
    row = next(each for each in rows if version_id in (None, each.version_id))
    premise = Premise(scene.store.bucket(bucket).generation, row.sequence, row.tags, newer_min, is_alone)
    return scene.removal(bucket, "k", version_id)._replace(newest=rows[0].sequence, premise=premise)


def assert_refused(scene: Scene, removal: Removal) -> None:
    before = scene.versions(removal.bucket, "k")
    with pytest.raises(PreconditionFailed):
        scene.store.remove(removal, None, scene.op())
    assert scene.versions(removal.bucket, "k") == before


def assert_removed(scene: Scene, removal: Removal) -> None:
    before = scene.versions(removal.bucket, "k")
    scene.store.remove(removal, None, scene.op())
    assert scene.versions(removal.bucket, "k") != before


def tag(scene: Scene, bucket: str, tags: Tags) -> None:
    scene.store.update_version(bucket, "k", None, VersionChange(tags=tags), scene.op())


class PremiseContract(Contract):
    def test_an_object_that_took_the_id_of_a_judged_marker_stays(self, scene: Scene) -> None:
        bucket = scene.bucket(Versioning.SUSPENDED)
        scene.delete(bucket, "k")
        removal = judge(scene, bucket, NULL_VERSION, is_alone=True)
        scene.put(bucket, "k")
        assert_refused(scene, removal)
        scene.delete(bucket, "k")
        assert_removed(scene, judge(scene, bucket, NULL_VERSION, is_alone=True))

    def test_a_version_that_took_the_id_of_a_judged_one_stays(self, scene: Scene) -> None:
        bucket = scene.bucket()
        scene.put(bucket, "k")
        scene.enable(bucket)
        scene.put(bucket, "k")
        scene.suspend(bucket)
        removal = judge(scene, bucket, NULL_VERSION, newer_min=1)
        scene.put(bucket, "k")
        assert_refused(scene, removal)

    @pytest.mark.parametrize("versioning", Versioning)
    def test_an_object_that_lost_a_judged_tag_stays(self, scene: Scene, versioning: Versioning) -> None:
        bucket = scene.bucket(versioning)
        scene.put(bucket, "k")
        tag(scene, bucket, TAGS)
        removal = judge(scene, bucket)
        for tags in ((), TAGS[:1], (("temporary", "no"), TAGS[1])):
            tag(scene, bucket, tags)
            assert_refused(scene, removal)
        tag(scene, bucket, (("more", ""), *reversed(TAGS)))
        assert_removed(scene, removal)

    def test_an_object_stays_if_the_rules_have_changed(self, scene: Scene) -> None:
        bucket = scene.bucket()
        scene.put(bucket, "k")
        removal = judge(scene, bucket)
        scene.store.put_document(bucket, "lifecycle", "other rules", scene.op())
        assert_refused(scene, removal)
        assert_removed(scene, judge(scene, bucket))

    def test_a_version_that_was_current_in_between_stays(self, scene: Scene) -> None:
        bucket = scene.bucket(Versioning.ENABLED)
        old, newer = scene.put(bucket, "k"), scene.put(bucket, "k")
        removal = judge(scene, bucket, old.version_id, newer_min=1)
        scene.delete(bucket, "k", newer.version_id)
        assert_refused(scene, removal)
        scene.put(bucket, "k")  # restarts the old version's time as a noncurrent version
        assert_refused(scene, removal)
        removal = judge(scene, bucket, old.version_id, newer_min=1)
        scene.put(bucket, "k")  # additional newer versions do not matter
        assert_removed(scene, removal)

    @pytest.mark.parametrize("ends_with_marker", [False, True])
    @pytest.mark.parametrize("kept", [2, 100])
    def test_a_version_that_is_one_of_the_kept_ones_now_stays(
        self, scene: Scene, kept: int, ends_with_marker: bool
    ) -> None:
        bucket = scene.bucket(Versioning.ENABLED)
        old, newer, *_ = [scene.put(bucket, "k") for _ in range(kept + 1)]
        (scene.delete if ends_with_marker else scene.put)(bucket, "k")
        removal = judge(scene, bucket, old.version_id, newer_min=kept + 1)
        scene.delete(bucket, "k", newer.version_id)
        assert_refused(scene, removal)
        scene.put(bucket, "k")
        assert_removed(scene, removal)

    def test_a_marker_that_is_not_alone_stays(self, scene: Scene) -> None:
        bucket = scene.bucket(Versioning.ENABLED)
        old = scene.put(bucket, "k")
        removal = judge(scene, bucket, scene.delete(bucket, "k").version_id, is_alone=True)
        assert_refused(scene, removal)
        scene.delete(bucket, "k", old.version_id)
        newer = scene.put(bucket, "k")
        assert_refused(scene, removal)
        scene.delete(bucket, "k", newer.version_id)
        assert_removed(scene, removal)

    def test_a_lock_ends_by_the_date_and_not_by_the_stamp(self, scene: Scene) -> None:
        bucket = scene.bucket(Versioning.ENABLED)
        until_ms = scene.now_ms + 1_000
        new = scene.new(bucket, "k")._replace(lock=Lock(COMPLIANCE, until_ms))
        version_id = scene.store.publish(new, None, scene.op()).version_id
        scene.later(60_000)
        removal = scene.removal(bucket, "k", version_id)
        with pytest.raises(ObjectLocked):
            scene.store.remove(removal._replace(date_ms=until_ms), None, scene.op())
        assert_removed(scene, removal._replace(date_ms=until_ms + 1))

    def test_a_rename_does_not_delete_a_locked_null_version(self, scene: Scene) -> None:
        bucket = scene.bucket(Versioning.SUSPENDED)
        scene.store.publish(scene.new(bucket, "k")._replace(lock=Lock(legal_hold=True)), None, scene.op())
        rename = Rename(bucket, "k", "other", scene.version_id(), scene.version_id(), OWNER, scene.now_ms)
        with pytest.raises(ObjectLocked):
            scene.store.rename([rename], scene.op())
        assert (scene.ids(bucket, "k"), scene.ids(bucket, "other")) == ([NULL_VERSION], [])
