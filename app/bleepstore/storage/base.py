"""The storage backend interface. A backend stores immutable blobs under unique references and knows nothing of S3.

Methods may block, and each may be called from several threads at once. The contract tests in tests/contract/ check
every backend against this interface. Invariant I1 in DESIGN.md states the rule that blobs are immutable.

Some class and method names use two short terms. A *place* is a storage location: the directory or bucket in which a
backend keeps its blobs. A *mark* is the ownership marker: a small document in that location that identifies the
metadata database that the blobs belong to.
"""

from __future__ import annotations

from abc import ABC, abstractmethod
from collections.abc import Iterator, Mapping, Sequence
from types import TracebackType
from typing import Protocol, Self

from bleepstore import runtime
from bleepstore.domain.errors import ServiceUnavailable
from bleepstore.domain.types import BlobRef, Body, Health
from bleepstore.util.frozen import frozen_dataclass

CHUNK_MAX_BYTES = 1 << 20  # maximum size of a chunk from the iterator that `read` returns
ROOM_BYTES = 1 << 18  # size of the buffers that `BlobWriter.room` allocates by default
MARK_MAX_BYTES = 4_096
MARK_NAME = "identity.json"  # name of the ownership marker's file, or of its object under the prefix
MAIN = "main"  # name of the backend that `storage.backend` configures; `storage.backends` names the others (multi.py)


class PlaceGone(ServiceUnavailable):
    """Raised when a backend's storage location has disappeared or been replaced since the backend was opened.

    To recover, call the backend's `close`, and then call `open` once the location is back.
    """


class PlaceUnavailable(ServiceUnavailable):
    """Raised when a backend's directory or bucket is missing, or belongs to a different metadata database.

    The server recognises the second case by the ownership marker, a small document that is stored with the blobs.

    Clients see the exception's `message`, while its `advice` is logged for the operator.
    """

    def __init__(self, message: str, advice: str) -> None:
        super().__init__(message)
        self.advice = advice


@frozen_dataclass
class BlobInfo:
    ref: BlobRef
    size_bytes: int
    modified_ms: int
    # True if only a small part of the blob's copies or fragments exists, as after a delete that a disk has missed.
    is_remnant: bool = False


class BlobWriter(ABC):
    """Writes one blob sequentially. Leaving the `with` block without calling `commit` discards the blob."""

    _room: memoryview | None = None  # the unfilled part of the default buffer

    @abstractmethod
    def write(self, chunk: bytes | memoryview) -> None: ...

    def room(self) -> memoryview:
        """Return a non-empty buffer for the blob's next bytes.

        Fill all or part of the buffer from the start, then pass the number of bytes to `wrote()`. If space is left
        over, the next call to `room()` returns that space.

        A backend that has its own write buffers overrides this method and returns one of them, which avoids a copy. The
        backend must not reuse a buffer until the caller has filled it completely, because the caller may still be
        hashing the filled part in another thread.
        """
        room = self._room
        if not room:
            room = self._room = memoryview(bytearray(ROOM_BYTES))
        return room

    def wrote(self, count: int) -> None:
        """Append to the blob the first `count` bytes of the buffer that `room()` last returned.

        Raises: the same errors as `write()`.
        """
        room = self.room()
        self.write(room[:count])
        self._room = room[count:]

    def pause(self) -> None:  # noqa: B027 - optional, for backends that hold memory
        """Make this writer's buffer memory available to other uploads that may need it.

        The server calls this when the client has stopped sending for a while. Raises: the same errors as `write()`.
        """

    @abstractmethod
    def commit(self) -> BlobRef:
        """Make the blob durable and return its reference.

        The blob must be durable before it becomes visible to clients (invariant I2 in DESIGN.md).

        Call this at most once. Afterwards, `discard` is the only method that may be called.
        """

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
    """A base class for blob writers that have their own write buffers.

    A subclass implements two methods: `room()` returns a buffer to fill, and `wrote()` appends the filled bytes to the
    blob. This class implements `write()` on top of them.
    """

    def write(self, chunk: bytes | memoryview) -> None:
        """Append `chunk` to the blob, by copying it into the buffers that `room()` returns.

        Raises: any error from `room()` or `wrote()`.
        """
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


class BlobSink(Protocol):
    """The part of `ObjectStorage` that receiving a body needs."""

    threads: runtime.Threads
    has_checksums: bool
    needs_scrub: bool
    heals: bool

    def create(self, size_hint: int | None = None) -> BlobWriter: ...

    def writer_bytes(self) -> int: ...


