"""Cleaning up the annotations of deleted buckets in a keyspace."""

from __future__ import annotations

from bleepstore.metadata.engines.memory import MemoryStore
from bleepstore.metadata.features.annotations import STAGED_MS
from bleepstore.metadata.kv import layout
from tests.contract.metadata.annotations import annotate
from tests.contract.metadata.scene import Scene, inline


def test_annotations_of_a_deleted_bucket_are_cleaned_up() -> None:
    store = MemoryStore()
    store.open()
    scene = Scene(store)
    bucket = scene.bucket()
    scene.put(bucket, "k", inline(b"body"))
    version = scene.current(bucket, "k")
    assert version is not None
    annotate(scene, version, "a")
    scene.delete(bucket, "k")
    scene.delete_bucket(bucket)
    scope = layout.bucket_scope(layout.bucket_of(version.sequence))
    assert store._keyspace.scan(scope, b"", b"\xff", 10)
    for now_ms in (1, 1 + STAGED_MS):
        store.drop_annotations(now_ms)
    assert not store._keyspace.scan(scope, b"", b"\xff", 10)
