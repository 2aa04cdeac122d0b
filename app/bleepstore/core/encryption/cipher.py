"""Encrypts and decrypts blobs in fixed-size frames with AES-256-GCM.

Each blob has its own key, derived from the object's data key and a random salt. A frame's number is its nonce, so
frames cannot be reordered. The metadata row records the blob's length, so truncation is detected.

Blobs are encrypted in worker threads, and decrypted there unless they are in the page cache. For a small object that is
stored inline in the metadata, `seal_inline` and `open_inline` do the work in the calling thread.
"""

from __future__ import annotations

import base64
import hmac
import os
from binascii import a2b_base64
from collections.abc import Callable, Iterator, Sequence
from io import BytesIO
from typing import Final

from cryptography.exceptions import InvalidTag
from cryptography.hazmat.primitives.ciphers.aead import AESGCM

from bleepstore import runtime
from bleepstore.core.bodies import close
from bleepstore.domain.digests import Digests, checksum_of
from bleepstore.domain.encryption import CRC, FRAME_BYTES, TAG_BYTES, Seal, plain_bytes, sealed_bytes
from bleepstore.domain.errors import DamagedData
from bleepstore.domain.types import BlobRef, Body, FileSpan
from bleepstore.runtime.transfer_memory import BUDGET
from bleepstore.storage.base import CHUNK_MAX_BYTES, BlobSink, BlobWriter, ObjectStorage, RoomWriter
from bleepstore.storage.buffers import BUFFER_BYTES, Buffers
from bleepstore.util import page_cache, syscalls

SALT_BYTES: Final = 16
AT_ONCE_BYTES: Final = 4 * FRAME_BYTES  # the hub's chunks stay in the CPU's cache until they are sent
LEAD_BYTES: Final = 16_384
_SEALED_FRAME: Final = FRAME_BYTES + TAG_BYTES
_DAMAGED: Final = "The encrypted bytes of the object are damaged."

_BUFFERS: Final = Buffers()  # writers collect plaintext here, so that its MD5 can be computed while it is encrypted

Buffer = bytes | bytearray | memoryview


class Cipher:
    """Encrypts and decrypts the frames of one blob, with a key derived from the data key and the blob's salt."""

    def __init__(self, data_key: bytes, salt: bytes) -> None:
        self._aead = AESGCM(hmac.digest(data_key, b"bleepstore blob\0" + salt, "sha256"))

    def seal(self, first: int, plain: memoryview, into: memoryview) -> None:
        """Encrypt consecutive frames into `into`, which must be TAG_BYTES longer for each. `first` is a frame number."""
        for index, at in enumerate(range(0, len(plain), FRAME_BYTES)):
            nonce, to = (first + index).to_bytes(12, "big"), index * _SEALED_FRAME
            self._aead.encrypt_into(nonce, plain[at : at + FRAME_BYTES], None, into[to : to + _SEALED_FRAME])

    def open_frame(self, number: int, sealed: Buffer) -> bytes:
        """Decrypt one frame. Raises: DamagedData."""
        try:
            return self._aead.decrypt(number.to_bytes(12, "big"), sealed, None)
        except InvalidTag:
            raise DamagedData(_DAMAGED) from None

    def open(self, frames: Iterator[Buffer], number: int, size: int) -> bytes:
        """Decrypt consecutive frames and return `size` bytes of plaintext.

        `number` is the first frame's index in the blob.

        Raises: InternalError if a frame was modified or encrypted with another key, or if there are too few frames.
        """
        # `BytesIO.getvalue` returns the buffer without copying it, provided that no view of it is still open.
        room = BytesIO(bytes(size))
        with room.getbuffer() as plain:
            for at in range(0, size, FRAME_BYTES):
                with plain[at : at + FRAME_BYTES] as into:
                    sealed = next(frames, b"")
                    if len(sealed) < len(into) + TAG_BYTES:
                        raise DamagedData("A blob is shorter than its row says.")
                    try:
                        self._aead.decrypt_into(number.to_bytes(12, "big"), sealed, None, into)
                    except InvalidTag, ValueError:
                        raise DamagedData(_DAMAGED) from None
                number += 1
        return room.getvalue()


def seal_inline(data_key: bytes, plain: bytes) -> tuple[bytes, Seal]:
    salt = os.urandom(SALT_BYTES)
    sealed = memoryview(bytearray(sealed_bytes(len(plain))))
    Cipher(data_key, salt).seal(0, memoryview(plain), sealed)
    return bytes(sealed), Seal(base64.b64encode(salt).decode(), checksum_of(CRC, sealed))


