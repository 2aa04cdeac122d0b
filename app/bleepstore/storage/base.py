"""The storage backend interface. A backend stores immutable blobs under unique references (I1) and knows nothing of S3.

Methods may block, and each may be called from several threads at once. The contract tests in tests/contract/ check
every backend against this interface.

In these names, a *place* is a storage location (where a backend keeps its blobs), and a *mark* is the ownership marker,
which identifies the metadata that the blobs belong to.
"""

from __future__ import annotations

from abc import ABC, abstractmethod
from collections.abc import Iterator, Mapping
from dataclasses import dataclass
from types import TracebackType
from typing import Self

from bleepstore import runtime
from bleepstore.domain.errors import BlobMissing, ServiceUnavailable
from bleepstore.domain.types import BlobRef, Body, Health

CHUNK_MAX_BYTES = 1 << 20  # maximum size of a chunk from the iterator that `read` returns
ROOM_BYTES = 1 << 18  # size of the buffers that `BlobWriter.room` allocates by default
MARK_MAX_BYTES = 4_096
MARK_NAME = "identity.json"  # name of the ownership marker's file, or of its object under the prefix
MAIN = "main"  # name of the backend that `storage.backend` configures; `storage.backends` names the others (multi.py)


class PlaceGone(ServiceUnavailable):
    """The storage location that `open` found has disappeared or been replaced.

    To recover, call `close`, then call `open` once the location is back.
    """


class PlaceUnavailable(ServiceUnavailable):
    """The storage location is missing, or its blobs belong to another store's metadata.

    The message is for clients; `advice` is for the operator.
    """

    def __init__(self, message: str, advice: str) -> None:
        super().__init__(message)
        self.advice = advice


@dataclass(frozen=True, slots=True)
class BlobInfo:
    ref: BlobRef
    size_bytes: int
    modified_ms: int


class BlobWriter(ABC):
    """Writes one blob sequentially. Leaving the `with` block without calling `commit` discards the blob."""

    _room: memoryview | None = None  # the unfilled part of the default buffer

    @abstractmethod
    def write(self, chunk: bytes | memoryview) -> None: ...

    def room(self) -> memoryview:
        """Return a non-empty buffer for the blob's next bytes. Fill it from the start, then call `wrote`.

        Bytes already placed in a buffer stay unchanged until a buffer has been filled completely, so another thread may
        keep reading them. A backend that can write from its own memory returns that memory.
        """
        room = self._room
        if not room:
            room = self._room = memoryview(bytearray(ROOM_BYTES))
        return room

    def wrote(self, count: int) -> None:
        """Append the first `count` bytes of the buffer that `room` last returned. Raises: the same as `write`."""
        room = self.room()
        self.write(room[:count])
        self._room = room[count:]

    def pause(self) -> None:  # noqa: B027 - optional, for backends that hold memory
        """Release memory that other writers may need, because the client has paused. Raises: the same as `write`."""

    @abstractmethod
    def commit(self) -> BlobRef:
        """Make the blob durable (I2) and return its reference. Call it at most once; only `discard` may follow."""

    @abstractmethod
    def discard(self) -> None:
        """Discard the written bytes. Does nothing after a successful `commit` or an earlier `discard`."""

    def __enter__(self) -> Self:
        return self

    def __exit__(
        self, kind: type[BaseException] | None, error: BaseException | None, traceback: TracebackType | None
    ) -> None:
        self.discard()


class RoomWriter(BlobWriter):
    """A writer whose backend supplies the buffers that `room` returns. `write` copies into those buffers."""

    def write(self, chunk: bytes | memoryview) -> None:
        """Raises: the same as `room` and `wrote`."""
        left = memoryview(chunk)
        while left:
            room = self.room()
            count = min(len(room), len(left))
            room[:count] = left[:count]
            self.wrote(count)
            left = left[count:]

    @abstractmethod
    def room(self) -> memoryview: ...

    @abstractmethod
    def wrote(self, count: int) -> None: ...


