"""The interface through which the store changes a writable origin."""

from __future__ import annotations

import re
from abc import ABC, abstractmethod
from collections.abc import Callable, Generator, Sequence
from contextlib import closing
from typing import Final, NamedTuple

from bleepstore.domain.blocks import BlockHasher
from bleepstore.domain.config.origins import Conditions
from bleepstore.domain.errors import InvalidRequest
from bleepstore.domain.types import Attributes, Tags
from bleepstore.origins.sources.entry import Entry
from bleepstore.storage.base import BlobSink

OWN_FOLDER: Final = ".bleepstore"  # has the marks, and the probe's objects. No client can use this name
MARK: Final = re.compile("[0-9a-f]{16}")


class Unwritable(InvalidRequest):
    """The origin cannot have this object, and has not changed. `reason` is a clause, and clients see it."""

    def __init__(self, reason: str) -> None:
        super().__init__(f"The key cannot be changed in the bucket's origin: {reason}.")


class FolderInTheWay(Unwritable):
    """A directory has a folder with the key's name. It may be an empty one, which `clear_folder` removes."""

    def __init__(self) -> None:
        super().__init__("a folder has that name")


class Outgoing(NamedTuple):
    """An object to write. Its bytes have been received and verified.

    `chunks(start, length)` yields a range, and can be called repeatedly. Iterate it on the hub, not in a thread, and
    close it. If it raises, which it does at the latest in place of its last chunk, nothing may become visible.
    """

    key: str
    size_bytes: int
    chunks: Callable[[int, int], Generator[bytes]]
    attributes: Attributes = Attributes()
    tags: Tags = ()
    md5_hex: str = ""  # unknown for a multipart upload


class Writer(ABC):
    """Changes one origin, for one request or task. The methods must not block the hub (I8).

    A change is durable when its method returns. It is never sent again after an unknown outcome, which is reported as
    OriginUnavailable, like any failure of the origin as a whole. A refusal of one key is Unwritable, and missing
    permissions are AccessDenied.

    The *mark* is the entry OWN_FOLDER/MARK. It tells the origin from whatever else may later be at its location (I12).
    """

    def __init__(self, mark: str) -> None:
        self.mark = mark

    @abstractmethod
    def check_key(self, key: str) -> None:
        """Raise Unwritable if no object can have this key, or if it could lead outside the origin. This does no I/O."""

    def sink(self, key: str) -> BlobSink | None:
        """Return where the body for the next `put` can go directly. `put` then does not read its chunks."""
        return None

    def block_checksums(self, new: Outgoing) -> BlockHasher:
        """Return the checksums of the object for the next `put`."""
        blocks = BlockHasher()
        with closing(new.chunks(0, new.size_bytes)) as chunks:
            for chunk in chunks:
                blocks.update(chunk)
        return blocks

    def close(self) -> None:
        """Drop a body that no `put` has put in place."""
        return

    def clear_folder(self, key: str) -> bool:
        """After FolderInTheWay, remove the folder if it has no files. Return whether it is gone."""
        return False

    @abstractmethod
    def put(self, new: Outgoing, token: str | None, *, is_conditional: bool) -> Entry:
        """Write an object, and return it as a listing will show it. Its time may be later than the listing's.

        If `is_conditional`, the key must still have `token`, or have no object if that is None. Otherwise nothing
        changes, and ObjectChanged is raised.
        """

    @abstractmethod
    def delete(self, key: str, token: str, *, is_conditional: bool) -> None:
        """Delete an object. Raises: ObjectChanged, as `put` does. A missing object may raise it, or count as deleted."""

    def set_tags(self, key: str, tags: Tags) -> None:
        """Replace an object's tags, by none if the origin cannot hold them. The token stays. Raises: ObjectChanged."""
        return

    @abstractmethod
    def is_marked(self) -> bool: ...

    @abstractmethod
    def create_mark(self) -> None:
        """Create the mark, unless it exists."""

    @abstractmethod
    def probe(self) -> Conditions:
        """Try each condition below OWN_FOLDER, and leave nothing behind. The mark exists, and no other probe runs."""

    def tidy(self) -> Sequence[str]:
        """Remove what interrupted writes have left. Return the paths of the files that may be somebody's only copy."""
        return ()

    def mounts(self) -> Sequence[str]:
        """Return the sorted paths, from the origin's top, at which other file systems are mounted."""
        return ()

    @abstractmethod
    def folders(self, limit: int) -> Sequence[Entry]:
        """Return up to `limit` of the folders at the top, with their names as keys. Some may have an `obstacle`."""

    @abstractmethod
    def is_taken(self, folder: str) -> bool:
        """Return whether a folder of this name is at the top, or something else that is in its way."""

    @abstractmethod
    def create_folder(self, folder: str) -> bool:
        """Begin a folder at the top, which exists at the latest once it has a mark. Return False if it `is_taken`."""

    @abstractmethod
    def remove_folder(self, folder: str) -> bool:
        """Remove a folder at the top if it has only empty folders and marks. Return whether it is gone.

        If it has anything else, nothing is removed, unless that has arrived in the meantime.
        """
