"""Receives a request body into a blob or into memory, and verifies its declared length and digests.

Small bodies are hashed on the event loop (the gevent hub). Larger bodies are decoded, hashed and written in a thread.
That thread never waits for the client: when no data is available, the event loop does the waiting. If receiving fails,
no blob is left behind.

See invariants I8 and I10 in app/DESIGN.md.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator, Sequence
from contextlib import AbstractContextManager, closing, contextmanager, nullcontext
from typing import TYPE_CHECKING, NamedTuple

from bleepstore.core.feed.describe import REQUEST
from bleepstore.core.helper_threads import Helper, Helpers
from bleepstore.core.integrity import coverage
from bleepstore.core.store import Store
from bleepstore.domain.digests import DEFAULT_ALGORITHM, Digests
from bleepstore.domain.encryption import Seal
from bleepstore.domain.errors import EntityTooLarge, S3Error
from bleepstore.domain.payload import Payload, verify
from bleepstore.domain.types import BlobRef, Checksum, Content
from bleepstore.metadata.base import OutcomeUnknown
from bleepstore.runtime import IS_UNDER_WAY, Yielder
from bleepstore.runtime.transfer_memory import BUDGET, SMALL_BYTES, Share
from bleepstore.storage.base import BlobSink, BlobWriter
from bleepstore.util.lazy_import import LazyModule

if TYPE_CHECKING:
    from bleepstore.core.encryption import cipher
else:
    cipher = LazyModule("bleepstore.core.encryption.cipher")  # most servers encrypt nothing

HELPER_MIN_BYTES = 8 << 20  # for bodies of this size or more, a helper thread computes the MD5
HASHED_MIN_BYTES = 1 << 18  # collected before hashing, if they have arrived: each digest's update hands over the GIL
UPLOAD_BYTES = 128 << 10  # the memory of an upload besides its writer's, mostly input that waits to be read
YIELD_AFTER_BYTES = 8 << 20  # a thread reads this much from one client, and is then free to serve another

_UNCOUNTED = nullcontext()


class ReceivedBody(NamedTuple):
    """A request body that has been received, either into a durable blob or, if it is small, into memory.

    `declared` is the checksum that the client sent.
    """

    size_bytes: int
    md5_hex: str
    content: Content
    checksum: Checksum
    declared: Checksum | None
    seal: Seal | None = None  # set if the bytes are encrypted


def receive_body(
    store: Store,
    storage: BlobSink,
    payload: Payload,
    *,
    max_bytes: int,
    inline_max_bytes: int,
    algorithm: str | None,
    data_key: bytes | None = None,
) -> ReceivedBody:
    """Receive and verify a whole request body.

    A body of up to `inline_max_bytes` is returned in memory, to be stored in the metadata. A larger body is written to
    `storage`. With a `data_key`, the bytes are encrypted, but all digests are computed over the plaintext.

    `algorithm` selects the checksum to store with the object. If it is None, the algorithm that the client declared is
    used, or CRC64NVME if the client declared none.

    Raises: EntityTooLarge, IncompleteBody, BadDigest, XAmzContentSHA256Mismatch, and any error raised by `payload`.
    In a client's request, also SlowDown if the memory for transfers is in use.
    """
    declared = payload.size_bytes
    if declared is not None and declared > max_bytes:
        raise too_large(declared, max_bytes)
    expected = payload.expected
    stored_algorithm = algorithm or expected.checksum_algorithm or DEFAULT_ALGORITHM
    sent = expected.checksum_algorithm
    blocks = coverage.hasher_for(store, storage, declared) if data_key is None else None
    digests = Digests({stored_algorithm, sent or stored_algorithm}, expected.payload_sha256 is not None, blocks)

    chunks: list[bytes] = []
    may_be_small = inline_max_bytes > 0 and (declared is None or declared <= inline_max_bytes)
    if may_be_small and _receive_small(payload, digests, chunks, inline_max_bytes):
        checked = verify(expected, digests, payload.finish())
        inline, seal = chunks[0] if len(chunks) == 1 else b"".join(chunks), None
        if data_key is not None:
            inline, seal = cipher.seal_inline(data_key, inline)
        return _received_body(digests, Content(None, None, True, inline), stored_algorithm, checked, seal)
    sealed = None if data_key is None else cipher.SealedStorage(storage, data_key)
    receiver = _BlobReceiver(store.helpers, sealed or storage, payload, digests, chunks, max_bytes)
    with _counted(max_bytes if declared is None else declared, (sealed or storage).writer_bytes()):
        blob, checked = receiver.run()
    if blocks is not None and digests.size_bytes > coverage.WRITTEN_ABOVE_BYTES:
        coverage.record_upload(store, blob, blocks)
    return _received_body(
        digests, Content(blob=blob), stored_algorithm, checked, None if sealed is None else sealed.seal
    )


def discard_blob(store: Store, blob: BlobRef | None) -> None:
    """Delete a newly written blob that no object refers to, for example because the metadata commit was rejected.

    Never call this if the commit's outcome is unknown. If the commit did succeed, the new object would lose its data
    (invariant I9 in app/DESIGN.md).
    """
    if blob:  # a sink that is no backend gives an empty reference, and cleans up by itself
        storage = store.storage.holder(blob)
        storage.threads.offload(storage.delete, blob)


@contextmanager
def discarding(store: Store, blob: BlobRef | None) -> Iterator[None]:
    """Delete a received blob if the block raises an error that proves that nothing was committed (I9)."""
    try:
        yield
    except OutcomeUnknown:
        raise
    except S3Error:
        discard_blob(store, blob)
        raise


def too_large(size_bytes: int, max_bytes: int) -> EntityTooLarge:
    return EntityTooLarge(ProposedSize=str(size_bytes), MaxSizeAllowed=str(max_bytes))


def _counted(size_bytes: int, buffer_bytes: int) -> AbstractContextManager[object]:
    """Count an upload against the memory for transfers. The server's own work is never refused. Raises: SlowDown."""
    if size_bytes <= SMALL_BYTES:
        return _UNCOUNTED
    needed_bytes = UPLOAD_BYTES + min(size_bytes, buffer_bytes)
    if (request := REQUEST.get()) is not None and not (request.is_internal or IS_UNDER_WAY.get()):
        BUDGET.require_room(needed_bytes)
    return closing(Share(needed_bytes))


