"""The interface that decides whether blobs may be deleted from a storage backend."""

from __future__ import annotations

from typing import Protocol


class DeleteGate(Protocol):
    """Decides whether deletes are allowed on a backend. It is consulted before any blob is deleted."""

    def rejection(self, backend: str) -> str | None:
        """Return a one-sentence reason why deletes are suspended on this backend, or None if they are allowed.

        This call may block while it reads from the backend.
        """

    def why_suspended(self, backend: str, /) -> str:
        """Return why deletes are suspended until the operator decides, or "". This reads only the metadata."""


class OpenDeleteGate:
    """A `DeleteGate` that allows every delete.

    It is used when the metadata engine cannot track which installation a storage backend's files belong to.
    """

    def rejection(self, backend: str) -> str | None:
        return None

    def why_suspended(self, backend: str, /) -> str:
        return ""
