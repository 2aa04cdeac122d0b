"""A linearizability checker for the reads and writes of a single key.

Every write has a unique value. A value's write and all reads that return it form a cluster. Each cluster defines a zone
between the earliest end and the latest start of its operations:

* Forward zone: the earliest end comes first. The key must have had the value throughout the zone.

* Backward zone: the latest start comes first. All operations of the cluster overlap throughout the zone.

A history is linearizable if and only if no value is read before it is written, no two forward zones overlap, and no
backward zone lies within a forward zone. Source: Gibbons and Korach, "Testing Shared Memories", SIAM Journal on
Computing 26 (1997).
"""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import dataclass
from itertools import pairwise


@dataclass(frozen=True, slots=True)
class Operation:
    """A write of `value`, or a read that returned it. `start` and `end` may come from any shared clock."""

    is_write: bool
    value: str
    start: float
    end: float


def violations(history: Iterable[Operation]) -> list[str]:
    """Return a message for each violation of linearizability in the history."""
    clusters: dict[str, list[Operation]] = {}
    for operation in history:
        clusters.setdefault(operation.value, []).append(operation)
    found = []
    forward: list[tuple[float, float, str]] = []
    backward: list[tuple[float, float, str]] = []
    for value, cluster in clusters.items():
        writes = [operation for operation in cluster if operation.is_write]
        if len(writes) != 1:
            found.append(f"{value} was written {len(writes)} times")
            continue
        if any(operation.end < writes[0].start for operation in cluster):
            found.append(f"{value} was read before it was written")
        first_end, last_start = min(each.end for each in cluster), max(each.start for each in cluster)
        if first_end < last_start:
            forward.append((first_end, last_start, value))
        else:
            backward.append((last_start, first_end, value))
    forward.sort()
    for (_, until, value), (since, _, later) in pairwise(forward):
        if since < until:
            found.append(f"{value} was there before and after {later}")
    for since, until, value in forward:
        found += [
            f"{inner} was written while {value} stood" for low, high, inner in backward if since < low and high < until
        ]
    return found
