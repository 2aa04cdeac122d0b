"""The interface that decides whether blobs may be deleted from a storage backend."""

from __future__ import annotations

from typing import Protocol


class DeleteGate(Protocol):
    """Decides whether deletes are allowed on a backend. It is consulted before any blob is deleted."""

    def rejection(self, backend: str) -> str | None:
        """Return a one-sentence reason why deletes are suspended on this backend, or None if they are allowed.

        This call may block while it reads from the backend.
        """


class OpenDeleteGate:
    """Allows every delete. Used when the metadata engine cannot track the ownership of storage locations."""

    def rejection(self, backend: str) -> str | None:
        return None
