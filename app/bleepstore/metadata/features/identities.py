"""What a metadata engine does for identities: it keeps their records, and tells when any of them has changed."""

from __future__ import annotations

from collections.abc import Sequence
from typing import NamedTuple

from bleepstore.domain.errors import S3NotImplemented

IDENTITY_EDITS_MAX = 50  # records that one commit may change


class IdentityEdit(NamedTuple):
    """Sets a record to `text`, provided that it is `expected`. None stands for no record."""

    kind: str
    name: str
    expected: str | None
    text: str | None


class Identities:
    """The optional part of the contract for users and what belongs to them. `keeps_identities`: the engine has it.

    A record is a text, which has a kind and a name. The engine does not look into it.
    """

    keeps_identities = False

    def identity(self, kind: str, name: str) -> str | None:
        """Return a record, or None."""
        return None

    def identities(self, kind: str, after: str, limit: int) -> Sequence[tuple[str, str]]:
        """Return the names and texts of records, ordered by name, from the first one after `after`."""
        return ()

    def change_identities(self, edits: Sequence[IdentityEdit]) -> bool:
        """Make up to IDENTITY_EDITS_MAX edits in one commit. Return False, and change nothing, if one does not fit."""
        raise S3NotImplemented("This server's metadata engine keeps no users.")

    def identities_generation(self) -> int:
        """Return a number that is another one as soon as a change of any record is acknowledged, in every process.

        While it is odd, a change may be under way, and what is read must not be cached. Never waits.
        """
        return 0


__all__ = ["IDENTITY_EDITS_MAX", "Identities", "IdentityEdit"]
