"""Reads any range of a blob, and releases no byte before its block has matched its checksum."""

from __future__ import annotations

import os
from collections.abc import Callable, Iterator, Sequence
from contextlib import suppress

from bleepstore.core import bodies
from bleepstore.core.integrity.readers import (
    AT_ONCE_CRC_MAX_BYTES,
    BUFFERS,
    SLICE_BYTES,
    STEP_BYTES,
    chunks_of,
    unreadable,
)
from bleepstore.core.integrity.recent import VerifiedFile, end_trust
from bleepstore.domain.blocks import BLOCK_BYTES, BlockChecksums
from bleepstore.domain.digests import Chunk, crc_function
from bleepstore.domain.errors import DamagedData
from bleepstore.domain.types import Body, FileSpan
from bleepstore.util import page_cache


class BlockReader:
    """Yields the bytes `wanted` of a blob. It owns `body`, which has the `blocks` around them, as (start, end).

    `span` is the wanted range if the blob is a file. Like a `VerifyingReader`, this one is either iterated or advanced.
    Both block, and raise DamagedData.
    """

    def __init__(
        self,
        body: Body,
        checksums: BlockChecksums,
        blocks: tuple[int, int],
        wanted: tuple[int, int],
        file: VerifiedFile | None = None,
    ) -> None:
        self._body, self._checksums, self._file = body, checksums, file
        (self._at, self._blocks_end), (self._start, self._end) = blocks, wanted
        self._chunks = chunks_of(body)
        self._rest = b""  # the start of a block whose end has not been read
        self.is_in_memory = isinstance(body, bytes)
        self.span = None
        if isinstance(body, FileSpan):
            self.span = FileSpan(body.fd, body.offset + self._start - self._at, self._end - self._start)

    @property
    def is_verified(self) -> bool:
        return self._at == self._blocks_end

    @property
    def read_bytes(self) -> int:
        """How much of the wanted range has been verified."""
        return max(min(self._at, self._end) - self._start, 0)

    def __iter__(self) -> Iterator[bytes]:
        return self

    def __next__(self) -> bytes:
        while not self.is_verified:
            if not (chunk := next(self._chunks, b"")):
                raise DamagedData("The stored data is shorter than its row says.")
            at, data = self._at, self._rest + chunk
            count = len(data) if at + len(data) == self._blocks_end else len(data) - len(data) % BLOCK_BYTES
            self._rest = data[count:]
            if count:
                self._accept(at + count, _crc(memoryview(data)[:count], self._checksums.at(at)))
                return data[max(self._start - at, 0) : min(self._end - at, count)]
        raise StopIteration

    def advance(self) -> int:
        """Verify the next STEP_BYTES without returning them, and return `read_bytes`."""
        end = self._step_end()
        if self.span is None:
            while self._at < end:
                next(self)
        else:
            try:
                self._verify_file(end, os.preadv)
            except OSError as error:
                raise unreadable(error) from error
        return self.read_bytes

    def advance_at_once(self) -> bool:
        """Do what `advance` does if that neither blocks nor takes long, and return whether it did. Call this first."""
        end = self._step_end()
        if self._file is not None and self._file.is_trusted(self._at, end):
            self._at = end
        elif self.span is not None and end - self._at <= AT_ONCE_CRC_MAX_BYTES:
            with suppress(OSError, DamagedData):  # `advance` waits for the disk, and decides
                self._verify_file(end, page_cache.read_cached)
        return self._at == end

    def close(self) -> None:
        body, self._body = self._body, b""
        bodies.close(body)

    def _step_end(self) -> int:
        return min(self._at + STEP_BYTES, self._blocks_end)

    def _verify_file(self, end: int, read: Callable[[int, Sequence[memoryview], int], int]) -> None:
        assert self.span is not None
        start = at = self._at
        fd, base, value = self.span.fd, self.span.offset - self._start, self._checksums.at(at)
        buffer = BUFFERS.take()
        try:
            while at < end and (count := read(fd, (buffer[: min(SLICE_BYTES, end - at)],), base + at)):
                value, at = _crc(buffer[:count], value), at + count
        finally:
            BUFFERS.give_back(buffer)
        self._accept(end, value)
        if self._file is not None:
            self._file.add(start, end)

    def _accept(self, end: int, value: int) -> None:
        if value != self._checksums.at(end):
            if self.span is not None:
                end_trust(self.span.fd)
            raise DamagedData(f"The stored data does not match its checksum between the offsets {self._at} and {end}.")
        self._at = end


def _crc(data: Chunk, value: int) -> int:
    return crc_function("CRC32")(data, value)
