"""Checks whether the history of one key is linearizable. Does no I/O.

tests/system/reliability/concurrency/register.py is faster, but it needs a unique value for every write. That excludes deletes,
and it has no conditions. This checker replays the history in the order of time, and keeps every state that the key can
be in. It applies an operation as late as possible: when its response arrives, after any of the operations that are in
flight. Source: Lowe, "Testing for linearizability", Concurrency and Computation 29 (2017).
"""

from __future__ import annotations

import math
from collections import deque
from collections.abc import Collection, Iterable
from dataclasses import dataclass
from typing import NamedTuple

ABSENT = ""  # the value of a key that has no object


@dataclass(frozen=True, eq=False)
class Operation:
    """A request and what its response says. Without a response, `end` is infinite and the request may never apply."""

    start: float
    end: float = math.inf
    finds: str | None = None  # the value that the key must have had
    finds_none_of: tuple[str, ...] = ()
    leaves: str | None = None  # the value that it wrote

    def fits(self, value: str) -> bool:
        return self.finds in (None, value) and value not in self.finds_none_of


class _State(NamedTuple):
    value: str
    early: frozenset[Operation]  # applied, although their responses are still to come
    spent: frozenset[Operation]  # applied, among those that never get a response


def first_violation(history: Collection[Operation]) -> Operation | None:
    """Return the first operation whose response no order of the operations explains. The key is absent at first."""
    events = [(each.start, False, each) for each in history]
    events += [(each.end, True, each) for each in history if each.end < math.inf]
    states, in_flight = [_State(ABSENT, frozenset(), frozenset())], []
    for _, is_response, operation in sorted(events, key=lambda event: event[:2]):
        if not is_response:
            in_flight.append(operation)
            continue
        states = _states_after(operation, states, in_flight)
        in_flight.remove(operation)
        if not states:
            return operation
    return None


def _states_after(operation: Operation, states: Iterable[_State], in_flight: Collection[Operation]) -> list[_State]:
    waiting, found = deque(sorted(states, key=lambda state: len(state.spent))), []
    seen: dict[tuple[str, frozenset[Operation]], list[frozenset[Operation]]] = {}
    while waiting:
        value, early, spent = waiting.popleft()
        # A state that has spent fewer unanswered requests explains everything that this one does.
        alike = seen.setdefault((value, early), [])
        if any(each <= spent for each in alike):
            continue
        alike.append(spent)
        if operation in early:
            found.append(_State(value, early - {operation}, spent))
            continue
        for each in in_flight:
            if each not in early and each not in spent and each.fits(value):
                after = value if each.leaves is None else each.leaves
                is_answered = each.end < math.inf
                waiting.append(_State(after, *((early | {each}, spent) if is_answered else (early, spent | {each}))))
    return found