def open_inline(data_key: bytes, seal: Seal, sealed: bytes) -> bytes:
    """Decrypt a small object that is stored inline in the metadata. Raises: InternalError if its bytes are damaged."""
    cipher = Cipher(data_key, a2b_base64(seal.salt))
    if 0 < len(sealed) <= _SEALED_FRAME:
        return cipher.open_frame(0, sealed)
    return cipher.open(_frames(sealed, len(sealed)), 0, plain_bytes(len(sealed)))


def _frames_of_file(
    read: Callable[[int, Sequence[memoryview], int], int], fd: int, start: int, end: int
) -> Iterator[Buffer]:
    """Read the frames in a range of a file. They share one buffer, so each is valid only until the next is requested."""
    frame = memoryview(bytearray(min(_SEALED_FRAME, end - start)))
    if end - start > 2 * _SEALED_FRAME:
        # Start with a short read, which makes the kernel read ahead in the background. A long first read would block
        # until all of its data had been read.
        read(fd, (frame[:LEAD_BYTES],), start)
    if end - start > CHUNK_MAX_BYTES:
        syscalls.advise_sequential(fd)
    for at in range(start, end, _SEALED_FRAME):
        yield frame[: read(fd, (frame[: end - at],), at)]


def _frames(body: Body, length: int, done_bytes: int = 0) -> Iterator[Buffer]:
    """Split a body of `length` encrypted bytes into frames. A truncated body yields a short or empty frame.

    The first `done_bytes` of a file are skipped.
    """
    if isinstance(body, FileSpan):
        yield from _frames_of_file(os.preadv, body.fd, body.offset + done_bytes, body.offset + length)
        return
    rest = b""
    for chunk in (body,) if isinstance(body, bytes) else body:
        view = memoryview(chunk)
        if rest:
            missing = _SEALED_FRAME - len(rest)
            rest, view = rest + view[:missing], view[missing:]
            if len(rest) < _SEALED_FRAME:
                continue
            yield rest
        while len(view) >= _SEALED_FRAME:
            yield view[:_SEALED_FRAME]
            view = view[_SEALED_FRAME:]
        rest = bytes(view)
    if rest:
        yield rest


class SealedStorage:
    """Wraps a storage backend so that one new blob is encrypted as it is written.

    Once the blob is committed, the attribute `seal` holds the blob's salt and the checksum of its ciphertext.
    """

    def __init__(self, inner: BlobSink, data_key: bytes) -> None:
        self.threads: runtime.Threads = inner.threads
        self.seal: Seal | None = None
        self._inner = inner
        self._data_key = data_key

    def writer_bytes(self) -> int:
        return FRAME_BYTES + self._inner.writer_bytes()

    def create(self, size_hint: int | None = None) -> BlobWriter:
        hint = None if size_hint is None else sealed_bytes(size_hint)
        return _Writer(self._inner.create(hint), self, self._data_key)


