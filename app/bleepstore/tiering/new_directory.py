"""The steps of `bleepstore tier init`."""

from __future__ import annotations

from typing import Final

from bleepstore.domain.errors import ServiceUnavailable
from bleepstore.storage.base import MARK_NAME
from bleepstore.storage.directory.backend import DirectoryStorage
from bleepstore.tiering.history import PREFIX, TIMELINE

_OWN: Final = (PREFIX, MARK_NAME, "blobs/", "nodes/", "probe/", "tmp/")
_OF_THE_DISK: Final = (".", "@", "#", "lost+found/")  # beginnings of names, such as a NAS's @eaDir and #recycle


def start_tier(directory: DirectoryStorage) -> bool:
    """Make the directory an empty cold tier. Return False, and change nothing, if a store has used it as one.

    Raises: S3Error, also if the directory has other files.
    """
    others = directory.names_in("")
    is_claimed = MARK_NAME in others
    logs = directory.names_in(PREFIX) if PREFIX in others else None
    if logs is not None:
        if any(TIMELINE.fullmatch(name.removesuffix("/")) for name in logs):
            return False
        others = [name for name in others if name not in _OWN]
        others += [PREFIX + name for name in logs if not name.startswith(_OF_THE_DISK)]
    if other := next((name for name in others if not name.startswith(_OF_THE_DISK)), None):
        raise ServiceUnavailable(
            f"{directory.path} has other files, such as {other}. Set storage.tiered.directory to a new or empty directory."
        )
    if not is_claimed:
        directory.initialise()
    return not is_claimed
