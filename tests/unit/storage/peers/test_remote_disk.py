"""What a disk on another node adds to the contract of `Disk`: round trips, aborted uploads and network faults."""

from __future__ import annotations

import os
import random
import threading
from collections.abc import Iterator
from dataclasses import replace
from pathlib import Path

import pytest

from bleepstore.domain.errors import SlowDown
from bleepstore.domain.types import BlobRef
from bleepstore.storage.erasure.code import COPY
from bleepstore.storage.erasure.disk import READ_BLOCKS_MAX, Disk, DiskUnavailable, FragmentWriter
from bleepstore.storage.erasure.disks import routes
from bleepstore.storage.erasure.disks.directory import DOCUMENTS
from bleepstore.storage.erasure.disks.remote import PIECE_MIN_BYTES, RemoteDisk, RemoteDisks
from bleepstore.storage.erasure.layout import Node
from bleepstore.storage.peers import server
from bleepstore.storage.peers.wire import DATA_MAX_BYTES
from tests.support.peers import SERVER, Listener, Relay, read_to_end
from tests.support.pools import Disks, put_fragment
from tests.support.waiting import wait_until

REF = BlobRef("4f" + "0" * 30)
CONTENT = random.Random(1).randbytes(2 * DATA_MAX_BYTES + 5)


@pytest.fixture
def disks(tmp_path: Path) -> Iterator[Disks]:
    with Disks(tmp_path, 2) as created:
        yield created


@pytest.fixture
def relay(plain: Listener, disks: Disks) -> Relay:
    plain.serve_disks(disks.pool)
    return plain.relay()


@pytest.fixture
def disk(plain: Listener, disks: Disks, relay: Relay) -> RemoteDisk:
    """The first disk, reached through the relay on a connection that is already open."""
    remote = RemoteDisk(plain.peer(relay.address), disks.member(0).id)
    remote.state()
    return remote


def stored(disk: Disk) -> bytes:
    return b"".join(disk.read(REF, COPY, first, READ_BLOCKS_MAX)[1] for first in range(0, 48, READ_BLOCKS_MAX))


def complete(writer: FragmentWriter, size_bytes: int) -> None:
    try:
        writer.finish(size_bytes)
        writer.commit()
    finally:
        writer.discard()


def temporary_files(disks: Disks) -> list[Path]:
    return list((disks.path(0) / "tmp").glob("*/" + "[0-9a-f]" * 32))


def begin_upload(disk: Disk, disks: Disks) -> FragmentWriter:
    writer = disk.create(REF, COPY, 0)
    writer.write(CONTENT[:PIECE_MIN_BYTES])
    assert temporary_files(disks)
    return writer


@pytest.mark.parametrize(("size_bytes", "size_hint"), [(0, 0), (5_000, 4_000), (DATA_MAX_BYTES, DATA_MAX_BYTES)])
def test_a_small_fragment_takes_one_request(disk: Disk, relay: Relay, size_bytes: int, size_hint: int | None) -> None:
    writer = disk.create(REF, COPY, 0, size_hint)
    for start in range(0, size_bytes, 1_000):
        writer.write(CONTENT[start : min(start + 1_000, size_bytes)])
    complete(writer, size_bytes)
    assert relay.requests.count(b"POST /disk.write") == 1
    assert (stored(disk), relay.connections) == (CONTENT[:size_bytes], 1)


@pytest.mark.parametrize("chunk_bytes", [100_000, PIECE_MIN_BYTES, len(CONTENT)])
@pytest.mark.parametrize("size_hint", [None, 10])
def test_a_reused_buffer_survives_a_stale_connection(
    disk: Disk, disks: Disks, relay: Relay, chunk_bytes: int, size_hint: int | None
) -> None:
    """The first piece is sent again after the caller has overwritten its buffer."""
    relay.lose_next_response()
    writer = disk.create(REF, COPY, 0, size_hint)
    for start in range(0, len(CONTENT), chunk_bytes):
        buffer = bytearray(CONTENT[start : start + chunk_bytes])
        writer.write(memoryview(buffer))
        buffer[:] = bytes(len(buffer))
    complete(writer, len(CONTENT))
    assert (stored(disks.disk(0)) == CONTENT, relay.connections) == (True, 2)


def test_an_aborted_upload_leaves_nothing(disk: Disk, disks: Disks) -> None:
    begin_upload(disk, disks).discard()
    wait_until(lambda: not temporary_files(disks), "the removal of the upload's file")
    assert not disk.find(REF)


def test_a_broken_upload_fails_and_leaves_nothing(disk: Disk, disks: Disks, relay: Relay) -> None:
    writer = begin_upload(disk, disks)
    relay.on_request = lambda _: None
    with pytest.raises(DiskUnavailable):
        complete(writer, PIECE_MIN_BYTES)
    wait_until(lambda: not temporary_files(disks), "the removal of the upload's file")
    assert not disks.disk(0).find(REF)


