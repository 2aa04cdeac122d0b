"""The metadata engine's interface for annotations: named pieces of text attached to one version of an object.

Changing an annotation does not create a new version. When any operation deletes a version, its annotations become
invisible immediately. Garbage collection deletes their rows later, in batches, because one version can have a gigabyte
of annotations.
"""

from __future__ import annotations

from abc import ABC, abstractmethod
from collections.abc import Iterable, Sequence
from typing import Final

from bleepstore.domain.annotations import Annotation
from bleepstore.domain.types import Condition, NewVersion, Published, Version

STAGED_MS: Final = 3_600_000  # staged annotations expire if their version is not published within this time


class Annotations(ABC):
    """The methods of a metadata engine for annotations (named pieces of text attached to an object version).

    Each `version` argument is a `Version` that the caller has read earlier. The engine finds the stored version by
    `version.sequence`.
    """

    @abstractmethod
    def put_annotation(self, version: Version, new: Annotation, payload: bytes, op_id: str) -> None:
        """Add an annotation, or replace the one with the same name. `payload` is stored unchanged.

        Raises: AnnotationLimitExceeded, NoSuchBucket, NoSuchVersion (the version has been deleted).
        """

    @abstractmethod
    def annotation(self, version: Version, name: str) -> tuple[Annotation, bytes] | None:
        """Return an annotation and its payload, or None."""

    @abstractmethod
    def annotations(self, version: Version, prefix: str, after: str, limit: int) -> Sequence[Annotation]:
        """Return a version's annotations whose names begin with `prefix`, in name order, starting after `after`."""

    def possibly_annotated(self, versions: Sequence[Version]) -> Sequence[Version]:
        """Return the given versions of one bucket, without those that a single read shows to have no annotations."""
        return versions

    @abstractmethod
    def delete_annotation(
        self, version: Version, name: str, now_ms: int, op_id: str, *, bypasses_governance: bool = False
    ) -> None:
        """Delete an annotation. Deleting a missing one is not an error.

        Raises: ObjectLocked if a lock protects the version at `now_ms`.
        """

    @abstractmethod
    def publish_annotated(self, new: NewVersion, condition: Condition | None, op_id: str, source: Version) -> Published:
        """Commit a new object version as `MetadataStore.publish` does, and copy the annotations of `source` to it.

        `source` is either an existing version or the result of `stage_annotations`. It may be the version that `new`
        replaces.

        Raises: the errors of `MetadataStore.publish`; ConditionalRequestConflict if the source has been deleted.
        """

    @abstractmethod
    def stage_annotations(self, version: Version, given: Iterable[tuple[Annotation, bytes]], now_ms: int) -> Version:
        """Store the annotations for a copy of `version`, before the copy itself is committed.

        `given` yields each annotation with its payload. Return a placeholder version that holds these annotations. To
        attach them to the copy, pass the placeholder to `publish_annotated` as `source` within STAGED_MS milliseconds.

        Raises: NoSuchBucket.
        """

    @abstractmethod
    def drop_annotations(self, now_ms: int) -> bool:
        """Delete one batch of annotations whose versions no longer exist. Return whether there may be more."""
