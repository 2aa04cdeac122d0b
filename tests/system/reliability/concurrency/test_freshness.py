"""Tests that the object caches of two workers stay fresh while another process writes and workers are killed.

tests/system/mutants/test_concurrency_mutants.py proves that this test can fail.
"""

from __future__ import annotations

import pytest

from tests.conftest import StartServer
from tests.system.reliability.concurrency.freshness import Freshness


@pytest.mark.parametrize("steps", [20_000, pytest.param(200_000, marks=pytest.mark.nightly)])
def test_no_response_is_older_than_the_last_acknowledged_change(start_server: StartServer, steps: int) -> None:
    """I4 holds for a cache that several processes must invalidate."""
    server = start_server(workers=2)
    freshness = Freshness(server, steps)
    freshness.run(server.client())
    print(freshness.counts, freshness.kills, "kills")
    assert freshness.faults == []
    done = sum(count for kind, count in freshness.counts.items() if "lost" not in kind)
    assert done > 0.9 * steps
    assert freshness.kills > 1
    assert (
        min(freshness.counts[kind] for kind in ("put", "delete", "tag", "acl", "outside put", "anonymous"))
        > steps / 200
    )
