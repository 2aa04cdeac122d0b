"""Checks that the identity contract detects injected faults, and tests an engine that stores no identities."""

from __future__ import annotations

from collections.abc import Sequence

import pytest

from bleepstore.metadata.engines.memory import MemoryStore
from bleepstore.metadata.features.identities import IdentityEdit
from bleepstore.metadata.kv.identities import KeyedIdentities
from tests.contract.metadata.identities import IdentityContract
from tests.contract.runner import Finder, Patch, Seed, first_failure


def changes_whatever_is_there(patch: Patch) -> None:
    change = KeyedIdentities.change_identities

    def blind(self: KeyedIdentities, edits: Sequence[IdentityEdit]) -> bool:
        return change(self, [each._replace(expected=self.identity(each.kind, each.name)) for each in edits])

    patch.setattr(KeyedIdentities, "change_identities", blind)


def changes_one_after_the_other(patch: Patch) -> None:
    change = KeyedIdentities.change_identities

    def one_by_one(self: KeyedIdentities, edits: Sequence[IdentityEdit]) -> bool:
        return False not in [change(self, [each]) for each in edits]

    patch.setattr(KeyedIdentities, "change_identities", one_by_one)


def tells_nobody(patch: Patch) -> None:
    patch.setattr(KeyedIdentities, "identities_generation", lambda _: 0)


def lists_by_letters(patch: Patch) -> None:
    identities = KeyedIdentities.identities
    patch.setattr(
        KeyedIdentities,
        "identities",
        lambda self, kind, after, limit: [
            each
            for each in sorted(identities(self, kind, "", 1_000), key=lambda row: row[0].lower())
            if each[0] > after
        ][:limit],
    )


MUTANTS: dict[Seed, Finder] = {
    changes_whatever_is_there: Finder("test_an_identity_that_is_only_read_must_be_as_it_was"),
    changes_one_after_the_other: Finder("test_identities_change_together_or_not_at_all"),
    tells_nobody: Finder("test_a_change_of_identities_is_told"),
    lists_by_letters: Finder("test_identities_are_listed_by_the_bytes_of_their_names"),
}  # fmt: skip


@pytest.mark.parametrize("seed", MUTANTS, ids=lambda seed: seed.__name__)
def test_the_contract_detects_an_injected_fault(seed: Seed, monkeypatch: pytest.MonkeyPatch) -> None:
    assert first_failure(IdentityContract, MemoryStore, MUTANTS[seed]) is None, "the test fails without the fault"
    seed(Patch(monkeypatch))
    assert first_failure(IdentityContract, MemoryStore, MUTANTS[seed]) is not None
