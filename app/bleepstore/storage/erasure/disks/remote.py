"""A disk of another node. `routes.py` is the other end."""

from __future__ import annotations

import time
from collections.abc import Sequence
from contextlib import suppress
from typing import Final

from bleepstore.config.model import Config
from bleepstore.domain.errors import S3Error, ServiceUnavailable
from bleepstore.domain.types import BlobRef
from bleepstore.storage.erasure.code import Code
from bleepstore.storage.erasure.disk import (
    PIECE_MIN_BYTES,
    Disk,
    DiskState,
    DiskUnavailable,
    Fragment,
    FragmentDamaged,
    FragmentMissing,
    FragmentWriter,
    Listed,
    StartedRead,
)
from bleepstore.storage.erasure.layout import Layout, Member
from bleepstore.storage.peers.client import Channel, Peer
from bleepstore.storage.peers.errors import PeerUnavailable, RemoteError
from bleepstore.storage.peers.handshake import Identity
from bleepstore.storage.peers.wire import CONTINUES, DATA_MAX_BYTES, Chunk, Fields

# These limits apply to a node that sends heartbeats while its disk hangs. A silent node fails much sooner.
READ_MAX_S: Final = 15.0
WORK_MAX_S: Final = 120.0  # for calls that may sync or list a directory

ABANDONED_MAX_S: Final = 1.0  # for the answer to a read that nobody needs, before its connection is closed

DISK_ERRORS: Final = (FragmentMissing, FragmentDamaged)  # besides S3's errors and ValueError


class RemoteDisks:
    """The disks of the other nodes. All disks of a node share its connections. Thread-safe and fork-safe."""

    def __init__(self, config: Config) -> None:
        self._config = config
        self._own = Identity(config.cluster.node_id)
        self._peers: dict[str, Peer] = {}
        self._disks: dict[str, tuple[Layout, RemoteDisk]] = {}  # by id, each with the layout that it was made for

    def disk(self, layout: Layout, member: Member) -> RemoteDisk:
        """Return a disk of the node that `layout` lists for `member`, without contacting that node."""
        known = self._disks.get(member.id)
        if known is None or known[0] is not layout:
            known = self._disks[member.id] = layout, RemoteDisk(self._peer(layout, member), member.id)
        return known[1]

    def _peer(self, layout: Layout, member: Member) -> Peer:
        nodes = {node.id: node for node in layout.nodes}
        node, own = nodes[member.node], nodes.get(self._own.node)
        self._own = Identity(self._own.node, own.incarnation if own else "", layout.pool)
        expected = Identity(node.id, node.incarnation, layout.pool)
        peer = self._peers.get(node.id)
        if peer is None or (peer.address, peer.expected) != (node.address, expected):
            if peer is not None:
                peer.close()
            peer = self._peers[node.id] = Peer(self._config, node.address, lambda: self._own, expected)
        return peer

    def close(self) -> None:
        peers, self._peers, self._disks = self._peers, {}, {}
        for peer in list(peers.values()):
            peer.close()


class RemoteDisk(Disk):
    """Each method is one call to the disk's node, which may safely be repeated."""

    def __init__(self, peer: Peer, disk_id: str) -> None:
        self.id = disk_id
        self._peer = peer

    def state(self) -> DiskState:
        found, _ = self._call("state", {}, READ_MAX_S)
        return DiskState(*(found[name] for name in DiskState._fields))

    def create(self, ref: BlobRef, code: Code, position: int, size_hint: int | None = None) -> FragmentWriter:
        """Return a writer. If the fragment fits in one request, only the writer reports a full or missing disk."""
        opening = {"code": code, "position": position, "size_hint": size_hint}
        writer = _Writer(_DiskChannel(self._peer), {"disk": self.id, "ref": ref}, opening)
        if size_hint is None or size_hint > DATA_MAX_BYTES:
            writer.begin()
        return writer

    def read(self, ref: BlobRef, code: Code, first_block: int, count: int) -> tuple[Fragment, bytes]:
        fields = {"ref": ref, "code": code, "first_block": first_block, "count": count}
        found, blocks = self._call("read", fields, READ_MAX_S)
        return _fragment(found), blocks

    def start_read(self, ref: BlobRef, code: Code, first_block: int, count: int, end_block: int) -> StartedRead | None:
        channel = Channel(self._peer, DISK_ERRORS)
        fields = {"ref": ref, "code": code, "first_block": first_block, "count": count, "disk": self.id}
        with suppress(PeerUnavailable):
            if channel.take_idle():
                channel.send("disk.read", fields | {"end_block": end_block})
                return _StartedRead(channel)
        return None

    def find(self, ref: BlobRef) -> Sequence[Fragment]:
        return [_fragment(each) for each in self._call("find", {"ref": ref}, READ_MAX_S)[0]["fragments"]]

    def delete(self, ref: BlobRef, code: Code | None = None) -> None:
        self._call("delete", {"ref": ref, "code": code}, WORK_MAX_S)

    def delete_some(self, refs: Sequence[BlobRef]) -> int:
        found, _ = self._call("delete", {"ref": refs[0], "code": None, "more": refs[1:]}, WORK_MAX_S)
        return int(found.get("count", 1))  # the route omits the count if "more" is empty

    def fragments(self, set_number: int, after: str = "") -> Sequence[Listed]:
        found, _ = self._call("fragments", {"set": set_number, "after": after}, WORK_MAX_S)
        # A later release may append items to an entry.
        return [Listed(each[0], Code(*each[1]), *each[2:5]) for each in found["fragments"]]

    def add_pending(self, ref: BlobRef) -> None:
        self._call("add_pending", {"ref": ref}, WORK_MAX_S)

    def remove_pending(self, ref: BlobRef) -> None:
        self._call("remove_pending", {"ref": ref}, WORK_MAX_S)

    def pending(self, after: str = "") -> Sequence[BlobRef]:
        return list(self._call("pending", {"after": after}, WORK_MAX_S)[0]["refs"])

    def read_document(self, name: str) -> bytes | None:
        found, content = self._call("read_document", {"name": name}, READ_MAX_S)
        return content if found["exists"] else None

    def write_document(self, name: str, content: bytes) -> None:
        self._call("write_document", {"name": name}, WORK_MAX_S, [content])

    def _call(self, verb: str, fields: Fields, timeout_s: float, data: Sequence[Chunk] = ()) -> tuple[Fields, bytes]:
        channel = _DiskChannel(self._peer)
        try:
            channel.send(f"disk.{verb}", fields | {"disk": self.id}, data)
            return channel.receive(timeout_s)
        finally:
            channel.release()


