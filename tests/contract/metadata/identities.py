"""Contract tests for identity records: atomic changes, ordered listing, and change detection by every process."""

from __future__ import annotations

import pytest

from bleepstore.metadata.base import MetadataStore
from bleepstore.metadata.features.identities import IDENTITY_EDITS_MAX, IdentityEdit
from tests.contract.metadata.base import Contract
from tests.contract.metadata.scene import Scene, race, task

# Sorted by UTF-8 bytes, which differs from both UTF-16 order and dictionary order.
NAMES = ("/staff", "A", "Zoe", "ann", "ann-2", "ann.b", "ann/b", "ann:b", "zoe", "é", "\uffff", "\U00010000")


def add(kind: str, name: str, text: str = "{}") -> IdentityEdit:
    return IdentityEdit(kind, name, None, text)


class IdentityContract(Contract):
    def test_identities_change_together_or_not_at_all(self, scene: Scene) -> None:
        store = scene.store
        assert store.change_identities([add("user", "ann", "a"), add("key", "K1", "k")])
        assert not store.change_identities(
            [IdentityEdit("user", "ann", "a", "b"), add("user", "bob"), IdentityEdit("key", "K1", "other", None)]
        )
        assert not store.change_identities([IdentityEdit("key", "K1", "k", None), add("user", "ann")])
        assert (store.identity("user", "ann"), store.identity("user", "bob")) == ("a", None)
        assert store.change_identities([IdentityEdit("user", "ann", "a", "b"), IdentityEdit("key", "K1", "k", None)])
        assert (store.identity("user", "ann"), store.identity("key", "K1")) == ("b", None)

    def test_an_identity_that_is_only_read_must_be_as_it_was(self, scene: Scene) -> None:
        store = scene.store
        assert store.change_identities([add("policy", "p", "1")])
        assert not store.change_identities([IdentityEdit("policy", "p", None, None), add("user", "ann")])
        assert store.change_identities([IdentityEdit("policy", "p", "1", "1"), add("user", "ann")])
        assert store.change_identities([IdentityEdit("group", "absent", None, None), add("user", "bob")])
        assert store.identity("group", "absent") is None

    def test_as_many_identities_as_promised_change_in_one_commit(self, scene: Scene) -> None:
        names = [f"user-{number:03}" for number in range(IDENTITY_EDITS_MAX)]
        text = '{"inline":"' + "é" * 10_240 + '"}'
        assert scene.store.change_identities([add("user", name, text) for name in names])
        assert scene.store.identities("user", "", 1_000) == [(name, text) for name in names]

    def test_one_of_many_changes_of_an_identity_wins(self, scene: Scene) -> None:
        assert scene.store.change_identities([add("user", "ann", "0")])
        edits = [[IdentityEdit("user", "ann", "0", str(number)), add("key", f"K{number}")] for number in range(1, 9)]
        outcomes = race([task(scene.store.change_identities, each) for each in edits])
        assert sorted(outcomes) == [False] * 7 + [True]
        winner = outcomes.index(True) + 1
        assert scene.store.identity("user", "ann") == str(winner)
        assert [name for name, _ in scene.store.identities("key", "", 100)] == [f"K{winner}"]

    @pytest.mark.parametrize("size", [1, 2, 4, 100])
    def test_identities_are_listed_by_the_bytes_of_their_names(self, scene: Scene, size: int) -> None:
        store = scene.store
        assert store.change_identities([add("user", name, f"text of {name}") for name in reversed(NAMES)])
        assert store.change_identities([add("use", "a"), add("users", "a"), add("role", "a")])  # neighbouring kinds
        found: list[tuple[str, str]] = []
        while page := store.identities("user", found[-1][0] if found else "", size):
            assert len(page) <= size
            found += page
        assert found == [(name, f"text of {name}") for name in NAMES]
        # The listing starts after a name that does not exist.
        assert [name for name, _ in store.identities("user", "ann!", 2)] == ["ann-2", "ann.b"]

    def test_a_change_of_identities_is_told(self, scene: Scene) -> None:
        told = [scene.store.identities_generation()]
        for edit in (
            add("user", "ann"),
            IdentityEdit("user", "ann", "{}", "x"),
            IdentityEdit("user", "ann", "x", None),
        ):
            assert scene.store.change_identities([edit])
            told.append(scene.store.identities_generation())
        assert all(number & 1 for number in told) or len(set(told)) == len(told)

    def test_uncached_records_change_like_the_others(self, scene: Scene) -> None:
        store = scene.store
        assert store.change_identities([add("job", "j")])
        assert not store.change_identities([add("ended job", "j"), add("job", "j")])
        assert (store.identity("job", "j"), store.identity("ended job", "j")) == ("{}", None)
        before = store.identities_generation()
        assert store.change_identities([add("job", "k"), add("user", "ann")])
        assert store.identities_generation() != before or before & 1

    def test_other_changes_leave_identities_in_memory(self, scene: Scene) -> None:
        before = scene.store.identities_generation()
        scene.put(scene.bucket(), "k")
        after = scene.store.identities_generation()
        assert after == before or (after | before) & 1


class SharedIdentityContract(Contract):
    """Tests for engines that several processes can share. Requires the `reopen` fixture, like `DurableContract`."""

    def test_every_process_is_told_of_a_change(self, scene: Scene, reopen: object) -> None:
        if not scene.store.shared:
            pytest.skip("only one process can use this engine: shared = False")
        assert callable(reopen)
        other: MetadataStore = reopen()
        before = other.identities_generation()
        assert scene.store.change_identities([add("user", "ann", "a")])
        assert other.identities_generation() != before or before & 1
        assert other.identity("user", "ann") == "a"
