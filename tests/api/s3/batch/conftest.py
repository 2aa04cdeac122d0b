"""Fixtures for the tests of batch jobs."""

from __future__ import annotations

import pytest

from tests.support.jobs import Jobs
from tests.support.servers import RunningServer


@pytest.fixture(scope="session")
def jobs(server: RunningServer) -> Jobs:
    return Jobs(server)
