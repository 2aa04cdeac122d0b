"""Checks one rule on many generated cases in a single test, because pytest spends milliseconds on each test."""

from __future__ import annotations

import functools
import inspect
from collections.abc import Callable, Iterable

import pytest

Test = Callable[..., None]


def for_each(parameter: str, values: Iterable[object]) -> Callable[[Test], Test]:
    """Like `pytest.mark.parametrize`, but make one test that lists all failing values. The cases share the fixtures."""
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
