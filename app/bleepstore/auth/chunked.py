"""Decodes the aws-chunked encoding and verifies the signatures of chunks and trailers.

    chunk    10000;chunk-signature=<64 hex> CRLF <65,536 bytes> CRLF
    last     0;chunk-signature=<64 hex> CRLF
    trailer  x-amz-checksum-crc32c:sOO8/Q== CRLF                           one line for each declared trailer
             x-amz-trailer-signature:<64 hex> CRLF                         only if trailers are signed
    end      CRLF

Unsigned chunks omit ";chunk-signature=<64 hex>".

minio-go ends trailer lines with a bare LF and adds an empty line after the last one. AWS accepts that, and so does this
decoder (github.com/minio/minio-go/pull/1705). As at AWS, invalid framing raises IncompleteBody, and a missing trailer
raises MalformedTrailerError (github.com/versity/versitygw/issues/1666 and 1600).

The decoder does no I/O and buffers at most one partial line.

Source: "Transferring Payload in Multiple Chunks" and "Including Trailing Headers", AWS S3 API reference.
"""

from __future__ import annotations

import enum
import hashlib
import hmac
import re
from collections.abc import Iterator, Mapping

from bleepstore.auth.canonical import sign
from bleepstore.domain.errors import IncompleteBody, MalformedTrailerError, SignatureDoesNotMatch
from bleepstore.runtime import Yielder

CHUNK_MAX_BYTES = 5 << 30  # the largest object that one request can upload
LINE_MAX_BYTES = 256  # a signed chunk header is 99 bytes long, and the longest checksum trailer is 112

_EMPTY_SHA256 = hashlib.sha256().hexdigest()
_SIZE = re.compile(rb"[0-9a-fA-F]{1,16}").fullmatch
_TRAILER = re.compile(rb"([!#$%&'*+\-.^_`|~0-9A-Za-z]++):[ \t]*+([!-~](?:[ -~\t]*[!-~])?)[ \t]*").fullmatch
# What follows the data of an unsigned body's only chunk. Its trailer line is shorter than LINE_MAX_BYTES.
_USUAL_END = re.compile(rb"\r\n0\r\n([-0-9a-z]{1,64}):([!-~]{1,128})\r\n\r\n").fullmatch
_SIGNATURE_TRAILER = "x-amz-trailer-signature"


class ChunkSigner:
    """The signature chain of one request. Each signature covers its chunk and the previous signature."""

    __slots__ = ("_context", "_key", "signature")

    def __init__(self, key: bytes, timestamp: str, scope: str, seed: str) -> None:
        """Start the chain of chunk signatures from the signature of the request's headers (`seed`)."""
        self._key = key
        self._context = f"\n{timestamp}\n{scope}\n"
        self.signature = seed

    def chunk(self, sha256_hex: str) -> str:
        """Return the next chunk's signature, given the hash of its bytes, and advance the chain."""
        return self._next(f"AWS4-HMAC-SHA256-PAYLOAD{self._context}{self.signature}\n{_EMPTY_SHA256}\n{sha256_hex}")

    def trailer(self, sha256_hex: str) -> str:
        """Return the signature of the trailers.

        `sha256_hex` is the hash of their "name:value" lines, each of which ends in a line feed.
        """
        return self._next(f"AWS4-HMAC-SHA256-TRAILER{self._context}{self.signature}\n{sha256_hex}")

    def accepts_chunk(self, sha256_hex: str, claimed: bytes) -> bool:
        return _same(self.chunk(sha256_hex), claimed)

    def accepts_trailer(self, sha256_hex: str, claimed: bytes) -> bool:
        return _same(self.trailer(sha256_hex), claimed)

    def _next(self, text: str) -> str:
        self.signature = sign(self._key, text.encode("latin-1"))
        return self.signature


class UncheckedSigner(ChunkSigner):
    """Accepts every signature. Used when authentication is disabled."""

    __slots__ = ()

    def __init__(self) -> None:
        super().__init__(b"", "", "", "")

    def accepts_chunk(self, sha256_hex: str, claimed: bytes) -> bool:
        return True

    def accepts_trailer(self, sha256_hex: str, claimed: bytes) -> bool:
        return True


