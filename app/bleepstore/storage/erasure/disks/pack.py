"""The file format of a pack, which holds many small fragments. specs/erasure.md specifies it.

    record     the bytes of a fragment's file (fragment.py) | zeros | tag; it fills whole pages
    tag        pack id (16) | reference (16) | data (1) | parity (1) | size of those bytes (4)

In place of the fragment's file there is a symbolic link, whose text "PACK:START:SIZE" is no path. The file system thus
finds the fragment, for all processes. Tags serve to restore lost links, and to check a link before its record is
erased. No client knows a pack's id, so an object's content cannot pass for a tag.
"""

from __future__ import annotations

import errno
import os
import re
import struct
from collections.abc import Sequence
from typing import Final, NamedTuple

from bleepstore.domain.types import BlobRef
from bleepstore.storage.erasure import memory
from bleepstore.storage.erasure.code import Code
from bleepstore.storage.erasure.disk import FragmentDamaged
from bleepstore.storage.local.writer import PAGE_BYTES

NAME: Final = re.compile(r"[0-9a-f]{32}")
LINK: Final = re.compile(r"([0-9a-f]{32}):([0-9]{1,12}):([0-9]{1,9})")

_TAG: Final = struct.Struct(">16s16sBBI")


class Extent(NamedTuple):
    """Where a pack has the bytes of a fragment's file."""

    pack: str
    start: int
    size_bytes: int

    def __str__(self) -> str:
        return f"{self.pack}:{self.start}:{self.size_bytes}"

    @classmethod
    def parse(cls, link: str) -> Extent:
        """Raises: FragmentDamaged."""
        if (found := LINK.fullmatch(link)) is None:
            raise FragmentDamaged("the link does not name a part of a pack")
        return cls(found[1], int(found[2]), int(found[3]))

    @property
    def end(self) -> int:
        """The end of the record."""
        return self.start + _record_bytes(self.size_bytes)


class Tag(NamedTuple):
    extent: Extent
    ref: BlobRef
    code: Code


def new_record(chunks: Sequence[bytes | memoryview]) -> memoryview:
    """Return a record that lacks only its tag, aligned for direct I/O."""
    record, at = memory.aligned(_record_bytes(sum(map(len, chunks)))), 0
    for chunk in chunks:
        record[at : at + len(chunk)] = chunk
        at += len(chunk)
    record[at:] = bytes(len(record) - at)
    return record


def put_tag(record: memoryview, tag: Tag) -> None:
    fields = bytes.fromhex(tag.extent.pack), bytes.fromhex(tag.ref), *tag.code, tag.extent.size_bytes
    _TAG.pack_into(record, len(record) - _TAG.size, *fields)


def read_tag(fd: int, pack: str, end: int) -> Tag | None:
    """Return the tag of the record that ends at `end`, or None if none does, or its sector is bad. Raises: OSError."""
    try:
        content = os.pread(fd, _TAG.size, end - _TAG.size)
    except OSError as error:
        if error.errno != errno.EIO:
            raise
        return None
    if len(content) < _TAG.size or not content.startswith(bytes.fromhex(pack)):
        return None
    _, ref, data, parity, size_bytes = _TAG.unpack(content)
    start = end - _record_bytes(size_bytes)
    return None if start < 0 else Tag(Extent(pack, start, size_bytes), BlobRef(ref.hex()), Code(data, parity))


def _record_bytes(size_bytes: int) -> int:
    return -(-(size_bytes + _TAG.size) // PAGE_BYTES) * PAGE_BYTES
