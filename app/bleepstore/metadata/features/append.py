"""What a metadata engine does to append to objects."""

from __future__ import annotations

from typing import TYPE_CHECKING

from bleepstore.domain.errors import S3NotImplemented
from bleepstore.domain.types import Published

if TYPE_CHECKING:
    from bleepstore.domain.appends import Append


class Appending:
    """The optional part of the contract for appends. `appends` says whether the engine has it."""

    appends = False

    def append(self, append: Append, op_id: str) -> Published:
        """Add a part to an upload, and publish a version whose content is the upload's parts.

        The new version has the attributes, tags, ACL, lock and annotations that the current object has at the commit. It
        replaces or supersedes that object as `publish` does. The upload is open, or was completed by an earlier append.

        Raises: NoSuchBucket, NoSuchKey, PreconditionFailed, ObjectLocked, BlobCondemned; ConditionalRequestConflict if
        the current object is not `seen`, or the upload has ended or has a part of this number or a later one.
        """
        raise S3NotImplemented("This server's metadata engine cannot append to objects.")


__all__ = ["Appending"]
