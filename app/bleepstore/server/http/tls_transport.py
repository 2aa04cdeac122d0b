"""Sends and receives through OpenSSL, on a socket that never blocks. See specs/decisions/0067.

OpenSSL reads no further than the end of a record, and this module leaves no decrypted bytes with it. All usable input
is therefore in the transport's buffer or in the kernel, and waiting for the socket works as it does without TLS.
"""

from __future__ import annotations

import os
from ssl import SSLSocket, SSLWantReadError, SSLWantWriteError
from typing import Any

from bleepstore.server.http.next_tick import NextTick
from bleepstore.server.http.receiver import PIECES_MAX, Disconnected
from bleepstore.server.http.transport import Transport
from bleepstore.storage.buffers import Buffers
from bleepstore.util import syscalls

RECORD_BYTES = 1 << 14  # the most data that one record can hold
WRITE_BYTES = 1 << 18  # encrypted in one call, which does not hold the GIL

# Page-aligned. A block from malloc often starts at nearly the same page offset as OpenSSL's, which slows the copy.
_BUFFERS = Buffers()


class TlsTransport(Transport):
    """The transport of a connection whose handshake is complete.

    If the socket fills during a write, OpenSSL remembers how far it got, and the write counts as 0 bytes. The next
    write must begin with the same bytes. Callers do that anyway, because they continue after the bytes that counted.
    """

    __slots__ = ("_is_corked",)

    yield_after_bytes = WRITE_BYTES  # takes about as long as a MiB takes without TLS
    _sock: SSLSocket

    def __init__(self, sock: SSLSocket, next_tick: NextTick) -> None:
        super().__init__(sock, next_tick)
        self._is_corked = False

    def receive_now(self, wanted_bytes: int) -> bytes | None:
        records: list[bytes] = []
        try:
            while wanted_bytes > 0 and len(records) < PIECES_MAX and (record := self._sock.read(RECORD_BYTES)):
                records.append(record)
                wanted_bytes -= len(record)
        except SSLWantReadError:
            return b"".join(records) or None
        except OSError as error:
            raise Disconnected from error
        return b"".join(records)

    def receive_request(self) -> bytes | None:
        return self.receive_now(1)  # one record, because asking in vain for another costs as much as reading one

    def _receive_into(self, room: memoryview) -> int | None:
        read: Any = self._sock.read  # with a buffer, it returns a count; `recv_into` would add a call for each record
        filled, size = 0, len(room)
        try:
            for _ in range(PIECES_MAX):
                count = read(size - filled, room[filled:])
                filled += count
                if filled == size or not count:
                    break
            else:
                self.is_fragmented = True
            if self._sock.pending():
                self.put(self._sock.read(RECORD_BYTES))
        except SSLWantReadError:
            return filled or None
        except OSError as error:
            raise Disconnected from error
        return filled

    def set_low_water(self, least_bytes: int) -> None:
        # OpenSSL may have read most of a record already, and the kernel would wait for those bytes in vain.
        super().set_low_water(max(1, least_bytes - RECORD_BYTES))

    def send_now(self, data: bytes | memoryview, *, more: bool = False) -> int:
        """OpenSSL makes one system call for each record. The cork has the kernel join them, which halves the cost."""
        if more or len(data) > RECORD_BYTES:
            self._cork(True)
            data, more = memoryview(data)[:WRITE_BYTES], more or len(data) > WRITE_BYTES
        try:
            sent = self._sock.write(data)
        except SSLWantWriteError:
            sent = 0
        except OSError as error:
            raise Disconnected from error
        if self._is_corked and not (more and sent):
            self._cork(False)
        return sent

    def send_both_now(self, head: bytes, body: bytes) -> int:
        sent = self.send_now(head, more=True)
        return sent + self.send_now(body) if sent == len(head) else sent

    def _sendfile(self, fd: int, offset: int, count: int) -> int:
        """Nothing is kept for a slow client: an unfinished write reads its part of the file again."""
        buffer = _BUFFERS.take()
        try:
            count = os.preadv(fd, (buffer[: min(count, WRITE_BYTES)],), offset)
            if count and not self.send_now(buffer[:count]):
                raise BlockingIOError
            return count
        finally:
            _BUFFERS.give_back(buffer)

    def _cork(self, is_corked: bool) -> None:
        if is_corked != self._is_corked:
            self._is_corked = is_corked
            syscalls.set_cork(self._sock, is_corked)