class _DiskChannel(Channel):
    """A channel that reports the failure of a node as the failure of its disk."""

    def __init__(self, peer: Peer) -> None:
        super().__init__(peer, DISK_ERRORS, is_repeatable=True)

    def send(self, name: str, fields: Fields, data: Sequence[Chunk] = ()) -> None:
        try:
            super().send(name, fields, data)
        except PeerUnavailable as error:
            raise DiskUnavailable(str(error)) from error

    def receive(self, timeout_s: float, *, is_strict: bool = False) -> tuple[Fields, bytes]:
        try:
            return super().receive(timeout_s, is_strict=is_strict)
        except (ServiceUnavailable, RemoteError) as error:
            raise DiskUnavailable(str(error)) from error


class _StartedRead(StartedRead):
    def __init__(self, channel: Channel) -> None:
        self.has_more = True
        self._channel = channel

    def __del__(self) -> None:
        self._channel.abort()

    def is_answered(self, until_s: float) -> bool:
        return self._channel.is_readable(max(0.0, until_s - time.monotonic()))

    def take(self, wait_max_s: float) -> tuple[Fragment, bytes] | None:
        self.has_more = False
        try:
            found, blocks = self._channel.receive(wait_max_s, is_strict=True)
            self.has_more = CONTINUES in found
        except (S3Error, RemoteError, ValueError, *DISK_ERRORS):
            return None
        finally:
            if not self.has_more:
                self._channel.release()
        return _fragment(found), blocks

    def abandon(self, disk: Disk) -> None:
        self.take(ABANDONED_MAX_S)


class _Writer(FragmentWriter):
    """Sends a fragment in pieces, one request each. The last request also commits the fragment.

    The writer waits for a piece's response only before it sends the next piece. The caller thus prepares that piece
    while the node writes, and the node is always ready to read what is sent, however slow its disk is.
    """

    def __init__(self, channel: Channel, fragment: Fields, opening: Fields) -> None:
        self._channel = channel
        self._fragment = fragment
        self._opening = opening  # the further fields of the first request; empty once that has been sent
        self._piece: list[Chunk] = []
        self._piece_bytes = 0
        self._sent_bytes = 0
        self._is_finished = False

    def begin(self) -> None:
        """Have the node accept the upload, while the caller can still choose other disks."""
        self._send({})
        self._receive()

    def write(self, chunk: bytes | memoryview) -> None:
        rest = memoryview(chunk)
        is_immutable = rest.readonly
        while rest:
            if self._piece_bytes == DATA_MAX_BYTES:
                self._send({})
            room_bytes = DATA_MAX_BYTES - self._piece_bytes
            part, rest = rest[:room_bytes], rest[room_bytes:]
            self._piece_bytes += len(part)
            # The first request is held back, because it may be the only one. Its data must stay valid for a retry.
            is_due = self._piece_bytes >= PIECE_MIN_BYTES and not self._opening
            self._piece.append(part if is_immutable or is_due else bytes(part))
            if is_due:
                self._send({})

    def finish(self, blob_bytes: int) -> None:
        self._send({"blob_bytes": blob_bytes})
        self._is_finished = True

    def commit(self) -> int:
        if not self._is_finished:
            raise ValueError("the fragment is not finished")
        version: int = self._receive()["layout_version"]
        self._channel.release()
        return version

    def discard(self) -> None:
        """Abort the upload. If `finish` has been called, the node may commit the fragment nevertheless."""
        self._piece = []
        self._channel.abort()

    def _send(self, fields: Fields) -> None:
        piece, fields = self._piece, self._fragment | self._opening | fields | {"offset": self._sent_bytes}
        self._sent_bytes += self._piece_bytes
        self._piece, self._piece_bytes, self._opening = [], 0, {}
        if self._channel.unanswered:
            self._receive()
        self._channel.send("disk.write", fields, piece)

    def _receive(self) -> Fields:
        try:
            return self._channel.receive(WORK_MAX_S)[0]
        except Exception:
            self._channel.release()  # the node discards an upload that fails, so the connection is clean
            raise


def _fragment(fields: Fields) -> Fragment:
    return Fragment(Code(*fields["code"]), fields["position"], fields["blob_bytes"], fields["is_legacy"])
