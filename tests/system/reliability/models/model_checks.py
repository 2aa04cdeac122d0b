"""R-01: runs the state machine that compares a server with the reference model."""

from __future__ import annotations

from hypothesis import HealthCheck, Phase, settings
from hypothesis.stateful import run_state_machine_as_test

from tests.support.servers import RunningServer
from tests.system.reliability.models.model_machine import ServerAndModel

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