def _receive_small(payload: Payload, digests: Digests, chunks: list[bytes], limit_bytes: int) -> bool:
    """Receive a body, hash it and add it to `chunks`.

    Return False as soon as it exceeds `limit_bytes`, otherwise True.
    """
    pace = Yielder()
    with _counted(min(limit_bytes, payload.size_bytes or limit_bytes), limit_bytes):
        while digests.size_bytes <= limit_bytes:
            received = payload.receive(limit_bytes + 1)
            if not received:
                return True
            chunk = payload.decode(received)
            digests.update(chunk)
            chunks.append(chunk)
            if payload.is_whole:
                return digests.size_bytes <= limit_bytes
            pace.pause()  # let other requests run: the chunked framing may be many times longer than the payload
    return False


class _BlobReceiver:
    """Receives one large request body and stores it as a blob.

    The event loop (the gevent hub) waits for data from the client, and a thread decodes, hashes and writes that data.
    """

    def __init__(
        self,
        helpers: Helpers,
        storage: BlobSink | cipher.SealedStorage,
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
        self._first = first  # chunks that were already received and hashed
        self._max_bytes = max_bytes
        self._writer: BlobWriter | None = None
        self._is_busy = False
        self._is_aborted = False

    def run(self) -> tuple[BlobRef, Checksum | None]:
        """Receive the whole body, and return the durable blob and the checksum that the client sent.

        On any error, the blob is discarded.
        """
        try:
            if self._payload.is_held_back:
                # The client is waiting for "100 Continue". Create the blob first, so that the body is never requested
                # if the backend rejects the write.
                self._offload(self._begin)
            while True:
                is_last = not self._payload.wait()
                done = self._offload(self._step, is_last)
                if done is not None:
                    return done
        except BaseException:
            self._is_aborted = True
            if not self._is_busy:
                self._offload(self._discard)
            raise

    def _step(self, is_last: bool) -> tuple[BlobRef, Checksum | None] | None:
        """Process the bytes that have arrived so far. Runs in a thread.

        Return the blob and the client's checksum if the body is complete, or None if more bytes are expected.
        """
        self._is_busy = True
        try:
            # If the request was aborted before a thread became free, its socket may already belong to another client.
            return None if self._is_aborted else self._receive(is_last)
        finally:
            self._is_busy = False
            if self._is_aborted:  # `run` has exited and left the cleanup to this thread
                self._discard()

    def _receive(self, is_last: bool) -> tuple[BlobRef, Checksum | None] | None:
        payload, writer = self._payload, self._writer or self._begin()
        self._pump(writer)
        if not (is_last or payload.is_ended):
            writer.pause()
            return None
        sent = verify(payload.expected, self._digests, payload.finish())
        return writer.commit(), sent

    def _begin(self) -> BlobWriter:
        writer = self._writer = self._storage.create(self._payload.size_bytes)
        for chunk in self._first:
            writer.write(chunk)
        return writer

    def _pump(self, writer: BlobWriter) -> None:
        """Write incoming bytes until the client pauses, the body ends, or YIELD_AFTER_BYTES have been written."""
        helper = self._helpers.borrow() if (self._payload.size_bytes or 0) >= HELPER_MIN_BYTES else None
        if helper is None:
            self._copy_available(writer, self._digests.update)
            return
        try:
            self._copy_available(writer, self._digests.update_others, helper)
        finally:
            try:
                helper.join()
            finally:
                self._helpers.give_back(helper)

    def _copy_available(
        self, writer: BlobWriter, update: Callable[[memoryview], None], helper: Helper | None = None
    ) -> None:
        payload, digests = self._payload, self._digests
        until_bytes = digests.size_bytes + YIELD_AFTER_BYTES
        has_more = True
        while has_more and digests.size_bytes < until_bytes:
            room = writer.room()
            count, has_more = _collect(payload, room)
            if not count:
                return
            chunk = room[:count]
            if helper is not None:
                helper.begin(digests.update_md5, chunk)
            update(chunk)
            if digests.size_bytes > self._max_bytes:
                raise too_large(digests.size_bytes, self._max_bytes)
            writer.wrote(count)
            if helper is not None and count == len(room):
                helper.join()  # the writer may reuse this memory for the next chunk

    def _discard(self) -> None:
        if self._writer is not None:
            self._writer.discard()


def _collect(payload: Payload, room: memoryview) -> tuple[int, bool]:
    """Fill half of `room`, and at least HASHED_MIN_BYTES. Return the count, and False if the input has run dry.

    A helper hashes one half while the next arrives. The last step is short, because the writer waits for its hash.
    """
    count, least = 0, min(len(room), max(len(room) // 2, HASHED_MIN_BYTES))
    while count < least:
        more = payload.read_into(room[count:])
        if more is None:
            return count, False
        count += more
    return count, True


def _received_body(
    digests: Digests, content: Content, algorithm: str, sent: Checksum | None, seal: Seal | None
) -> ReceivedBody:
    checksum = sent if sent and sent.algorithm == algorithm else Checksum(algorithm, digests.checksum(algorithm))
    return ReceivedBody(digests.size_bytes, digests.md5_hex(), content, checksum, sent, seal)
