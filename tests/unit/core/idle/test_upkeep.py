"""Several leases and system properties in one commit, and the leases that must not be renewed along with others."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import closing
from pathlib import Path

import pytest

from bleepstore.core.upkeep import Upkeep
from bleepstore.metadata.base import MetadataStore
from bleepstore.metadata.features.upkeep import Renewal, Swap
from bleepstore.metadata.features.upkeep_engines import upkeep_tables
from tests.unit.metadata.sqlite.scenarios import made_store

TTL_MS, SPARE_S = 60_000, 10


@pytest.fixture
def metadata(tmp_path: Path) -> Iterator[MetadataStore]:
    with closing(made_store(tmp_path)) as store:
        store.open()
        yield store


class Process:
    def __init__(self, metadata: MetadataStore, name: str) -> None:
        self.name, self.now_s = name, 0
        self.upkeep = Upkeep(metadata, lambda: self.now_s)

    def keeps(self, lease: str, at_s: int) -> bool:
        self.now_s = at_s
        return self.upkeep.keep(Renewal(lease, self.name, at_s * 1_000, TTL_MS), SPARE_S).is_held


@pytest.mark.parametrize("holder", ["me", "other"])
@pytest.mark.parametrize("expires_ms", [999, 1_000, 1_001, 1_200, 1_201])
def test_a_shared_commit_grants_what_a_single_request_grants(metadata, holder: str, expires_ms: int) -> None:
    for name in ("single", "shared"):
        metadata.lease(name, holder, 0, expires_ms)
    stored = upkeep_tables(metadata).commit([Renewal("shared", "me", 1_000, 100)], [])
    assert bool(stored.leases) == metadata.lease("single", "me", 1_000, 100)
    rows = upkeep_tables(metadata).leases()
    assert rows["shared"] == rows["single"]


def test_only_the_properties_with_the_expected_values_change(metadata) -> None:
    for name in ("right", "wrong", "set"):
        metadata.put_note(name, "[1]", None)
    swaps = [Swap("right", "[2]", "[1]"), Swap("wrong", "[2]", "[0]"), Swap("set", "2", None), Swap("new", "2", None)]
    assert upkeep_tables(metadata).commit([], swaps).notes == {"right", "new"}
    assert [metadata.note(each.name) for each in swaps] == ["[2]", "[1]", "[1]", "2"]


@pytest.mark.parametrize("reason", ["stuck", "withdrawn"])
def test_a_lease_is_not_renewed_for_a_task_that_has_stopped(metadata, reason: str) -> None:
    one = Process(metadata, "one")
    assert one.keeps("stopped", 0)
    assert one.keeps("running", 0)
    if reason == "withdrawn":
        assert one.keeps("stopped", 40)
        one.upkeep.withdraw("stopped", "one")
    assert one.keeps("running", 50)
    assert metadata.lease("stopped", "two", TTL_MS, TTL_MS)
    assert not metadata.lease("running", "two", TTL_MS, TTL_MS)


def test_a_process_learns_from_any_renewal_that_it_has_lost_a_lease(metadata) -> None:
    one = Process(metadata, "one")
    assert one.keeps("lost", 0)
    assert one.keeps("kept", 0)
    assert one.keeps("lost", 40)
    assert metadata.lease("lost", "two", TTL_MS, TTL_MS)  # its clock is ahead
    assert one.keeps("kept", 50)
    assert not one.keeps("lost", 51)


def test_a_process_without_leases_leaves_a_free_one_to_the_others_only_once(metadata) -> None:
    one, two = Process(metadata, "one"), Process(metadata, "two")
    assert one.keeps("first", 0)
    assert not two.keeps("second", 0)
    assert one.keeps("second", 0)
    assert not two.keeps("third", 0)
    assert two.keeps("third", 2)
