"""The engine interface for appending to objects."""

from __future__ import annotations

from typing import TYPE_CHECKING

from bleepstore.domain.errors import S3NotImplemented
from bleepstore.domain.types import Published

if TYPE_CHECKING:
    from bleepstore.domain.appends import Append


class Appending:
    """The optional engine method for appends. An engine that implements it sets `appends`."""

    appends = False

    def append(self, append: Append, op_id: str) -> Published:
        """Append to an object: add a part to its multipart upload, and publish a version made of the upload's parts.

        The new version inherits the attributes, tags, ACL, lock and annotations that the current object has at commit
        time. It replaces or supersedes that object as in `publish`. The upload must either be open, or have been
        completed by an earlier append.

        Raises: NoSuchBucket, NoSuchKey, PreconditionFailed, ObjectLocked, BlobCondemned. Also raises
        ConditionalRequestConflict in these cases:

         * The object has changed since the caller read it: its sequence number is not `append.seen`.
         * The upload is neither open nor completed by an append.
         * The upload already has a part whose number is at least that of the new part.
        """
        raise S3NotImplemented("This server's metadata engine cannot append to objects.")


__all__ = ["Appending"]
