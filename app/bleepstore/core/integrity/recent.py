"""The setting `storage.verify_reads`, and the blocks of files that this process need not verify again."""

from __future__ import annotations

import os
import time
from collections import OrderedDict
from collections.abc import Callable
from contextlib import suppress
from dataclasses import dataclass
from stat import S_IMODE
from typing import Final

from bleepstore.core.integrity.block_records import SECTION_BLOCKS, SECTION_BYTES, BlockRecords
from bleepstore.domain.blocks import BLOCK_BYTES
from bleepstore.domain.types import BlobRef, Body, FileSpan
from bleepstore.util import page_cache

TRUST_S: Final = 600.0
SECTIONS_MAX: Final = 16_384  # about 7 MB


@dataclass(slots=True)
class _Section:
    stamp: tuple[int, int]  # the file's inode and change time
    until_s: float
    blocks: int = 0  # one bit for each verified block


class VerifiedBlobs:
    """The recently verified blocks, and the cached `records` of their checksums.

    Threads need no lock, because a lost update only repeats a verification.
    """

    def __init__(self, mode: str = "first", monotonic: Callable[[], float] = time.monotonic) -> None:
        self.is_enabled = mode != "never"
        self.monotonic = monotonic
        self.records = BlockRecords()
        self.sections: OrderedDict[tuple[BlobRef, int], _Section] = OrderedDict()
        self._trusts = mode == "first"

    def file_of(self, ref: BlobRef, body: Body, start: int) -> VerifiedFile | None:
        """Return what is known of the file behind a body that begins at `start`, or None if nothing may be trusted."""
        if self._trusts and isinstance(body, FileSpan):
            return VerifiedFile(self, ref, body.fd, body.offset - start)
        return None


class VerifiedFile:
    """An open blob file. Positions are those in the blob, which begins at the file's offset `base`."""

    __slots__ = ("_base", "_blobs", "_fd", "_ref", "_stamp")

    def __init__(self, blobs: VerifiedBlobs, ref: BlobRef, fd: int, base: int) -> None:
        self._blobs, self._ref, self._fd, self._base = blobs, ref, fd, base
        self._stamp = (0, 0)

    def span(self, start: int, length: int) -> FileSpan:
        """Return a range for which `is_trusted` has just been true."""
        return FileSpan(self._fd, self._base + start, length, True)

    def is_trusted(self, start: int, end: int) -> bool:
        """Return whether blocks were verified recently, in the same unchanged file, and are still in the page cache."""
        status, sections, now_s = os.fstat(self._fd), self._blobs.sections, self._blobs.monotonic()
        self._stamp = stamp = (status.st_ino, status.st_ctime_ns)
        for number, blocks in _bits(start, end):
            section = sections.get((self._ref, number))
            if section is None:
                return False
            if (
                section.stamp != stamp
                or section.until_s <= now_s
                or not page_cache.is_in_page_cache(self._fd, self._base + start, end - start)
            ):
                sections.pop((self._ref, number), None)  # the coming read may also bring neighbours back from the disk
                return False
            if section.blocks & blocks != blocks:
                return False
        return True

    def add(self, start: int, end: int) -> None:
        """Remember blocks that have been verified since the last call of `is_trusted`."""
        sections, now_s = self._blobs.sections, self._blobs.monotonic()
        for number, blocks in _bits(start, end):
            section = sections.get((self._ref, number))
            if section is None or section.stamp != self._stamp:
                section = sections[self._ref, number] = _Section(self._stamp, now_s + TRUST_S)
                # The new entry also replaces an expired one, or a quiet server's memory would grow for hours.
                with suppress(RuntimeError, KeyError, StopIteration):  # another thread has changed the dictionary
                    if len(sections) > SECTIONS_MAX or next(iter(sections.values())).until_s <= now_s:
                        sections.popitem(last=False)
            section.blocks |= blocks


def end_trust(fd: int) -> None:
    """Make every process verify a damaged file again, by advancing its change time.

    The read that found the damage has put it into the page cache, where others would take it for what they verified.
    """
    with suppress(OSError):
        os.fchmod(fd, S_IMODE(os.fstat(fd).st_mode))


def _bits(start: int, end: int) -> tuple[tuple[int, int], ...]:
    """Return the number of each section that the bytes [start, end) touch, and the bits of their blocks in it."""
    number, low = divmod(start // BLOCK_BYTES, SECTION_BLOCKS)
    high = (end - 1) // BLOCK_BYTES + 1 - number * SECTION_BLOCKS
    if high <= SECTION_BLOCKS:
        return ((number, (1 << high) - (1 << low)),)
    return (number, (1 << SECTION_BLOCKS) - (1 << low)), *_bits((number + 1) * SECTION_BYTES, end)