class ObjectStorage(ABC):
    """A storage backend. Its attributes tell the server how to use it:

    * `shared`: whether several processes may use the same data.
    * `garbage_grace_s`: how long an unreferenced blob is kept before it may be deleted.
    * `threads`: the thread pool in which the server calls the methods.
    * `has_checksums`: whether the backend itself never returns damaged bytes, for any range. Otherwise the server
      verifies what it reads against checksums in the metadata.
    * `verifies_reads`: whether the data is stored outside the server's control, such as in a remote service. The server
      then never calls `read_at_once`.
    * `needs_scrub`: whether the blobs are on a local disk and have no checksums of the backend's own. The scrub then
      reads every blob.
    * `heals`: whether the backend has redundant copies, and finds, repairs and reports their damage by itself.
    * `reads_ahead`: whether the server fetches the next chunk of a blob while it sends the current one.
    * `cleans_at_start`: whether the server calls `clean_up` at start-up. Set this to False if `clean_up` might have to
      wait for a remote service. The garbage collector then removes unfinished blobs later.
    * `keeps_mark`: whether the backend stores an ownership marker (`read_mark`, `write_mark`), a small document that
      identifies the metadata database that the blobs belong to. Without a marker, the server cannot tell one directory
      or bucket from another. A backend that sets this must also support `read()` and `scan()` before `open()`.
    * `replicates_mark`: whether the marker has several copies, so that `read_mark` may return an earlier marker than
      the last one written.
    * `deletes_at_once`: how many blobs the sweep may pass to `delete_many`.
    """

    name: str
    shared: bool
    garbage_grace_s: int
    threads: runtime.Threads = runtime.DISK
    has_checksums = False
    verifies_reads = False
    needs_scrub = False
    heals = False
    reads_ahead = False
    cleans_at_start = True
    keeps_mark = False
    replicates_mark = False
    deletes_at_once = 1

    @abstractmethod
    def open(self) -> None:
        """Prepare the backend for use, and create its storage location (a directory or bucket) if the location is new.

        The server calls this after forking a worker, and again to reopen the backend after `close()`.

        The location may disappear later, for example because its disk is unmounted. The backend must not recreate it or
        treat it as empty. Instead, every method raises ServiceUnavailable, never BlobMissing. If the backend has to be
        reopened to recover, it raises PlaceGone, a subclass of ServiceUnavailable.
        """

    @abstractmethod
    def close(self) -> None:
        """Release all open resources, even if their disk has disappeared. Never raises."""

    def settle(self, max_s: float) -> None:  # noqa: B027 - most backends have nothing to do
        """Prepare the backend's files for being copied by an operator, so that the copy contains every blob.

        For example, the SQLite backend moves its write-ahead log into the database file. The server calls this at a
        clean shutdown, when no process has the files open. The method gives up after `max_s`. Correctness must not
        depend on this call, and the process may be killed during it.

        Raises: ServiceUnavailable, SlowDown.
        """

    def is_current(self) -> bool:
        """Return whether the storage location is still the one that was opened, and has not been removed or replaced.

        If the result is False, the caller should call `close`, and then `open` once the location is back.

        Raises: ServiceUnavailable if the location cannot be checked.
        """
        return True

    @abstractmethod
    def check(self) -> Health:
        """Report, within a second, whether a write would succeed now."""

    def read_mark(self) -> bytes | None:
        """Return the ownership marker, a small document that identifies the metadata database that owns the blobs.

        Return None if the backend's directory or bucket is missing, is empty or has no marker. This method can be
        called before `open()`, and creates nothing. It must not cache the marker, because another server may replace
        it.

        The content is not validated. If an unrelated file has the marker's name, return the first MARK_MAX_BYTES of
        that file.

        Raises: ServiceUnavailable or SlowDown if the marker cannot be read.
        """
        return None

    def write_mark(self, mark: bytes) -> None:  # noqa: B027 - `keeps_mark` says whether this does anything
        """Write the ownership marker, a small document that identifies the metadata database that owns the blobs.

        The write is durable and atomic. `mark` is at most MARK_MAX_BYTES long.

        Before `open()`, this method also creates a missing directory or bucket. After `open()`, it never does.

        Raises: ServiceUnavailable, SlowDown.
        """

    def holder(self, ref: BlobRef) -> ObjectStorage:
        """Return the backend that stores the blob `ref`. This is `self`, unless `self` combines several backends.

        A reference can start with a backend's name, as in `name:reference`. Keep that prefix when passing `ref` to the
        returned backend. If no backend of that name is configured, the result is an `Absent` placeholder.
        """
        return self if ":" not in ref else Absent(ref)

    def members(self) -> Mapping[str, ObjectStorage]:
        """Return the individual backends by name. A single backend returns only itself, under the name MAIN."""
        return {MAIN: self}

    @abstractmethod
    def create(self, size_hint: int | None = None) -> BlobWriter:
        """Return a writer for a new blob. Raises: SlowDown if the backend is full.

        The blob gets a new reference, which must not contain a colon.
        """

    def writer_bytes(self) -> int:
        """Return about how much memory a writer keeps after `pause`. It counts against the memory for transfers."""
        return 0

    def restore(self, ref: BlobRef, size_hint: int | None = None) -> BlobWriter:
        """Return a writer that restores a blob from a backup under its original reference, which must not be in use.

        Raises: the same as `create`; ServiceUnavailable if the backend does not support restoring.
        """
        raise ServiceUnavailable(f"The storage backend {self.name} does not support restoring blobs from a backup.")

    @abstractmethod
    def read(self, ref: BlobRef, start: int = 0, length: int | None = None) -> Body:
        """Return the bytes [start, start + length) of a blob, or all bytes from `start` if `length` is None.

        The blob is opened before this method returns. If the result is an iterator, it yields chunks of at most
        CHUNK_MAX_BYTES.

        A backend that sets the attribute `keeps_mark` must support this method even before `open()` has been called.

        Raises: BlobMissing; InternalError if the range is negative, or extends past the end of the blob.
        """

    def threads_for(self, ref: BlobRef) -> runtime.Threads:
        """Return the thread pool in which the server reads this blob."""
        return self.threads

    def read_at_once(self, ref: BlobRef, start: int = 0, length: int | None = None) -> Body | None:
        """Read like `read()`, but return None if the read would block or take long, or if the blob is missing.

        The server tries this method first, directly in the event loop (the gevent hub). If the result is None, the
        server calls `read()` in another thread, which costs more.
        """
        return None

    @abstractmethod
    def delete(self, ref: BlobRef) -> None:
        """Delete a blob. Does nothing if it does not exist."""

    def delete_many(self, refs: Sequence[BlobRef]) -> None:
        """Do what `delete` does for each blob. After an error, any of them may be left."""
        for ref in refs:
            self.delete(ref)

    @abstractmethod
    def scan(self, before_ms: int) -> Iterator[BlobInfo]:
        """Yield every blob that was last written before `before_ms`, in no particular order.

        The scan may miss blobs that are added or deleted while it runs.

        A backend that sets the attribute `keeps_mark` must support this method even before `open()` has been called. If
        its directory or bucket is missing at that point, the scan yields nothing and does not create it.
        """

    def scan_roughly(self, before_ms: int) -> Iterator[BlobInfo]:
        """Scan like `scan`, for a caller that does not need exact sizes. Override this if they are costly to obtain."""
        return self.scan(before_ms)

    @abstractmethod
    def clean_up(self) -> int:
        """Remove the unfinished blobs that dead processes have left behind, and return their number.

        Blobs that a live process is still writing are never touched.
        """


