"""What a blob on four nodes costs in round trips, and how a read that needs no thread gives way to one that does."""

from __future__ import annotations

import threading
from collections.abc import Iterator
from contextlib import ExitStack
from pathlib import Path
from random import Random

import pytest

from bleepstore.domain.types import BlobRef
from bleepstore.runtime.transfer_memory import BUDGET, SEND_QUEUES
from bleepstore.storage.erasure import calls, placement, quick_reader
from bleepstore.storage.erasure.backend import ErasureStorage
from bleepstore.storage.erasure.code import Code
from bleepstore.storage.erasure.disks.remote import RemoteDisks
from bleepstore.storage.erasure.layout import Node
from bleepstore.storage.erasure.pool import Pool
from bleepstore.storage.peers import server
from bleepstore.storage.peers.handshake import Identity
from bleepstore.storage.peers.wire import CONTINUES, request_line
from tests.contract.storage_contract import read_all
from tests.support.damage import flip, stored_bytes
from tests.support.erasure import lift_timeouts
from tests.support.peers import CALLER, Listener, Relay
from tests.support.waiting import NEVER_S, eventually

KIB, MIB = 1 << 10, 1 << 20
CONTENT = Random(1).randbytes(8 * MIB)


class Nodes(ExitStack):
    """The backend of one node in the code 2+2. It reaches each of the other three through a relay."""

    def __init__(self, root: Path, node_dir: Path) -> None:
        super().__init__()
        self.root = root
        listeners = {name: self.enter_context(Listener(node_dir, tls=False)) for name in "abc"}
        self.relays = {name: listener.relay() for name, listener in listeners.items()}
        remote = RemoteDisks(listeners["a"].config)
        pools = {name: Pool([str(root / name)], node=name, reserve_bytes=0) for name in listeners}
        pools[CALLER.node] = Pool([str(root / CALLER.node)], node=CALLER.node, reserve_bytes=0, remote=remote)
        nodes = [Node(name, self.relays[name].address if name in self.relays else "unused:1", name) for name in pools]
        members = [pool.prepare(pool.paths[0]) for pool in pools.values()]
        self.layout = placement.first_layout("pool", Code(2, 2), members, nodes)
        for name, listener in listeners.items():
            listener.identity = Identity(name, name, "pool")
            listener.serve_disks(pools[name])
        for pool in pools.values():
            self.callback(pool.close)
            pool.publish(self.layout)
        self.storage = ErasureStorage(pools[CALLER.node])
        self.callback(self.storage.close)

    def put(self, content: bytes, own_position: int) -> BlobRef:
        """Store a blob of which this node has the given position, and bring that fragment into the page cache."""
        number = next(n for n in range(256) if self.layout.disks_of(n)[own_position].node == CALLER.node)
        with self.storage.restore(BlobRef(f"{number:02x}" + "0" * 30), len(content)) as writer:
            writer.write(content)
            ref = writer.commit()
        stored_bytes(self.file(CALLER.node, ref))
        if self.storage.pool.local_disks()[0].read_at_once(ref, Code(2, 2), 0, 1) is None:
            pytest.skip("this file system cannot read without blocking: use ext4 or XFS for temporary files")
        return ref

    def file(self, node: str, ref: BlobRef) -> Path:
        return next((self.root / node).glob(f"fragments/*/*/*/{ref}"))

    def first_holder(self, ref: BlobRef) -> str:
        return self.layout.disks_of(int(ref[:2], 16))[0].node

    def requests(self, route: str) -> list[int]:
        return sorted(relay.requests.count(f"POST /{route} ".encode()) for relay in self.relays.values())


