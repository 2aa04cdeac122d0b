"""Receives a request's body into a blob or into memory, and verifies it against what the client declared (I10).

Small bodies are hashed on the hub. Larger ones are decoded, hashed and written in a thread, while the hub waits for the
client (I8). A body that fails leaves nothing behind.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from typing import TYPE_CHECKING, NamedTuple

from bleepstore.core.helper_threads import Helper, Helpers
from bleepstore.core.store import Store
from bleepstore.domain.digests import DEFAULT_ALGORITHM, Digests
from bleepstore.domain.encryption import Seal
from bleepstore.domain.errors import EntityTooLarge
from bleepstore.domain.payload import Payload, verify
from bleepstore.domain.types import BlobRef, Checksum, Content
from bleepstore.runtime import Pace
from bleepstore.storage.base import BlobWriter, ObjectStorage

if TYPE_CHECKING:
    from bleepstore.core.encryption.cipher import SealedStorage

HELPED_MIN_BYTES = 8 << 20  # from this size on, the MD5 is computed in a helper thread
TURN_BYTES = 8 << 20  # taken from one client before the thread serves another


class Intake(NamedTuple):
    """A body that was received: a durable blob, or inline bytes. `declared` is the checksum that the client sent."""

    size_bytes: int
    md5_hex: str
    content: Content
    checksum: Checksum
    declared: Checksum | None
    seal: Seal | None = None  # of encrypted bytes


def take_in(
    store: Store,
    storage: ObjectStorage,
    payload: Payload,
    *,
    max_bytes: int,
    inline_max_bytes: int,
    algorithm: str | None,
    data_key: bytes | None = None,
) -> Intake:
    """Receive a whole body. It is written to `storage` if it is too large to be inline.

    With a `data_key` the bytes are stored encrypted. All digests are those of the bytes that the client sent.

    The stored checksum is computed with `algorithm`, else with the client's algorithm, else with CRC64NVME.

    Raises: EntityTooLarge, IncompleteBody, BadDigest, XAmzContentSHA256Mismatch and what the payload raises.
    """
    declared = payload.size_bytes
    if declared is not None and declared > max_bytes:
        raise too_large(declared, max_bytes)
    expected = payload.expected
    kept = algorithm or expected.checksum_algorithm or DEFAULT_ALGORITHM
    sent = expected.checksum_algorithm
    digests = Digests((kept,) if sent is None else (kept, sent), sha256=expected.payload_sha256 is not None)

    pieces: list[bytes] = []
    may_be_small = inline_max_bytes > 0 and (declared is None or declared <= inline_max_bytes)
    if may_be_small and _receive_small(payload, digests, pieces, inline_max_bytes):
        checked = verify(expected, digests, payload.finish())
        inline, seal = pieces[0] if len(pieces) == 1 else b"".join(pieces), None
        if data_key is not None:
            from bleepstore.core.encryption.cipher import seal_inline

            inline, seal = seal_inline(data_key, inline)
        return _intake(digests, Content(None, None, True, inline), kept, checked, seal)
    sealed = None if data_key is None else _sealed(storage, data_key)
    reception = _Reception(store.helpers, sealed or storage, payload, digests, pieces, max_bytes)
    blob, checked = reception.run()
    return _intake(digests, Content(blob=blob), kept, checked, None if sealed is None else sealed.seal)


def _sealed(storage: ObjectStorage, data_key: bytes) -> SealedStorage:
    from bleepstore.core.encryption.cipher import SealedStorage  # most servers encrypt nothing

    return SealedStorage(storage, data_key)


def give_up(store: Store, blob: BlobRef | None) -> None:
    """Delete a blob whose publication was refused. Never call this for an unknown outcome: the row may exist (I9)."""
    if blob is not None:
        storage = store.storage.holder(blob)
        storage.threads.offload(storage.delete, blob)


def too_large(size_bytes: int, max_bytes: int) -> EntityTooLarge:
    return EntityTooLarge(ProposedSize=str(size_bytes), MaxSizeAllowed=str(max_bytes))


def _receive_small(payload: Payload, digests: Digests, pieces: list[bytes], limit_bytes: int) -> bool:
    """Receive and hash a body until it ends or exceeds the limit. Return whether it ended; `pieces` gets the bytes."""
    pace = Pace()
    while digests.size_bytes <= limit_bytes:
        received = payload.receive(limit_bytes + 1)
        if not received:
            return True
        piece = payload.decode(received)
        digests.update(piece)
        pieces.append(piece)
        if payload.is_whole:
            return digests.size_bytes <= limit_bytes
        pace.pause()  # the framing may be many times as long as the payload
    return False


class _Reception:
    """Receives one large body into a blob. The hub waits for the client, and a thread does everything else."""

    def __init__(
        self,
        helpers: Helpers,
        storage: ObjectStorage | SealedStorage,
        payload: Payload,
        digests: Digests,
        first: Sequence[bytes],
        max_bytes: int,
    ) -> None:
        self._helpers = helpers
        self._storage = storage
        self._offload = storage.threads.offload
        self._payload = payload
        self._digests = digests
        self._first = first  # received and hashed already
        self._max_bytes = max_bytes
        self._writer: BlobWriter | None = None
        self._is_busy = False
        self._is_given_up = False

    def run(self) -> tuple[BlobRef, Checksum | None]:
        """Return the durable blob and the checksum that the client sent. Raises: as `take_in`; no blob is left then."""
        try:
            if self._payload.is_held_back:
                self._offload(self._begin)  # if the storage refuses, the client is not asked for the body
            while True:
                is_last = not self._payload.wait()
                done = self._offload(self._go_on, is_last)
                if done is not None:
                    return done
        except BaseException:
            self._is_given_up = True
            if not self._is_busy:
                self._offload(self._discard)
            raise

    def _go_on(self, is_last: bool) -> tuple[BlobRef, Checksum | None] | None:
        """Take in what has arrived. Return None if more is to come, else the result of `run`. Runs in a thread."""
        self._is_busy = True
        try:
            # If the request was given up before a thread was free, the socket may belong to another client by now.
            return None if self._is_given_up else self._take(is_last)
        finally:
            self._is_busy = False
            if self._is_given_up:  # `run` has ended meanwhile, and left this to the thread
                self._discard()

    def _take(self, is_last: bool) -> tuple[BlobRef, Checksum | None] | None:
        payload, writer = self._payload, self._writer or self._begin()
        self._pump(writer)
        if not (is_last or payload.is_ended):
            writer.pause()
            return None
        sent = verify(payload.expected, self._digests, payload.finish())
        return writer.commit(), sent

    def _begin(self) -> BlobWriter:
        writer = self._writer = self._storage.create(self._payload.size_bytes)
        for piece in self._first:
            writer.write(piece)
        return writer

    def _pump(self, writer: BlobWriter) -> None:
        """Write what arrives until the client pauses, the body ends, or it is another client's turn."""
        helper = self._helpers.borrow() if (self._payload.size_bytes or 0) >= HELPED_MIN_BYTES else None
        if helper is None:
            self._take_turn(writer, self._digests.update)
            return
        try:
            self._take_turn(writer, self._digests.update_others, helper)
        finally:
            try:
                helper.join()
            finally:
                self._helpers.give_back(helper)

    def _take_turn(
        self, writer: BlobWriter, update: Callable[[memoryview], None], helper: Helper | None = None
    ) -> None:
        payload, digests = self._payload, self._digests
        until_bytes = digests.size_bytes + TURN_BYTES
        while digests.size_bytes < until_bytes:
            room = writer.room()
            count = payload.read_into(room)
            if count is None:
                return
            piece = room[:count]
            if helper is not None:
                helper.begin(digests.update_md5, piece)
            update(piece)
            if digests.size_bytes > self._max_bytes:
                raise too_large(digests.size_bytes, self._max_bytes)
            writer.wrote(count)
            if helper is not None and count == len(room):
                helper.join()  # the next room may use the same memory

    def _discard(self) -> None:
        if self._writer is not None:
            self._writer.discard()


def _intake(digests: Digests, content: Content, algorithm: str, sent: Checksum | None, seal: Seal | None) -> Intake:
    checksum = Checksum(algorithm, digests.checksum(algorithm))
    return Intake(digests.size_bytes, digests.md5_hex(), content, checksum, sent, seal)
