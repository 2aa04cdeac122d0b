"""Contract tests for annotations, which belong to one version and are deleted with it."""

from __future__ import annotations

import pytest

from bleepstore.domain.annotations import COUNT_MAX, Annotation, AnnotationLimitExceeded
from bleepstore.domain.encryption import Seal
from bleepstore.domain.errors import ConditionalRequestConflict, NoSuchVersion, ObjectLocked, PreconditionFailed
from bleepstore.domain.object_lock import COMPLIANCE, GOVERNANCE, Lock
from bleepstore.domain.types import Checksum, Condition, Version, Versioning
from tests.contract.metadata.base import Contract
from tests.contract.metadata.scene import Scene, race, task

HOUR_MS = 3_600_000


def annotation(name: str, payload: bytes, at_ms: int = 5) -> Annotation:
    return Annotation(name, at_ms, len(payload), "e" * 32, Checksum("CRC32", "AAAAAA=="))


def annotate(scene: Scene, version: Version, name: str, payload: bytes = b"text") -> Annotation:
    new = annotation(name, payload)
    scene.store.put_annotation(version, new, payload, scene.op())
    return new


def names(scene: Scene, version: Version, prefix: str = "", after: str = "", limit: int = 1_000) -> list[str]:
    return [each.name for each in scene.store.annotations(version, prefix, after, limit)]


def put(scene: Scene, bucket: str, key: str, lock: Lock | None = None) -> Version:
    published = scene.store.publish(scene.new(bucket, key)._replace(lock=lock), None, scene.op())
    version = scene.version(bucket, key, published.version_id)
    assert version is not None
    return version


def sweep(scene: Scene) -> None:
    """Drop the annotations of deleted versions, even if the engine delays doing so."""
    for now_ms in (1, 2 * HOUR_MS, 4 * HOUR_MS):
        while scene.store.drop_annotations(now_ms):
            pass


