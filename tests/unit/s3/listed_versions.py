"""Versions and their owners, for the tests that write listings."""

from __future__ import annotations

from typing import Any

from bleepstore.domain.types import Checksum, Version

NOON_MS = 1_771_761_600_000
ETAG = "9b2cf535f27731c974343645a3985328"
CRC = Checksum("CRC64NVME", "rosUhgp5mYg=")


class People:
    """A user directory with two named users. All other ids have no display name."""

    def display_name(self, user_id: str) -> str:
        return {"alice-id": "Alice & Co", "bob-id": "Bob"}.get(user_id, "")


PEOPLE = People()


def version(key: str, **fields: Any) -> Version:
    values: dict[str, Any] = {
        "bucket": "b",
        "version_id": "null",
        "sequence": 1,
        "is_current": True,
        "is_delete_marker": False,
        "owner_id": "alice-id",
        "modified_ms": NOON_MS,
        "size_bytes": 17,
        "etag": ETAG,
        "checksum": CRC,
    }
    return Version(key=key, **(values | fields))
