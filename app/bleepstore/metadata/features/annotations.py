"""What a metadata engine does for annotations: named texts that belong to one version of an object.

They are changed without a new version. They are gone for callers as soon as their version is, whatever deletes it; the
sweep then deletes what is left of them in slices, because a version can have a gigabyte of them.
"""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from typing import Final

from bleepstore.domain.annotations import Annotation
from bleepstore.domain.errors import S3NotImplemented
from bleepstore.domain.types import Condition, NewVersion, Published, Version

STAGED_MS: Final = 3_600_000  # how long staged annotations wait for the version that gets them


class Annotations:
    """The optional part of the contract for annotations. `annotates` says whether the engine has it.

    `version` is a row as it was read. Its sequence says which version is meant.
    """

    annotates = False

    def put_annotation(self, version: Version, new: Annotation, payload: bytes, op_id: str) -> None:
        """Add an annotation, or replace the one of the same name. `payload` is stored as it is.

        Raises: AnnotationLimitExceeded, NoSuchBucket, NoSuchVersion (the version has been deleted).
        """
        raise S3NotImplemented("This server's metadata engine has no annotations.")

    def annotation(self, version: Version, name: str) -> tuple[Annotation, bytes] | None:
        """Return an annotation and its payload, or None."""
        return None

    def annotations(self, version: Version, prefix: str, after: str, limit: int) -> Sequence[Annotation]:
        """Return a version's annotations whose names begin with `prefix`, by name, from the first one after `after`."""
        return ()

    def delete_annotation(
        self, version: Version, name: str, now_ms: int, op_id: str, *, bypasses_governance: bool = False
    ) -> None:
        """Delete an annotation. One that does not exist is no error.

        Raises: ObjectLocked if a lock protects the version at `now_ms`.
        """

    def publish_annotated(self, new: NewVersion, condition: Condition | None, op_id: str, source: Version) -> Published:
        """Publish a version that has the annotations of `source`, with the same payloads.

        `source` is a version, which the new one may replace, or what `stage_annotations` has returned. Raises: what `MetadataStore.publish` raises; ConditionalRequestConflict if
        the source has been deleted.
        """
        raise S3NotImplemented("This server's metadata engine has no annotations.")

    def stage_annotations(self, version: Version, given: Iterable[tuple[Annotation, bytes]], now_ms: int) -> Version:
        """Store annotations and their payloads for a copy of `version` that will be published within STAGED_MS.

        Return the `source` to name then. Raises: NoSuchBucket.
        """
        raise S3NotImplemented("This server's metadata engine has no annotations.")

    def drop_annotations(self, now_ms: int) -> bool:
        """Delete a slice of the annotations whose versions are gone. Return whether there may be more."""
        return False


__all__ = ["STAGED_MS", "Annotations"]
