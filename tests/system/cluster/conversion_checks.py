"""C-14: converts an embedded store into a cluster, and checks that it keeps all data."""

from __future__ import annotations

from pathlib import Path

from bleepstore.cluster.greetings import hello
from tests.support.advice import advised
from tests.support.cluster import Cluster
from tests.system.cluster.operating import assert_serves, copies_on, fails, fill, healthy, status, succeeds
from tests.system.cluster.released_store import assert_has_the_released_data
from tests.system.released.stores import StoreServer


def check_conversion(embedded: StoreServer, cluster: Cluster, tmp_path: Path) -> None:
    first, second, third = cluster.nodes
    init = advised(first.refusal(), "cluster init", "To convert the store")
    embedded.start()
    assert "Stop the server first" in fails(first, "cluster", "init")
    embedded.kill9()
    output = succeeds(first, *init)
    succeeds(first, *init)
    cluster.start(first)
    assert_has_the_released_data(first, tmp_path)
    assert "last copy" in fails(first, "cluster", "leave", "node1", "--reduce-redundancy")
    assert not status(first)["can_lose_node"]
    for node in (second, third):
        node.start(wait=False).wait_for(hello.WAITING, "cluster join")
        succeeds(first, *advised(output, "cluster join", "and add it with", ADDRESS=node.address))
    healthy(first)
    assert copies_on(second) == copies_on(third) != set()
    first.wipe()
    cluster.leader()
    assert_has_the_released_data(second, tmp_path)
    assert_serves(third, fill(second, "afterwards"))
