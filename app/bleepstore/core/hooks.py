"""What `core` asks of the features above it. A feature provides a hook in `store.features`, or none does."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from contextlib import AbstractContextManager
from typing import Protocol, Self

from bleepstore.config.model import Config
from bleepstore.core.store import Store
from bleepstore.domain.errors import S3Error
from bleepstore.domain.types import (
    BlobRef,
    Body,
    Bucket,
    Condition,
    Listed,
    ListQuery,
    NewBucket,
    NewVersion,
    Page,
    Published,
    Removal,
    Removed,
    Version,
    VersionChange,
    VersionQuery,
)
from bleepstore.storage.base import BlobSink
from bleepstore.util.frozen import frozen_dataclass


@frozen_dataclass
class NodeUpgrades:
    """Tells whether all nodes of a cluster have been upgraded far enough for a feature. Without a cluster, they have."""

    know_accounts: Callable[[], bool] = lambda: True  # a bucket policy can name a tenant by its account number
    have_master_key: Callable[[], bool] = lambda: True  # they can decrypt what this node encrypts with SSE-S3
    record_last_use: Callable[[], bool] = lambda: True  # of access keys and roles
    know_writable_origins: Callable[[], bool] = lambda: True
    know_trash: Callable[[], bool] = lambda: True
    know_trash_rules: Callable[[], bool] = lambda: True

    @classmethod
    def from_config(cls, _: Config) -> Self:
        return cls()


class Confirmation(Protocol):
    """Delays the acknowledgement of writes until a cold tier has them."""

    def acknowledge(self) -> None:
        """Wait until the commits so far may be acknowledged. Raises: ServiceUnavailable."""

    def begin_write(self, bucket: str | None, key: str | None) -> Callable[[], None]:
        """Return a function like `acknowledge` for a write that starts now. It also fails if the data is lost."""


class ColdCopies(Protocol):
    """The main backend's second copies of its blobs, in a cold tier."""

    def is_hot(self, ref: BlobRef) -> bool:
        """Return whether the hot tier has a copy of a blob. This blocks."""

    def read_hot(self, ref: BlobRef) -> Body | None:
        """Open a hot copy without counting that as a use. None means that it was evicted. This blocks.

        Raises: BlobMissing if neither tier has the blob; ServiceUnavailable.
        """

    def repair(self, ref: BlobRef) -> bool:
        """Replace a damaged hot copy with the cold one, and return whether the blob is now intact."""

    def refetch(self, ref: BlobRef) -> bool:
        """Do what `repair` does, also for a missing copy. This blocks. Raises: S3Error if the outcome is unknown."""

    def evicted(self, refs: Sequence[BlobRef]) -> set[BlobRef]:
        """Return those of the blobs that a pool of disks no longer needs to have."""


class InheritedBlobs(Protocol):
    """Knows whether a backend that heals itself has blobs that it took in without verifying them."""

    is_possible: bool

    def check(self) -> bool:
        """Update and return `is_possible`. Raises: S3Error."""


class OriginAccess(Protocol):
    """Reads the versions whose `ref` points to an origin. The package `origins` implements it."""

    def open(self, store: Store, version: Version, ref: BlobRef, start: int, length: int, is_copy: bool) -> Body:
        """Open a range, as `read.open_content` does. After BlobMissing, the key may have a new row."""

    def copy_in(self, store: Store, version: Version) -> None:
        """Copy the bytes into the store, and point the row at them unless it has changed. Raises: S3Error."""

    def require_unchanged(self, store: Store, bucket: Bucket, version: Version) -> None:
        """Ask the origin about a version that may be stale. Raises: as `open`."""

    def hides(self, bucket: Bucket, version: Version) -> bool:
        """Return whether an attached bucket's version has an excluded name, and so must count as missing."""

    def page[L: Listed](
        self, store: Store, bucket: Bucket, query: ListQuery | VersionQuery, read: Callable[[], Page[L]]
    ) -> Page[L]:
        """Return an attached bucket's page as clients may see it. `read` gives the engine's."""

    def write_through(self, store: Store, bucket: Bucket) -> WriteThrough | None:
        """Return what changes an attached bucket's objects, or None if its origin is only read."""


class WriteThrough(Protocol):
    """Changes the objects of one bucket with a writable origin: first there, and then in the rows (I19).

    The methods do what those of `MetadataStore` do. After ServiceUnavailable, the origin may have the change.
    """

    def admit(self, key: str, owner_id: str, writer: str | None) -> None:
        """Raise the error with which `publish` would refuse an object, whatever its bytes."""

    def receiving(self, key: str) -> AbstractContextManager[BlobSink]:
        """Yield where the body of an admitted object goes. Publish it inside the `with` block."""

    def publish(self, new: NewVersion, condition: Condition | None, op_id: str) -> Published:
        """Copy the content to the origin, and abort the upload that it completes. The caller discards its blob."""

    def remove_all(self, removals: Sequence[tuple[Removal, Condition | None, str]]) -> Sequence[Removed | S3Error]: ...

    def update(self, version: Version, change: VersionChange, op_id: str) -> None:
        """Do what `MetadataStore.update_version` does."""

    def index(self, key: str) -> bool:
        """Ask the origin about a key that has no row, and return whether it has one now. Raises: S3Error."""

    def locked(self, key: str) -> AbstractContextManager[object]:
        """Keep this store's other requests from changing a key. Raises: SlowDown."""


class GatewayRoot(Protocol):
    """The writable origin whose folders are buckets."""

    def documents(self, store: Store, name: str) -> dict[str, str]:
        """Return the documents that attach a new bucket to its folder. This changes nothing."""

    def create(self, store: Store, new: NewBucket, op_id: str) -> None:
        """Create the folder, and then the bucket, which has `documents`. Raises: as `MetadataStore.create_bucket`."""

    def has(self, bucket: Bucket) -> bool:
        """Return whether a bucket is one of its folders."""

    def delete(self, store: Store, bucket: Bucket) -> None:
        """Delete an empty folder, and then its bucket. Raises: BucketNotEmpty, ServiceUnavailable."""
