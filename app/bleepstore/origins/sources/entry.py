"""What reading and writing an origin both tell about an object."""

from __future__ import annotations

from typing import NamedTuple


class Entry(NamedTuple):
    """An object as the origin lists it. The key lacks the configured prefix, and need not be a valid key."""

    key: str
    size_bytes: int = 0
    modified_ms: int = 0
    token: str = ""  # up to 200 printable ASCII characters that change whenever the content does
    etag: str = ""  # empty if the origin has none that S3 clients can use
    obstacle: str = ""  # why it cannot be read, as in `Unreadable`
