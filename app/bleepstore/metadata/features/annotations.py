"""The engine interface for annotations: named texts that are attached to one version of an object.

Changing an annotation does not create a new version. Annotations become invisible as soon as their version is deleted,
by whatever operation. The sweep then deletes their rows in batches, because one version can have a gigabyte of them.
"""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from typing import Final

from bleepstore.domain.annotations import Annotation
from bleepstore.domain.errors import S3NotImplemented
from bleepstore.domain.types import Condition, NewVersion, Published, Version

STAGED_MS: Final = 3_600_000  # how long staged annotations are kept until their version is published


class Annotations:
    """Optional engine methods for annotations. An engine that implements them sets `annotates`.

    Each `version` argument is a row as the caller read it, and is identified by its sequence.
    """

    annotates = False

    def put_annotation(self, version: Version, new: Annotation, payload: bytes, op_id: str) -> None:
        """Add an annotation, or replace the one with the same name. `payload` is stored unchanged.

        Raises: AnnotationLimitExceeded, NoSuchBucket, NoSuchVersion (the version has been deleted).
        """
        raise S3NotImplemented("This server's metadata engine has no annotations.")

    def annotation(self, version: Version, name: str) -> tuple[Annotation, bytes] | None:
        """Return an annotation and its payload, or None."""
        return None

    def annotations(self, version: Version, prefix: str, after: str, limit: int) -> Sequence[Annotation]:
        """Return a version's annotations whose names begin with `prefix`, in name order, starting after `after`."""
        return ()

    def delete_annotation(
        self, version: Version, name: str, now_ms: int, op_id: str, *, bypasses_governance: bool = False
    ) -> None:
        """Delete an annotation. Deleting a missing one is not an error.

        Raises: ObjectLocked if a lock protects the version at `now_ms`.
        """

    def publish_annotated(self, new: NewVersion, condition: Condition | None, op_id: str, source: Version) -> Published:
        """Publish a version with copies of the annotations of `source`.

        `source` is either a version, which the new one may replace, or the result of `stage_annotations`. Raises: the
        errors of `MetadataStore.publish`; ConditionalRequestConflict if the source has been deleted.
        """
        raise S3NotImplemented("This server's metadata engine has no annotations.")

    def stage_annotations(self, version: Version, given: Iterable[tuple[Annotation, bytes]], now_ms: int) -> Version:
        """Store annotations and their payloads for a copy of `version` that will be published within STAGED_MS.

        Return the `source` to pass to `publish_annotated`. Raises: NoSuchBucket.
        """
        raise S3NotImplemented("This server's metadata engine has no annotations.")

    def drop_annotations(self, now_ms: int) -> bool:
        """Delete one batch of annotations whose versions no longer exist. Return whether there may be more."""
        return False


__all__ = ["STAGED_MS", "Annotations"]
