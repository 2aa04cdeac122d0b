"""What lifecycle rules need of a metadata engine: versions in the order of their age, and reminders of keys.

A rule acts when a version has reached an age. So a bucket's versions are read in the order in which they were written,
up to those that are too young, and the next time from there on. A few changes make a rule act on a version that was
passed already: its tags or its lock change, or it becomes current again. For those the engine itself leaves a reminder
of the key.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import NamedTuple

from bleepstore.domain.types import Bucket, Version


class Written(NamedTuple):
    """Some versions in the order of their sequences. There are no others of the bucket up to sequence `up_to`."""

    versions: Sequence[Version]
    up_to: int


class Reminder(NamedTuple):
    """A key whose versions are to be looked at again from `due_ms` on."""

    due_ms: int
    key: str


class Aging:
    """The optional part of the contract for lifecycle rules. `ages` says whether the engine has it.

    While a bucket has a document of kind "lifecycle", the commits of these changes add a reminder of the key that is due
    at once:

    * `update_version`, and `rename` for the new key,
    * a `remove` with a version id after which another version is current, or after which a delete marker is.

    `checks_premises`: `remove` checks `Removal.premise` in its commit, and locks at `Removal.locks_at_ms`.
    """

    ages = False
    checks_premises = False

    def configured(self, kind: str, after: str, limit: int) -> Sequence[str]:
        """Return the names of buckets that have a document of this kind, ascending, from the first after `after`."""
        return ()

    def reminded(self, after: str, limit: int) -> Sequence[str]:
        """Return the names of buckets that have reminders, ascending, from the first after `after`."""
        return ()

    def written_after(self, bucket: Bucket, sequence: int, limit: int) -> Written:
        """Return a bucket's versions with sequences above `sequence`, at most `limit`.

        A call does a bounded amount of work, so it may return none although there are some. Nothing is left when `up_to`
        is `sequence`. A version that is committed later always has a higher sequence than any `up_to` returned before.
        In a `shared` engine its sequence may also lie among those of the last minute. Returns nothing for a bucket that
        was deleted.
        """
        return Written((), sequence)

    def remind(self, bucket: Bucket, reminders: Sequence[Reminder]) -> None:
        """Add reminders. Those that exist already stay as they are."""

    def reminders(self, bucket: Bucket, before_ms: int, limit: int) -> Sequence[Reminder]:
        """Return a bucket's reminders that are due before `before_ms`, oldest first."""
        return ()

    def forget_reminders(self, bucket: Bucket, reminders: Sequence[Reminder]) -> None:
        """Delete reminders. Those that do not exist are no error."""


__all__ = ["Aging", "Reminder", "Written"]
