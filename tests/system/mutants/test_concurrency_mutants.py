"""Verifies that the checks for R-21 to R-24 and for freshness detect non-atomic operations and stale caches."""

from __future__ import annotations

import pytest

from tests.system.mutants.conftest import StartMutant
from tests.system.reliability.concurrency import races
from tests.system.reliability.concurrency.disabled_key_checks import check_switches
from tests.system.reliability.concurrency.freshness import Freshness


def test_server_with_stale_cached_reads_fails_the_linearisability_check(start_mutant: StartMutant) -> None:
    """R-21."""
    server = start_mutant("reads_are_remembered")
    with pytest.raises(AssertionError, match="^not linearizable: .* was written while"):
        races.check_one_key(server, server.client(), 4, writers=2, readers=2)


@pytest.mark.parametrize("racers", [races.putters, races.copiers, races.completers])
def test_server_with_non_atomic_conditional_writes_is_detected(start_mutant: StartMutant, racers: races.Racers) -> None:
    """R-22."""
    server = start_mutant("conditions_are_looked_at_first")
    with pytest.raises(AssertionError, match=r"^round 0: ([2-9]|\d\d) winners"):
        races.check_one_winner(server, server.client(), racers, 1)


def test_server_that_completes_an_upload_twice_is_detected(start_mutant: StartMutant) -> None:
    """R-23."""
    server = start_mutant("completes_are_not_fenced")
    with pytest.raises(AssertionError, match="^completes-first: 2 objects, 0 aborts"):
        races.check_upload_ends_once(server, server.client(), 0)


def test_server_with_stale_cached_listings_is_detected(start_mutant: StartMutant) -> None:
    """R-24."""
    server = start_mutant("listings_are_remembered")
    with pytest.raises(AssertionError, match=r"^step \d+, (PUT|DELETE) walk 0/"):
        races.check_listings_are_fresh(server, server.client(), 100, threads=1)


def test_cache_that_is_never_invalidated_is_detected(start_mutant: StartMutant) -> None:
    server = start_mutant("nobody_makes_the_caches_stale", workers=2)
    freshness = Freshness(server, 2_000)
    freshness.run(server.client())
    assert [fault for fault in freshness.faults if " is none of " in fault], freshness.faults


def test_worker_that_accepts_a_disabled_key_from_its_cache_is_detected(start_mutant: StartMutant) -> None:
    """The server has one worker, so the next request reaches the worker that has already cached the key."""
    server = start_mutant("users_are_remembered")
    with pytest.raises(AssertionError, match=r"answers are wrong: \['200"):
        check_switches(server, count=4)
