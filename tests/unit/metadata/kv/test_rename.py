"""A key-value engine copies a renamed object's annotations in several commits. None of them may be lost."""

from __future__ import annotations

from contextlib import suppress
from itertools import count

import pytest

from bleepstore.domain.annotations import COUNT_MAX
from bleepstore.domain.types import Version, Versioning
from bleepstore.metadata.engines.memory import MemoryKeyspace, MemoryStore
from bleepstore.metadata.features.annotations import STAGED_MS
from bleepstore.metadata.kv.store import KeyValueStore
from tests.contract.metadata.annotations import annotate, names
from tests.contract.metadata.renaming import keys, rename
from tests.contract.metadata.scene import Scene
from tests.support.faulty import Countdown, Crash, faulty


def annotated(scene: Scene, bucket: str, given: list[str]) -> Version:
    scene.put(bucket, "old")
    version = scene.current(bucket, "old")
    assert version is not None
    for name in given:
        annotate(scene, version, name)
    return version


def names_after_the_sweep(scene: Scene, bucket: str) -> list[str]:
    for _ in range(2):
        scene.store.drop_annotations(scene.now_ms)
        scene.later(STAGED_MS)
    (key,) = keys(scene, bucket)
    version = scene.current(bucket, key)
    assert version is not None
    return names(scene, version)


@pytest.mark.parametrize("versioning", Versioning)
def test_annotations_survive_a_crash_at_any_commit(versioning: Versioning) -> None:
    for fail_at in count(1):
        keyspace, countdown = MemoryKeyspace(), Countdown(fail_at)
        scene = Scene(KeyValueStore(keyspace, inline_max_bytes=100))
        bucket = scene.bucket(versioning)
        annotated(scene, bucket, ["a", "b"])
        crashing = KeyValueStore(faulty(keyspace, countdown, ["commit"]), inline_max_bytes=100)
        with suppress(Crash):
            rename(Scene(crashing), bucket, "old", "new")
        assert names_after_the_sweep(scene, bucket) == ["a", "b"]
        if not countdown.has_failed:
            break
    assert keys(scene, bucket) == ["new"]


def test_an_annotation_that_is_added_during_the_rename_moves_too(monkeypatch: pytest.MonkeyPatch) -> None:
    scene = Scene(MemoryStore())
    bucket = scene.bucket()
    version = annotated(scene, bucket, ["a"])

    def racing(source: Version, name: str) -> object:
        monkeypatch.undo()
        annotate(scene, version, "late")
        return scene.store.annotation(source, name)

    monkeypatch.setattr(scene.store, "annotation", racing)
    rename(scene, bucket, "old", "new")
    assert names_after_the_sweep(scene, bucket) == ["a", "late"]


def test_more_annotations_move_than_fit_into_a_commit() -> None:
    scene = Scene(MemoryStore())
    bucket, given = scene.bucket(), [f"{number:04}" for number in range(COUNT_MAX)]
    annotated(scene, bucket, given)
    rename(scene, bucket, "old", "new")
    assert names_after_the_sweep(scene, bucket) == given
