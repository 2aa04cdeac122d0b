"""The interface that every metadata engine implements: `MetadataStore`, with its errors and limits.

An engine stores buckets and their configuration documents, object versions, multipart uploads and their parts, garbage
records, the change log and leases. These rules apply to all of its methods (I3 to I9 are invariants in DESIGN.md):

* Each method is one atomic step that checks its own preconditions (I3, I7).
* A call is safe to repeat with the same operation id (`op_id`).
* If a method raises an S3 error, nothing has changed. The exception is `OutcomeUnknown`, which means that the change
  may have happened (I9).
* Methods may block, but an engine that runs under gevent must not block the gevent hub (I8).
* Results are ordered by the UTF-8 bytes of their keys (I6).
* A read sees every commit that was acknowledged before the read began.

`MetadataStore` inherits most of its methods from `features/`. The tests in
tests/contract/ check every engine against the whole interface.
"""

from __future__ import annotations

from abc import ABC, abstractmethod
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from contextlib import contextmanager

from bleepstore.domain.errors import ServiceUnavailable
from bleepstore.domain.types import BlobRef, Change, FeedPositions, Health, Part, Usage, Version
from bleepstore.metadata.features.annotations import Annotations
from bleepstore.metadata.features.append import Appending
from bleepstore.metadata.features.blobs import GARBAGE_BATCH_MAX, GARBAGE_SLICE_MAX, GarbageMethods, MoveMethods
from bleepstore.metadata.features.buckets import BucketMethods
from bleepstore.metadata.features.errors import (
    RACES_MAX,
    BlobCondemned,
    MetadataDenied,
    MetadataMissing,
    MetadataUnavailable,
    OutcomeUnknown,
    after_commit,
    attempts_at,
)
from bleepstore.metadata.features.identities import Identities
from bleepstore.metadata.features.lifecycle import Aging
from bleepstore.metadata.features.objects import LOOK_UPS_MAX, ObjectMethods
from bleepstore.metadata.features.quotas import Quotas
from bleepstore.metadata.features.rename import Renaming
from bleepstore.metadata.features.snapshot import CopiedBlob, MetadataCopy
from bleepstore.metadata.features.uploads import UploadMethods

CHANGES_PAGE_MAX = 1_000
STORE_NOTE = "store"  # the system property that holds the store's id
STORE_ID_BYTES = 16  # random bytes, written as hexadecimal digits
EditNotes = Callable[[Mapping[str, str]], Mapping[str, str]]


