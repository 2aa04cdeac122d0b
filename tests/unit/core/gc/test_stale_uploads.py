"""The sweep aborts old uploads, but not before the day that a lifecycle rule names."""

from __future__ import annotations

import pytest

from bleepstore.core import iterate
from bleepstore.core.gc.stale_uploads import UPLOADS_MAX
from bleepstore.domain.config.lifecycle import DOCUMENT, Filter, Rule
from bleepstore.metadata.base import MetadataStore
from tests.unit.core.gc.sweeping import sweep
from tests.unit.core.lifecycle.rules import DAY_S, rules
from tests.unit.core.world import BUCKET, World


@pytest.fixture
def world(metadata: MetadataStore) -> World:
    return World(metadata)


def left_after(world: World, days: int) -> list[str]:
    world.later(days * DAY_S)
    sweep(world.store)
    return [each.key for each in iterate.uploads_of(world.metadata, BUCKET)]


def test_a_rule_with_more_days_keeps_the_uploads_that_it_selects(world: World) -> None:
    rules(
        world,
        Rule("long", True, Filter("long/"), abort_days=30),
        Rule("disabled", False, Filter("disabled/"), abort_days=30),
        Rule("objects", True, Filter(""), expiration_days=30),
    )
    slow = world.upload("long/slow", [b"part"])
    for key in ("long/forgotten", "disabled/k", "other"):
        world.upload(key, [b"part"])
    assert left_after(world, 8) == ["long/forgotten", "long/slow"]
    assert left_after(world, 21) == ["long/forgotten", "long/slow"]
    world.complete("long/slow", slow)
    assert left_after(world, 3) == []
    assert world.read("long/slow") == b"part"


def test_kept_uploads_do_not_hold_up_the_others(world: World) -> None:
    rules(world, Rule("long", True, Filter("long/"), abort_days=30))
    kept = [f"long/{number:03}" for number in range(UPLOADS_MAX + 1)]
    for key in kept:
        world.upload(key, [])
    world.later(1)
    world.upload("other", [])
    world.later(2 * DAY_S)
    world.upload("young", [])
    assert left_after(world, 6) == [*kept, "young"]


def test_uploads_stay_while_the_rules_cannot_be_read(world: World) -> None:
    world.upload("k", [])
    world.metadata.put_document(BUCKET, DOCUMENT, "damaged", world.op())
    assert left_after(world, 8) == ["k"]
    world.metadata.put_document(BUCKET, DOCUMENT, None, world.op())
    assert left_after(world, 0) == []
