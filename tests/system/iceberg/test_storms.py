"""No commit is lost or applied twice among eight writers, whichever process is killed or reply is lost.

tests/system/mutants/test_iceberg_mutants.py shows that the check can fail.
"""

from __future__ import annotations

import os
import random
import signal
from pathlib import Path

import pytest

from tests.conftest import StartServer
from tests.support.cluster import Cluster
from tests.support.commands import command
from tests.support.databases import Postgres, Rqlite
from tests.support.fault_proxy import ALWAYS, Fault, FaultProxy, answer, sometimes, swallow
from tests.support.servers import RunningServer
from tests.system.cluster.storm import REAL_TIMEOUTS
from tests.system.iceberg.commit_checks import Writers
from tests.system.iceberg.lake import Table, expect

pytestmark = pytest.mark.timeout(1_800)

KILLS = [6, pytest.param(40, marks=pytest.mark.nightly)]
COMMITS_BETWEEN = 8


def endure(server: RunningServer, kills: int) -> None:
    """Kill one worker and the whole server in turn."""
    writers, dice = Writers([server]), random.Random(1)
    with writers.writing():
        for number in range(kills):
            writers.wait_for(COMMITS_BETWEEN)
            if number % 2:
                server.restart()
            else:
                os.kill(dice.choice(server.worker_pids()), signal.SIGKILL)
        writers.wait_for(COMMITS_BETWEEN)
    server.kill9()
    assert "errors 0" in command(server, "fsck")[0]


def test_commits_survive_forty_kills_on_sqlite(start_server: StartServer) -> None:
    endure(start_server(workers=3), 40)


@pytest.mark.parametrize("kills", KILLS)
def test_commits_survive_kills_on_postgres(start_server: StartServer, tmp_path: Path, kills: int) -> None:
    with Postgres.running(tmp_path) as database:
        endure(start_server(workers=3, environ=database.environ), kills)


@pytest.mark.parametrize("kills", KILLS)
def test_commits_to_three_nodes_survive_kills_of_leaders_and_followers(tmp_path: Path, kills: int) -> None:
    with Cluster(tmp_path, environ=REAL_TIMEOUTS).running() as cluster:
        writers, dice = Writers(cluster.nodes), random.Random(1)
        with writers.writing():
            for number in range(kills):
                writers.wait_for(COMMITS_BETWEEN)
                leader = cluster.leader()
                victim = dice.choice([each for each in cluster.nodes if each is not leader]) if number % 2 else leader
                victim.kill9()
                writers.wait_for(1)
                cluster.start(victim)


def test_commits_survive_lost_requests_and_replies_of_the_database(start_server: StartServer, tmp_path: Path) -> None:
    with Rqlite.running(tmp_path) as node, FaultProxy(node.url) as proxy:
        # Node discovery would let the server bypass the proxy.
        proxy.add(Fault(answer(503), contains=("/nodes",), times=ALWAYS))
        writers = Writers(
            [start_server(workers=2, environ={**node.environ, "BLEEPSTORE_METADATA_RAFT_URLS": proxy.url})]
        )
        losses = sometimes(0.2, (swallow, answer(504)), random.Random(1))
        proxy.add(Fault(losses, contains=("/db/execute",), times=ALWAYS))
        with writers.writing():
            writers.wait_for(60)


@pytest.mark.parametrize("reads", ["linearizable", "bounded"])
def test_the_next_load_on_any_node_sees_a_commit(tmp_path: Path, reads: str) -> None:
    """Even if plain GETs may be stale, and every node has just read the table."""
    with Cluster(tmp_path, environ={"BLEEPSTORE_CLUSTER_READ_CONSISTENCY": reads}).running() as cluster:
        cluster.nodes[0].client().create_bucket(Bucket="lake")
        first = Table.created(cluster.nodes[0])
        tables = [first.on(each) for each in cluster.nodes]
        for number, table in enumerate(tables * 5, 1):
            committed = expect(200, table.add_snapshot(table.metadata(), number))["metadata"]
            assert [each.metadata() for each in tables] == [committed] * len(tables)
        expect(204, first.drop())
        assert [each.load().status for each in tables] == [404] * len(tables)