class MetadataStore(
    BucketMethods,
    ObjectMethods,
    UploadMethods,
    GarbageMethods,
    MoveMethods,
    Aging,
    Annotations,
    Appending,
    Identities,
    Quotas,
    Renaming,
    ABC,
):
    """The base class of all metadata engines. An engine describes its capabilities with these attributes:

    * `shared`: several processes may use the same data.
    * `inline_max_bytes`: the largest object body that can be stored in a row.
    * `is_volatile`: the rows are lost when the process ends.
    * `is_remote`: the data is on a database server that may be temporarily unavailable. The method `migrate` needs that
      server to be available, but `open` does not.
    * `writes_at_once`: how many metadata writes one S3 request may have in progress at a time.
    * `backup_advice`: tells the operator how to back up an engine that does not implement `copy`.
    """

    name: str
    shared: bool
    inline_max_bytes: int
    is_volatile = False
    is_remote = False
    writes_at_once = 256
    backup_advice = "Use the engine's own backup tools."

    # -- opening and closing -------------------------------------------------------------------------------------

    def migrate(self) -> None:  # a no-op for engines without a stored format
        """Convert the stored data to the format of this release.

        Called once at each start, while no other process uses the data. Safe to repeat, and safe to kill at any moment.
        Raises: ServiceUnavailable if a newer release wrote the data.
        """

    @abstractmethod
    def open(self) -> None:
        """Make the engine ready for use.

        Called after the fork, once per process; an engine may start its own threads here.
        """

    def open_existing(self) -> None:
        """Open the engine like `open`, but never initialise an empty database server.

        Raises: MetadataMissing if the database server contains no BleepStore data yet.
        """
        self.open()

    @abstractmethod
    def close(self) -> None:
        """Release the resources that `open` acquired. Data safety never depends on this call."""

    @contextmanager
    def standing_aside(self) -> Iterator[None]:
        """Return a context manager inside which this process can be suspended without blocking other processes.

        Entering it waits until this process has released the engine's inter-process locks, such as the write lock.
        """
        yield

    def settle(self, max_s: float) -> None:  # a no-op for most engines
        """Flush the data files so that a plain copy of them is complete. Take at most `max_s` seconds.

        Called after a clean shutdown, when no process has the engine open. Correctness does not depend on this call,
        and the process may be killed during it. Raises: ServiceUnavailable, OSError.
        """

    @property
    def is_tiered(self) -> bool:
        """Whether the open database records its commits for the cold tier of the `tiered` backend."""
        return False

    def suspect_damage(self) -> None:
        """Ask an engine that keeps several copies of the metadata to check and repair them in the background."""

    def trouble(self) -> str:
        """Return a log message that explains why writes are failing, or "" if they work.

        Does no I/O and never blocks.
        """
        return ""

    @abstractmethod
    def check(self) -> Health:
        """Report whether a write would be accepted now. Returns within a second."""

    # -- system properties ("notes") -----------------------------------------------------------------------------

    @abstractmethod
    def note(self, name: str) -> str | None:
        """Return the value of a system property, or None if it is unset.

        A system property ("note") is a named string in the metadata that describes the installation itself. For
        example, STORE_NOTE holds the installation's unique id. Every engine has that property after `open()`.
        """

    @abstractmethod
    def put_note(self, name: str, text: str, expected: str | None) -> bool:
        """Set a system property ("note") to `text` if its current value is `expected`. Return whether it was set.

        If `expected` is None, the property is set only if it has no value yet.
        """

    @abstractmethod
    def list_notes(self, prefix: str, limit: int) -> Sequence[tuple[str, str]]:
        """Return (name, text) for the first system properties whose names begin with `prefix`, in name order."""

    @abstractmethod
    def delete_note(self, name: str, expected: str) -> bool:
        """Delete a system property if its value is `expected`, and return whether it was. It is then unset again."""

    def progress(self) -> int:
        """Return a counter that increases with every change to an object.

        The counter decreases only if older metadata is restored, so callers use it to detect such a restore. An engine
        without such a counter always returns 0.
        """
        return 0

    @abstractmethod
    def some_blobs(self, backend: str | None, limit: int) -> Sequence[BlobRef]:
        """Return a sample of up to `limit` blobs that the metadata refers to in one storage backend, in any order.

        If `backend` is None, the sample is from the main backend.
        """

    # -- for fsck, export and the change feed --------------------------------------------------------------------

    @abstractmethod
    def scan_versions(self, after_sequence: int, limit: int, *, inline: bool = False) -> Sequence[Version]:
        """Return up to `limit` object versions from all buckets, ordered by sequence number.

        Only versions whose sequence number is greater than `after_sequence` are returned.
        """

    @abstractmethod
    def scan_parts(self, after: tuple[str, int], limit: int) -> Sequence[tuple[str, Part]]:
        """Return up to `limit` parts from all multipart uploads, as (upload id, part).

        The parts are ordered by upload id and part number, and start after the pair `after`.
        """

    @abstractmethod
    def verify(self) -> Sequence[str]:
        """Check the engine's data for consistency, and return one sentence for each problem found."""

    def recheck(self) -> Sequence[str]:
        """Check the metadata for damage if the server has shut down uncleanly since the last check.

        Return one sentence for each problem. An empty result means that nothing is wrong or that no check is due.

        Call this before searching for unreferenced blobs to delete. If damage has destroyed an object's row, the
        object's blob wrongly appears unreferenced.

        The check takes minutes for millions of objects, so run it in a background thread while the server keeps serving
        requests.

        Raises: ServiceUnavailable if the check was interrupted and must be repeated later.
        """
        return ()

    @abstractmethod
    def usage(self, largest: int) -> Usage:
        """Return the total usage of all buckets, and the individual usage of the buckets that store the most bytes.

        The parameter `largest` is the number of buckets to report individually. The result includes every acknowledged
        commit.

        The call can be slow, because some engines have to count rows. Callers should therefore cache the result for
        longer than it took to compute.
        """

    def file_bytes(self) -> Mapping[str, int]:
        """Return the sizes of the engine's files in bytes, or an empty mapping if the engine has no files.

        The keys are "database" for the database itself and "wal" for its write-ahead log.
        """
        return {}

    def release_space(self) -> bool:
        """Take one short step in returning the space of deleted rows to the file system. Return whether more remain.

        The sweep calls this every few seconds, so it must be cheap while there is nothing to return.
        """
        return False

    @abstractmethod
    def register_consumer(self, name: str) -> int:
        """Register a consumer of the change log, and return the sequence number after which it should start reading.

        The engine retains changes until the consumer acknowledges them. A consumer that is already registered keeps its
        position in the log.
        """

    @abstractmethod
    def unregister_consumer(self, name: str) -> None: ...

    @abstractmethod
    def changes(self, after_sequence: int, limit: int) -> Sequence[Change]:
        """Return the committed entries of the change log whose sequence numbers are above `after_sequence`, in order.

        One call returns at most `limit` entries, and never more than CHANGES_PAGE_MAX.
        """

    @abstractmethod
    def acknowledge(self, consumer: str, sequence: int) -> None:
        """Record that the consumer has received all changes up to `sequence`.

        Changes that all consumers have received are deleted later.
        """

    @abstractmethod
    def feed_positions(self) -> FeedPositions:
        """Return the positions in the change log. The head covers every acknowledged commit, and every consumer."""

    # -- backups -------------------------------------------------------------------------------------------------

    def copy(self, path: str, progress: Callable[[float], object]) -> MetadataCopy:
        """Write a consistent snapshot of all data to the new file `path`, while other processes may keep writing.

        `progress` is called often, with the fraction that is done. Raises: ServiceUnavailable if the engine does not
        support copying.
        """
        raise ServiceUnavailable(f"The metadata engine {self.name} cannot be copied. {self.backup_advice}")

    def restore(self, pieces: Iterable[bytes], edit_notes: EditNotes = dict) -> None:
        """Restore a snapshot made by `copy()` into an empty engine, completely or not at all.

        Call this before `open()`.

        `pieces` yields the snapshot's bytes. The snapshot may come from this release or an older one. Leases are not
        restored.

        The callback `edit_notes` can change the notes (system properties, such as the store's id). It receives the
        snapshot's notes as a mapping from name to value, and returns the notes that the restored store should have.

        Raises: ServiceUnavailable.
        """
        raise ServiceUnavailable(f"The metadata engine {self.name} cannot be restored from a copy.")

    # -- leases --------------------------------------------------------------------------------------------------

    @abstractmethod
    def lease(self, name: str, holder: str, now_ms: int, ttl_ms: int) -> bool:
        """Acquire or renew a lease for `holder`. Return False while another holder has a valid lease.

        A `ttl_ms` of 0 releases the lease. An existing lease is treated as invalid if its expiry time is more than
        `2 * ttl_ms` in the future, because its holder's clock must have been wrong.
        """


__all__ = [
    "CHANGES_PAGE_MAX",
    "GARBAGE_BATCH_MAX",
    "GARBAGE_SLICE_MAX",
    "LOOK_UPS_MAX",
    "RACES_MAX",
    "STORE_ID_BYTES",
    "STORE_NOTE",
    "BlobCondemned",
    "CopiedBlob",
    "EditNotes",
    "MetadataCopy",
    "MetadataDenied",
    "MetadataMissing",
    "MetadataStore",
    "MetadataUnavailable",
    "OutcomeUnknown",
    "after_commit",
    "attempts_at",
]
