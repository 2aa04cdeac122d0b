"""What a migration needs from a client of the destination's administration API."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any, Protocol


class AdminApi(Protocol):
    def request(self, method: str, *path: str, body: object = None, query: Mapping[str, str] | None = None) -> Any:
        """Send a request to a path below /admin, and return the parsed response. Raises: AdminError."""

    def close(self) -> None:
        """Close the connection. The next request opens a new one."""
