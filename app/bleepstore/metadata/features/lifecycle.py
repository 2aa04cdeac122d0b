"""The engine interface for lifecycle rules: versions in write order, and scheduled rechecks ("reminders") of keys.

A rule acts when a version reaches a certain age. A lifecycle scan therefore reads a bucket's versions in write order,
stops when it reaches versions that are too young, and later resumes from there.

A rule can also start to apply to a version that the scan has already passed. This happens when the version's tags or
lock change, or when it becomes current again. For these changes, the engine itself schedules a recheck of the key.
"""

from __future__ import annotations

from abc import ABC, abstractmethod
from collections.abc import Sequence
from typing import NamedTuple

from bleepstore.domain.types import Bucket, Version


class Written(NamedTuple):
    """A batch of a bucket's versions in the order in which they were written, as returned by `written_after`.

    The field `up_to` is the sequence number up to which the bucket has been read completely. The next batch starts
    after that number.
    """

    versions: Sequence[Version]
    up_to: int


class Reminder(NamedTuple):
    """A scheduled recheck: lifecycle rules must evaluate the versions of `key` again at `due_ms` or later."""

    due_ms: int
    key: str


class Aging(ABC):
    """The engine methods for lifecycle rules.

    Some changes can make a lifecycle rule apply to a version that was already checked. In a bucket with lifecycle
    rules, the operations below must therefore schedule an immediate recheck of the object key, by adding a `Reminder`
    in the same commit:

     * `update_version()`;
     * `rename()`, for the new key;
     * `remove()` with a version id, if it makes an older version current or leaves a delete marker as the current one.
    """

    @abstractmethod
    def configured(self, kind: str, after: str, limit: int) -> Sequence[str]:
        """Return the sorted names of the buckets that have a bucket configuration document of the given `kind`.

        Only names that sort after the name `after` are returned.
        """

    @abstractmethod
    def reminded(self, after: str, limit: int) -> Sequence[str]:
        """Return the sorted names of the buckets in which keys are scheduled to be rechecked against lifecycle rules.

        Only names that sort after the name `after` are returned.
        """

    @abstractmethod
    def written_after(self, bucket: Bucket, sequence: int, limit: int) -> Written:
        """Return up to `limit` of a bucket's versions in write order, starting after the sequence number `sequence`.

        To continue, pass the result's `up_to` as the next `sequence`. Each call does a bounded amount of work, so it
        may return no versions even though more exist. The caller has reached the end when `up_to` equals `sequence`. A
        deleted bucket has no versions.

        A new version normally appears after the caller's position, so the caller cannot miss it. However, if the engine
        supports several processes (`MetadataStore.shared`), writes may commit out of order. A version can then appear
        behind the caller's position. This affects only sequence numbers assigned in the last minute.
        """

    @abstractmethod
    def remind(self, bucket: Bucket, reminders: Sequence[Reminder]) -> None:
        """Schedule object keys to be rechecked against lifecycle rules.

        Rechecks that already exist are left unchanged.
        """

    @abstractmethod
    def reminders(self, bucket: Bucket, before_ms: int, limit: int) -> Sequence[Reminder]:
        """Return a bucket's scheduled rechecks that are due before `before_ms`, oldest first."""

    @abstractmethod
    def forget_reminders(self, bucket: Bucket, reminders: Sequence[Reminder]) -> None:
        """Delete scheduled rechecks. Deleting a missing one is not an error."""
