"""Tests that large objects are returned unchanged. tests/limits/test_large_transfers.py measures memory use."""

from __future__ import annotations

from pathlib import Path

import pytest

from tests.clients.tools.large import SIZES, one_worker, transfer
from tests.conftest import StartServer


@pytest.mark.parametrize(("scheme", "size"), SIZES)
def test_a_large_object_round_trips_unchanged(
    scheme: str, size: int, start_server: StartServer, certificate: Path
) -> None:
    with one_worker(start_server, scheme, certificate) as (_, client):
        transfer(client, size)
