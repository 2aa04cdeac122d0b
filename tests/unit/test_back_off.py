"""Retries, and the pauses between them."""

from __future__ import annotations

import pytest

from bleepstore.runtime.back_off import every, pause_after, retry
from tests.support.waiting import NEVER_S


def test_a_call_is_repeated_until_it_succeeds() -> None:
    slept: list[float] = []
    assert retry(lambda: slept[1], IndexError, (0, 2, 3), sleep=slept.append) == 2
    assert slept == [0, 2]


@pytest.mark.parametrize(
    ("errors", "may_pass", "expected"), [(IndexError, True, [1, 2]), (IndexError, False, []), (KeyError, True, [])]
)
def test_the_error_is_raised_after_the_last_pause_or_at_once_if_it_cannot_pass(
    errors: type[Exception], may_pass: bool, expected: list[float]
) -> None:
    slept: list[float] = []
    with pytest.raises(IndexError):
        retry(lambda: slept[2], errors, (1, 2), only_if=lambda _: may_pass, sleep=slept.append)
    assert slept == expected


def test_equal_pauses_run_out_at_their_deadline() -> None:
    assert next(every(1, for_s=NEVER_S)) == 1
    assert next(every(1, for_s=0), None) is None


def test_the_pause_doubles_up_to_its_limit() -> None:
    assert [pause_after(failures, 0.5, 3.0) for failures in (0, 1, 2, 3, 4, 10_000)] == [0, 0.5, 1, 2, 3, 3]
