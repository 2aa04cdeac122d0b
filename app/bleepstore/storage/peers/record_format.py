"""Tells a node's workers when every node understands this release's records.

Each greeting names the newest format that its node knows. When all members support a format, the supervisor creates an
empty file in the data directory. A node that restarts while another is down therefore still knows it.
"""

from __future__ import annotations

from contextlib import suppress
from pathlib import Path
from typing import Final

from bleepstore import runtime

ACCOUNTS: Final = 6  # a tenant's account number in a bucket policy does not mean root
PACKS: Final = 7  # disks have packs, so their node cannot go back to an earlier release
LAST_USE: Final = 8  # the node records the uses of keys and roles, so the absence of a record means something
WRITABLE_ORIGINS: Final = 9  # its scans keep what only the rows of a writable origin hold
TRASH: Final = 10  # it puts the versions that it destroys into their bucket's trash
TRASH_RULES: Final = 11  # it reads an entry's `exposure`, and runs jobs that name a key or skip what was private
# The formats that some release which may serve beside this one does not know.
NEW: Final = (ACCOUNTS, PACKS, LAST_USE, WRITABLE_ORIGINS, TRASH, TRASH_RULES)
NEWEST: Final = max(NEW)


class RecordFormat:
    """A new format of records, which a node may write only once all nodes know it."""

    def __init__(self, directory: str, number: int) -> None:
        self.number = number
        self._file = Path(directory, f"record-format-{number}")
        self._is_shared = False

    def announce(self) -> None:
        """Record that all nodes know this format. On a full disk, a later call tries again."""
        if not self._is_shared:
            with suppress(OSError):
                self._file.touch(0o600)
                self._is_shared = True

    def is_shared(self) -> bool:
        """Return whether all nodes know this format."""
        self._is_shared = self._is_shared or runtime.offload(self._file.exists)
        return self._is_shared
