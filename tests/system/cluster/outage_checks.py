"""C-09, C-12: checks a cluster without a majority, and what remains of the uploads of a node that dies."""

from __future__ import annotations

from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from contextlib import AbstractContextManager, nullcontext

from tests.support.cluster import Cluster, RunningNode
from tests.support.waiting import PATIENCE_S, eventually, wait_until
from tests.system.cluster import hurried, ledger
from tests.system.cluster.load import create_bucket
from tests.system.reliability.caller import Caller, CutOff

BODIES = {"/kept/inline": b"small", "/kept/blob": bytes(range(256)) * 100}
UPLOADS = 100


def store_samples(node: RunningNode) -> None:
    create_bucket(node, "kept")
    for target, body in BODIES.items():
        assert eventually(lambda: status(node, "PUT", target, body) == 200)  # noqa: B023


def status(node: RunningNode, method: str, target: str, body: bytes = b"") -> int:
    with Caller(node) as caller:
        return caller.call(method, target, body).status


def blobs_on(node: RunningNode) -> set[str]:
    return {path.name for path in node.disk.glob("fragments/*/*/*/*")}


def outlast_a_minority(cluster: Cluster, timed: Callable[[str], AbstractContextManager[object]] = nullcontext) -> None:
    """Freeze two nodes while the third serves with each of two consistency levels. `timed` surrounds each wait."""
    strict, lax, third = cluster.nodes
    lax.environ = {**lax.environ, "BLEEPSTORE_CLUSTER_READ_CONSISTENCY": "eventual"}
    with cluster.running():
        store_samples(lax)
        assert eventually(lambda: all(status(lax, "GET", target) == 200 for target in BODIES) and blobs_on(lax))
        for survivor, other, read_status in ((strict, lax, 503), (lax, strict, 200)):
            other.freeze()
            third.freeze()
            for target, body in BODIES.items():
                with timed("refusal"):
                    assert status(survivor, "PUT", f"{target}-new", body) == 503, "a write without a majority"
                with timed("refusal"):
                    assert status(survivor, "GET", target) == read_status, "a read without a majority"
            with timed("recovery"):
                other.thaw()
                third.thaw()
                for node in cluster.nodes:
                    assert eventually(lambda: status(node, "PUT", "/kept/later", BODIES["/kept/blob"]) == 200)  # noqa: B023


def orphans_left_by_a_dead_node(cluster: Cluster, timeout_s: float = 2 * PATIENCE_S) -> set[str]:
    """Kill a node while uploads wait between their blobs and their commits. Return the blobs that the sweep leaves."""
    doomed, *others = cluster.nodes
    doomed.environ = {**doomed.environ, hurried.STALLED_BUCKET: "stalled"}
    with cluster.running(), ThreadPoolExecutor(UPLOADS) as pool:
        store_samples(others[0])
        create_bucket(others[0], "stalled")
        uploads = [pool.submit(upload, doomed, f"/stalled/{number}") for number in range(UPLOADS)]
        wait_until(lambda: doomed.log().count(hurried.STALLED) >= UPLOADS, "the uploads to store their blobs")
        orphans = {line.split()[1] for line in doomed.log().splitlines() if line.startswith(hurried.STALLED)}
        doomed.kill9()
        assert all(isinstance(each.exception(), CutOff) for each in uploads)
        cluster.start(doomed)
        eventually(lambda: not any(blobs_on(node) & orphans for node in cluster.nodes), timeout_s)
        with Caller(doomed) as caller:
            assert ledger.get(caller, "/stalled?list-type=2").text("KeyCount") == "0"
            assert all(ledger.get(caller, target).body == body for target, body in BODIES.items())
        assert len(orphans) == UPLOADS
        return {ref for node in cluster.nodes for ref in blobs_on(node) & orphans}


def upload(node: RunningNode, target: str) -> None:
    with Caller(node, 4 * PATIENCE_S) as caller:
        while caller.call("PUT", target, BODIES["/kept/blob"]).status == 503:
            pass
