"""R-01: the server follows the S3 documentation for any sequence of operations, however often it is killed.

tests/mutants/test_model_mutants.py proves that this test can fail.
"""

from __future__ import annotations

import pytest
from hypothesis import HealthCheck, Phase, settings
from hypothesis.stateful import run_state_machine_as_test

from tests.conftest import StartServer
from tests.reliability.models.model_machine import ServerAndModel
from tests.support.servers import RunningServer

# Failing runs are not shrunk, because shrinking would restart the server hundreds of times.
PHASES = (Phase.explicit, Phase.reuse, Phase.generate)


def compare(server: RunningServer, runs: int, steps: int) -> None:
    """Run generated steps on the server and the model. They are deterministic unless the Hypothesis profile is random.

    Raises: AssertionError, with the steps that led to a difference.
    """
    client = server.client()
    rules = settings(
        max_examples=runs, stateful_step_count=steps, phases=PHASES, deadline=None, database=None,
        suppress_health_check=list(HealthCheck), report_multiple_bugs=False,
    )  # fmt: skip
    try:
        run_state_machine_as_test(lambda: ServerAndModel(server, client), settings=rules)
    finally:
        client.close()


@pytest.mark.hypothesis
@pytest.mark.parametrize(
    ("runs", "steps"),
    [
        pytest.param(18, 40, marks=pytest.mark.ci),
        pytest.param(300, 50, marks=[pytest.mark.nightly, pytest.mark.timeout(7_200)]),
    ],
)
def test_server_matches_the_reference_model(start_server: StartServer, runs: int, steps: int) -> None:
    """R-01."""
    compare(start_server(workers=2), runs, steps)
