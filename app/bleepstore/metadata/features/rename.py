"""The engine interface for renaming objects."""

from __future__ import annotations

from collections.abc import Sequence
from typing import TYPE_CHECKING

from bleepstore.domain.errors import S3NotImplemented
from bleepstore.domain.types import Published

if TYPE_CHECKING:
    from bleepstore.domain.renames import Rename


class Renaming:
    """The optional engine method for RenameObject.

    `renames_max` is the number of objects that one commit can rename, or 0 if the engine cannot rename.
    """

    renames_max = 0

    def rename(self, renames: Sequence[Rename], op_id: str) -> Sequence[Published]:
        """Rename up to `renames_max` objects of one bucket atomically, in one commit.

        If the bucket has never had versioning, the existing row gets the new key and replaces any object at that key.
        The row's other fields, including the modification time, stay the same.

        In other buckets, the new key gets a new version with the source's content, attributes, tags, ACL and
        encryption. The source is then deleted in the same way as by `remove` without a version id.

        In both cases, the change log records a "publish" of the new key and a "remove" of the source. If the bucket has
        lifecycle rules, a recheck of the new key is scheduled. If a rename's idempotency token has been used before,
        nothing changes and the original result is returned.

        Raises: NoSuchBucket, NoSuchKey (the source has no current object, or `condition` needs one at the new key),
        PreconditionFailed, ObjectLocked, ConditionalRequestConflict (the source's sequence number is not
        `Rename.seen`), IdempotencyParameterMismatch (the token was used for another request).
        """
        raise S3NotImplemented("This server's metadata engine cannot rename objects.")


__all__ = ["Renaming"]
