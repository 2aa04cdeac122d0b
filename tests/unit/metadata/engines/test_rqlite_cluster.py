"""The raft engine on three nodes: killed or frozen leaders, and the guarantees of `cluster.read_consistency`."""

from __future__ import annotations

import json
import secrets
import threading
import urllib.request
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing
from itertools import count
from pathlib import Path

import pytest

from bleepstore.domain.errors import ServiceUnavailable
from bleepstore.metadata.base import MetadataUnavailable, OutcomeUnknown
from bleepstore.metadata.rqlite import client as rqlite_client
from bleepstore.metadata.rqlite.client import RqliteClient
from bleepstore.metadata.rqlite.store import RqliteStore
from tests.contract.metadata.scene import Scene
from tests.contract.patience import set_default
from tests.support.databases import Rqlite, RqliteCluster, wait_for_leader
from tests.support.fault_proxy import ALWAYS, Fault, FaultProxy, answer
from tests.support.ports import free_port
from tests.support.waiting import NEVER_S, PATIENCE_S, eventually, let_pass, wait_until
from tests.unit.metadata.engines.rqlite_checks import (
    from_a_follower,
    read_past_a_frozen_node,
    work_past_a_frozen_leader,
)
from tests.unit.metadata.engines.rqlite_scenes import as_a_get  # noqa: F401 - a fixture

pytestmark = [pytest.mark.full, pytest.mark.usefixtures("as_a_get")]

KILLS = 3


@pytest.fixture(autouse=True)
def patient_client(monkeypatch: pytest.MonkeyPatch) -> None:
    """Lengthen the client's deadline, because an election can be slow on a busy machine."""
    monkeypatch.setattr(rqlite_client, "DEADLINE_S", PATIENCE_S)


@pytest.fixture(scope="module")
def cluster(tmp_path_factory: pytest.TempPathFactory) -> Iterator[RqliteCluster]:
    with RqliteCluster.running(tmp_path_factory.mktemp("cluster")) as running:
        store = RqliteStore(RqliteClient(running.urls))
        store.migrate()
        store.close()
        yield running


@pytest.mark.parametrize("consistency", ["eventual", "bounded", "session", "leader", "linearizable", "strong"])
def test_a_read_sees_the_preceding_write(cluster: RqliteCluster, consistency: str) -> None:
    """C-08. The first three levels fail if they accept the response of a follower that lacks the write."""
    store = RqliteStore(RqliteClient(from_a_follower(cluster)), consistency, cache_max_bytes=1 << 20)
    scene = Scene(store)
    scene._numbers = count(secrets.randbits(64))  # the cluster still has the op ids of other scenes
    bucket = scene.bucket(name=f"bucket-{consistency}")
    for _ in range(30):
        published = scene.put(bucket, "k")
        row = scene.current(bucket, "k")
        assert row is not None
        assert row.sequence == published.sequence
    store.close()


def test_each_commit_is_applied_exactly_once_while_leaders_are_killed(cluster: RqliteCluster) -> None:
    store = RqliteStore(RqliteClient(cluster.urls))
    done, unknown, is_over = [0], [0], threading.Event()
    assert store.put_note("n", "0", None)

    def count_on() -> None:
        while not is_over.is_set():
            try:
                value = int(store.note("n") or 0)
                done[0] += store.put_note("n", str(value + 1), str(value))
            except OutcomeUnknown:
                unknown[0] += 1
            except MetadataUnavailable:
                let_pass(0.01)

    def wait_for_commits() -> None:
        enough = done[0] + 10
        wait_until(lambda: done[0] >= enough, "ten more commits")

    thread = threading.Thread(target=count_on)
    thread.start()
    try:
        for _ in range(KILLS):
            wait_for_commits()
            leader = cluster.leader()
            leader.kill9()
            wait_for_commits()
            leader.start()
            wait_for_leader(leader.url)
    finally:
        is_over.set()
        thread.join()
    for url in cluster.urls:
        wait_for_leader(url)
    value = int(store.note("n") or 0)
    print(f"{done[0]} commits, {unknown[0]} of unknown outcome, the value is {value}")
    assert done[0] > KILLS
    assert done[0] <= value <= done[0] + unknown[0]
    store.close()


def test_requests_go_to_the_new_leader_without_waiting_for_a_frozen_one_to_time_out(
    cluster: RqliteCluster, monkeypatch: pytest.MonkeyPatch
) -> None:
    """C-07. Fails if a waiting request does not ask who leads, or keeps waiting for a follower that is elected."""
    set_default(monkeypatch, RqliteClient._send, "wait_max_s", 2 * PATIENCE_S)
    work_past_a_frozen_leader(cluster)


