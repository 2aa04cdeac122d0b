"""Extracts the hard links in a tar archive. A link is stored as a copy of the object made from the linked file.

The copy is always made from the exact version that this extraction stored. Looking up the source by key alone would be
unsafe. Another user may have overwritten that key with an object that the uploader is not allowed to read.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable
from dataclasses import dataclass
from functools import partial
from hashlib import sha256
from typing import Final

from bleepstore.core.archives.tar_reader import TarEntry
from bleepstore.core.objects.copies import copy_object
from bleepstore.core.objects.write import NewObject, Stored
from bleepstore.core.store import Store
from bleepstore.domain.errors import InvalidRequest
from bleepstore.domain.names import shown
from bleepstore.domain.types import Condition

TARGETS_MAX: Final = 50_000  # distinct link targets per archive; the key of each is kept in memory

Write = Callable[[], Stored]


@dataclass(slots=True)
class _Target:
    """The stored object for a file that hard links point to.

    `sequence` is the sequence number that identifies the object's version. It is None until the object has been stored.
    """

    key: str
    sequence: int | None = None


class HardLinks:
    """Tracks the hard links of one archive. An instance is truthy if the archive has any.

    Pass every entry of the archive to `expect` before calling any other method.
    """

    def __init__(self, store: Store) -> None:
        self._store = store
        self._targets: dict[bytes, _Target | None] = {}  # by `_id`; None until the target is reached

    def __bool__(self) -> bool:
        return bool(self._targets)

    def expect(self, file: TarEntry) -> None:
        """If the entry is a hard link, record the name of the file that it points to.

        Raises: InvalidRequest if the archive's links point to more than TARGETS_MAX files.
        """
        if file.same_as is not None:
            self._targets[_id(file.same_as)] = None
            if len(self._targets) > TARGETS_MAX:
                raise InvalidRequest(
                    f"At most {TARGETS_MAX} files of an archive may have hard links. Pack with tar --hard-dereference."
                )

    def check(self, files: Iterable[TarEntry]) -> None:
        """Check that each link points to an earlier file in the archive. Raises: InvalidRequest."""
        seen: set[bytes] = set()
        for file in files:
            if file.same_as is not None and _id(file.same_as) not in seen:
                raise _link_error(
                    file, "which does not appear earlier in the archive. Pack with tar --hard-dereference"
                )
            if not file.is_directory and _id(file.name) in self._targets:
                seen.add(_id(file.name))

    def key_of(self, link: TarEntry) -> str | None:
        """Return the object key under which a hard link's target is stored.

        Return None if the entry is not a hard link, or if its target was skipped during extraction.
        """
        target = self._target(link)
        return None if target is None else target.key

    def copying(self, link: TarEntry, new: NewObject, condition: Condition | None) -> Write:
        """Return a function that stores a hard link as a copy of the linked file's object.

        Call the returned function only after the linked file has been stored.
        """
        return partial(self._copy, link, self._target(link), new, condition)

    def recording(self, file: TarEntry, key: str, write: Write) -> Write:
        """Wrap `write`, the function that stores `file`, so that it also records which object version it created.

        Hard links to `file` are later stored as copies of exactly that version. If no hard link points to `file`,
        return `write` unchanged.

        Call this method for the entries in archive order.
        """
        if not self._targets or file.is_directory or _id(file.name) not in self._targets:
            return write
        target = self._targets[_id(file.name)] = _Target(key)

        def record_write() -> Stored:
            stored = write()
            target.sequence = stored.published.sequence
            return stored

        return record_write

    def _target(self, link: TarEntry) -> _Target | None:
        return None if link.same_as is None else self._targets[_id(link.same_as)]

    def _copy(self, link: TarEntry, target: _Target | None, new: NewObject, condition: Condition | None) -> Stored:
        if target is None or target.sequence is None:
            raise _link_error(link, "which was not stored")
        source = self._store.metadata.look_up(new.bucket, target.key, inline=True).version
        if source is None or source.sequence != target.sequence:
            raise _link_error(link, "whose object has been replaced or deleted in the meantime. Send the archive again")
        data_key = None if new.data_key is None else new.data_key.key  # all objects from one archive share a data key
        return copy_object(self._store, new, source, condition, None, data_key)


def _id(name: str) -> bytes:
    """Return a digest of a file name. Names can be a megabyte long, so they are not kept in memory."""
    return sha256(name.encode("utf-8", "surrogateescape")).digest()


def _link_error(link: TarEntry, reason: str) -> InvalidRequest:
    return InvalidRequest(f"{shown(link.name)} in the archive is a hard link to {shown(link.same_as or '')}, {reason}.")
