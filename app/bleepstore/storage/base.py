"""The interface of a storage back end, which keeps immutable blobs under fresh references (I1). It knows nothing of S3.

Methods may block, and every one may be called from several threads at once. The shared tests in tests/contract/ check
every back end against this interface.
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

CHUNK_MAX_BYTES = 1 << 20  # the largest chunk of an iterator that `read` returns
ROOM_BYTES = 1 << 18  # size of the buffers that `BlobWriter.room` allocates by default
MARK_MAX_BYTES = 4_096
MARK_NAME = "identity.json"  # name of the mark's file, or of its object below the prefix
MAIN = "main"  # name of the back end in `storage.backend`; `storage.backends` names the others (multi.py)


class PlaceGone(ServiceUnavailable):
    """The place that `open` found is gone or was replaced.

    To recover, call `close`, then `open` once the place is back.
    """


class PlaceUnavailable(ServiceUnavailable):
    """The place is missing, or holds blobs of other metadata.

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
    """Takes one blob's bytes in order. Leaving the context without `commit` discards them."""

    @abstractmethod
    def write(self, chunk: bytes | memoryview) -> None: ...

    def room(self) -> memoryview:
        """Return a buffer for the blob's next bytes, at least one byte long. Fill it from the front, then call `wrote`.

        What is in a buffer stays unchanged until one has been filled to its end, so another thread may go on reading
        it. A back end that can write from its own memory returns that.
        """
        room: memoryview | None = getattr(self, "_room", None)
        if not room:
            room = self._room = memoryview(bytearray(ROOM_BYTES))
        return room

    def wrote(self, count: int) -> None:
        """Add the first `count` bytes of the last `room` to the blob. Raises: the same as `write`."""
        room = self.room()
        self.write(room[:count])
        self._room = room[count:]

    def pause(self) -> None:  # noqa: B027 - optional, for back ends that hold memory
        """Called when the client pauses: release memory that other writers may need. Raises: the same as `write`."""

    @abstractmethod
    def commit(self) -> BlobRef:
        """Make the blob durable (I2) and return its reference. Call it at most once; only `discard` may follow."""

    @abstractmethod
    def discard(self) -> None:
        """Drop what was written. Does nothing after a successful `commit`, or when called again."""

    def __enter__(self) -> Self:
        return self

    def __exit__(
        self, kind: type[BaseException] | None, error: BaseException | None, traceback: TracebackType | None
    ) -> None:
        self.discard()


