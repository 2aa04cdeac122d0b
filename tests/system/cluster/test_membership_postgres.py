"""Adding, removing and replacing nodes when the metadata is in PostgreSQL."""

from __future__ import annotations

from dataclasses import replace
from pathlib import Path

import pytest

from bleepstore.cluster.greetings import hello
from tests.support.advice import advised
from tests.support.cluster import Cluster
from tests.support.databases import Postgres
from tests.support.waiting import NEVER_S
from tests.system.cluster.impatient import NO_HEALER
from tests.system.cluster.operating import (
    assert_serves,
    fails,
    fill,
    gives_up,
    healthy,
    succeeds,
    wait_for_storage,
)

pytestmark = pytest.mark.timeout(900)


def test_nodes_join_and_leave_a_cluster_whose_metadata_is_in_postgresql(tmp_path: Path) -> None:
    with Postgres.running(tmp_path) as database, Cluster(tmp_path, 2, environ=database.environ).running() as cluster:
        first, second = cluster.nodes
        objects = fill(first, "kept")
        assert healthy(first)["spare_voters"] is None
        assert "needs the rqlite" in fails(first, "cluster", "snapshot", status=2)

        second.wipe()
        first.disk.rename(tmp_path / "unmounted")
        refusal = fails(first, "cluster", "leave", "node2")
        (tmp_path / "unmounted").rename(first.disk)
        second.start(wait=False)
        succeeds(first, *advised(refusal, "cluster replace", "may hold the last copy of some blobs"))
        wait_for_storage(first, lambda storage: len(storage["disks"]) == 2, "the lost disk to leave")

        third = cluster.add_node()
        third.environ = {**database.environ, "BLEEPSTORE_STORAGE_RESERVE_BYTES": str(1 << 50)}
        third.start(wait=False)
        succeeds(first, "cluster", "join", third.address)
        leave = advised(fails(second, "cluster", "leave", "node1"), "cluster leave", "would survive fewer failures")
        assert f"full or read-only: {third.disk} of node3" in gives_up(second, *leave)
        third.kill9()
        third.environ = dict(database.environ)
        third.disk.rename(tmp_path / "failed")
        third.disk.mkdir()
        third.start(wait=False).wait_for(hello.SERVING)
        replacement = advised(gives_up(second, *leave), "disk replace", "must receive blobs")
        assert advised(second.run("cluster", "status").stdout, "disk replace", "If it is new") == replacement
        succeeds(third, *replacement)
        succeeds(second, *leave)
        first.wipe()

        for node in (second, third):  # their disks still answer, but no healer runs
            hello.pause(node.config(), node.address, NEVER_S)
        hasty = replace(third, environ={**third.environ, NO_HEALER: "1"})
        stuck = gives_up(hasty, "cluster", "leave", "node2", "--reduce-redundancy")
        succeeds(third, *advised(stuck, "scrub", "makes no progress"))
        succeeds(third, *advised(stuck, "cluster leave"))
        second.wipe()
        assert_serves(third.restart(), objects)
