"""Makes each shared server of the S3 tests a node of its own cluster: `BLEEPSTORE_TEST_CLUSTER=whole pytest tests/api/s3`.

With the value `degraded`, the cluster's first leader is killed before the tests begin. The run omits tests that need a
server with their own settings, because each further cluster would take its share of the machine.
"""

from __future__ import annotations

import json
from collections.abc import Callable, Collection, Mapping
from contextlib import ExitStack
from pathlib import Path

from tests.support.cluster import Cluster, RunningNode
from tests.support.waiting import wait_until

VARIABLE = "BLEEPSTORE_TEST_CLUSTER"
WHOLE, DEGRADED = "whole", "degraded"


def runs_there(fixtures: Collection[str]) -> bool:
    """Return whether a test gets its servers only from the fixtures `server`, `crowd` and `encrypting`."""
    if "start_server" in fixtures:
        return False
    return "encrypting" in fixtures or ("endpoint" in fixtures and "shared_server" not in fixtures)


class SharedClusters(ExitStack):
    """Provides `share`, which replaces the fixture `shared_server`. The nodes are killed when the context ends."""

    def __init__(self, condition: str, new_folder: Callable[[], Path]) -> None:
        assert condition in (WHOLE, DEGRADED), f"{VARIABLE} must be {WHOLE} or {DEGRADED}"
        super().__init__()
        self._condition = condition
        self._new_folder = new_folder
        self._nodes: dict[str, RunningNode] = {}

    def share(self, *args: str, environ: Mapping[str, str] | None = None, workers: int = 1) -> RunningNode:
        configuration = json.dumps([args, environ, workers], sort_keys=True)
        if configuration not in self._nodes:
            cluster = Cluster(self._new_folder(), environ=environ, args=args, workers=workers)
            leader = self.enter_context(cluster.running()).leader()
            follower = next(node for node in cluster.nodes if node is not leader)
            if self._condition == DEGRADED:
                leader.kill9()
                cluster.leader()
                wait_until(follower.is_ready, "the follower to find the new leader")
            self._nodes[configuration] = follower
        return self._nodes[configuration]