def test_a_deposed_leader_serves_no_stale_look_up(cluster: RqliteCluster) -> None:
    """C-08. The request reaches the old leader while it is frozen. Fails with the level `eventual`."""
    leader = cluster.leader()
    with (
        closing(RqliteStore(RqliteClient([url for url in cluster.urls if url != leader.url]))) as writer,
        FaultProxy(leader.url) as proxy,
        closing(RqliteStore(RqliteClient([proxy.url]))) as reader,
        ThreadPoolExecutor(1) as pool,
    ):
        proxy.add(Fault(answer(503), contains=("/nodes",), times=ALWAYS))  # or a retry would bypass the proxy
        scene = Scene(writer)
        scene._numbers = count(secrets.randbits(64))
        bucket = scene.bucket()
        scene.put(bucket, "k")
        assert Scene(reader).current(bucket, "k") is not None
        with leader.frozen():
            scene.delete(bucket, "k")
            seen = proxy.count()
            read = pool.submit(Scene(reader).current, bucket, "k")
            wait_until(lambda: proxy.count() > seen, "the read")
        assert read.result() is None
    for url in cluster.urls:
        wait_for_leader(url)


def test_reads_work_after_a_membership_change_without_an_intervening_write(tmp_path: Path) -> None:
    raft = f"127.0.0.1:{free_port()}"
    first, second = Rqlite(tmp_path, "first", raft), Rqlite(tmp_path, "second")
    with closing(RqliteClient([first.url])) as client:
        try:
            first.start()
            assert client.query("SELECT 1", {}) == [[1]]  # rqlite upgrades a leader's first read to a strong read
            second.start("-join", raft)
            assert client.query("SELECT 2", {}) == [[2]]
            removal = urllib.request.Request(
                f"{first.url}/remove", json.dumps({"id": "second"}).encode(), method="DELETE"
            )
            urllib.request.urlopen(removal, timeout=PATIENCE_S).close()
            assert client.query("SELECT 3", {}) == [[3]]
        finally:
            first.kill9()
            second.kill9()


def test_reads_wait_only_once_for_a_frozen_nearest_node(
    cluster: RqliteCluster, monkeypatch: pytest.MonkeyPatch
) -> None:
    urls, waits_s, send = from_a_follower(cluster), list[float](), RqliteClient._send

    def note(client: RqliteClient, node: str, method: str, path: str, body: bytes, wait_max_s: float) -> object:
        if node != urls[0]:
            return send(client, node, method, path, body, PATIENCE_S)
        waits_s.append(wait_max_s)
        return send(client, node, method, path, body, wait_max_s)

    monkeypatch.setattr(RqliteClient, "_send", note)
    monkeypatch.setattr(rqlite_client, "SILENT_S", NEVER_S)
    read_past_a_frozen_node(cluster, urls)
    assert waits_s == [rqlite_client.NEARBY_MAX_S]


def test_without_a_quorum_only_eventually_consistent_reads_succeed(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(rqlite_client, "NEARBY_MAX_S", PATIENCE_S)
    with RqliteCluster.running(tmp_path) as cluster:
        first = RqliteStore(RqliteClient(cluster.urls))
        first.migrate()
        scene = Scene(first)
        bucket = scene.bucket()
        scene.put(bucket, "k")
        leader = cluster.leader()
        last, other = [node for node in cluster.nodes if node is not leader]
        # With several URLs, the client would try the next node while this one has no tables.
        client = RqliteClient([last.url])
        assert eventually(
            lambda: client.query_nearby([("SELECT count(*) FROM versions", {})], is_fresh=False) == [[[1]]]
        )
        client.close()
        stale = RqliteStore(RqliteClient([last.url, leader.url, other.url]), "eventual")
        leader.kill9()
        other.kill9()
        monkeypatch.setattr(rqlite_client, "DEADLINE_S", 2.0)
        assert Scene(stale).current(bucket, "k") is not None
        let_pass(1.5)  # longer than `bounded` allows
        for consistency in ("bounded", "session", "leader", "linearizable"):
            store = RqliteStore(RqliteClient([last.url]), consistency)
            store.newest = first.newest + 1 if consistency == "session" else 0
            with pytest.raises(MetadataUnavailable):
                store.look_up(bucket, "k")
            store.close()
        with pytest.raises(ServiceUnavailable):
            scene.put(bucket, "k")
        first.close()
        stale.close()
