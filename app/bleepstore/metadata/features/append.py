"""The interface that a metadata engine implements to support appending to objects."""

from __future__ import annotations

from typing import TYPE_CHECKING

from bleepstore.domain.errors import S3NotImplemented
from bleepstore.domain.types import Published

if TYPE_CHECKING:
    from bleepstore.domain.appends import Append


class Appending:
    """The optional `append()` method of a metadata engine. An engine that implements it sets `appends = True`."""

    appends = False

    def append(self, append: Append, op_id: str) -> Published:
        """Append data to an object, and return the resulting version.

        An appended object is stored as the parts of a multipart upload. This method adds one part to that upload, and
        commits a new version that consists of the upload's parts. The upload must either be open, or have been
        completed by an earlier append.

        The new version takes the place of the current one, as with any other write (see `publish()`). It inherits the
        attributes, tags, ACL, lock and annotations that the current version has at commit time.

        Raises: NoSuchBucket, NoSuchKey, PreconditionFailed, ObjectLocked, BlobCondemned. Also raises
        ConditionalRequestConflict in these cases:

         * The object has changed since the caller read it: its sequence number is not `append.seen`.
         * The upload is neither open nor completed by an append.
         * The new part's number is not higher than all existing part numbers.
        """
        raise S3NotImplemented("This server's metadata engine cannot append to objects.")


__all__ = ["Appending"]