class AnnotationContract(Contract):
    def test_an_annotation_comes_back_as_it_was_given(self, scene: Scene) -> None:
        version = put(scene, scene.bucket(), "k")
        payload = bytes(range(256)) * 4_096 + b"sealed"
        new = annotation("é.1", payload)._replace(seal=Seal("salt", "crc"))
        scene.store.put_annotation(version, new, payload, scene.op())
        assert scene.store.annotation(version, "é.1") == (new, payload)
        assert scene.store.annotation(version, "other") is None
        assert list(scene.store.annotations(version, "", "", 10)) == [new]

    def test_one_name_has_one_annotation(self, scene: Scene) -> None:
        version = put(scene, scene.bucket(), "k")
        annotate(scene, version, "a", b"long" * 100_000)
        new = annotate(scene, version, "a", b"2")
        assert scene.store.annotation(version, "a") == (new, b"2")
        assert names(scene, version) == ["a"]

    def test_no_annotated_version_is_ruled_out(self, scene: Scene) -> None:
        bucket = scene.bucket()
        plain, *annotated = (put(scene, bucket, key) for key in "abcde")
        for each in annotated:
            annotate(scene, each, "a")
        for given in ([], annotated[:1], annotated[::-3], [plain, annotated[-1]], [plain, *annotated]):
            assert set(given) - {plain} <= set(scene.store.possibly_annotated(given)) <= set(given)

    def test_a_version_keeps_its_row(self, scene: Scene) -> None:
        bucket = scene.bucket()
        version = put(scene, bucket, "k")
        annotate(scene, version, "a")
        assert scene.current(bucket, "k") == version

    def test_names_are_listed_in_the_order_of_their_bytes(self, scene: Scene) -> None:
        bucket = scene.bucket()
        version, other = put(scene, bucket, "k"), put(scene, bucket, "other")
        for name in ("b", "a.2", "é", "a.1", "a", "𝔞", "ｚ", "A"):
            annotate(scene, version, name)
        annotate(scene, other, "c")
        listed = ["A", "a", "a.1", "a.2", "b", "é", "ｚ", "𝔞"]
        assert names(scene, version) == listed
        assert names(scene, version, limit=2) == listed[:2]
        assert names(scene, version, after="a.1") == listed[3:]
        assert names(scene, version, "a") == ["a", "a.1", "a.2"]
        assert names(scene, version, "a.", "a.1") == ["a.2"]
        assert names(scene, version, "a", "b") == names(scene, version, "x") == []

    def test_a_deleted_annotation_is_gone(self, scene: Scene) -> None:
        version = put(scene, scene.bucket(), "k")
        annotate(scene, version, "a")
        annotate(scene, version, "b")
        for _ in range(2):
            scene.store.delete_annotation(version, "a", 1, scene.op())
        assert scene.store.annotation(version, "a") is None
        assert names(scene, version) == ["b"]

    def test_a_version_has_a_limit(self, scene: Scene) -> None:
        version = put(scene, scene.bucket(), "k")
        for number in range(COUNT_MAX):
            annotate(scene, version, f"n{number}")
        with pytest.raises(AnnotationLimitExceeded):
            annotate(scene, version, "more")
        annotate(scene, version, "n7", b"replaced")
        scene.store.delete_annotation(version, "n7", 1, scene.op())
        annotate(scene, version, "more")
        assert len(names(scene, version, limit=COUNT_MAX + 1)) == COUNT_MAX

    def test_a_new_object_has_none(self, scene: Scene) -> None:
        bucket = scene.bucket()
        old = put(scene, bucket, "k")
        annotate(scene, old, "a")
        new = put(scene, bucket, "k")
        assert names(scene, new) == []
        with pytest.raises(NoSuchVersion):
            annotate(scene, old, "b")
        sweep(scene)
        assert names(scene, old) == []
        assert scene.store.annotation(old, "a") is None
        assert not scene.store.drop_annotations(9 * HOUR_MS)

    def test_each_version_has_its_own(self, scene: Scene) -> None:
        bucket = scene.bucket(Versioning.ENABLED)
        first, second = put(scene, bucket, "k"), put(scene, bucket, "k")
        annotate(scene, first, "a")
        annotate(scene, second, "b")
        scene.delete(bucket, "k")  # a delete marker removes no annotations
        sweep(scene)
        assert (names(scene, first), names(scene, second)) == (["a"], ["b"])
        scene.store.remove(scene.removal(bucket, "k", first.version_id), None, scene.op())
        sweep(scene)
        assert (names(scene, first), names(scene, second)) == ([], ["b"])

    def test_many_annotations_go_in_slices(self, scene: Scene) -> None:
        bucket = scene.bucket()
        versions = [put(scene, bucket, f"k{number}") for number in range(3)]
        for version in versions:
            for number in range(120):
                annotate(scene, version, f"n{number}", b"x" * 100_000)
        for version in versions[:2]:
            scene.delete(bucket, version.key)
        sweep(scene)
        assert [len(names(scene, version)) for version in versions] == [0, 0, 120]

    @pytest.mark.parametrize(
        ("lock", "protects", "yields"),
        [
            (Lock(legal_hold=False), False, False),
            (Lock(legal_hold=True), True, False),
            (Lock(GOVERNANCE, 10), False, False),  # expired long ago
            (Lock(GOVERNANCE, 1 << 50), True, True),
            (Lock(COMPLIANCE, 1 << 50), True, False),
        ],
    )
    def test_a_lock_protects_annotations(self, scene: Scene, lock: Lock, protects: bool, yields: bool) -> None:
        version = put(scene, scene.bucket(Versioning.ENABLED), "k", lock)
        annotate(scene, version, "a")
        if protects:
            with pytest.raises(ObjectLocked):
                scene.store.delete_annotation(version, "a", 100, scene.op())
            scene.store.delete_annotation(version, "none", 100, scene.op())
        if protects and not yields:
            with pytest.raises(ObjectLocked):
                scene.store.delete_annotation(version, "a", 100, scene.op(), bypasses_governance=True)
            assert names(scene, version) == ["a"]
        else:
            scene.store.delete_annotation(version, "a", 100, scene.op(), bypasses_governance=yields)
            assert names(scene, version) == []

    # -- copies --------------------------------------------------------------------------------------------------

    def test_a_copy_has_the_annotations_of_its_source(self, scene: Scene) -> None:
        bucket, elsewhere = scene.bucket(), scene.bucket(Versioning.ENABLED)
        source = put(scene, bucket, "k")
        new = [annotate(scene, source, name, name.encode() * 9) for name in ("a", "b")]
        published = scene.store.publish_annotated(scene.new(elsewhere, "copy"), None, scene.op(), source)
        copy = scene.version(elsewhere, "copy", published.version_id)
        assert copy is not None
        assert copy.sequence == published.sequence
        annotate(scene, source, "a", b"changed")
        scene.delete(bucket, "k")
        sweep(scene)
        assert scene.store.annotation(copy, "a") == (new[0], b"a" * 9)
        assert scene.store.annotation(copy, "b") == (new[1], b"b" * 9)

    def test_an_object_copied_onto_itself_keeps_its_annotations(self, scene: Scene) -> None:
        bucket = scene.bucket()
        source = put(scene, bucket, "k")
        new = annotate(scene, source, "a")
        scene.store.publish_annotated(scene.new(bucket, "k"), None, scene.op(), source)
        sweep(scene)
        copy = scene.current(bucket, "k")
        assert copy is not None
        assert copy.sequence != source.sequence
        assert scene.store.annotation(copy, "a") == (new, b"text")

    def test_a_refused_copy_changes_nothing(self, scene: Scene) -> None:
        bucket = scene.bucket()
        source, there = put(scene, bucket, "k"), put(scene, bucket, "there")
        annotate(scene, source, "a")
        annotate(scene, there, "b")
        condition = Condition(if_none_match_any=True)
        with pytest.raises(PreconditionFailed):
            scene.store.publish_annotated(scene.new(bucket, "there"), condition, scene.op(), source)
        scene.delete(bucket, "k")
        with pytest.raises(ConditionalRequestConflict):
            scene.store.publish_annotated(scene.new(bucket, "there"), None, scene.op(), source)
        sweep(scene)
        assert scene.current(bucket, "there") == there
        assert names(scene, there) == ["b"]

    def test_writers_of_one_name_and_the_end_of_the_version_race(self, scene: Scene) -> None:
        bucket = scene.bucket()
        version = put(scene, bucket, "k")

        def write(number: int) -> None:
            try:
                annotate(scene, version, "a", f"{number}".encode() * 50_000)
            except NoSuchVersion:
                pass

        race([*(task(write, number) for number in range(6)), task(scene.delete, bucket, "k")])
        sweep(scene)
        assert names(scene, version) == []


__all__ = ["AnnotationContract"]
