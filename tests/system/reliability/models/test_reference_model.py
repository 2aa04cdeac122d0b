"""R-01: the server follows the S3 documentation for any sequence of operations, however often it is killed.

tests/system/mutants/test_model_mutants.py proves that this test can fail.
"""

from __future__ import annotations

import pytest

from tests.conftest import StartServer
from tests.system.reliability.models.model_checks import compare


@pytest.mark.hypothesis
@pytest.mark.parametrize(
    ("runs", "steps"),
    [
        pytest.param(5, 40, marks=pytest.mark.ci),
        (18, 40),
        pytest.param(300, 50, marks=[pytest.mark.nightly, pytest.mark.timeout(7_200)]),
    ],
)
def test_server_matches_the_reference_model(start_server: StartServer, runs: int, steps: int) -> None:
    """R-01."""
    compare(start_server(workers=2), runs, steps)
