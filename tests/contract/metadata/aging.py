"""Contract tests for the lifecycle index: versions in write order, scheduled rechecks, and guarded removals.

The engine interface calls a scheduled recheck a "reminder". A guarded removal checks what was written to the key since
it was evaluated.
"""

from __future__ import annotations

import pytest

from bleepstore.domain.errors import PreconditionFailed
from bleepstore.domain.types import Attributes, Restored, Version, VersionChange, Versioning
from bleepstore.metadata.features.lifecycle import Reminder
from tests.contract.metadata.base import Contract
from tests.contract.metadata.scene import Scene

KIND = "lifecycle"


def read(scene: Scene, bucket: str, after: int = 0, limit: int = 2) -> tuple[list[Version], int]:
    """Return all versions of a bucket after a sequence number, and the sequence number that the scan reached."""
    row, found = scene.store.bucket(bucket), []
    while (page := scene.store.written_after(row, after, limit)).up_to != after:
        assert len(page.versions) <= limit
        found += page.versions
        after = page.up_to
    return found, after


def reminded(scene: Scene, bucket: str) -> list[str]:
    return [each.key for each in scene.store.reminders(scene.store.bucket(bucket), 1, 100)]


class AgingContract(Contract):
    def test_versions_come_in_the_order_of_their_writing(self, scene: Scene) -> None:
        first, other = scene.bucket(Versioning.ENABLED), scene.bucket()
        for key in ("b", "a", "c", "a"):
            scene.put(first, key)
            scene.put(other, f"not {key}")
        scene.delete(first, "b")
        found, up_to = read(scene, first)
        assert [(each.key, each.is_current, each.is_delete_marker) for each in found] == [
            ("b", False, False), ("a", False, False), ("c", True, False), ("a", True, False), ("b", True, True),
        ]  # fmt: skip
        assert found == [scene.version(first, each.key, each.version_id) for each in found]
        assert read(scene, first, up_to) == ([], up_to)
        scene.put(first, "d")
        assert [each.key for each in read(scene, first, up_to)[0]] == ["d"]

    def test_buckets_are_found_by_their_documents(self, scene: Scene) -> None:
        names = sorted(scene.bucket() for _ in range(4))
        for name in names[1:]:
            scene.store.put_document(name, KIND, "text", scene.op())
        scene.store.put_document(names[2], KIND, None, scene.op())
        scene.store.put_document(names[0], "tagging", "text", scene.op())
        assert list(scene.store.configured(KIND, "", 10)) == [names[1], names[3]]
        assert list(scene.store.configured(KIND, "", 1)) == [names[1]]
        assert list(scene.store.configured(KIND, names[1], 10)) == [names[3]]

    def test_buckets_are_found_by_their_reminders(self, scene: Scene) -> None:
        names = sorted(scene.bucket() for _ in range(4))
        for name in names[1:]:
            scene.store.remind(scene.store.bucket(name), [Reminder(5, "a"), Reminder(5, "b")])
        scene.store.forget_reminders(scene.store.bucket(names[2]), [Reminder(5, "a"), Reminder(5, "b")])

        def found(after: str, limit: int) -> list[str]:
            return [name for name in scene.store.reminded(after, limit) if name in names]

        assert found("", 1_000) == [names[1], names[3]]
        assert list(scene.store.reminded(names[0], 1)) == [names[1]]
        assert found(names[1], 1_000) == [names[3]]

    def test_attributes_are_changed_alone(self, scene: Scene) -> None:
        bucket = scene.bucket()
        scene.put(bucket, "k")
        before = scene.current(bucket, "k")
        assert before is not None
        for attributes in (
            before.attributes._replace(storage_class="cold"),
            before.attributes._replace(storage_class="cold", restored=Restored(5)),
            before.attributes._replace(restored=Restored(5, True)),
            Attributes(),
        ):
            change = VersionChange(sequence=before.sequence, attributes=attributes)
            scene.store.update_version(bucket, "k", None, change, scene.op())
            assert scene.current(bucket, "k") == before._replace(attributes=attributes)

    def test_reminders_come_when_they_are_due(self, scene: Scene) -> None:
        name, other = scene.bucket(), scene.bucket()
        bucket = scene.store.bucket(name)
        wanted = [Reminder(5, "b"), Reminder(5, "a\0ü"), Reminder(3, "z"), Reminder(5, "b"), Reminder(9, "a")]
        scene.store.remind(bucket, wanted)
        assert list(scene.store.reminders(bucket, 9, 10)) == [Reminder(3, "z"), Reminder(5, "a\0ü"), Reminder(5, "b")]
        assert list(scene.store.reminders(bucket, 10, 1)) == [Reminder(3, "z")]
        assert list(scene.store.reminders(scene.store.bucket(other), 10, 10)) == []
        scene.store.forget_reminders(bucket, wanted[1:4])
        assert list(scene.store.reminders(bucket, 10, 10)) == [Reminder(9, "a")]
        scene.delete_bucket(name)
        scene.store.remind(bucket, wanted)
        scene.bucket(name=name)
        assert list(scene.store.reminders(scene.store.bucket(name), 10, 10)) == []

    def test_many_reminders(self, scene: Scene) -> None:
        name = scene.bucket()
        bucket = scene.store.bucket(name)
        many = [Reminder(number, f"k{number}") for number in range(250)]
        scene.store.remind(bucket, many)
        assert list(scene.store.reminders(bucket, 1_000, 1_000)) == many
        scene.delete_bucket(name)

    def test_changes_that_wake_rules_leave_a_reminder(self, scene: Scene) -> None:
        bucket = scene.bucket(Versioning.ENABLED)
        scene.store.put_document(bucket, KIND, "text", scene.op())
        old = {
            key: scene.put(bucket, key).version_id for key in ("tagged", "current again", "marked", "unmarked", "kept")
        }
        assert reminded(scene, bucket) == []
        scene.store.update_version(
            bucket, "tagged", old["tagged"], VersionChange(tags=(("a", "b"),), sequence=scene.current(bucket, "tagged").sequence), scene.op()
        )  # fmt: skip
        assert reminded(scene, bucket) == ["tagged"]
        scene.delete(bucket, "current again", scene.put(bucket, "current again").version_id)
        assert reminded(scene, bucket) == ["current again", "tagged"]
        marker = scene.delete(bucket, "marked")
        assert marker.is_delete_marker
        scene.delete(bucket, "marked", old["marked"])
        scene.delete(bucket, "unmarked", scene.delete(bucket, "unmarked").version_id)
        scene.put(bucket, "kept")
        scene.delete(bucket, "kept", old["kept"])  # does not change the current version
        assert reminded(scene, bucket) == ["current again", "marked", "tagged", "unmarked"]

    def test_without_rules_nothing_is_reminded_of(self, scene: Scene) -> None:
        bucket = scene.bucket(Versioning.ENABLED)
        first = scene.put(bucket, "k")
        scene.store.update_version(bucket, "k", None, VersionChange(tags=(), sequence=first.sequence), scene.op())
        scene.delete(bucket, "k", scene.put(bucket, "k").version_id)
        assert reminded(scene, bucket) == []

    @pytest.mark.parametrize("versioning", Versioning)
    def test_an_object_that_was_replaced_stays(self, scene: Scene, versioning: Versioning) -> None:
        bucket = scene.bucket(versioning)
        seen, now = scene.put(bucket, "k").sequence, scene.put(bucket, "k")
        removal = scene.removal(bucket, "k")
        for newest in (seen, now.sequence + 1):
            with pytest.raises(PreconditionFailed):
                scene.store.remove(removal._replace(newest=newest), None, scene.op())
        assert scene.current(bucket, "k").sequence == now.sequence
        scene.store.remove(removal._replace(newest=now.sequence), None, scene.op())
        assert scene.current(bucket, "k") is None or scene.current(bucket, "k").is_delete_marker
        with pytest.raises(PreconditionFailed):
            scene.store.remove(scene.removal(bucket, "absent")._replace(newest=1), None, scene.op())

    def test_a_version_that_is_current_again_stays(self, scene: Scene) -> None:
        bucket = scene.bucket(Versioning.ENABLED)
        old, newer = scene.put(bucket, "k"), scene.put(bucket, "k")
        removal = scene.removal(bucket, "k", old.version_id)._replace(newest=newer.sequence)
        scene.delete(bucket, "k", newer.version_id)
        with pytest.raises(PreconditionFailed):
            scene.store.remove(removal, None, scene.op())
        newer = scene.put(bucket, "k")
        scene.put(bucket, "k")  # additional newer versions do not matter
        scene.store.remove(removal._replace(newest=newer.sequence), None, scene.op())
        assert old.version_id not in scene.ids(bucket, "k")
