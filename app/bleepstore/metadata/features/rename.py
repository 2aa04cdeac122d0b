"""What a metadata engine does to rename objects."""

from __future__ import annotations

from collections.abc import Sequence
from typing import TYPE_CHECKING

from bleepstore.domain.errors import S3NotImplemented
from bleepstore.domain.types import Published

if TYPE_CHECKING:
    from bleepstore.domain.renames import Rename


class Renaming:
    """The optional part of the contract for RenameObject. `renames_max` is how many objects one commit can rename.

    0 means that the engine cannot rename.
    """

    renames_max = 0

    def rename(self, renames: Sequence[Rename], op_id: str) -> Sequence[Published]:
        """Rename up to `renames_max` objects of one bucket in one commit: all of them, or none.

        If the bucket has never had versioning, the row itself gets the new key. Everything else about it stays, the
        date of its last change included. The object that was there is replaced.

        In other buckets the key gets a new version with the same content, attributes, tags, ACL and encryption, and the
        source is deleted as by `remove` without a version id. The change log has a "publish" of the key and a "remove"
        of the source in both cases. If the bucket has lifecycle rules, they are reminded of the key.

        A rename whose token is known does nothing, and gives the same result as the first one.

        Raises: NoSuchBucket, NoSuchKey (no current object at the source, or `condition` needs one at the key),
        PreconditionFailed, ObjectLocked, ConditionalRequestConflict (the source is not `seen`),
        IdempotencyParameterMismatch (the token was used for another request).
        """
        raise S3NotImplemented("This server's metadata engine cannot rename objects.")


__all__ = ["Renaming"]
