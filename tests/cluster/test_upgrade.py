"""A cluster of the previous release is upgraded to this checkout, node by node, as docs/operate/cluster.md describes."""

from __future__ import annotations

from contextlib import ExitStack
from pathlib import Path
from typing import Any

import pytest

from bleepstore import build_store
from bleepstore.cli.admin.client import AdminError
from tests import ROOT
from tests.cluster import ledger
from tests.cluster.load import Load
from tests.cluster.operating import healthy, succeeds
from tests.cluster.storm import REAL_TIMEOUTS
from tests.support.bucket_jobs import BucketJobs
from tests.support.cluster import Cluster, RunningNode
from tests.support.components import require_stock_rqlited
from tests.support.ports import free_port
from tests.support.releases import BEFORE_ARRIVALS, BEFORE_PATCHES, RQLITED, unpack_release
from tests.support.waiting import wait_until

pytestmark = [pytest.mark.full, pytest.mark.timeout(900)]

PREVIOUS_RELEASE = "5cce9e72f9620471e3bef951c7859ce6e1e9c6dd"  # the commit of 0.26.0
BEFORE_ORIGINS = "0f3227348a6cd28a270ea8a770ca60773617d2d3"  # 0.14.0, which knows neither origins nor forks
WRITES_EACH = 3


def allows_origins(node: RunningNode) -> bool:
    return build_store(node.config()).all_nodes.check_guards()


def allows_forks(node: RunningNode) -> bool:
    with pytest.raises(AdminError, match="all nodes have been upgraded|does not exist") as refusal:
        BucketJobs(node).start("fork", "missing", target="trial")
    return "upgraded" not in str(refusal.value)


def records_arrivals(node: RunningNode) -> bool:
    return build_store(node.config()).all_nodes.know_arrivals()


def warnings_of(status: dict[str, Any]) -> list[str]:
    return [each.partition(" lacks ")[0] for each in status["warnings"] if "sh rqlite/build.sh" in each]


@pytest.mark.parametrize(
    "commit",
    [PREVIOUS_RELEASE, BEFORE_PATCHES, BEFORE_ORIGINS, pytest.param(BEFORE_ARRIVALS, marks=pytest.mark.nightly)],
    ids=["previous", "0.20.7", "0.14.0", "0.11.2"],
)
def test_a_rolling_upgrade_loses_no_write(tmp_path: Path, commit: str) -> None:
    """Each node also replaces its stock rqlited. tests/mutants/test_cluster_mutants.py shows that the checks can fail."""
    cluster = Cluster(tmp_path, environ={**REAL_TIMEOUTS, RQLITED: require_stock_rqlited()})
    previous, is_older = unpack_release(commit, tmp_path / "previous"), commit in (BEFORE_ORIGINS, BEFORE_ARRIVALS)
    for node in cluster.nodes:
        node.cwd = previous  # `python -m` looks in the working directory first
    cluster.nodes[0].environ = {**cluster.nodes[0].environ, "BLEEPSTORE_SERVER_ADMIN_BIND": f"127.0.0.1:{free_port()}"}
    with cluster.running(), ExitStack() as writing:
        load = writing.enter_context(Load(cluster))
        load.wait_for_writes(WRITES_EACH)
        for node in cluster.nodes:
            healthy(node)
            assert not (is_older and allows_origins(cluster.nodes[0]))
            if commit == BEFORE_ARRIVALS:
                assert not records_arrivals(cluster.nodes[0])
            assert node.terminate() == 0
            load.wait_for_writes(WRITES_EACH, without=[node])
            node.cwd = ROOT
            node.environ = {name: value for name, value in node.environ.items() if name != RQLITED}
            cluster.start(node)
            load.wait_for_writes(WRITES_EACH)
            stock = ", ".join(each.name for each in cluster.nodes if RQLITED in each.environ)
            assert warnings_of(healthy(node)) == ([f"The rqlited of {stock}"] if stock else [])
            assert not (stock and is_older and allows_forks(cluster.nodes[0]))
            recent = load.ledger.acknowledged[-100:]
            assert [ledger.complaints_of_reading([each], recent) for each in cluster.nodes] == [[], [], []]
        writing.close()
        wait_until(lambda: all(map(allows_origins, cluster.nodes)), "the nodes to notice the upgrade")
        wait_until(lambda: allows_forks(cluster.nodes[0]), "the first node to allow forks")
        assert all(map(records_arrivals, cluster.nodes))
        assert any(previous.glob("bleepstore/cluster/__pycache__/*")), "the previous release did not run"
        assert load.complaints() + load.ledger.complaints_of_listing(node) == []
        assert ledger.complaints_of_reading(cluster.nodes, load.ledger.acknowledged) == []
        healthy(node)
        succeeds(node, "fsck")