class ObjectStorage(ABC):
    """A storage backend. Its attributes tell the server how to use it:

    * `shared`: several processes may use the same data.
    * `garbage_grace_s`: how long an unreferenced blob is kept before it may be deleted.
    * `threads`: the thread pool in which the server calls the methods.
    * `verifies_reads`: the server checks each blob that it reads in full against the digest in the blob's row, because
      the medium is outside our control.
    * `cleans_at_start`: the server calls `clean_up` before it starts. False if that could mean waiting for a service;
      the sweep then removes the leftovers later.
    * `keeps_mark`: the backend stores an ownership marker (`read_mark`, `write_mark`), and `read` and `scan` work
      before `open`. Without a marker, the server cannot tell one storage location from another.
    """

    name: str
    shared: bool
    garbage_grace_s: int
    threads: runtime.Threads = runtime.DISK
    verifies_reads = False
    cleans_at_start = True
    keeps_mark = False

    def stand_before(self, below: ObjectStorage) -> None:
        """Copy the attributes of `below`, the backend that this one wraps."""
        self.name = below.name
        self.shared = below.shared
        self.garbage_grace_s = below.garbage_grace_s
        self.threads = below.threads
        self.verifies_reads = below.verifies_reads
        self.cleans_at_start = below.cleans_at_start
        self.keeps_mark = below.keeps_mark

    @abstractmethod
    def open(self) -> None:
        """Prepare for use, and create the storage location if it is new. Called after the fork and after `close`.

        A location that disappears later is not recreated, because a missing location must not be treated as empty.
        Every method then raises ServiceUnavailable (never BlobMissing), or PlaceGone if the backend must be reopened.
        """

    @abstractmethod
    def close(self) -> None:
        """Release all open resources, even if their disk has disappeared. Never raises."""

    def settle(self, max_s: float) -> None:  # noqa: B027 - most backends have nothing to do
        """Bring the backend's files to a state in which a copy of them contains every blob.

        Called at a clean shutdown, when no process has the files open. Gives up after `max_s`. Correctness must not
        depend on this call, and the process may be killed during it. Raises: ServiceUnavailable, SlowDown.
        """

    def is_current(self) -> bool:
        """Return whether the storage location is still the one that `open` found.

        If it is not, call `close`, then call `open` once the location is back.

        Raises: ServiceUnavailable if that cannot be determined.
        """
        return True

    @abstractmethod
    def check(self) -> Health:
        """Report, within a second, whether a write would succeed now."""

    def read_mark(self) -> bytes | None:
        """Return the ownership marker, a small document that identifies the metadata that the blobs belong to.

        Returns None if the storage location is missing, empty or has no marker. Works before `open`, and creates
        nothing. The marker is never cached, because another server may replace it. If an unrelated file has the
        marker's name, its first MARK_MAX_BYTES are returned.

        Raises: ServiceUnavailable or SlowDown if the marker cannot be read.
        """
        return None

    def write_mark(self, mark: bytes) -> None:  # noqa: B027 - `keeps_mark` says whether this does anything
        """Write the ownership marker (at most MARK_MAX_BYTES) durably and atomically.

        Before `open`, this creates the storage location if it is missing. After `open`, a missing location is not
        recreated. Raises: ServiceUnavailable, SlowDown.
        """

    def holder(self, ref: BlobRef) -> ObjectStorage:
        """Return the backend that stores the blob `ref`. This is `self`, unless `self` combines several backends.

        Pass `ref` unchanged to the returned backend. Returns `Absent` if `ref` names a backend that is not configured.
        """
        return self if ":" not in ref else Absent(ref)

    def members(self) -> Mapping[str, ObjectStorage]:
        """Return the backends that this one combines, by name."""
        return {MAIN: self}

    @abstractmethod
    def create(self, size_hint: int | None = None) -> BlobWriter:
        """Start a blob under a new reference, which contains no colon. Raises: SlowDown if the backend is full."""

    def restore(self, ref: BlobRef, size_hint: int | None = None) -> BlobWriter:
        """Start a blob under its original reference, to restore it from a backup. The reference must not be in use.

        Raises: the same as `create`; ServiceUnavailable if the backend does not support restoring.
        """
        raise ServiceUnavailable(f"The storage backend {self.name} does not support restoring blobs from a backup.")

    @abstractmethod
    def read(self, ref: BlobRef, start: int = 0, length: int | None = None) -> Body:
        """Return the bytes [start, start + length) of a blob, or all bytes from `start` if `length` is None.

        Opens the blob before returning. If the result is an iterator, it yields chunks of at most CHUNK_MAX_BYTES. If
        `keeps_mark` is set, this works before `open`.

        Raises: BlobMissing; InternalError if the range extends past the end of the blob.
        """

    def read_at_once(self, ref: BlobRef, start: int = 0, length: int | None = None) -> Body | None:
        """Read like `read`, but return None if that would block or take long, or if the blob is missing.

        The gevent hub calls this first, to avoid switching to a thread.
        """
        return None

    @abstractmethod
    def delete(self, ref: BlobRef) -> None:
        """Delete a blob. Does nothing if it does not exist."""

    @abstractmethod
    def scan(self, before_ms: int) -> Iterator[BlobInfo]:
        """Yield every blob that was last written before `before_ms`, in no particular order.

        May miss blobs that are added or deleted during the scan. If `keeps_mark` is set, this also works before `open`.
        In that case it creates nothing, and yields nothing if the storage location is missing.
        """

    @abstractmethod
    def clean_up(self) -> int:
        """Remove the unfinished blobs of dead writers and return their number. Never touches a live writer's data."""


class Absent(ObjectStorage):
    """A placeholder for a named backend that is not configured. It leaves that backend's blobs untouched."""

    shared = True
    garbage_grace_s = 0
    threads = runtime.DISK

    def __init__(self, ref: BlobRef) -> None:
        self.name = name_in(ref)

    def open(self) -> None:
        """Nothing to open."""

    def close(self) -> None:
        """Nothing to close."""

    def check(self) -> Health:
        return Health(ok=False, detail=self._not_configured().message)

    def create(self, size_hint: int | None = None) -> BlobWriter:
        raise self._not_configured()

    def read(self, ref: BlobRef, start: int = 0, length: int | None = None) -> Body:
        raise self._not_configured()

    def delete(self, ref: BlobRef) -> None:
        """Do nothing. When the backend is configured again, the sweep finds the blob as an orphan."""

    def scan(self, before_ms: int) -> Iterator[BlobInfo]:
        raise self._not_configured()

    def clean_up(self) -> int:
        raise self._not_configured()

    def _not_configured(self) -> ServiceUnavailable:
        return ServiceUnavailable(f"The storage backend {self.name}, which has the bytes, is not configured.")


def name_in(ref: BlobRef) -> str:
    """Return the name of the backend that stores a blob. A named backend's references look like `name:reference`."""
    name, colon, _ = ref.partition(":")
    return name if colon else MAIN


__all__ = [
    "CHUNK_MAX_BYTES",
    "MAIN",
    "MARK_MAX_BYTES",
    "MARK_NAME",
    "Absent",
    "BlobInfo",
    "BlobMissing",
    "BlobWriter",
    "ObjectStorage",
    "PlaceGone",
    "PlaceUnavailable",
    "RoomWriter",
    "name_in",
]
