"""The linearizability checker agrees with a search through all orders, and detects the usual anomalies."""

from __future__ import annotations

import math
import random
from collections import Counter

import pytest

from tests.system.cluster.linearizability import ABSENT, Operation, first_violation

A, B = Operation(1, 2, leaves="a"), Operation(3, 4, leaves="b")
ANOMALIES = {
    "a stale read": [A, B, Operation(5, 6, finds="a")],
    "a deleted object returns": [A, Operation(3, 4, leaves=ABSENT), Operation(5, 6, finds="a")],
    "two creators win": [Operation(1, 3, ABSENT, leaves="a"), Operation(2, 4, ABSENT, leaves="b")],
    "a condition fails for no reason": [A, Operation(3, 4, finds_none_of=("a", ABSENT))],
    "an unanswered write applies twice": [
        Operation(0, leaves="x"), Operation(1, 2, finds="x"), B, Operation(5, 6, finds="x"),
    ],
}  # fmt: skip


@pytest.mark.parametrize("name", ANOMALIES)
def test_the_operation_that_reveals_an_anomaly_is_named(name: str) -> None:
    history = ANOMALIES[name]
    assert first_violation(history[:-1]) is None
    assert first_violation(history) is history[-1]


def test_the_verdict_is_that_of_a_search_through_all_orders() -> None:
    dice, verdicts = random.Random(1), Counter[bool]()
    for _ in range(1_000):
        history = [random_operation(dice) for _ in range(6)]
        verdict = has_order(history, ABSENT)
        assert (first_violation(history) is None) == verdict, history
        verdicts[verdict] += 1
    assert min(verdicts[True], verdicts[False]) > 200


def test_many_unanswered_writes_do_not_make_the_search_exponential() -> None:
    history = [Operation(0, leaves=str(number)) for number in range(60)]
    assert first_violation([*history, A, B, last := Operation(5, 6, finds="a")]) is last


def random_operation(dice: random.Random) -> Operation:
    start, found, left = dice.uniform(0, 10), dice.choice((ABSENT, "a", "b")), dice.choice((ABSENT, "a", "b"))
    end = math.inf if dice.random() < 0.2 else start + dice.uniform(0, 4)
    kinds = ({"finds": found}, {"finds_none_of": (found,)}, {"leaves": left}, {"finds": found, "leaves": left})
    return Operation(start, end, **dice.choice(kinds))


def has_order(left: list[Operation], value: str) -> bool:
    first_end = min((each.end for each in left), default=math.inf)
    return first_end == math.inf or any(
        has_order([other for other in left if other is not each], value if each.leaves is None else each.leaves)
        for each in left
        if each.start < first_end and each.fits(value)
    )
