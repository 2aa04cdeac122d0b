"""Verifies that the checks for R-21 to R-24 and for freshness detect non-atomic operations and stale caches."""

from __future__ import annotations

import pytest

from tests.mutants.conftest import StartMutant
from tests.reliability import races
from tests.reliability.freshness import Freshness
from tests.reliability.test_disabled_keys import check_switches


def test_a_server_that_remembers_reads_is_no_register(start_mutant: StartMutant) -> None:
    """R-21."""
    server = start_mutant("reads_are_remembered")
    with pytest.raises(AssertionError, match="^not linearizable: .* was written while"):
        races.check_one_key(server, server.client(), 4, writers=2, readers=2)


@pytest.mark.parametrize("racers", [races.putters, races.copiers, races.completers])
def test_a_server_that_looks_first_has_several_winners(start_mutant: StartMutant, racers: races.Racers) -> None:
    """R-22."""
    server = start_mutant("conditions_are_looked_at_first")
    with pytest.raises(AssertionError, match=r"^round 0: ([2-9]|\d\d) winners"):
        races.check_one_winner(server, server.client(), racers, 1)


def test_an_upload_without_a_fence_ends_twice(start_mutant: StartMutant) -> None:
    """R-23."""
    server = start_mutant("completes_are_not_fenced")
    with pytest.raises(AssertionError, match="^completes-first: 2 objects, 0 aborts"):
        races.check_upload_ends_once(server, server.client(), 0)


def test_a_server_that_remembers_listings_shows_stale_ones(start_mutant: StartMutant) -> None:
    """R-24."""
    server = start_mutant("listings_are_remembered")
    with pytest.raises(AssertionError, match=r"^step \d+, (PUT|DELETE) walk 0/"):
        races.check_listings_are_fresh(server, server.client(), 100, threads=1)


def test_a_cache_that_nobody_makes_stale_is_found_out(start_mutant: StartMutant) -> None:
    server = start_mutant("nobody_makes_the_caches_stale", workers=2)
    freshness = Freshness(server, 2_000)
    freshness.run(server.client())
    assert [fault for fault in freshness.faults if " is none of " in fault], freshness.faults


def test_a_worker_that_remembers_users_accepts_a_disabled_key(start_mutant: StartMutant) -> None:
    """The server has one worker, so the next request reaches the worker that has already cached the key."""
    server = start_mutant("users_are_remembered")
    with pytest.raises(AssertionError, match=r"answers are wrong: \['200"):
        check_switches(server, count=4)
