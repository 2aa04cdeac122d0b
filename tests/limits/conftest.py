"""The `figure` fixture, which reports a measurement, and the summary table printed at the end of a run."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Any, Protocol

import pytest

from tests.support.guard import long_timeouts

PROPERTY = "figure"


class Figure(Protocol):
    def __call__(
        self, what: str, value: float, unit: str, *, at_most: float | None = None, at_least: float | None = None
    ) -> None: ...


@pytest.fixture(scope="package", autouse=True)
def product_timeouts() -> Iterator[None]:
    """Run the benchmarks with production timeouts instead of the test suite's long ones."""
    with pytest.MonkeyPatch.context() as patch:
        patch.delenv(long_timeouts.VARIABLE)
        yield


@pytest.fixture
def figure(request: pytest.FixtureRequest) -> Iterator[Figure]:
    """Yield a function that reports a measurement with its bound: `figure("start", took_s, "s", at_most=1)`.

    A benchmark continues after a missed bound, so that it prints all its figures, and fails at the end.
    """
    missed = []

    def report(
        what: str, value: float, unit: str, *, at_most: float | None = None, at_least: float | None = None
    ) -> None:
        assert (at_most is None) != (at_least is None), "a figure has one bound"
        holds, bound = (
            (value <= at_most, f"≤ {at_most:,g}") if at_least is None else (value >= at_least, f"≥ {at_least:,g}")
        )
        shown = f"{value:,.0f}" if abs(value) >= 100 else f"{value:.3g}"
        line = f"{'ok' if holds else 'MISSED':<6} {shown:>9} {bound:>10} {unit:<6} {what}"
        request.node.user_properties.append((PROPERTY, line))
        if not holds:
            missed.append(line)

    yield report
    if missed:
        pytest.fail("\n".join(missed), pytrace=False)


def pytest_terminal_summary(terminalreporter: Any) -> None:
    reports = [each for group in terminalreporter.stats.values() for each in group]
    ends = sorted((each for each in reports if getattr(each, "when", "") == "teardown"), key=lambda each: each.start)
    lines = [line for each in ends for name, line in each.user_properties if name == PROPERTY]
    if lines:
        terminalreporter.section("figures")
        terminalreporter.write_line("\n".join(lines))
