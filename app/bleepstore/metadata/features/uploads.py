"""The engine interface for multipart uploads and their parts."""

from __future__ import annotations

from abc import ABC, abstractmethod
from collections.abc import Sequence

from bleepstore.domain.types import Page, Part, Upload, UploadQuery


class UploadMethods(ABC):
    """The multipart upload methods of `MetadataStore`."""

    @abstractmethod
    def create_upload(self, upload: Upload, op_id: str, *, is_written_through: bool = False) -> None:
        """Record a new multipart upload. Raises: NoSuchBucket."""

    @abstractmethod
    def upload(self, bucket: str, key: str, upload_id: str) -> Upload:
        """Return the multipart upload with this id.

        A completed upload is also found, as long as an object still uses its parts. Raises: NoSuchBucket, NoSuchUpload.
        """

    @abstractmethod
    def put_part(self, bucket: str, key: str, upload_id: str, part: Part, op_id: str) -> None:
        """Add a part to an open upload.

        An existing part with the same number is replaced and left to garbage collection.

        Raises: NoSuchBucket, NoSuchUpload, BlobCondemned (the new part's blob is already marked for deletion),
        QuotaExceeded.
        """

    def put_stored_part(self, bucket: str, key: str, upload_id: str, part: Part, op_id: str) -> None:
        """Like `put_part`, but for bytes that have been accepted before. They count, but no quota rejects them."""
        self.put_part(bucket, key, upload_id, part, op_id)

    @abstractmethod
    def parts(self, upload_id: str, first: int, last: int, limit: int) -> Sequence[Part]:
        """Return up to `limit` parts with numbers from `first` to `last`, in ascending order.

        The result is empty if the upload does not exist.
        """

    @abstractmethod
    def abort_upload(self, bucket: str, key: str, upload_id: str, op_id: str, now_ms: int) -> None:
        """Abort an open multipart upload. It disappears immediately, and the garbage collector deletes its parts later.

        Raises: NoSuchBucket; NoSuchUpload if the upload does not exist or is already completed.
        """

    @abstractmethod
    def initiator_of_aborted(self, bucket: str, key: str, upload_id: str) -> str | None:
        """Return the initiator's id if this upload was aborted and not yet garbage-collected, and otherwise None.

        May raise NoSuchBucket.
        """

    @abstractmethod
    def list_uploads(self, query: UploadQuery) -> Page[Upload]:
        """Return a page of open uploads. Raises: NoSuchBucket."""

    @abstractmethod
    def stale_uploads(self, before_ms: int, limit: int) -> Sequence[Upload]:
        """Return open uploads that were created before `before_ms`, oldest first."""
