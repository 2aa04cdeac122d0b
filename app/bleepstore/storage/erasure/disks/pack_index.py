"""The index of a disk's packs, which finds a record whose link another program has removed.

    entry      "\\nREF DATA+PARITY PACK:START:SIZE"

An unsettled pack has its entries in its file under `unsettled`. Settling moves them to the index file of their set. An
entry is only a hint: the record's tag decides, so entries may be torn, repeated or outdated.
"""

from __future__ import annotations

import os
import re
from collections import defaultdict
from collections.abc import Collection, Iterable
from contextlib import suppress
from typing import Final

from bleepstore.domain.types import BlobRef
from bleepstore.storage.erasure.code import Code
from bleepstore.storage.erasure.disks import directory
from bleepstore.storage.erasure.disks.pack import LINK, Extent, Tag
from bleepstore.storage.erasure.disks.tree import DiskFiles
from bleepstore.storage.local import files
from bleepstore.util import file_modes

_ENTRY: Final = re.compile(rf"([0-9a-f]{{32}}) ([0-9]{{1,2}})\+([0-9]{{1,2}}) {LINK.pattern}")


class PackIndex:
    """Methods raise OSError and ServiceUnavailable."""

    def __init__(self, disk_files: DiskFiles) -> None:
        self._files = disk_files

    def tags(self, prefix: str, *more: bytes) -> list[Tag]:
        """Return the entries whose references start with `prefix`, which has at least a set's two digits."""
        # In this order, because settling moves entries from the first to the second.
        paths = [*map(self._files.unsettled_path, files.names(self._files.unsettled)), self._path(prefix)]
        return [tag for each in (*more, *map(_read, paths)) for tag in _parse(each, prefix)]

    def add(self, tags: Iterable[Tag]) -> None:
        """Add entries, without a sync."""
        by_file = defaultdict[str, list[Tag]](list)
        for tag in tags:
            by_file[self._path(tag.ref)].append(tag)
        with directory.locked(self._files.packs):
            with suppress(FileExistsError):
                file_modes.make_directory(self._files.index)
            for path, own in by_file.items():
                with open(file_modes.open_file(path, os.O_WRONLY | os.O_APPEND), "ab") as file:
                    file.write(entries(own))

    def remove(self, prefix: str, outdated: Collection[Tag]) -> None:
        """Rewrite the file of a set without some entries."""
        with directory.locked(self._files.packs):
            path = self._path(prefix)
            if kept := [tag for tag in dict.fromkeys(_parse(_read(path), prefix)) if tag not in outdated]:
                self._files.replace(path, entries(kept))
            else:
                files.unlink(path)

    def _path(self, prefix: str) -> str:
        return f"{self._files.index}/{prefix[:2]}"


def entries(tags: Iterable[Tag]) -> bytes:
    return "".join(f"\n{tag.ref} {tag.code.data}+{tag.code.parity} {tag.extent}" for tag in tags).encode()


def _parse(content: bytes, prefix: str) -> list[Tag]:
    found = []
    for line in content.split(f"\n{prefix}".encode())[1:]:
        if fields := _ENTRY.match(prefix + line.partition(b"\n")[0].decode("ascii", "replace")):
            ref, data, parity, name, start, size_bytes = fields.groups()
            found.append(Tag(Extent(name, int(start), int(size_bytes)), BlobRef(ref), Code(int(data), int(parity))))
    return found


def _read(path: str) -> bytes:
    with suppress(FileNotFoundError), open(path, "rb", buffering=0) as file:
        return file.readall()
    return b""