class Wrapper(ObjectStorage):
    """A layer over another backend, whose attributes and ownership marker it shares."""

    def __init__(self, below: ObjectStorage) -> None:
        self.name = below.name
        self.shared = below.shared
        self.garbage_grace_s = below.garbage_grace_s
        self.threads = below.threads
        self.has_checksums = below.has_checksums
        self.verifies_reads = below.verifies_reads
        self.needs_scrub = below.needs_scrub
        self.heals = below.heals
        self.reads_ahead = below.reads_ahead
        self.cleans_at_start = below.cleans_at_start
        self.keeps_mark = below.keeps_mark
        self.replicates_mark = below.replicates_mark
        self.deletes_at_once = below.deletes_at_once
        self._below = below

    def check(self) -> Health:
        return self._below.check()

    def writer_bytes(self) -> int:
        return self._below.writer_bytes()

    def clean_up(self) -> int:
        return self._below.clean_up()

    def read_mark(self) -> bytes | None:
        return self._below.read_mark()

    def write_mark(self, mark: bytes) -> None:
        self._below.write_mark(mark)

    def settle(self, max_s: float) -> None:
        self._below.settle(max_s)


class Absent(ObjectStorage):
    """A placeholder for a backend that a blob reference names, but that is missing from the configuration.

    The placeholder never reads or deletes that backend's blobs.
    """

    shared = True
    garbage_grace_s = 0
    threads = runtime.DISK

    def __init__(self, ref: BlobRef) -> None:
        self.name = name_in(ref)

    def open(self) -> None:
        """Do nothing, because the placeholder for an unconfigured backend has no storage location to open."""

    def close(self) -> None:
        """Do nothing, because the placeholder for an unconfigured backend holds no resources."""

    def check(self) -> Health:
        return Health(ok=False, detail=self._not_configured().message)

    def create(self, size_hint: int | None = None) -> BlobWriter:
        raise self._not_configured()

    def read(self, ref: BlobRef, start: int = 0, length: int | None = None) -> Body:
        raise self._not_configured()

    def delete(self, ref: BlobRef) -> None:
        """Do nothing, because the backend that stores this blob is not configured.

        The blob stays where it is. Once that backend is configured again, the garbage collector scans it and finds that
        nothing refers to the blob.
        """

    def scan(self, before_ms: int) -> Iterator[BlobInfo]:
        raise self._not_configured()

    def clean_up(self) -> int:
        raise self._not_configured()

    def _not_configured(self) -> ServiceUnavailable:
        return ServiceUnavailable(f"The storage backend {self.name}, which has the bytes, is not configured.")


def name_in(ref: BlobRef) -> str:
    """Return the name of the backend that stores a blob: the prefix of `name:reference`, or MAIN if there is none."""
    name, colon, _ = ref.partition(":")
    return name if colon else MAIN
