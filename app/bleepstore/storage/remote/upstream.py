"""The interface that an adapter (`aws`, `gcp`, `azure`) implements for its vendor's storage service.

Each method makes one attempt and raises the vendor's own exceptions. `classify` interprets them, and `Calls` retries
transient failures. Each method must therefore be safe to call again after an attempt whose outcome is unknown.

All methods are called from many native threads at once, and these threads share a single instance of the vendor's
client. Disable that client's own retries, give it the timeouts in retry.py, and give it a pool of at least
CONNECTIONS_MAX connections.
"""

from __future__ import annotations

from abc import ABC, abstractmethod
from typing import NamedTuple

from bleepstore.runtime import REMOTE_THREADS
from bleepstore.storage.remote.part_memory import PARTS_MAX
from bleepstore.storage.remote.retry import Trouble

CONNECTIONS_MAX = REMOTE_THREADS + PARTS_MAX  # parts are sent by additional threads


class Entry(NamedTuple):
    """One object in a listing. `modified_ms` comes from the service's clock."""

    name: str
    size_bytes: int
    modified_ms: int


class Page(NamedTuple):
    """One page of a listing.

    To get the next page, pass the `cursor` field to `Upstream.page`. On the last page, `cursor` is None.
    """

    entries: list[Entry]
    cursor: str | None


class Download(ABC):
    """A streamed response with an object's bytes. It may be opened in one thread and read in another."""

    size_bytes: int  # size of the whole object, not of the range

    @abstractmethod
    def read(self, count: int) -> bytes:
        """Return up to `count` bytes, or b"" at the end of the stream. A truncated stream also ends with b"".

        Raises: the vendor's exceptions if the connection breaks.
        """

    @abstractmethod
    def close(self) -> None:
        """Release the connection: return it to the pool if the response was read to the end, and otherwise close it.

        This method is idempotent and never raises.
        """


class Upload(ABC):
    """A multipart upload. After a failure, a part may be sent again with the same bytes."""

    @abstractmethod
    def put_part(self, number: int, content: memoryview, is_last: bool) -> None:
        """Send part `number`, counted from 1, with a checksum for the service to verify.

        Every part is PART_BYTES long, except that the last may be shorter. Do not keep a reference to `content`,
        because the caller reuses the buffer after this returns.
        """

    @abstractmethod
    def complete(self, size_bytes: int) -> None:
        """Join the parts into one durable object of `size_bytes`.

        This call may be the retry of an attempt that succeeded but whose response was lost. If the service rejects it,
        check whether the object already exists. Allow the service up to JOIN_TIMEOUT_S (retry.py) to respond.
        """

    @abstractmethod
    def abort(self) -> None:
        """Discard the uploaded parts. Does nothing if there are none."""


class Upstream(ABC):
    """One bucket or container of a vendor's service. Object names passed to it already include the prefix.

    `flights_max` is the number of parts of one upload that may be sent concurrently. If it is 1, parts are sent
    strictly in order.
    """

    parts_max = 10_000
    flights_max = 1

    @abstractmethod
    def classify(self, error: Exception) -> Trouble | None:
        """Classify an exception from the vendor's client or its transport. Return None for any other exception."""

    @abstractmethod
    def put(self, name: str, content: memoryview) -> None:
        """Store an object in one request, with a checksum that the service verifies. Must be safe to retry."""

    def replace(self, name: str, content: memoryview) -> None:
        """Store an object like `put`, but atomically replace any existing object of the same name.

        The ownership marker is the only object that is ever replaced (I1). An adapter therefore needs this method only
        if its backend stores an ownership marker (the capability flag `keeps_mark`).
        """
        raise NotImplementedError

    @abstractmethod
    def begin(self, name: str) -> Upload:
        """Start a multipart upload.

        If the upload is never finished, either the service must expire it or the backend's `clean_up` must abort it.
        """

    @abstractmethod
    def get(self, name: str, start: int, end: int | None) -> Download:
        """Request the bytes [start, end) of an object, or all bytes from `start` if `end` is None.

        Returns once the response has begun. `end` is greater than `start`. If the object ends within the range, either
        return the bytes that exist or raise an error that is classified as SHORT.
        """

    @abstractmethod
    def size(self, name: str) -> int:
        """Return the size of an object in bytes."""

    @abstractmethod
    def delete(self, name: str) -> None:
        """Delete an object. A missing object is not an error."""

    @abstractmethod
    def page(self, prefix: str, cursor: str | None) -> Page:
        """List up to a few thousand objects whose names begin with `prefix`, starting at `cursor`."""

    @abstractmethod
    def close(self) -> None:
        """Close the connections. Correctness must not depend on this call."""
