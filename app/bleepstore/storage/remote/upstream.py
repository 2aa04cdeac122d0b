"""The interface that an adapter (`aws`, `gcp`, `azure`) implements for its vendor's storage service.

Each method makes one attempt and raises the vendor's own exceptions. The caller (`Calls` in retry.py) passes an
exception to `classify()`, and retries if the failure is transient. Each method must therefore be safe to call again
after an attempt whose outcome is unknown.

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

        An earlier attempt may have succeeded although its response was lost. If the service rejects the request, an
        implementation must therefore check whether the object already exists. It must allow the service up to
        JOIN_TIMEOUT_S (retry.py) to respond.
        """

    @abstractmethod
    def abort(self) -> None:
        """Discard the uploaded parts. Does nothing if there are none."""


class Upstream(ABC):
    """One bucket or container of a cloud storage service.

    The methods take full object names, which already include the backend's configured key prefix.

    `flights_max` is the number of parts of one upload that may be sent concurrently. If it is 1, parts are sent
    strictly in order.
    """

    parts_max = 10_000
    flights_max = 1

    @abstractmethod
    def classify(self, error: Exception) -> Trouble | None:
        """Return the kind of failure that `error` represents, such as throttling or a missing object.

        Return None if the exception did not come from the vendor's client or its HTTP library.
        """

    @abstractmethod
    def put(self, name: str, content: memoryview) -> None:
        """Store an object in one request, with a checksum that the service verifies. Must be safe to retry."""

    def replace(self, name: str, content: memoryview) -> None:
        """Store an object like `put()`, but atomically replace any existing object of the same name.

        Blobs are never replaced (invariant I1 in DESIGN.md), so this is used only for the ownership marker. The marker
        is a small object that identifies the metadata database that the blobs belong to.

        Implement this method only if the backend sets `keeps_mark`, which declares that it stores a marker.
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

        Return as soon as the response has begun. The caller guarantees that `end` is greater than `start`.

        If the object ends within the range, an implementation may return the bytes that exist. Alternatively, it may
        raise an error that `classify()` maps to `Kind.SHORT`.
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
        """Close the connections. An implementation must remain correct even if this method is never called."""
