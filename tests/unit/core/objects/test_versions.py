"""Changing a version while another object concurrently takes over its name."""

from __future__ import annotations

import pytest

from bleepstore.core.objects import versions
from bleepstore.domain import acl
from bleepstore.domain.errors import AccessDenied
from bleepstore.domain.types import Version, Versioning
from tests.unit.core.world import BUCKET, World


def current(world: World) -> Version:
    found = world.metadata.look_up(BUCKET, "k").version
    assert found is not None
    return found


def write(world: World) -> Version:
    world.put_inline("k", b"bytes")
    return current(world)


def test_an_acl_for_an_overwritten_object_is_not_applied_to_its_successor() -> None:
    world = World()
    meant = write(world)
    write(world)
    opened = acl.canned("public-read", meant.owner_id, meant.owner_id)
    assert opened is not None
    versions.put_acl(world.store, world.metadata.bucket(BUCKET), meant, opened)
    assert current(world).acl is None


def test_tags_for_an_overwritten_object_are_not_applied_to_its_successor() -> None:
    world = World()
    meant = write(world)
    write(world)
    versions.put_tags(world.store, meant, (("a", "b"),))
    assert current(world).tags == ()


def test_tags_are_applied_to_the_intended_version_after_it_becomes_noncurrent() -> None:
    world = World()
    world.metadata.set_versioning(BUCKET, Versioning.ENABLED, world.op())
    meant = write(world)
    latest = write(world)
    versions.put_tags(world.store, meant, (("a", "b"),))
    assert current(world) == latest
    changed = world.metadata.look_up(BUCKET, "k", meant.version_id).version
    assert changed is not None
    assert changed.tags == (("a", "b"),)


def test_tagging_a_deleted_version_has_no_effect() -> None:
    world = World()
    meant = write(world)
    world.delete("k")
    versions.put_tags(world.store, meant, (("a", "b"),))
    assert world.metadata.look_up(BUCKET, "k").version is None


@pytest.mark.parametrize("stranger", ["b" * 64, ""])
def test_an_acl_cannot_change_an_objects_owner(stranger: str) -> None:
    world = World()
    version = write(world)
    with pytest.raises(AccessDenied):
        versions.put_acl(world.store, world.metadata.bucket(BUCKET), version, acl.private(stranger))
