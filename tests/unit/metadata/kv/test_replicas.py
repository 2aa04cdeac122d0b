"""A late replica takes several commits in a key-value store. Here another process acts between any two calls."""

from __future__ import annotations

from contextlib import suppress
from functools import partial

import pytest

from bleepstore.domain.types import Lookup, NewVersion, VersionChange, Versioning
from bleepstore.metadata.kv.keyspace import Batch, Conflict
from tests.contract.metadata.annotations import annotate, names
from tests.contract.metadata.replicas import add, assert_order, replica
from tests.unit.metadata.kv.interleaving import Action, Case, cuts

TAGS = (("a", "b"),)


def prepared(case: Case) -> tuple[str, NewVersion, NewVersion, NewVersion, NewVersion]:
    """Return a bucket, and four replicas of one key, newest first. All but the third are stored."""
    bucket = case.scene.bucket(Versioning.ENABLED)
    head, newer, late, oldest = (replica(bucket, age_ms) for age_ms in (10, 20, 30, 40))
    add(case.scene, oldest, newer, head)
    return bucket, head, newer, late, oldest


@pytest.mark.full
@pytest.mark.parametrize("is_interrupted", [True, False], ids=["replica first", "other first"])
@pytest.mark.parametrize("other", ["same", "newest", "just newer", "just older", "delete head", "delete next", "tag"])
def test_a_late_replica_and_another_change_both_take_effect(other: str, is_interrupted: bool) -> None:
    def run(case: Case) -> None:
        scene = case.scene
        bucket, head, newer, late, oldest = prepared(case)
        expected = [head, newer, late, oldest]
        act: Action
        if other == "tag":
            act = partial(case.other.update_version, bucket, "k", newer.version_id, VersionChange(TAGS), "op")
        elif other.startswith("delete"):
            gone = expected.pop(other == "delete next")
            act = partial(case.other.remove, scene.removal(bucket, "k", gone.version_id), None, "op")
        else:
            new = replica(bucket, {"same": 30, "newest": 5, "just newer": 29, "just older": 31}[other])
            expected = sorted({*expected, new}, key=lambda each: -each.created_ms)
            act = partial(case.other.publish, new, None, "op")
        place = partial(scene.store.publish, late, None, scene.op())
        answers = case.run(*((place, act) if is_interrupted else (act, place)))
        assert not any(isinstance(each, Exception) for each in answers)
        if case.was_cut:
            assert_order(scene, expected)
            assert other != "tag" or scene.versions(bucket, "k")[1].tags == TAGS

    cuts(run)


def test_deleting_the_newest_version_promotes_a_replica_that_has_just_been_added_below_it() -> None:
    """The deletion has chosen the next older version when the replica's last commit happens."""

    def run(case: Case) -> None:
        scene, bucket = case.scene, case.scene.bucket(Versioning.ENABLED)
        head, late, oldest = (replica(bucket, age_ms) for age_ms in (10, 20, 30))
        add(scene, oldest, head)
        commit, held = case.keyspace.commit, []

        def hold_the_insertion(scope: bytes, batch: Batch) -> None:
            if any(late.version_id.encode() in key for key in batch.writes):
                held.append(partial(commit, scope, batch))
            else:
                commit(scope, batch)

        with pytest.MonkeyPatch.context() as patch:
            patch.setattr(case.keyspace, "commit", hold_the_insertion)
            case.other.publish(late, None, "op")

        def insert() -> None:
            with suppress(Conflict):
                held[0]()

        case.run(partial(scene.delete, bucket, "k", head.version_id), insert)
        add(scene, late)
        assert_order(scene, [late, oldest])

    cuts(run)


def test_a_version_that_is_being_renumbered_is_always_found() -> None:
    def run(case: Case) -> None:
        bucket, _, newer, late, _ = prepared(case)
        look_up = partial(case.scene.store.look_up, bucket, "k", newer.version_id, inline=True)
        found, _ = case.run(look_up, partial(case.other.publish, late, None, "op"))
        assert isinstance(found, Lookup)
        assert getattr(found.version, "content", None) == newer.content

    cuts(run)


@pytest.mark.full
def test_a_process_that_dies_while_it_renumbers_leaves_order_and_annotations_intact() -> None:
    def die() -> None:
        raise KeyboardInterrupt

    def run(case: Case) -> None:
        scene = case.scene
        bucket, head, newer, late, oldest = prepared(case)
        annotate(scene, scene.versions(bucket, "k")[1], "note")
        try:
            case.run(partial(case.other.publish, late, None, "op"), die)
        except KeyboardInterrupt:
            case.was_cut = True
            assert_order(scene, [head, newer, oldest])
        add(scene, late)
        assert_order(scene, [head, newer, late, oldest])
        assert [names(scene, each) for each in scene.versions(bucket, "k")] == [[], ["note"], [], []]

    cuts(run)
