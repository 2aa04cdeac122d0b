"""The engine interface for storing IAM records, such as users and policies, and for detecting changes to them."""

from __future__ import annotations

from abc import ABC, abstractmethod
from collections.abc import Sequence
from typing import NamedTuple

IDENTITY_EDITS_MAX = 50  # records that one commit may change
BLOCKS_KIND = "blocks"  # the block checksums of blobs
# These are stored like IAM records, but grant nothing.
_UNCACHED_KINDS = ("job", "ended job", "dead_letter", "dead_letters", BLOCKS_KIND)


class IdentityEdit(NamedTuple):
    """A conditional change to one IAM record: set the record to `text` if its current value is `expected`.

    If `expected` is None, the record must not exist yet. If `text` is None, the record is deleted.
    """

    kind: str
    name: str
    expected: str | None
    text: str | None

    @property
    def is_cached(self) -> bool:
        """Whether workers may have cached the record. If not, the edit need not change `identities_generation`."""
        return self.kind.partition("/")[0] not in _UNCACHED_KINDS


class Identities(ABC):
    """The methods with which a metadata engine stores IAM records.

    To the engine, a record is an opaque string, identified by its kind and name.
    """

    @abstractmethod
    def identity(self, kind: str, name: str) -> str | None:
        """Return the text of the IAM record with this kind and name, or None if there is no such record."""

    @abstractmethod
    def identities(self, kind: str, after: str, limit: int) -> Sequence[tuple[str, str]]:
        """Return (name, text) for the records of one kind, in name order, starting after `after`."""

    @abstractmethod
    def change_identities(self, edits: Sequence[IdentityEdit]) -> bool:
        """Apply up to IDENTITY_EDITS_MAX edits in one commit.

        If any record differs from its `expected` value, change nothing and return False.
        """

    @abstractmethod
    def identities_generation(self) -> int:
        """Return a counter with which callers can tell whether their cached IAM records are still valid. Never blocks.

        Every edit that `is_cached` changes the counter, and all processes see the new value before the change is
        acknowledged. While the counter is odd, a change may be in progress, and callers must not cache the records that
        they read.
        """
