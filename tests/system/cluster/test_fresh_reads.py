"""C-08. On four disks, no response is stale while a command writes and workers are killed."""

from __future__ import annotations

from collections.abc import Iterator
from pathlib import Path

import pytest

from tests.support.one_machine import Machine
from tests.system.reliability.concurrency.freshness import Freshness

pytestmark = pytest.mark.timeout(900)

STEPS = 20_000


@pytest.fixture
def machine(tmp_path: Path) -> Iterator[Machine]:
    server = Machine(tmp_path / "data", workers=2)
    try:
        yield server
    finally:
        server.kill9()


def test_no_response_is_older_than_the_last_acknowledged_change(machine: Machine) -> None:
    freshness = Freshness(machine.start(), STEPS)
    freshness.run(machine.client())
    assert freshness.faults == []
    assert freshness.kills > 1
    kinds = ("put", "delete", "tag", "acl", "outside put", "anonymous")
    assert min(freshness.counts[kind] for kind in kinds) > STEPS / 200


def test_workers_that_do_not_invalidate_each_other_s_caches_are_detected(machine: Machine) -> None:
    machine.module, machine.environ = "tests.system.mutants.serve_node", {"TEST_FAULT": "commits_are_not_announced"}
    freshness = Freshness(machine.start(), 2_000)
    freshness.run(machine.client())
    assert [fault for fault in freshness.faults if " is none of " in fault], freshness.faults
