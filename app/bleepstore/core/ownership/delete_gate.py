"""Permission to delete blobs from a back end."""

from __future__ import annotations

from typing import Protocol


class Custody(Protocol):
    """Asked before anything is deleted from a back end."""

    def refusal(self, backend: str) -> str | None:
        """Return why nothing may be deleted on this back end now, in one sentence, or None if deleting is allowed.

        May wait for the back end.
        """


class Trusting:
    """Allows every deletion. For stores that cannot recognise the places of their blobs."""

    def refusal(self, backend: str) -> str | None:
        return None
