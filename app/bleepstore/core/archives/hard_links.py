"""The hard links of a tar. Each becomes a copy of the object that was stored for the file that it names.

A link is never resolved by key alone. The key may hold an object of somebody else, which the sender may not read. So
only the very row that this archive has published is copied.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable
from dataclasses import dataclass
from functools import partial
from hashlib import sha256
from typing import Final

from bleepstore.core.archives.tar_reader import File
from bleepstore.core.objects.copies import copy_object
from bleepstore.core.objects.write import NewObject, Stored
from bleepstore.core.store import Store
from bleepstore.domain.errors import InvalidRequest
from bleepstore.domain.names import shown
from bleepstore.domain.types import Condition

TARGETS_MAX: Final = 50_000  # files that links name; the key of each is kept in memory

Write = Callable[[], Stored]


@dataclass(slots=True)
class _Target:
    """The object for a file that links name. `sequence` is None unless it was stored."""

    key: str
    sequence: int | None = None


class HardLinks:
    """The links of one archive. It is true if there are any. Every entry must have passed `expect` first."""

    def __init__(self, store: Store) -> None:
        self._store = store
        self._targets: dict[bytes, _Target | None] = {}  # by `_id`; None until the file is met

    def __bool__(self) -> bool:
        return bool(self._targets)

    def expect(self, file: File) -> None:
        """Remember what an entry names, if it is a link. Raises: InvalidRequest above TARGETS_MAX."""
        if file.same_as is not None:
            self._targets[_id(file.same_as)] = None
            if len(self._targets) > TARGETS_MAX:
                raise InvalidRequest(
                    f"At most {TARGETS_MAX} files of an archive may have hard links. Pack with tar --hard-dereference."
                )

    def check(self, files: Iterable[File]) -> None:
        """Check that each link names a file before it. Raises: InvalidRequest."""
        met: set[bytes] = set()
        for file in files:
            if file.same_as is not None and _id(file.same_as) not in met:
                raise _refusal(file, "which the archive does not have before it. Pack with tar --hard-dereference")
            if not file.is_folder and _id(file.name) in self._targets:
                met.add(_id(file.name))

    def key_of(self, link: File) -> str | None:
        """Return the key that a link copies, or None for other entries and for a link whose file was left out."""
        target = self._target(link)
        return None if target is None else target.key

    def copying(self, link: File, new: NewObject, condition: Condition | None) -> Write:
        """Return the write for a link. It must run after that of the key that it copies."""
        return partial(self._copy, link, self._target(link), new, condition)

    def noting(self, file: File, key: str, write: Write) -> Write:
        """Return an entry's write, which also remembers its outcome if links name the entry. Call it in their order."""
        if not self._targets or file.is_folder or _id(file.name) not in self._targets:
            return write
        target = self._targets[_id(file.name)] = _Target(key)

        def noted() -> Stored:
            stored = write()
            target.sequence = stored.published.sequence
            return stored

        return noted

    def _target(self, link: File) -> _Target | None:
        return None if link.same_as is None else self._targets[_id(link.same_as)]

    def _copy(self, link: File, target: _Target | None, new: NewObject, condition: Condition | None) -> Stored:
        if target is None or target.sequence is None:
            raise _refusal(link, "which was not stored")
        source = self._store.metadata.look_up(new.bucket, target.key, inline=True).version
        if source is None or source.sequence != target.sequence:
            raise _refusal(link, "whose object has been replaced or deleted in the meantime. Send the archive again")
        data_key = None if new.data_key is None else new.data_key.key  # all objects of an archive share it
        return copy_object(self._store, new, source, condition, None, data_key)


def _id(name: str) -> bytes:
    """Return a digest of a name, which may itself have a megabyte."""
    return sha256(name.encode("utf-8", "surrogateescape")).digest()


def _refusal(link: File, reason: str) -> InvalidRequest:
    return InvalidRequest(f"{shown(link.name)} in the archive is a hard link to {shown(link.same_as or '')}, {reason}.")
