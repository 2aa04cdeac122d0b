"""A local write can leave the null version above a version that outranks it. It must still be replaceable."""

from __future__ import annotations

from bleepstore.domain.names import new_version_id
from bleepstore.domain.types import NULL_VERSION, Versioning
from tests.contract.metadata.replicas import add, assert_order, replace_null, replica
from tests.contract.metadata.scene import Scene, inline


def test_a_null_version_is_replaced_above_a_version_of_the_same_millisecond(metadata):
    scene = Scene(metadata)
    bucket = scene.bucket(Versioning.SUSPENDED)
    other, new = (replica(bucket, 0, version_id=each) for each in (new_version_id(), NULL_VERSION))
    add(scene, other)
    old = scene.new(bucket, "k", inline(b"old"))._replace(created_ms=other.created_ms)
    metadata.publish(old, None, scene.op())
    replace_null(scene, old, new)
    assert_order(scene, [other, new])
