"""Figures with their targets, for the programs whose results tests/limits checks too."""

from __future__ import annotations

from collections.abc import Iterable
from typing import NamedTuple

from loadtests.support.checks import StageFailed


class Result(NamedTuple):
    what: str
    value: float
    unit: str
    at_most: float | None = None
    at_least: float | None = None

    @property
    def verdict(self) -> str:
        if self.at_most is not None:
            return "ok" if self.value <= self.at_most else "MISSED"
        return "" if self.at_least is None else "ok" if self.value >= self.at_least else "MISSED"


class Cost(NamedTuple):
    took_s: float
    cpu_s: float
    peak_mb: float


def expect(holds: bool, otherwise: str) -> None:
    if not holds:
        raise StageFailed(otherwise)


def print_all(results: Iterable[Result]) -> int:
    """Print each result as it arrives. Return the exit status, which is 1 if a target was missed."""
    verdicts = set()
    for each in results:
        verdicts.add(each.verdict)
        print(f"{each.verdict:<6} {each.value:10,.2f} {each.unit:<5} {each.what}", flush=True)
    return int("MISSED" in verdicts)
