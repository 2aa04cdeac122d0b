"""The interface to one disk of a pool. `LocalDisk` implements it with files, and `RemoteDisk` by calling another node.

A disk holds at most one fragment for each blob and code. Methods may block, and may be called from several threads at
once. Every method raises DiskUnavailable if the disk cannot be used.
"""

from __future__ import annotations

import re
from abc import ABC, abstractmethod
from collections.abc import Sequence, Sized
from typing import Final, NamedTuple, NoReturn

from bleepstore.domain.errors import ServiceUnavailable
from bleepstore.domain.types import BlobRef
from bleepstore.storage.erasure.code import Code

PIECE_MIN_BYTES: Final = 1 << 18  # smaller writes to another node's disk are collected into one request
READ_BLOCKS_MAX: Final = 16
PAGE_MAX: Final = 10_000  # entries returned by one call of `fragments` or `pending`
DELETES_MAX: Final = 64  # blobs in one call of `delete_some`
DOCUMENT_MAX_BYTES: Final = 1 << 16
LAYOUT: Final = "layout"  # the name of the document that holds the layout
MARKER: Final = "marker"  # and of the one that holds the ownership marker
REFERENCE: Final = re.compile(r"[0-9a-f]{32}")
DOCUMENT_NAME: Final = re.compile(r"[a-z]{1,32}")


class DiskUnavailable(ServiceUnavailable):
    """The disk is not mounted, has failed or is on a node that does not respond. Its fragments may still exist."""


class PoolRefused(ServiceUnavailable):
    """The disks, the settings or a requested change are mistaken. The message tells the operator what to do."""


class FragmentMissing(Exception):
    """The disk works, but does not have the fragment."""


class FragmentDamaged(Exception):
    """The fragment is truncated, cannot be read, or does not match its checksums."""


class Fragment(NamedTuple):
    """What a fragment records about itself. A copy has the code COPY and the index 0."""

    code: Code
    position: int  # the fragment's index among the blob's fragments
    blob_bytes: int
    is_legacy: bool = False  # True for a file of the `local` backend, which has no checksums


class Listed(NamedTuple):
    """An entry of a disk's directory. Listing does not open the file, so `size_bytes` is the size of the fragment."""

    ref: BlobRef
    code: Code
    size_bytes: int
    modified_ms: int
    is_legacy: bool = False


class DiskState(NamedTuple):
    size_bytes: int
    free_bytes: int
    is_writable: bool  # False if the disk is full or read-only
    layout_version: int  # 0 if the disk has no layout yet
    pending: int  # the number of blobs that `pending` lists, over all sets; counting stops at PENDING_COUNT_MAX


PENDING_COUNT_MAX: Final = 100_000


def is_full(page: Sized) -> bool:
    """Return whether more blobs may follow a result of `Disk.fragments` or `Disk.pending`."""
    return len(page) >= PAGE_MAX


class FragmentWriter(ABC):
    """Writes one fragment sequentially. The caller must call `discard` in the end, even after `commit`.

    `write`, `finish` and `commit` raise DiskUnavailable, or SlowDown if the disk is full or read-only.
    """

    @abstractmethod
    def write(self, chunk: bytes | memoryview) -> None:
        """Append bytes to the fragment. The writer may keep a read-only `chunk`, which must then never change."""

    @abstractmethod
    def finish(self, blob_bytes: int) -> None:
        """End the fragment. A remote disk starts to commit it, so that several nodes can sync at the same time."""

    @abstractmethod
    def commit(self) -> int:
        """Make the finished fragment durable and visible. It atomically replaces a fragment of the same blob and code.

        Return the version of the disk's layout, read *after* the fragment became visible. If that version is newer than
        the caller's, the fragment may be misplaced, and the caller must call `Disk.add_pending`.
        """

    @abstractmethod
    def discard(self) -> None:
        """Release the writer, and remove the fragment unless it was committed. Never raises."""


class CachedFragment(ABC):
    """An open fragment, which is read without blocking. Its file is closed when the last reference is dropped."""

    fragment: Fragment

    @abstractmethod
    def read(self, first_block: int, count: int) -> tuple[Fragment, bytes] | None:
        """Return what `Disk.read` would, or None if the read would block or fail."""

    @abstractmethod
    def read_into(self, first_block: int, buffers: Sequence[memoryview]) -> bool:
        """Fill one buffer, which must end with a block, or a buffer for each block. Return whether that succeeded."""


