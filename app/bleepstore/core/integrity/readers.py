"""Readers that verify a whole blob. They release its last chunk only if the digest matches.

Unless stated otherwise, everything here blocks and belongs in a thread.
"""

from __future__ import annotations

import errno
import fcntl
import os
from collections.abc import Callable, Iterator
from contextlib import closing, suppress
from typing import Final

from bleepstore.core import bodies
from bleepstore.core.integrity.expected import ExpectedContent, Verifier, expected_of, is_intact
from bleepstore.core.integrity.recent import end_trust
from bleepstore.domain.blocks import BlockHasher
from bleepstore.domain.errors import DamagedData
from bleepstore.domain.types import Body, FileSpan, Part, Version
from bleepstore.runtime.transfer_memory import BUDGET
from bleepstore.storage.base import CHUNK_MAX_BYTES
from bleepstore.storage.buffers import BUFFER_BYTES, Buffers
from bleepstore.util import page_cache, syscalls

STEP_BYTES: Final = 8 << 20  # a thread hashes this much, and is then free for another request
SLICE_BYTES: Final = 256 << 10  # small enough to stay in the CPU's cache between the read and the hash
# The largest blobs that the hub verifies itself. Either takes about half a millisecond (I8).
AT_ONCE_CRC_MAX_BYTES: Final = BUFFER_BYTES
AT_ONCE_HASH_MAX_BYTES: Final = 128 << 10

BUFFERS: Final = Buffers()


class VerifyingReader:
    """Yields a blob's chunks, and raises DamagedData instead of the last one if the blob does not match its row.

    The reader owns `body`. It calls `on_intact` when the digest has matched. By then, `blocks` has seen every byte.
    """

    def __init__(
        self,
        body: Body,
        expected: ExpectedContent,
        on_intact: Callable[[], object] = lambda: None,
        blocks: BlockHasher | None = None,
    ) -> None:
        self.span = body if isinstance(body, FileSpan) else None
        self.is_verified = False
        self._body = body
        self._chunks = chunks_of(body)
        self._verifier = Verifier(expected, blocks)
        self._expected_bytes = expected.size_bytes
        self._on_intact = on_intact
        self._is_direct = False

    @property
    def read_bytes(self) -> int:
        return self._verifier.size_bytes

    def __iter__(self) -> Iterator[bytes]:
        return self

    def __next__(self) -> bytes:
        if self.is_verified:
            raise StopIteration
        chunk = next(self._chunks, b"")
        self._verifier.update(chunk)
        if not chunk or self.read_bytes >= self._expected_bytes:
            self._verifier.update(next(self._chunks, b""))  # finds a surplus, and lets the backend finish its read
            self._finish()
        return chunk

    def advance(self) -> int:
        """Hash the next STEP_BYTES without returning them, and return the total so far. Use this or iterate, not both.

        Raises: DamagedData in the last step.
        """
        until_bytes = self.read_bytes + STEP_BYTES
        if self.span is None:
            while not self.is_verified and self.read_bytes < until_bytes:
                next(self)
            return self.read_bytes
        try:
            is_ended = _hash_file(self.span, self._verifier, until_bytes, is_direct=self._is_direct)
        except OSError as error:
            if not (self._is_direct and error.errno == errno.EINVAL):
                raise unreadable(error) from error
            self.bypass_cache(False)  # some file systems accept the flag, and then reject the read
            return self.read_bytes
        if is_ended:
            self._finish()
        return self.read_bytes

    def advance_at_once(self) -> bool:
        """Return False, because every step of this reader may block."""
        return False

    def bypass_cache(self, is_direct: bool = True) -> None:
        """Make `advance` read a file from the disk, if the file system can. The page cache may hide damage."""
        self._is_direct = False
        if self.span is not None:
            with suppress(OSError):
                fcntl.fcntl(self.span.fd, fcntl.F_SETFL, syscalls.O_DIRECT if is_direct else 0)
                self._is_direct = is_direct

    def close(self) -> None:
        body, self._body = self._body, b""
        bodies.close(body)

    def _finish(self) -> None:
        try:
            self._verifier.finish()
        except DamagedData:
            if self.span is not None:
                end_trust(self.span.fd)
            raise
        self.is_verified = True
        self._on_intact()


def verify(body: Body, expected: ExpectedContent) -> None:
    """Read a whole blob, and close it. Raises: DamagedData, and the errors of its backend."""
    with closing(VerifyingReader(body, expected)) as reader:
        while not reader.is_verified:
            reader.advance()


def verifying(body: Body, expected: ExpectedContent) -> Body:
    """Return a whole blob's body: already verified if it is short, and otherwise as a `VerifyingReader`.

    Raises: DamagedData, after closing `body`.
    """
    reader = VerifyingReader(body, expected)
    if expected.size_bytes > (CHUNK_MAX_BYTES if reader.span is None else STEP_BYTES):
        return reader
    if reader.span is None:
        with closing(reader):
            return b"".join(reader)
    try:
        while not reader.is_verified:
            reader.advance()
    except BaseException:
        reader.close()
        raise
    return body


def is_quick(row: Version | Part) -> bool:
    """Return whether an unencrypted blob is short enough for `is_intact_at_once`."""
    if row.size_bytes <= AT_ONCE_HASH_MAX_BYTES:
        return True
    digest = expected_of(row).digest
    return row.size_bytes <= AT_ONCE_CRC_MAX_BYTES and digest is not None and digest.algorithm.startswith("CRC")


def is_intact_at_once(body: Body, row: Version | Part) -> bool:
    """Verify a blob in memory or in the page cache, without blocking. If the result is False, a reader must decide."""
    if not isinstance(body, FileSpan):
        return isinstance(body, bytes) and is_intact(body, row)
    buffer = BUFFERS.take()
    try:
        # A long read that misses the page cache fills it in a way that makes every later sendfile a few percent slower.
        if body.length > SLICE_BYTES and not page_cache.read_cached(body.fd, (buffer[:1],), body.offset):
            return False
        room = buffer[: body.length]
        return page_cache.read_cached(body.fd, (room,), body.offset) == body.length and is_intact(room, row)
    except OSError:
        return False
    finally:
        BUFFERS.give_back(buffer)


def _hash_file(span: FileSpan, verifier: Verifier, until_bytes: int, *, is_direct: bool) -> bool:
    """Continue to hash a file, and return whether it has ended."""
    buffer = BUFFERS.take()
    room = buffer if is_direct else buffer[:SLICE_BYTES]  # direct reads have no read-ahead, so they must be long
    try:
        while (at := verifier.size_bytes) < min(until_bytes, span.length):
            count = os.preadv(span.fd, (room,), span.offset + at)
            if not count:
                return True
            verifier.update(room[: min(count, span.length - at)])
    finally:
        BUFFERS.give_back(buffer)
    return at == span.length


def chunks_of(body: Body) -> Iterator[bytes]:
    if not isinstance(body, FileSpan):
        yield from filter(None, (body,) if isinstance(body, bytes) else body)
        return
    at, end = body.offset, body.offset + body.length
    try:
        while at < end and (chunk := os.pread(body.fd, min(BUDGET.chunk_bytes(), end - at), at)):
            at += len(chunk)
            yield chunk
    except OSError as error:
        raise unreadable(error) from error


def unreadable(error: OSError) -> DamagedData:
    return DamagedData(f"The stored data cannot be read: {error.strerror}.")
