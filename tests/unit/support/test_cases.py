"""A test with many cases fails if any of them does."""

from __future__ import annotations

import pytest

from tests.support.cases import for_each


def test_every_failing_case_is_listed() -> None:
    @for_each("text", ["a", "1", None, "b"])
    def check(text: str, base: int) -> None:
        with pytest.raises(ValueError, match="invalid literal"):
            int(text, base)

    with pytest.raises(AssertionError, match=r"^text='1': DID NOT RAISE.*\ntext=None: .*$"):
        check(base=10)