class _Writer(RoomWriter):
    def __init__(self, inner: BlobWriter, storage: SealedStorage, data_key: bytes) -> None:
        self._inner = inner
        self._storage = storage
        self._salt = os.urandom(SALT_BYTES)
        self._cipher = Cipher(data_key, self._salt)
        self._digests = Digests((CRC,))
        self._buffer: memoryview | None = None
        self._filled = 0
        self._rest = b""  # the incomplete frame that is saved while the buffer is released
        self._frames = 0

    def room(self) -> memoryview:
        buffer = self._buffer
        if buffer is None:
            buffer = self._buffer = _BUFFERS.take()
            self._filled = len(self._rest)
            buffer[: self._filled] = self._rest
        return buffer[self._filled :]

    def wrote(self, count: int) -> None:
        self._filled += count
        if self._filled == BUFFER_BYTES and self._buffer is not None:
            self._flush(self._buffer, BUFFER_BYTES)

    def pause(self) -> None:
        self._flush_and_release(self._filled - self._filled % FRAME_BYTES)
        self._inner.pause()

    def commit(self) -> BlobRef:
        self.room()
        self._flush_and_release(self._filled)
        ref = self._inner.commit()
        self._storage.seal = Seal(base64.b64encode(self._salt).decode(), self._digests.checksum(CRC))
        return ref

    def discard(self) -> None:
        buffer, self._buffer = self._buffer, None
        if buffer is not None:
            _BUFFERS.lose(buffer)  # do not reuse it: a thread may still be filling it
        self._inner.discard()

    def _flush(self, buffer: memoryview, count: int) -> None:
        """Encrypt and write the first `count` bytes of the buffer, and move the remainder to the front."""
        left = buffer[:count]
        while left:
            # Encrypt as many frames as fit into the backend's buffer. A frame that crosses its end needs a copy.
            room = self._inner.room()
            plain = left[: max(1, len(room) // _SEALED_FRAME) * FRAME_BYTES]
            left, length = left[len(plain) :], sealed_bytes(len(plain))
            fits = len(room) >= length
            sealed = room[:length] if fits else memoryview(bytearray(length))
            self._cipher.seal(self._frames, plain, sealed)
            self._frames += -(-len(plain) // FRAME_BYTES)
            self._digests.update_others(sealed)
            if fits:
                self._inner.wrote(length)
            else:
                self._inner.write(sealed)
        rest = self._filled - count
        buffer[:rest] = buffer[count : self._filled]
        self._filled = rest

    def _flush_and_release(self, count: int) -> None:
        """Encrypt and write the first `count` bytes of the buffer, and return the buffer to its pool.

        Any remaining bytes are first copied to `_rest`, so that they can be written later.
        """
        buffer = self._buffer
        if buffer is None:
            return
        self._flush(buffer, count)
        self._rest, self._buffer = bytes(buffer[: self._filled]), None
        _BUFFERS.give_back(buffer)


class DecryptingReader:
    """Reads the range [start, start + length) of an encrypted blob's plaintext, whose whole size is `size_bytes`.

    Only the frames that overlap the range are read. A range of up to CHUNK_MAX_BYTES is decrypted when it is opened,
    and its body is bytes. The body of a longer range is the reader itself, an iterator that decrypts on demand.
    """

    def __init__(self, data_key: bytes, seal: Seal, size_bytes: int, start: int, length: int) -> None:
        self._cipher = Cipher(data_key, a2b_base64(seal.salt))
        # The next frame's index in the blob, and the plaintext bytes to drop from its beginning.
        self._number, self._skip = divmod(start, FRAME_BYTES)
        self._left = length
        self._sealed_start = self._number * _SEALED_FRAME
        sealed_end = min(-(-(start + length) // FRAME_BYTES) * _SEALED_FRAME, sealed_bytes(size_bytes))
        self._sealed_length = sealed_end - self._sealed_start
        self._in_frames = plain_bytes(self._sealed_length)  # plaintext bytes in the frames not yet decrypted
        self._body: Body = b""
        self._cached_frames: Iterator[Buffer] | None = None  # None after the first frame that was not in the page cache
        self._frames: Iterator[Buffer] | None = None

    def open(self, storage: ObjectStorage, ref: BlobRef) -> Body:
        """Return the body. This blocks. Raises: BlobMissing, DamagedData, and any error of `ObjectStorage.read`."""
        self._body = self._body or storage.read(ref, self._sealed_start, self._sealed_length)
        if self._left > CHUNK_MAX_BYTES:
            return self
        try:
            return self._decrypt(_frames(self._body, self._sealed_length), self._in_frames)
        finally:
            self.close()

    def open_at_once(self, storage: ObjectStorage, ref: BlobRef) -> Body | None:
        """Return the body, or None if opening the blob would block. Raises: DamagedData.

        If a short range is not in the page cache, the result is the reader, and `open` can still turn it into bytes.
        """
        body = None if storage.verifies_reads else storage.read_at_once(ref, self._sealed_start, self._sealed_length)
        if body is None:
            return None
        self._body = body
        if isinstance(body, bytes):
            return self.open(storage, ref)
        if isinstance(body, FileSpan):
            self._cached_frames = _frames_of_file(
                page_cache.read_cached, body.fd, body.offset, body.offset + body.length
            )
        if self._left > CHUNK_MAX_BYTES or (plain := self.next_at_once(self._in_frames)) is None:
            return self
        self.close()
        return plain

    def __iter__(self) -> Iterator[bytes]:
        return self

    def __next__(self) -> bytes:
        if not self._left:
            raise StopIteration
        if self._frames is None:
            self._cached_frames = None
            self._frames = _frames(self._body, self._sealed_length, self._number * _SEALED_FRAME - self._sealed_start)
        return self._decrypt(self._frames, BUDGET.chunk_bytes())

    def next_at_once(self, max_bytes: int = 0) -> bytes | None:
        """Return the next chunk from the page cache, or b"" at the end. After None, iterate in a thread instead."""
        if self._cached_frames is None:
            return None if self._left else b""
        try:
            return self._decrypt(self._cached_frames, max_bytes or min(AT_ONCE_BYTES, BUDGET.chunk_bytes()))
        except OSError, DamagedData:  # a partly cached frame looks truncated, so only a blocking read can tell
            self._cached_frames = None
            return None

    def _decrypt(self, frames: Iterator[Buffer], max_bytes: int) -> bytes:
        """Return the next chunk. If that fails, the reader's position does not change."""
        size = min(max_bytes, self._in_frames)
        plain = self._cipher.open(frames, self._number, size)[self._skip : self._skip + self._left]
        self._number += size // FRAME_BYTES
        self._in_frames -= size
        self._skip = 0
        self._left -= len(plain)
        return plain

    def close(self) -> None:
        body, self._body = self._body, b""
        close(body)
