"""The methods that a metadata engine must implement for buckets and their configuration (ACL, tags and so on)."""

from __future__ import annotations

from abc import ABC, abstractmethod

from bleepstore.domain.types import Bucket, BucketQuery, NewBucket, Page, Versioning


class BucketMethods(ABC):
    """The bucket methods of `MetadataStore`."""

    @abstractmethod
    def create_bucket(self, new: NewBucket, op_id: str) -> Bucket:
        """Create a bucket.

        `new.versioning` is the bucket's initial versioning state. A bucket with Object Lock is versioned from the start.

        Raises: BucketAlreadyOwnedByYou, BucketAlreadyExists (the bucket has another owner).
        """

    @abstractmethod
    def delete_bucket(self, name: str, op_id: str, now_ms: int) -> None:
        """Delete a bucket that has neither versions nor delete markers.

        Its incomplete multipart uploads are queued for garbage collection.

        Raises: NoSuchBucket, BucketNotEmpty.
        """

    @abstractmethod
    def bucket(self, name: str) -> Bucket:
        """Return the bucket with this name. Raises: NoSuchBucket."""

    def last_seen_bucket(self, name: str) -> Bucket | None:
        """Return an earlier result of `bucket`, which may be outdated, or None. Never blocks.

        An engine that returns a bucket must check `ASSUMED_BUCKET` in `publish` (features/consistency.py).
        """
        return None

    @abstractmethod
    def list_buckets(self, query: BucketQuery) -> Page[Bucket]:
        """Return a page of buckets, ordered by name. Their configuration documents (`documents`) are not loaded."""

    @abstractmethod
    def set_versioning(self, name: str, versioning: Versioning, op_id: str) -> None:
        """Set the bucket's versioning state. Raises: NoSuchBucket."""

    @abstractmethod
    def put_document(self, name: str, kind: str, body: str | None, op_id: str, generation: int | None = None) -> None:
        """Set one of the bucket's configuration documents, such as its tags, or delete the document if `body` is None.

        Deleting a missing document is not an error. Setting a document raises the generation even if its body is the same.

        For a safe read-modify-write, pass the bucket's `generation` (the revision number of its configuration) as it
        was when the bucket was read. The change then applies only if the generation is still the same.

        Raises: NoSuchBucket, ConditionalRequestConflict (the generation has changed).
        """