@pytest.fixture
def nodes(tmp_path: Path, node_dir: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[Nodes]:
    lift_timeouts(monkeypatch)
    monkeypatch.setattr(quick_reader, "WAIT_MAX_S", NEVER_S)
    with Nodes(tmp_path, node_dir) as created:
        yield created


@pytest.mark.parametrize("own_position", [1, 3], ids=["data", "parity"])
@pytest.mark.parametrize(("size_bytes", "writes", "reads"), [(256 * KIB, 1, 1), (300_001, 1, 1), (8 * MIB, 6, 1)])
def test_a_blob_is_read_from_one_other_node_whichever_fragment_is_local(
    nodes: Nodes, own_position: int, size_bytes: int, writes: int, reads: int
) -> None:
    ref, storage = nodes.put(CONTENT[:size_bytes], own_position), nodes.storage
    assert read_all(storage.read_at_once(ref, 0, size_bytes)) == CONTENT[:size_bytes]
    assert (nodes.requests("disk.write"), nodes.requests("disk.read")) == ([writes] * 3, [0, 0, reads])


@pytest.mark.parametrize("own_position", range(4))
def test_any_short_range_is_read_at_once(nodes: Nodes, own_position: int) -> None:
    random, size_bytes = Random(own_position), 5 * 64 * KIB + 3
    ref = nodes.put(CONTENT[:size_bytes], own_position)
    points = [0, 1, size_bytes - 1, size_bytes, *range(0, size_bytes, 32 * KIB), *random.sample(range(size_bytes), 8)]
    for start, end in (sorted(random.sample(sorted(set(points)), 2)) for _ in range(40)):
        assert nodes.storage.read_at_once(ref, start, end - start) == CONTENT[start:end]
    assert nodes.storage.read_at_once(ref, 1, size_bytes) is None


@pytest.mark.parametrize("is_local", [True, False])
def test_damage_is_left_to_the_read_that_reports_it(nodes: Nodes, is_local: bool) -> None:
    ref = nodes.put(CONTENT[: 256 * KIB], 3)
    flip(nodes.file(CALLER.node if is_local else nodes.first_holder(ref), ref), 70_000)
    assert nodes.storage.read_at_once(ref, 0, 256 * KIB) is None
    assert read_all(nodes.storage.read(ref, 0, 256 * KIB)) == CONTENT[: 256 * KIB]
    assert eventually(lambda: list(nodes.root.glob(f"*/pending/*/{ref}")))


def test_a_silent_node_is_left_to_the_threads_of_its_disk(nodes: Nodes, monkeypatch: pytest.MonkeyPatch) -> None:
    ref = nodes.put(CONTENT[: 256 * KIB], 3)
    relay: Relay = nodes.relays[nodes.first_holder(ref)]
    relay.on_response = lambda _: b""
    monkeypatch.setattr(quick_reader, "WAIT_MAX_S", 0.05)
    assert nodes.storage.read_at_once(ref, 0, 256 * KIB) is None
    wait = calls.Batch.next
    # Only the silent node has a short timeout, so that a stalled machine does not make the others seem hung.
    monkeypatch.setattr(
        calls.Batch,
        "next",
        lambda self, limit_s: wait(
            self, 0.2 if [m.node for m in self.running] == [nodes.first_holder(ref)] else limit_s
        ),
    )
    assert read_all(nodes.storage.read(ref, 0, 256 * KIB)) == CONTENT[: 256 * KIB]


@pytest.mark.parametrize("own_position", range(4))
def test_any_long_range_is_read_with_one_request_for_each_span(
    nodes: Nodes, own_position: int, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(quick_reader, "SPAN_BYTES", 2 * MIB)
    random, size_bytes = Random(own_position), 5 * MIB + 70_001
    ref = nodes.put(CONTENT[:size_bytes], own_position)
    assert read_all(nodes.storage.read(ref, 0, size_bytes)) == CONTENT[:size_bytes]
    assert sum(nodes.requests("disk.read")) == 3
    points = [0, size_bytes, *range(MIB - 1, size_bytes, MIB + 1), *random.sample(range(size_bytes), 8)]
    for start, end in (sorted(random.sample(points, 2)) for _ in range(15)):
        assert read_all(nodes.storage.read(ref, start, end - start)) == CONTENT[start:end]
    assert [relay.connections for relay in nodes.relays.values()] == [1, 1, 1]


def test_a_local_fragment_outside_the_page_cache_does_not_end_the_stream(
    nodes: Nodes, monkeypatch: pytest.MonkeyPatch
) -> None:
    ref = nodes.put(CONTENT, 3)
    monkeypatch.setattr(nodes.storage.pool.local_disks()[0], "open_at_once", lambda *_: None)
    assert nodes.storage.read_at_once(ref, 0, len(CONTENT)) is None
    assert read_all(nodes.storage.read(ref)) == CONTENT
    assert nodes.requests("disk.read") == [0, 0, 1]


@pytest.mark.parametrize("is_local", [True, False])
def test_damage_in_a_stream_is_read_around_and_reported(nodes: Nodes, is_local: bool) -> None:
    ref = nodes.put(CONTENT, 3)
    flip(nodes.file(CALLER.node if is_local else nodes.first_holder(ref), ref), 2 * MIB + 7)
    assert read_all(nodes.storage.read(ref)) == CONTENT
    assert eventually(lambda: list(nodes.root.glob(f"*/pending/*/{ref}")))


def test_a_download_outlives_the_connection_of_its_stream(nodes: Nodes) -> None:
    ref = nodes.put(CONTENT, 3)
    relay = nodes.relays[nodes.first_holder(ref)]
    limit_bytes = len(relay.responses) + 2 * MIB
    relay.on_response = lambda chunk: None if relay.connections == 1 and len(relay.responses) > limit_bytes else chunk
    assert read_all(nodes.storage.read(ref)) == CONTENT
    assert relay.connections == 2


def test_only_a_few_downloads_hold_a_stream_and_a_closed_one_makes_room(
    nodes: Nodes, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(quick_reader, "LONG_SPANS_MAX", 1)
    ref, storage, queued_bytes = nodes.put(CONTENT, 3), nodes.storage, SEND_QUEUES.used_bytes()
    paused = storage.read(ref)
    assert SEND_QUEUES.used_bytes() == queued_bytes + 4 * MIB
    assert read_all(storage.read(ref)) == CONTENT
    assert sum(nodes.requests("disk.read")) == 1 + 8
    paused.close()
    assert SEND_QUEUES.used_bytes() == queued_bytes
    assert read_all(storage.read(ref)) == CONTENT
    assert sum(nodes.requests("disk.read")) == 1 + 8 + 1


def test_a_stream_ends_when_memory_becomes_tight(nodes: Nodes, monkeypatch: pytest.MonkeyPatch) -> None:
    queued_bytes, body = SEND_QUEUES.used_bytes(), nodes.storage.read(nodes.put(CONTENT, 3))
    first = next(body)
    monkeypatch.setattr(BUDGET, "limit_bytes", 1)
    second = next(body)
    assert (len(first), len(second), SEND_QUEUES.used_bytes()) == (MIB, 128 * KIB, queued_bytes)
    assert first + second + read_all(body) == CONTENT


def test_a_caller_that_stops_reading_a_stream_does_not_keep_the_nodes_thread(
    plain: Listener, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(server, "STALL_MAX_S", 0)
    monkeypatch.setattr(server, "TRANSFER_MAX_S", NEVER_S)
    ended = threading.Event()

    def endless(*_):
        try:
            while True:
                yield {CONTINUES: True}, [CONTENT[:MIB]]
        finally:
            ended.set()

    plain.server.stream_route("endless", endless)
    plain.authenticated().send(request_line("endless"), {})
    assert eventually(ended.is_set)
