"""A key changes between the evaluation of a lifecycle rule and the commit of its action.

Each test would wrongly delete data if the runner passed no `Premise`.
"""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import replace
from typing import Any

import pytest

from bleepstore.config.values.backends import Backend
from bleepstore.core.lifecycle import rules as lifecycle, transitions
from bleepstore.core.objects.versions import put_tags
from bleepstore.core.placement import Placement
from bleepstore.domain.config.lifecycle import Filter, Rule
from bleepstore.domain.types import Versioning
from bleepstore.storage.memory.backend import MemoryStorage
from bleepstore.storage.multi import MultiBackend
from tests.unit.core.lifecycle.rules import DAY_S, expire, keys, remove, rows, rules, run, world
from tests.unit.core.world import BUCKET, World

__all__ = ["world"]  # a fixture


TEMPORARY = (("temporary", "yes"),)


def before_first(patch: pytest.MonkeyPatch, owner: object, name: str, change: Callable[[], object]) -> None:
    """Make a change just before the first call of a method."""
    really, pending = getattr(owner, name), [change]

    def call(*arguments: Any) -> Any:
        while pending:
            pending.pop()()
        return really(*arguments)

    patch.setattr(owner, name, call)


def run_with(world: World, patch: pytest.MonkeyPatch, change: Callable[[], object]) -> None:
    """Advance three days and apply the rules, making a change just before their first deletion."""
    world.later(3 * DAY_S)
    before_first(patch, world.metadata, "remove_all", change)
    run(world)


def test_a_delete_marker_rule_keeps_an_object_that_replaces_the_marker(
    world: World, monkeypatch: pytest.MonkeyPatch
) -> None:
    world.metadata.set_versioning(BUCKET, Versioning.SUSPENDED, world.op())
    rules(world, Rule("tidy", True, deletes_lone_markers=True))
    world.delete("k")
    run_with(world, monkeypatch, lambda: world.put_inline("k", b"new"))
    assert keys(world) == ["k"]


def test_an_object_whose_tag_is_removed_concurrently_is_kept(world: World, monkeypatch: pytest.MonkeyPatch) -> None:
    rules(world, Rule("tagged", True, Filter(tags=TEMPORARY), expiration_days=1))
    for key in ("kept", "gone"):
        world.put_inline(key, b"x")
        put_tags(world.store, world.version(key), TEMPORARY)
    run_with(world, monkeypatch, lambda: put_tags(world.store, world.version("kept"), ()))
    assert keys(world) == ["kept"]


def test_the_configured_number_of_noncurrent_versions_survives_a_concurrent_delete(
    world: World, monkeypatch: pytest.MonkeyPatch
) -> None:
    world.metadata.set_versioning(BUCKET, Versioning.ENABLED, world.op())
    rules(world, Rule("two", True, noncurrent_days=1, newer_noncurrent=2))
    for _ in range(4):
        world.put_inline("k", b"x")
    run_with(world, monkeypatch, lambda: remove(world, "k", rows(world)[1].version_id))
    assert len(rows(world)) == 3


def test_deleting_the_rules_cancels_a_pending_expiry(world: World, monkeypatch: pytest.MonkeyPatch) -> None:
    rules(world, expire(1))
    world.put_inline("k", b"x")
    run_with(world, monkeypatch, lambda: lifecycle.delete_configuration(world.store, world.metadata.bucket(BUCKET)))
    assert keys(world) == ["k"]


def test_a_rejected_expiry_that_is_still_due_is_retried_in_the_next_run(
    world: World, monkeypatch: pytest.MonkeyPatch
) -> None:
    """Fails if a key is not evaluated again after its deletion was rejected."""
    rules(world, expire(1))
    world.put_inline("k", b"x")
    run_with(world, monkeypatch, lambda: world.metadata.put_document(BUCKET, "tagging", "[]", world.op()))
    assert keys(world) == ["k"]
    world.later(60)
    run(world)
    assert keys(world) == []


@pytest.mark.parametrize("body", [b"in a blob", None])
def test_an_object_that_changed_since_evaluation_is_not_transitioned(body: bytes | None) -> None:
    """Fails if a transition does not check that the object is unchanged since the rule was evaluated."""
    cold = MemoryStorage()
    places = MultiBackend(MemoryStorage(), {"cold": cold})
    world = World(storage=places)
    store = replace(world.store, placement=Placement(places, [Backend("cold", "memory", storage_class="GLACIER")]))
    world.put_inline("k", b"inline") if body is None else world.put("k", body)
    put_tags(store, world.version("k"), TEMPORARY)
    judged, blobs = world.version("k"), world.blobs()
    put_tags(store, judged, ())
    with pytest.raises(transitions.VersionChanged):
        transitions.move(store, judged, "GLACIER")
    assert (world.version("k"), world.blobs()) == (judged._replace(tags=()), blobs)
    transitions.move(store, world.version("k"), "GLACIER")
    assert world.version("k").storage_class == "GLACIER"