class _State(enum.Enum):
    SIZE = enum.auto()  # reading the header line of a chunk
    DATA = enum.auto()  # reading a chunk's data
    DATA_END = enum.auto()  # reading the line ending after a chunk's data
    TRAILER = enum.auto()  # reading the lines after the last chunk
    END = enum.auto()
    BROKEN = enum.auto()  # an error occurred, and no further input can be decoded


class ChunkedDecoder:
    """An incremental decoder for one aws-chunked body.

    `feed()` may return a chunk's first bytes before the chunk has been verified. Callers must therefore not make the
    uploaded data visible until `finish()` has returned.
    """

    def __init__(
        self,
        signer: ChunkSigner | None,
        trailer_signed: bool,
        expected_trailers: frozenset[str],
        decoded_length: int | None,
    ) -> None:
        """Create a decoder. `signer` verifies the chunks, and is None if they are not signed.

        `expected_trailers` holds lower-case names. `decoded_length` is the payload's declared length in bytes, or None
        if the client declared none.
        """
        self._signer = signer
        self._trailer_signed = trailer_signed
        self._expected_trailers = expected_trailers
        self._decoded_length = decoded_length
        self._state = _State.SIZE
        self._partial_line = b""
        self._left = 0  # bytes of this chunk that have not arrived yet
        self._decoded = 0
        self._claimed = b""  # the current chunk's signature, as sent by the client
        if signer is not None:
            self._hash = hashlib.sha256()
        self._trailers: dict[str, str] = {}
        self._skips_blank = False  # true after a trailer line that ended with a bare LF

    @property
    def is_ended(self) -> bool:
        return self._state is _State.END

    def feed(self, received: bytes) -> bytes:
        """Decode the next bytes of the body, and return the payload bytes that they contain, possibly b"".

        Raises: SignatureDoesNotMatch, MalformedTrailerError, IncompleteBody (broken framing, or a payload that is
        longer or shorter than declared). After an error the body cannot be used, and `finish` raises as well.
        """
        return self._whole_body(received) or b"".join([received[begin:end] for begin, end in self._spans(received)])

    def feed_in_place(self, received: memoryview) -> int:
        """Like `feed`, but move the payload bytes to the start of `received`, and return their number."""
        count = 0
        for begin, end in self._spans(received):
            if begin != count:
                received[count : count + end - begin] = received[begin:end]
            count += end - begin
        return count

    def finish(self) -> Mapping[str, str]:
        """Return the trailers by lower-case name. Raises: IncompleteBody, unless the body is complete and verified."""
        if self._state is not _State.END:
            raise IncompleteBody
        return self._trailers

    def _whole_body(self, received: bytes) -> bytes | None:
        """Decode a complete body of one unsigned chunk and one trailer, which is how SDKs send a small object.

        For any other input, return None and change nothing.
        """
        size = self._decoded_length
        if not size or self._decoded or self._partial_line or self._signer or self._state is not _State.SIZE:
            return None
        header = b"%x\r\n" % size
        end = _USUAL_END(received, len(header) + size) if size < len(received) and received.startswith(header) else None
        if end is None or self._expected_trailers != {name := end[1].decode()} or name == _SIGNATURE_TRAILER:
            return None
        self._trailers[name], self._state = end[2].decode(), _State.END
        return received[len(header) : end.start()]

    def _spans(self, received: bytes | memoryview) -> Iterator[tuple[int, int]]:
        """Decode `received`, and yield where each run of payload bytes begins and ends."""
        state, self._state = self._state, _State.BROKEN
        if state is _State.BROKEN:
            raise IncompleteBody(_FRAMING)
        pace = Yielder()  # let other requests run, because a body of tiny chunks needs many iterations
        at, end = 0, len(received)
        while at < end:
            if state is _State.DATA:
                begin, at = at, min(end, at + self._left)
                state = self._read_data(memoryview(received)[begin:at])
                yield begin, at
                continue
            if state is _State.END:
                raise IncompleteBody("The body has extra bytes after the last chunk.")
            line, at = self._line(received, at)
            if line is None:
                break
            state = self._read_line(state, line)
            pace.pause()
        self._state = state

    def _line(self, received: bytes | memoryview, at: int) -> tuple[bytes | None, int]:
        """Return the next line, including its LF, and the position after it. Raises: IncompleteBody (line too long).

        If `received` ends in the middle of the line, buffer the partial line and return (None, len(received)).
        """
        text, line_feed, _ = bytes(received[at : at + LINE_MAX_BYTES]).partition(b"\n")
        after = at + len(text) + len(line_feed)
        line = self._partial_line + text + line_feed
        if len(line) > LINE_MAX_BYTES or (not line_feed and after < len(received)):
            raise IncompleteBody("A line of the chunked body is too long.")
        if not line_feed:
            self._partial_line = line
            return None, after
        self._partial_line = b""
        return line, after

    def _read_line(self, state: _State, line: bytes) -> _State:
        if line[-2:] != b"\r\n":
            if state is not _State.TRAILER or line == b"\n":
                raise IncompleteBody(_FRAMING)
            self._skips_blank = True
            return self._trailer_line(line[:-1])
        line = line[:-2]
        if state is _State.SIZE:
            return self._chunk_header(line)
        if state is _State.TRAILER:
            is_skipped, self._skips_blank = self._skips_blank, False
            return state if is_skipped and not line else self._trailer_line(line)
        if line:
            raise IncompleteBody(_FRAMING)
        return _State.SIZE

    def _chunk_header(self, line: bytes) -> _State:
        size_text = line
        if self._signer is not None:
            size_text, extension, self._claimed = line.partition(b";chunk-signature=")
            if not extension:
                raise IncompleteBody("A chunk has no signature.")
        if not _SIZE(size_text):
            raise IncompleteBody(_FRAMING)
        size = int(size_text, 16)
        if size > CHUNK_MAX_BYTES:
            raise IncompleteBody(f"A chunk is larger than {CHUNK_MAX_BYTES} bytes.")
        self._decoded += size
        if self._decoded_length is not None and (
            self._decoded > self._decoded_length or (size == 0 and self._decoded < self._decoded_length)
        ):
            raise IncompleteBody(_LENGTH)
        self._left = size
        if size:
            return _State.DATA
        self._verify(_EMPTY_SHA256)
        return _State.TRAILER

    def _read_data(self, data: memoryview) -> _State:
        """Count and hash part of a chunk's data. Verify the chunk's signature once the chunk is complete."""
        self._left -= len(data)
        if self._signer is not None:
            self._hash.update(data)
            if not self._left:
                self._verify(self._hash.hexdigest())
                self._hash = hashlib.sha256()
        return _State.DATA if self._left else _State.DATA_END

    def _verify(self, sha256_hex: str) -> None:
        if self._signer is not None and not self._signer.accepts_chunk(sha256_hex, self._claimed):
            raise SignatureDoesNotMatch(_SIGNATURE)

    def _trailer_line(self, line: bytes) -> _State:
        if not line:
            return self._end()
        match = _TRAILER(line)
        if match is None or _SIGNATURE_TRAILER in self._trailers:
            raise MalformedTrailerError
        name = match[1].decode("ascii").lower()
        is_known = name in self._expected_trailers or (self._trailer_signed and name == _SIGNATURE_TRAILER)
        # Rejecting repeated trailers bounds the number of lines by the number of expected names.
        if not is_known or name in self._trailers:
            raise MalformedTrailerError
        self._trailers[name] = match[2].decode("ascii")
        return _State.TRAILER

    def _end(self) -> _State:
        claimed = self._trailers.pop(_SIGNATURE_TRAILER, "")
        if self._trailer_signed and self._signer is not None:
            lines = "".join([f"{name}:{value}\n" for name, value in self._trailers.items()])
            hashed = hashlib.sha256(lines.encode("ascii")).hexdigest()
            if not self._signer.accepts_trailer(hashed, claimed.encode("ascii")):
                raise SignatureDoesNotMatch(_SIGNATURE)
        missing = self._expected_trailers - self._trailers.keys()
        if missing:
            raise MalformedTrailerError(f"The trailer {min(missing)} was announced but not sent.")
        return _State.END


def _same(expected: str, claimed: bytes) -> bool:
    return hmac.compare_digest(expected.encode("ascii"), claimed)


_FRAMING = "The aws-chunked encoding of the body is broken."
_LENGTH = "The body's length does not match x-amz-decoded-content-length."
_SIGNATURE = "The signature of a chunk or trailer does not match the one we calculated."
