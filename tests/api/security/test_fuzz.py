"""S-24: Tests that no request makes a worker exit or causes an internal error.

tests/system/mutants/test_security_mutants.py shows that these tests can fail.
"""

from __future__ import annotations

import pytest

from tests.api.security.fuzz import check_nothing_hurts
from tests.conftest import StartServer


@pytest.mark.ci
@pytest.mark.parametrize(
    "count",
    [
        600,
        pytest.param(6_000, marks=pytest.mark.full),
        pytest.param(100_000, marks=[pytest.mark.nightly, pytest.mark.timeout(3_600)]),
    ],
)
def test_fuzzed_requests_cause_no_worker_exit_or_internal_error(start_server: StartServer, count: int) -> None:
    """S-24: Requests that are mutated before or after signing cause no worker exit and no HTTP 500."""
    server = start_server(workers=2)
    check_nothing_hurts(server, server.client(), count)
