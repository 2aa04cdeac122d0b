"""A worker's memory does not grow with the size of the objects that pass through it."""

from __future__ import annotations

import pytest

from tests.clients.tools.conftest import certificate  # noqa: F401 - a fixture
from tests.clients.tools.large import MIB, SIZES, one_worker, transfer
from tests.conftest import StartServer
from tests.limits.conftest import Figure
from tests.limits.peak_memory import MemoryWatch

WORKER_MAX_MIB = 150


@pytest.mark.parametrize(("scheme", "size"), SIZES)
def test_worker_memory_stays_bounded_during_large_transfers(
    scheme: str, size: int, start_server: StartServer, request: pytest.FixtureRequest, figure: Figure
) -> None:
    with one_worker(start_server, scheme, request.getfixturevalue("certificate")) as (server, client):
        client.list_buckets()
        with MemoryWatch(server.worker_pids()) as watch:
            transfer(client, size)
    (peak,) = watch.peaks.values()
    during = f"while boto3 uploads and downloads {size // MIB:,} MiB over {scheme.upper()}"
    figure(f"a worker's peak RSS {during}", peak.resident / MIB, "MiB", at_most=WORKER_MAX_MIB)
    figure(f"a worker's peak PSS {during}", peak.proportional / MIB, "MiB", at_most=WORKER_MAX_MIB)