def test_a_refused_upload_leaves_nothing_and_keeps_the_connection(disk: Disk, disks: Disks, relay: Relay) -> None:
    with pytest.raises(ValueError, match="bytes are not a"):
        complete(begin_upload(disk, disks), 7)
    assert (temporary_files(disks), disk.find(REF), relay.connections) == ([], [], 1)


def test_a_paused_upload_outlasts_idle_connections(disk: Disk, disks: Disks, plain: Listener, monkeypatch) -> None:
    writer = begin_upload(disk, disks)
    monkeypatch.setattr(server, "IDLE_MAX_S", 0)
    writer.write(CONTENT[PIECE_MIN_BYTES:])
    for _ in range(2):  # the upload's connection is idle for at least one round of the watchdog
        read_to_end(plain.authenticated().socket)
    complete(writer, len(CONTENT))
    assert stored(disks.disk(0)) == CONTENT


def test_an_abandoned_upload_is_discarded(disk: Disk, disks: Disks, monkeypatch) -> None:
    monkeypatch.setattr(server, "UPLOAD_IDLE_MAX_S", 0)
    writer = disk.create(REF, COPY, 0)
    wait_until(lambda: not temporary_files(disks), "the end of the upload")
    with pytest.raises(DiskUnavailable):
        complete(writer, 0)


@pytest.mark.parametrize(("before", "after"), [(b"content", b"cOntent"), (b'"ref":"4f0', b'"ref":"4f1')])
def test_a_request_that_the_network_damages_is_not_stored(
    disk: Disk, disks: Disks, relay: Relay, before: bytes, after: bytes
) -> None:
    relay.on_request = lambda chunk: chunk.replace(before, after)
    with pytest.raises(DiskUnavailable, match="checksum"):
        put_fragment(disk, REF, b"content")
    assert not disks.disk(0).fragments(0x4F)


def test_a_response_that_the_network_damages_is_not_returned(disk: Disk, relay: Relay) -> None:
    """The error is not FragmentDamaged, because the fragment is intact."""
    put_fragment(disk, REF, b"content")
    relay.on_response = lambda chunk: chunk.replace(b"content", b"cOntent")
    with pytest.raises(DiskUnavailable, match="checksum"):
        stored(disk)


def test_a_full_disk_raises_slow_down(plain: Listener, disks: Disks) -> None:
    plain.serve_disks(disks.another_pool(reserve_bytes=1 << 60))
    for content in (b"small", CONTENT):
        with pytest.raises(SlowDown, match="nearly full"):
            put_fragment(RemoteDisk(plain.peer(), disks.member(0).id), REF, content)


@pytest.mark.parametrize("size_hint", [None, DATA_MAX_BYTES + 1])
def test_a_large_upload_is_refused_before_its_first_byte(plain: Listener, disks: Disks, size_hint: int | None) -> None:
    plain.serve_disks(disks.another_pool(reserve_bytes=1 << 60))
    with pytest.raises(SlowDown, match="nearly full"):
        RemoteDisk(plain.peer(), disks.member(0).id).create(REF, COPY, 0, size_hint)


def test_an_unknown_disk_or_route_makes_the_disk_unavailable(plain: Listener, disks: Disks) -> None:
    with pytest.raises(DiskUnavailable, match="older release"):
        RemoteDisk(plain.peer(), disks.member(0).id).state()
    plain.serve_disks(disks.pool)
    with pytest.raises(DiskUnavailable, match="is missing"):
        RemoteDisk(plain.peer(), "unknown").state()


def test_a_hanging_disk_cannot_take_every_connection(plain: Listener, disks: Disks, monkeypatch) -> None:
    monkeypatch.setattr(routes, "CALLS_PER_DISK_MAX", 1)
    plain.serve_disks(disks.pool)
    hanging, healthy = (RemoteDisk(plain.peer(), disks.member(number).id) for number in range(2))
    pipe = disks.path(0) / DOCUMENTS / "pipe"
    os.mkfifo(pipe)
    reader = threading.Thread(target=hanging.read_document, args=("pipe",))
    reader.start()
    with pipe.open("wb"):  # this returns once the node has opened the pipe, whose content it then waits for
        with pytest.raises(DiskUnavailable, match="1 unfinished operations"):
            hanging.find(REF)
        assert not healthy.find(REF)
    reader.join()
    assert not hanging.find(REF)


def test_remote_disks_share_connections_and_follow_the_layout(plain: Listener, disks: Disks, relay: Relay) -> None:
    remote = RemoteDisks(plain.config)
    plain.callback(remote.close)
    members = [replace(disks.member(number), node=SERVER.node) for number in range(2)]
    node = Node(SERVER.node, relay.address, SERVER.incarnation)
    layout = replace(disks.pool.layout, pool=SERVER.pool, nodes=(node,))
    for member in members:
        remote.disk(layout, member).state()
    assert relay.connections == 1
    with pytest.raises(DiskUnavailable, match="cluster replace"):
        remote.disk(replace(layout, nodes=(replace(node, incarnation="later"),)), members[0]).state()
    with pytest.raises(DiskUnavailable, match="different clusters"):
        remote.disk(replace(layout, pool="other"), members[0]).state()
