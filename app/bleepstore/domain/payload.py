"""Defines how `core` reads a request body, and verifies the body against the digests that the client declared."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass
from typing import NamedTuple, Protocol

from bleepstore.domain.digests import Digests, header_name, is_checksum
from bleepstore.domain.errors import BadDigest, InvalidRequest, XAmzContentSHA256Mismatch
from bleepstore.domain.types import Checksum


class Expected(NamedTuple):
    """The digests that the client declared for the body. A field is None if the client did not declare it.

    `checksum_algorithm` is S3's name for the algorithm. If it is set without `checksum_value`, the value arrives in a
    trailer.
    """

    content_md5: bytes | None = None
    payload_sha256: str | None = None  # lower-case hexadecimal
    checksum_algorithm: str | None = None
    checksum_value: str | None = None


class Payload(Protocol):
    """A request body, which can be read in two ways.

     * For a small body, `receive()` waits for the network and returns raw bytes. `decode()` then removes their
       aws-chunked framing, if any.
     * For a large body, `wait()` waits for the network in gevent's event loop. `read_into()` then copies the bytes that
       have arrived, and may run in any thread.

    Decode all received bytes before switching from one way to the other. `size_bytes` is the declared size without
    framing, or None if the client declared no size.
    """

    @property
    def size_bytes(self) -> int | None: ...

    @property
    def expected(self) -> Expected: ...

    def receive(self, max_bytes: int) -> bytes:
        """Return the next raw bytes, or b"" at the end of the body. Raises: RequestTimeout, IncompleteBody."""

    def decode(self, received: bytes) -> bytes:
        """Remove the framing from bytes that `receive` returned. The result may be empty.

        Pass the chunks in the order received. Any thread may call this, but calls must not overlap.
        Raises: SignatureDoesNotMatch, IncompleteBody, InvalidRequest (broken framing), MalformedTrailerError.
        """

    def wait(self) -> bool:
        """Wait until `read_into` has bytes to read. Return False at the end of the body.

        Raises: RequestTimeout, IncompleteBody.
        """

    def read_into(self, room: memoryview) -> int | None:
        """Decode the bytes that have arrived, write them to the buffer `room`, and return the number of bytes written.

        Return 0 if only framing has arrived, and None if nothing has arrived. This blocks for a few milliseconds at
        most. Any thread may call it, but calls must not overlap.
        Raises: the same errors as `receive` and `decode`.
        """

    @property
    def is_held_back(self) -> bool:
        """Whether the client is waiting for "100 Continue".

        The first call to `receive` or `wait` sends that response.
        """

    @property
    def is_ended(self) -> bool:
        """Whether `wait` and `read_into` have reached the end of the body."""

    @property
    def is_whole(self) -> bool:
        """Whether `receive` has returned the whole declared body, so that the next call would return b""."""

    def finish(self) -> Mapping[str, str]:
        """Return the HTTP trailers, with lower-case names. Call this at the end of the body.

        Raises: IncompleteBody if the body is shorter than the client declared (invariant I10 in app/DESIGN.md).
        """


class CountedPayload(Payload, Protocol):
    """A payload that arrives over the network. `received_bytes` counts the bytes read so far, including framing."""

    received_bytes: int


@dataclass(slots=True)
class BytesPayload:
    """A payload that is already in memory, used by copies, background jobs and tests."""

    data: bytes
    expected: Expected = Expected()
    is_held_back: bool = False
    _taken: int = 0

    @property
    def size_bytes(self) -> int:
        return len(self.data)

    @property
    def is_ended(self) -> bool:
        return self._taken == len(self.data)

    @property
    def is_whole(self) -> bool:
        return self.is_ended

    def receive(self, max_bytes: int) -> bytes:
        received = self.data[self._taken : self._taken + max_bytes]
        self._taken += len(received)
        return received

    def wait(self) -> bool:
        return not self.is_ended

    def read_into(self, room: memoryview) -> int | None:
        received = self.receive(len(room))
        room[: len(received)] = received
        return len(received) or None

    def decode(self, received: bytes) -> bytes:
        return received

    def finish(self) -> Mapping[str, str]:
        return {}


def verify(expected: Expected, digests: Digests, trailers: Mapping[str, str]) -> Checksum | None:
    """Check a complete body against the declared digests. Return the checksum that the client sent, if any.

    `digests` must include every digest in `expected`. `trailers` is the result of `Payload.finish`.
    Raises: XAmzContentSHA256Mismatch, BadDigest, InvalidRequest (the trailer is missing or is not a checksum).
    """
    if expected.payload_sha256 is not None and digests.sha256_hex() != expected.payload_sha256:
        raise XAmzContentSHA256Mismatch(
            ClientComputedContentSHA256=expected.payload_sha256, S3ComputedContentSHA256=digests.sha256_hex()
        )
    if expected.content_md5 is not None and digests.md5_bytes() != expected.content_md5:
        raise BadDigest("The Content-MD5 you specified did not match what we received.")
    algorithm = expected.checksum_algorithm
    if algorithm is None:
        return None
    value = expected.checksum_value
    if value is None:
        value = trailers.get(header_name(algorithm))
        if value is None or not is_checksum(algorithm, value):
            raise InvalidRequest(f"Value for {header_name(algorithm)} trailing header is invalid.")
    if digests.checksum(algorithm) != value:
        raise BadDigest(f"The {algorithm} you specified did not match the calculated checksum.")
    return Checksum(algorithm, value)
