"""Proves that R-35 can fail: the measurement in test_heavy_requests.py detects a worker that never yields."""

from __future__ import annotations

from collections.abc import Callable

import pytest

from tests.limits.conftest import Figure
from tests.system.mutants.conftest import StartMutant, start_mutant  # noqa: F401 - a fixture
from tests.system.reliability.requests.heavy_requests import WAIT_MAX_S, Heavy, attributes, longest_wait_s, wildcards


@pytest.mark.parametrize(
    ("mutant", "heavy"), [("nobody_else_has_a_turn", wildcards), ("markup_may_be_long", attributes)]
)
def test_worker_that_never_yields_is_detected(
    start_mutant: StartMutant,  # noqa: F811
    figure: Figure,
    mutant: str,
    heavy: Callable[[], Heavy],
) -> None:
    """R-35."""
    waited_s = longest_wait_s(start_mutant(mutant), heavy())
    what = f"control: wait of other clients in a server made to block on many {heavy.__name__}"
    figure(what, waited_s * 1_000, "ms", at_least=WAIT_MAX_S * 1_000)
