"""R-21 to R-24 over HTTP: concurrent requests to two workers that share one database.

tests/system/mutants/test_concurrency_mutants.py and the invalid histories in this file prove that these tests can fail.
"""

from __future__ import annotations

from typing import Any

import pytest

from tests.support.servers import RunningServer
from tests.system.reliability.concurrency import races
from tests.system.reliability.concurrency.register import Operation, violations

NIGHTLY = pytest.mark.nightly


@pytest.mark.parametrize("writes", [1_600, pytest.param(16_000, marks=NIGHTLY)])
def test_one_key_is_linearisable_with_sixteen_writers_and_sixteen_readers(
    server: RunningServer, s3: Any, writes: int
) -> None:
    """R-21: every body matches its ETag, and the history is linearizable."""
    races.check_one_key(server, s3, writes)


@pytest.mark.parametrize(
    ("racers", "rounds"),
    [(races.putters, 15), (races.copiers, 10), (races.completers, 10), (races.all_kinds, 10)]
    + [
        pytest.param(racers, 200, marks=NIGHTLY)
        for racers in (races.putters, races.copiers, races.completers, races.all_kinds)
    ],
)
def test_if_none_match_star_has_exactly_one_winner(
    server: RunningServer, s3: Any, racers: races.Racers, rounds: int
) -> None:
    """R-22: the races are between 64 PUTs, 64 copies, 16 Completes, and a mix of all three."""
    races.check_one_winner(server, s3, racers, rounds)


@pytest.mark.parametrize("rounds", [40, pytest.param(200, marks=NIGHTLY)])
def test_concurrent_completes_and_aborts_end_an_upload_exactly_once(
    server: RunningServer, s3: Any, rounds: int
) -> None:
    """R-23: the upload has one lasting outcome, and repeating the Complete returns the same ETag."""
    races.check_upload_ends_once(server, s3, rounds)


@pytest.mark.parametrize("steps", [800, pytest.param(20_000, marks=NIGHTLY)])
def test_listings_show_writes_acknowledged_by_another_worker(server: RunningServer, s3: Any, steps: int) -> None:
    """R-24: no kind of listing is ever stale."""
    races.check_listings_are_fresh(server, s3, steps)


# -- Tests of the linearizability checker for R-21 ---------------------------------------------------------------


def write(value: str, start: float, end: float) -> Operation:
    return Operation(True, value, start, end)


def read(value: str, start: float, end: float) -> Operation:
    return Operation(False, value, start, end)


@pytest.mark.parametrize(
    "history",
    [
        pytest.param([write("a", 0, 1), read("a", 2, 3), write("b", 4, 5), read("b", 6, 7)], id="one after the other"),
        pytest.param([write("a", 0, 9), write("b", 1, 8), read("b", 2, 3), read("a", 4, 5)], id="overlapping writes"),
        pytest.param([write("a", 0, 1), write("b", 2, 9), read("b", 3, 4), read("b", 5, 6)], id="read before the write ends"),
        pytest.param([write("a", 0, 1), write("b", 2, 9), read("a", 3, 4), read("b", 5, 6)], id="old, then new"),
        pytest.param([write("a", 0, 1), write("b", 0, 1), read("b", 2, 3), read("b", 4, 5)], id="never read"),
    ],
)  # fmt: skip
def test_linearisable_history_is_accepted(history: list[Operation]) -> None:
    """R-21."""
    assert violations(history) == []


@pytest.mark.parametrize(
    "history",
    [
        pytest.param([write("a", 0, 1), write("b", 2, 3), read("a", 4, 5)], id="a stale read"),
        pytest.param([write("a", 0, 1), write("b", 2, 9), read("b", 3, 4), read("a", 5, 6)], id="new, then old"),
        pytest.param([write("a", 0, 9), write("b", 0, 9), read("a", 1, 2), read("b", 3, 4), read("a", 5, 6)], id="to and fro"),
        pytest.param([write("a", 2, 3), read("a", 0, 1)], id="read before it was written"),
        pytest.param([write("a", 0, 1), read("b", 2, 3)], id="written by nobody"),
        pytest.param([write("a", 0, 1), write("a", 2, 3)], id="written twice"),
        pytest.param([write("a", 0, 1), write("b", 2, 3), read("a", 2.5, 5), read("b", 3.5, 4), read("a", 4.5, 6)], id="a lost update"),
    ],
)  # fmt: skip
def test_non_linearisable_history_is_rejected(history: list[Operation]) -> None:
    """R-21."""
    assert violations(history) != []
