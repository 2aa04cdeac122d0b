"""Ways to make a test with many cases cheaper: merge the cases, or leave most of them to a longer run."""

from __future__ import annotations

import functools
import inspect
from collections.abc import Callable, Collection, Iterable
from typing import Any

import pytest

Test = Callable[..., None]


def for_each(parameter: str, values: Iterable[object]) -> Callable[[Test], Test]:
    """Like `pytest.mark.parametrize`, but make one test that lists all failing values.

    This saves the milliseconds that pytest spends on each test. The cases share the fixtures.
    """
    cases = list(values)
    assert cases, f"there are no values for {parameter}"

    def decorate(check: Test) -> Test:
        @functools.wraps(check)
        def test(**fixtures: object) -> None:
            failures = []
            for value in cases:
                try:
                    check(**fixtures, **{parameter: value})
                except (Exception, pytest.fail.Exception) as error:
                    failures.append((value, error))
            if failures:
                lines = (f"{parameter}={value!r}: {error}" for value, error in failures)
                raise AssertionError("\n".join(lines)) from failures[0][1]

        others = [each for each in inspect.signature(check).parameters.values() if each.name != parameter]
        test.__signature__ = inspect.Signature(others)  # type: ignore[attr-defined]
        return test

    return decorate


def ci_except(cases: Collection[Any], *quick: Any) -> list[Any]:
    """Return the values of one parameter, all marked `ci` except those in `quick`."""
    assert all(each in cases for each in quick), f"{quick} are not all among the cases"
    return [each if each in quick else pytest.param(each, marks=pytest.mark.ci) for each in cases]


def full_except(cases: Collection[Any], *kept: Any) -> list[Any]:
    """Return the values of one parameter, all marked `full` except those in `kept`, which have only the test's marks."""
    assert all(each in cases for each in kept), f"{kept} are not all among the cases"
    return [each if each in kept else pytest.param(each, marks=pytest.mark.full) for each in cases]