class RoomWriter(BlobWriter):
    """A writer whose back end provides the memory for `room`. `write` copies its bytes there."""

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
    """A storage back end. Its attributes tell the server how to use it:

    * `shared`: several processes may use the same data.
    * `garbage_grace_s`: the minimum age at which garbage is deleted.
    * `threads`: the threads in which the server calls the methods.
    * `verifies_reads`: a blob that is read whole is compared with the digest in its row, because the medium is not
      under our control.
    * `cleans_at_start`: the server calls `clean_up` before it starts. False if that could mean waiting for a service;
      then the sweep removes the leftovers later.
    * `keeps_mark`: `read_mark` and `write_mark` work, and `read` and `scan` work before `open`. Without a mark, one
      place cannot be told from another.
    """

    name: str
    shared: bool
    garbage_grace_s: int
    threads: runtime.Threads = runtime.DISK
    verifies_reads = False
    cleans_at_start = True
    keeps_mark = False

    def stand_before(self, below: ObjectStorage) -> None:
        """Copy the attributes of `below`. For a back end that wraps another one."""
        self.name = below.name
        self.shared = below.shared
        self.garbage_grace_s = below.garbage_grace_s
        self.threads = below.threads
        self.verifies_reads = below.verifies_reads
        self.cleans_at_start = below.cleans_at_start
        self.keeps_mark = below.keeps_mark

    @abstractmethod
    def open(self) -> None:
        """Get ready for use, and create the place if it is new. Called after the fork, and again after `close`.

        A place that disappears later is not created again, because a missing place is not an empty one. Every method
        then raises ServiceUnavailable, even for blobs that are not found, or PlaceGone if only another `open` can help.
        """

    @abstractmethod
    def close(self) -> None:
        """Release everything that is open, even on a disk that has gone away. Raises nothing."""

    def settle(self, max_s: float) -> None:  # noqa: B027 - most back ends have nothing to do
        """Complete the files, so that a copy of them has all blobs.

        Called at an orderly shutdown, when no process has them open. Gives up after `max_s`. Nothing depends on it, and
        the process may be killed meanwhile. Raises: ServiceUnavailable, SlowDown.
        """

    def is_current(self) -> bool:
        """Return whether the place is still the one that `open` found.

        If not, call `close`, then `open` once the place is back.
        Raises: ServiceUnavailable if that cannot be determined.
        """
        return True

    @abstractmethod
    def check(self) -> Health:
        """Return whether a write would succeed now. Answers within a second."""

    def read_mark(self) -> bytes | None:
        """Return the mark, a small document that says whose blobs these are.

        None if the place is missing, empty or unmarked. Works before `open`, and creates nothing. The mark is read anew
        at each call, because another server may have replaced it. If a foreign file has the mark's name, its first
        MARK_MAX_BYTES are returned. Raises: ServiceUnavailable, SlowDown if the mark cannot be read.
        """
        return None

    def write_mark(self, mark: bytes) -> None:  # noqa: B027 - `keeps_mark` says whether this does anything
        """Write the mark durably and atomically: a reader finds either the old one or the new one.

        It has at most MARK_MAX_BYTES. Before `open`, a missing place is created. After `open`, a missing place has gone
        away and is not created again. Raises: ServiceUnavailable, SlowDown.
        """

    def holder(self, ref: BlobRef) -> ObjectStorage:
        """Return the back end that keeps a blob: this one, unless it combines several.

        Its methods take the same reference. Returns `Absent` if the reference names a back end that is not configured.
        """
        return self if ":" not in ref else Absent(ref)

    def members(self) -> Mapping[str, ObjectStorage]:
        """Return the back ends that this one combines, by name."""
        return {MAIN: self}

    @abstractmethod
    def create(self, size_hint: int | None = None) -> BlobWriter:
        """Begin a blob under a fresh reference, which contains no colon. Raises: SlowDown when the back end is full."""

    def restore(self, ref: BlobRef, size_hint: int | None = None) -> BlobWriter:
        """Begin a blob under its former reference, for rows that come from a backup.

        No blob may have that reference now.
        Raises: the same as `create`; ServiceUnavailable if the back end cannot do this.
        """
        raise ServiceUnavailable(f"The storage back end {self.name} takes no blobs from a backup.")

    @abstractmethod
    def read(self, ref: BlobRef, start: int = 0, length: int | None = None) -> Body:
        """Return the bytes [start, start + length) of a blob, or all bytes from `start` if `length` is None.

        Opens the blob before returning. An iterator yields chunks of at most CHUNK_MAX_BYTES. With `keeps_mark` this
        works before `open`, as `scan` does.
        Raises: BlobMissing; InternalError when the blob is shorter than asked for.
        """

    def read_at_once(self, ref: BlobRef, start: int = 0, length: int | None = None) -> Body | None:
        """Return the same as `read` if that needs no waiting and no long computation, else None.

        Also None for a missing blob. The hub calls this to save the switch to a thread.
        """
        return None

    @abstractmethod
    def delete(self, ref: BlobRef) -> None:
        """Delete a blob. Does nothing if it does not exist."""

    @abstractmethod
    def scan(self, before_ms: int) -> Iterator[BlobInfo]:
        """Yield every blob last written before `before_ms`, in no order.

        May miss blobs that are added or deleted meanwhile. With `keeps_mark` it works before `open` too. It then
        creates nothing, and finds nothing in a missing place.
        """

    @abstractmethod
    def clean_up(self) -> int:
        """Remove what dead writers left behind, and return how many there were. Never touches a live writer's data."""


class Absent(ObjectStorage):
    """Stands in for a named back end that is not configured. The blobs there are left alone."""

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
        return Health(ok=False, detail=self._refusal().message)

    def create(self, size_hint: int | None = None) -> BlobWriter:
        raise self._refusal()

    def read(self, ref: BlobRef, start: int = 0, length: int | None = None) -> Body:
        raise self._refusal()

    def delete(self, ref: BlobRef) -> None:
        """Do nothing. Once the back end is configured again, the blob is an orphan, and the sweep finds it."""

    def scan(self, before_ms: int) -> Iterator[BlobInfo]:
        raise self._refusal()

    def clean_up(self) -> int:
        raise self._refusal()

    def _refusal(self) -> ServiceUnavailable:
        return ServiceUnavailable(f"The storage back end {self.name}, which has the bytes, is not configured.")


def name_in(ref: BlobRef) -> str:
    """Return the name of the back end that keeps a blob. References on a named one have the form `name:reference`."""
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
