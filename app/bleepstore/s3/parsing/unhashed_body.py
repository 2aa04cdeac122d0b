"""Receives and hashes the bodies of signed requests that omit x-amz-content-sha256.

The hash is part of the signature, so the body must be received before the request can be authenticated. An attacker
therefore needs only an access key id, and no secret key, to make the server buffer a body. To bound the cost, there are
limits on the size of each body, the time to receive it and the total memory.
"""

from __future__ import annotations

import hashlib
from collections.abc import Callable, Iterator
from contextlib import contextmanager

from bleepstore import runtime
from bleepstore.auth.payload_mode import PayloadHashMissing
from bleepstore.domain.errors import RequestTimeout, SlowDown
from bleepstore.s3.parsing.body import HASHED_IN_PLACE_BYTES, Wire

BODY_MAX_BYTES = 1 << 20
BODIES_MAX_BYTES = 32 << 20  # the total for a worker's concurrent requests
TIME_MAX_S = 20.0  # for the whole body; a client that stops sending hits the server's own timeout instead
CHUNK_MAX_BYTES = 1 << 16


class UnhashedBodies:
    """Buffers request bodies that must be hashed before the request's signature can be verified.

    Each worker has one instance.
    """

    def __init__(self, monotonic: Callable[[], float]) -> None:
        self._monotonic = monotonic
        self._held_bytes = 0

    @contextmanager
    def received(self, wire: Wire) -> Iterator[tuple[Wire, str]]:
        """Receive a whole request body into memory and hash it.

        Yield a pair: a `Wire` from which the body can be read again, and the body's SHA-256 in hexadecimal.

        Raises: PayloadHashMissing (the body is too large), SlowDown (too many bodies are being buffered),
        RequestTimeout, and the errors of `Wire.receive`.
        """
        if (wire.length or 0) > BODY_MAX_BYTES:
            raise _too_large()
        chunks: list[bytes] = []
        size_bytes, until_s = 0, self._monotonic() + TIME_MAX_S
        try:
            while chunk := wire.receive(CHUNK_MAX_BYTES):
                chunks.append(chunk)
                size_bytes += len(chunk)
                self._held_bytes += len(chunk)
                if size_bytes > BODY_MAX_BYTES:
                    raise _too_large()
                if self._held_bytes > BODIES_MAX_BYTES:
                    raise SlowDown
                if self._monotonic() > until_s:
                    raise RequestTimeout
            body = b"".join(chunks)
            chunks.clear()
            is_short = size_bytes <= HASHED_IN_PLACE_BYTES
            yield ReceivedBody(wire, body), _sha256(body) if is_short else runtime.offload(_sha256, body)
        finally:
            self._held_bytes -= size_bytes


class ReceivedBody:
    """A request body that is already in memory. It implements the `Wire` interface."""

    awaits_continue = False

    def __init__(self, wire: Wire | None, body: bytes) -> None:
        """`wire` is None if the server makes the request itself."""
        self.length = len(body) if wire is None else wire.length
        self.is_chunked = wire is not None and wire.is_chunked
        self._wire = wire
        self._rest = memoryview(body)

    def receive(self, max_bytes: int) -> bytes:
        received, self._rest = self._rest[:max_bytes], self._rest[max_bytes:]
        return bytes(received)

    def wait(self) -> bool:
        return not self.is_consumed

    def read_into(self, room: memoryview) -> int | None:
        received = self.receive(len(room))
        room[: len(received)] = received
        return len(received) or None

    @property
    def is_consumed(self) -> bool:
        return not self._rest

    @property
    def is_abandoned(self) -> bool:
        return self._wire is not None and self._wire.is_abandoned


def _sha256(body: bytes) -> str:
    return hashlib.sha256(body).hexdigest()


def _too_large() -> PayloadHashMissing:
    return PayloadHashMissing(
        f"{PayloadHashMissing.default}. Without it, the body is limited to {BODY_MAX_BYTES} bytes."
    )
