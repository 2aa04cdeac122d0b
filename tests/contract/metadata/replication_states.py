"""Contract tests for the replication state that is stored with a version."""

from __future__ import annotations

import pytest

from bleepstore.domain.errors import ConditionalRequestConflict, MethodNotAllowed
from bleepstore.domain.types import Attributes, ReplicationChange, Restored, VersionChange, Versioning
from tests.contract.metadata.appending import appending, begin
from tests.contract.metadata.base import Contract
from tests.contract.metadata.renaming import rename
from tests.contract.metadata.scene import Scene

TYPED = Attributes((("Content-Type", 'text/plain; name="ä"'),), (("colour", "blue"),))
PENDING = TYPED._replace(replication='PENDING a:"P"')


def pending(scene: Scene, attributes: Attributes = PENDING) -> tuple[str, str]:
    """Return a new bucket, and the id of a version of its key "k" that has these attributes."""
    bucket = scene.bucket(Versioning.ENABLED)
    new = scene.new(bucket, "k")._replace(attributes=attributes)
    return bucket, scene.store.publish(new, None, scene.op()).version_id


def attributes_of(scene: Scene, bucket: str, key: str) -> list[Attributes]:
    return [version.attributes for version in scene.versions(bucket, key)]


class ReplicationStateContract(Contract):
    @pytest.mark.parametrize("attributes", [Attributes(), TYPED], ids=["bare", "typed"])
    def test_a_replication_state_changes_only_from_the_state_seen(self, scene: Scene, attributes: Attributes) -> None:
        bucket, version_id = pending(scene, attributes)
        for seen, new in [("", "PENDING"), ("PENDING", "FAILED a"), (None, "COMPLETED"), ("COMPLETED", "")]:
            stale = VersionChange(replication=ReplicationChange("other", new))
            with pytest.raises(ConditionalRequestConflict):
                scene.store.update_version(bucket, "k", version_id, stale, scene.op())
            change = VersionChange(replication=ReplicationChange(seen, new))
            changed = scene.store.update_version(bucket, "k", version_id, change, scene.op())
            assert changed == scene.current(bucket, "k")
            assert changed.attributes == attributes._replace(replication=new)

    def test_a_replication_state_and_a_restore_do_not_overwrite_each_other(self, scene: Scene) -> None:
        bucket, version_id = pending(scene)
        restored = PENDING._replace(restored=Restored(5))
        for change in (
            VersionChange(replication=ReplicationChange(None, "FAILED")),
            VersionChange(attributes=restored, tags=(("a", "b"),)),  # made from the outdated state
            VersionChange(replication=ReplicationChange("FAILED", "COMPLETED")),
        ):
            changed = scene.store.update_version(bucket, "k", version_id, change, scene.op())
        assert (changed.attributes, changed.tags) == (restored._replace(replication="COMPLETED"), (("a", "b"),))

    def test_a_delete_marker_has_a_replication_state_and_nothing_else_to_change(self, scene: Scene) -> None:
        bucket = scene.bucket(Versioning.ENABLED)
        removed = scene.store.remove(scene.removal(bucket, "k")._replace(replication="PENDING"), None, scene.op())
        done = ReplicationChange("PENDING", "COMPLETED")
        with pytest.raises(MethodNotAllowed):
            scene.store.update_version(bucket, "k", removed.version_id, VersionChange((), replication=done), scene.op())
        scene.store.update_version(bucket, "k", removed.version_id, VersionChange(replication=done), scene.op())
        assert attributes_of(scene, bucket, "k") == [Attributes(replication="COMPLETED")]

    def test_a_change_of_the_replication_state_alone_is_not_in_the_change_log(self, scene: Scene) -> None:
        bucket, version_id = pending(scene)
        position = scene.store.register_consumer("reader")
        state = ReplicationChange(None, "COMPLETED")
        scene.store.update_version(bucket, "k", version_id, VersionChange(replication=state), scene.op())
        op_id = scene.op()
        scene.store.update_version(bucket, "k", version_id, VersionChange(tags=(), replication=state), op_id)
        assert [change.op_id for change in scene.store.changes(position, 10)] == [op_id]

    @pytest.mark.parametrize("state", ["", "PENDING b"])
    def test_appends_and_renames_do_not_inherit_the_replication_state(self, scene: Scene, state: str) -> None:
        expected = TYPED._replace(replication=state)
        bucket, _ = pending(scene)
        append = appending(scene, bucket, "k", begin(scene, bucket, "k"), 2, replication=state)
        scene.store.append(append, scene.op())
        assert attributes_of(scene, bucket, "k") == [expected, PENDING]
        bucket, _ = pending(scene)
        rename(scene, bucket, "k", "new", replication=state, marker_replication="PENDING c")
        assert attributes_of(scene, bucket, "new") == [expected]
        assert attributes_of(scene, bucket, "k") == [Attributes(replication="PENDING c"), PENDING]
