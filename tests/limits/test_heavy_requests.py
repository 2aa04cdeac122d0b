"""R-35: an expensive request does not block the other clients of its worker.

tests/limits/test_long_work_mutants.py proves that this benchmark can fail.
"""

from __future__ import annotations

from collections.abc import Callable

import pytest

from tests.conftest import StartServer
from tests.limits.conftest import Figure
from tests.system.reliability.requests.heavy_requests import HEAVY, WAIT_MAX_S, Heavy, longest_wait_s


@pytest.mark.parametrize("heavy", HEAVY)
def test_heavy_request_does_not_block_other_clients(
    start_server: StartServer, figure: Figure, heavy: Callable[[], Heavy]
) -> None:
    """R-35."""
    waited_s = longest_wait_s(start_server(), heavy())
    what = f"wait of other clients beside a request with many {heavy.__name__}"
    figure(what, waited_s * 1_000, "ms", at_most=WAIT_MAX_S * 1_000)
