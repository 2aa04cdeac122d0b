"""The engine interface for renaming objects."""

from __future__ import annotations

from abc import ABC, abstractmethod
from collections.abc import Sequence
from typing import TYPE_CHECKING

from bleepstore.domain.types import Published

if TYPE_CHECKING:
    from bleepstore.domain.renames import Rename


class Renaming(ABC):
    """The part of the metadata engine interface that RenameObject uses.

    `renames_max` is the number of objects that one commit can rename.
    """

    renames_max: int

    @abstractmethod
    def rename(self, renames: Sequence[Rename], op_id: str) -> Sequence[Published]:
        """Rename up to `renames_max` objects of one bucket atomically, in one commit.

        If the bucket has never had versioning, the source's row gets the new key and replaces any object at that key.
        It also gets the time of the rename and a new sequence number, so that lifecycle rules treat it as a new object.
        Its other fields stay the same.

        In other buckets, the new key gets a new version with the source's content, attributes, tags, ACL and
        encryption. The source is then deleted as if by `remove()` without a version id.

        In both cases, the change log records a "publish" of the new key and a "remove" of the source. If the bucket has
        lifecycle rules, the new key is scheduled to be checked against them.

        If a rename's idempotency token has been used before, nothing changes and the original result is returned.

        Raises:
          * NoSuchKey if the source has no current object, or if `Rename.condition` requires an object at the new key
            and there is none.
          * ConditionalRequestConflict if the source has changed: its sequence number differs from `Rename.seen`.
          * IdempotencyParameterMismatch if the token was used for a different request.
          * NoSuchBucket, PreconditionFailed, ObjectLocked.
        """
