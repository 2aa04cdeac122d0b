"""The interface that a metadata engine implements to support appending to objects."""

from __future__ import annotations

from abc import ABC, abstractmethod
from typing import TYPE_CHECKING

from bleepstore.domain.types import Published

if TYPE_CHECKING:
    from bleepstore.domain.appends import Append


class Appending(ABC):
    """The engine interface for appending."""

    @abstractmethod
    def append(self, append: Append, op_id: str) -> Published:
        """Append data to an object, and return the resulting version.

        Appending is built on multipart uploads. Each call adds the data to an upload as one more part, and commits a
        new version that consists of all the parts so far. The first append marks the upload as completed, but later
        appends can still add parts to it.

        The new version takes the place of the current one, as with any other write (see `publish()`). It inherits the
        attributes, tags, ACL, lock and annotations that the current version has at commit time.

        Raises: NoSuchBucket, NoSuchKey, PreconditionFailed, ObjectLocked, BlobCondemned. Also raises
        ConditionalRequestConflict in these cases:

         * The object has changed since the caller read it: its sequence number is not `append.seen`.
         * The upload is no longer open, for a reason other than an earlier append.
         * The new part's number is not higher than all existing part numbers.
        """
