"""Checks the raft engine on three nodes, of which one is frozen. tests/limits also times these steps."""

from __future__ import annotations

import secrets
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, closing, nullcontext
from typing import Any

from bleepstore.metadata.rqlite.client import RqliteClient
from bleepstore.metadata.rqlite.store import RqliteStore
from tests.support.databases import RqliteCluster, wait_for_leader
from tests.support.waiting import PATIENCE_S


def from_a_follower(cluster: RqliteCluster) -> list[str]:
    """Return the nodes' URLs with a follower first. The client treats the first node as the nearest."""
    leader = cluster.leader().url
    return sorted(cluster.urls, key=lambda url: url == leader)


def work_past_a_frozen_leader(cluster: RqliteCluster, timed: Callable[[], Any] = nullcontext) -> None:
    """Freeze the leader, and then write and read through a client that knows it and through two new clients."""
    leader, name = cluster.leader(), secrets.token_hex(4)
    followers = [url for url in cluster.urls if url != leader.url]
    orders = ([leader.url, *followers], [*followers, leader.url], [*reversed(followers), leader.url])
    with ExitStack() as stack, ThreadPoolExecutor(6) as pool:
        stores = [stack.enter_context(closing(RqliteStore(RqliteClient(urls)))) for urls in orders]
        assert stores[0].put_note(name, "before", None)
        with leader.frozen(), timed():
            writes = [pool.submit(store.put_note, f"{name}-{at}", "new", None) for at, store in enumerate(stores)]
            reads = [pool.submit(store.note, name) for store in stores]
            assert [each.result(PATIENCE_S) for each in (*writes, *reads)] == [True] * 3 + ["before"] * 3
        for url in cluster.urls:
            wait_for_leader(url)
        assert stores[0].note(f"{name}-2") == "new"


def read_past_a_frozen_node(cluster: RqliteCluster, urls: list[str]) -> None:
    """Read ten times while the first of `urls` is frozen."""
    nearest = next(node for node in cluster.nodes if node.url == urls[0])
    with closing(RqliteClient(urls)) as client, nearest.frozen():
        for _ in range(10):
            assert client.query_nearby([("SELECT 1", {})], is_fresh=False) == [[[1]]]