class StartedRead(ABC):
    """A request that is on its way to another node. Dropping it before the last answer closes its connection."""

    has_more: bool  # whether another answer is due

    @abstractmethod
    def is_answered(self, until_s: float) -> bool:
        """Wait for the first answer to begin, at most until that monotonic time. This does not block the hub."""

    @abstractmethod
    def take(self, wait_max_s: float) -> tuple[Fragment, bytes] | None:
        """Return the next answer, as `Disk.read` would, or None for any failure. This does not block the hub."""

    @abstractmethod
    def abandon(self, disk: Disk) -> None:
        """Wait for the next answer, and drop it."""


class Disk(ABC):
    """One disk of a pool. All `code` arguments and results are stored codes (`Code.stored`)."""

    id: str

    @abstractmethod
    def state(self) -> DiskState: ...

    @abstractmethod
    def create(self, ref: BlobRef, code: Code, position: int, size_hint: int | None = None) -> FragmentWriter:
        """Return a writer for a fragment of about `size_hint` bytes.

        Raises: SlowDown if the disk is full or read-only.
        """

    @abstractmethod
    def read(self, ref: BlobRef, code: Code, first_block: int, count: int) -> tuple[Fragment, bytes]:
        """Return a fragment's description and up to `count` (at most READ_BLOCKS_MAX) of its blocks, verified.

        The result has fewer blocks if the fragment ends earlier. Raises: FragmentMissing, FragmentDamaged.
        """

    def open_at_once(self, ref: BlobRef, code: Code) -> CachedFragment | None:
        """Open a fragment, or return None if that would block or fail. The caller then uses `read`."""
        return None

    def read_at_once(self, ref: BlobRef, code: Code, first_block: int, count: int) -> tuple[Fragment, bytes] | None:
        """Read like `read`, but return None if the read would block or fail."""
        cached = self.open_at_once(ref, code)
        return cached.read(first_block, count) if cached else None

    def start_read(self, ref: BlobRef, code: Code, first_block: int, count: int, end_block: int) -> StartedRead | None:
        """Ask another node for what `read` returns, unless that needs a new connection. This does not block the hub.

        The node may go on with further answers of `count` blocks, as far as `end_block`.
        """
        return None

    @abstractmethod
    def find(self, ref: BlobRef) -> Sequence[Fragment]:
        """Return the disk's fragments of a blob, in any code, without verifying their blocks.

        Raises: FragmentDamaged if the disk has fragments of the blob, but the description of each is damaged.
        """

    @abstractmethod
    def delete(self, ref: BlobRef, code: Code | None = None) -> None:
        """Delete a blob's fragment in `code`, or its fragments in all codes. Does nothing if there is none."""

    @abstractmethod
    def delete_some(self, refs: Sequence[BlobRef]) -> int:
        """Delete all fragments of the first few blobs, at least one, and return how many blobs that covers.

        The call ends early, so that a disk with many large files to delete does not seem to hang.
        """

    @abstractmethod
    def fragments(self, set_number: int, after: str = "") -> Sequence[Listed]:
        """Return the fragments of the first PAGE_MAX blobs of a set whose references follow `after`, in order.

        Only the last page has fewer blobs.
        """

    @abstractmethod
    def add_pending(self, ref: BlobRef) -> None:
        """Record durably that a blob needs healing."""

    @abstractmethod
    def remove_pending(self, ref: BlobRef) -> None: ...

    @abstractmethod
    def pending(self, after: str = "") -> Sequence[BlobRef]:
        """Return the first PAGE_MAX blobs that need healing and whose references follow `after`, in order."""

    @abstractmethod
    def read_document(self, name: str) -> bytes | None:
        """Return a small document that the disk stores, or None. `name` must match DOCUMENT_NAME."""

    @abstractmethod
    def write_document(self, name: str, content: bytes) -> None:
        """Replace a document, atomically and durably. `content` has at most DOCUMENT_MAX_BYTES.

        A LAYOUT that is not newer than the disk's is ignored. One that is damaged or of another pool raises
        DiskUnavailable, and so does a disk's first layout if it does not list the disk.
        """


class MissingDisk(Disk):
    """Stands for a member whose disk has not been found."""

    def __init__(self, disk_id: str) -> None:
        self.id = disk_id

    def _refuse(self, *args: object, **kwargs: object) -> NoReturn:
        raise DiskUnavailable(f"The disk {self.id} is missing. Is it mounted?")

    state = create = read = find = delete = delete_some = fragments = _refuse
    add_pending = remove_pending = pending = read_document = write_document = _refuse
