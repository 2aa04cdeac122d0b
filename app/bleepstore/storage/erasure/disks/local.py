"""A disk of this machine. directory.py shows its files.

Files are written as the `local` backend writes blobs: under tmp/, with direct I/O, then fsynced and renamed.
Small fragments are appended to packs instead (packs.py).
"""

from __future__ import annotations

import errno
import heapq
import itertools
import os
import stat
import time
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager, nullcontext, suppress
from typing import Final

from bleepstore.domain.errors import SlowDown
from bleepstore.domain.types import BlobRef
from bleepstore.storage.buffers import Buffers
from bleepstore.storage.erasure.code import COPY, Code
from bleepstore.storage.erasure.disk import (
    DOCUMENT_MAX_BYTES,
    LAYOUT,
    MARKER,
    PAGE_MAX,
    PENDING_COUNT_MAX,
    READ_BLOCKS_MAX,
    CachedFragment,
    Disk,
    DiskState,
    DiskUnavailable,
    Fragment,
    FragmentDamaged,
    FragmentMissing,
    FragmentWriter,
    Listed,
)
from bleepstore.storage.erasure.disks import fragment
from bleepstore.storage.erasure.disks.directory import locked, read_small
from bleepstore.storage.erasure.disks.pack import Extent
from bleepstore.storage.erasure.disks.packs import Packs
from bleepstore.storage.erasure.disks.tree import DiskFiles, references
from bleepstore.storage.erasure.disks.writer import Destination, LocalFragmentWriter
from bleepstore.storage.erasure.layout import SETS, Layout, NewerLayout, UnreadableLayout
from bleepstore.storage.local import files
from bleepstore.storage.local.temp_dir import remove_dead
from bleepstore.util import durable_files
from bleepstore.util.page_cache import link_cached, open_cached, stamp_cached

HUNG_S: Final = 10.0  # a disk on which a call has taken this long counts as hung
SETTLED_S: Final = 2.0  # longer than a step of any file system's timestamps
REPLACEMENTS_MAX: Final = 10  # of a fragment during one read
DELETE_MAX_S: Final = 0.2  # for one call of `delete_some`

# Errors that concern one file. Linux file systems report corrupt metadata as EBADMSG or as EUCLEAN (117).
_UNREADABLE: Final = frozenset({errno.EIO, errno.EISDIR, errno.EBADMSG, 117})
_OBSTACLES: Final = (OSError, FragmentDamaged, DiskUnavailable)  # to a read from the page cache


class LocalDisk(Disk):
    """The disk with the id `disk_id`, for as long as it is mounted at `path`. The constructor does no I/O.

    Methods raise ValueError for a malformed reference, code, position or name. `reserve_bytes` and `writes_directly`
    have the same meaning as in the `local` backend. New packs are begun only if `may_pack()`.
    """

    def __init__(
        self,
        path: str,
        disk_id: str,
        *,
        reserve_bytes: int | None = None,
        writes_directly: bool = True,
        may_pack: Callable[[], bool] = lambda: True,
        buffers: Buffers | None = None,
        monotonic: Callable[[], float] = time.monotonic,
    ) -> None:
        self.id = disk_id
        self.path = os.path.abspath(path)
        self._buffers = buffers or Buffers()
        self._writes_directly = writes_directly
        self._files = DiskFiles(self.path, disk_id, monotonic)
        self._layout_path = self._files.document_path(LAYOUT)
        self._packs = Packs(self._files, may_pack, writes_directly=writes_directly)
        self._space = files.Space(self.path, reserve_bytes, monotonic)
        self._monotonic = monotonic
        # The stamp of the layout's file, when that stamp was first seen, and the version once it may be reused.
        self._layout_seen: tuple[object, float, int | None] = None, 0.0, None

    def close(self) -> None:
        """Remove this process's temporary files, and settle its pack. The disk can still be used afterwards."""
        self._packs.close()
        self._files.close()

    def clean_up(self) -> int:
        """Remove the temporary files of dead processes, and return their number."""
        with self._files.errors(is_write=True):
            self._files.require()
            return remove_dead(self._files.tmp)

    def waiting_s(self) -> float:
        """Return for how long the oldest call in progress has been waiting for the disk. Never blocks."""
        return self._files.waiting_s()

    def state(self) -> DiskState:
        if (waiting_s := self.waiting_s()) > HUNG_S:
            raise DiskUnavailable(f"A disk has not answered for {waiting_s:.0f} s.")
        with self._files.call():
            status = os.statvfs(self.path)
        with self._files.errors():
            pending = sum(1 for _ in itertools.islice(self._all_pending(), PENDING_COUNT_MAX))
            size_bytes, free_bytes = status.f_blocks * status.f_frsize, status.f_bavail * status.f_frsize
            return DiskState(size_bytes, free_bytes, self.is_writable(), self._layout_version(), pending)

    def is_writable(self) -> bool:
        """Return False if the disk is full or read-only."""
        try:
            with self._files.call(is_write=True):
                self._files.restore_top_level()
                self._space.require(0)
                return os.access(self._files.tmp, os.W_OK)
        except SlowDown:
            return False

    # -- fragments -----------------------------------------------------------------------------------------------

    def create(self, ref: BlobRef, code: Code, position: int, size_hint: int | None = None) -> FragmentWriter:
        self._files.fragment_path(ref, code)
        if not 0 <= position < code.width:
            raise ValueError(f"the code {code} has no fragment {position}")
        target = Destination(self._buffers, self._writes_directly, self._space, self._files, self._packs, code)
        with self._files.call(is_write=True):
            self._files.require_for_write()
            return LocalFragmentWriter(target, ref, position, size_hint, self._current_version)

    def read(self, ref: BlobRef, code: Code, first_block: int, count: int) -> tuple[Fragment, bytes]:
        if first_block < 0 or not 0 <= count <= READ_BLOCKS_MAX:
            raise ValueError(f"cannot read {count} blocks from block {first_block}")
        with self._files.call():
            with suppress(FragmentDamaged):
                if found := self._read(ref, code, first_block, count):
                    return found
            self._packs.recover()  # the fragment's link may be missing or outdated
            self._packs.relink(ref)
            if (found := self._read(ref, code, first_block, count)) is None:
                self._files.require()
                raise FragmentMissing(f"the disk has no {code} fragment of blob {ref}")
            return found

    def open_at_once(self, ref: BlobRef, code: Code) -> CachedFragment | None:
        path = self._files.fragment_path(ref, code)
        try:
            extent = Extent.parse(link) if (link := link_cached(path)) else None
            fd = open_cached(path if extent is None else self._files.pack_path(extent.pack))
            return None if fd is None else _Cached(fd, ref, code, extent)
        except _OBSTACLES:
            return None

    def find(self, ref: BlobRef) -> Sequence[Fragment]:
        found, damage = [], None
        with self._files.call():
            self._packs.recover()
            if not self._has_name(ref, self._files.codes()):
                self._packs.relink(ref)
            for code in self._files.codes():
                try:
                    if result := self._read(ref, code, 0, 0):
                        found.append(result[0])
                except FragmentDamaged as error:
                    damage = error
            self._files.require()
        if damage and not found:
            raise damage
        return found

    def delete(self, ref: BlobRef, code: Code | None = None) -> None:
        self.delete_some([ref], code)

    def delete_some(self, refs: Sequence[BlobRef], code: Code | None = None) -> int:
        # The directory is not fsynced. If a power cut brings the fragment back, the sweep finds it as an orphan.
        with self._files.call(is_write=True):
            until_s = time.monotonic() + DELETE_MAX_S
            self._files.require()  # another disk at this path may hold a fragment that is still needed
            with suppress(OSError):  # on a full disk, recovery may need the space that this call frees
                self._packs.recover()
            codes = self._files.codes() if code is None else [code]
            for count, ref in enumerate(refs, 1):
                if not self._has_name(ref, codes):
                    self._packs.erase_indexed(ref, code)
                for each in [None, *codes] if COPY in codes else codes:
                    path = self._files.fragment_path(ref, each)
                    # The record goes first, or a crash would bring the fragment back.
                    if each is not None and (link := files.link_at(path)) and not self._packs.erase(ref, each, link):
                        self._packs.erase_indexed(ref, each)
                    files.unlink(path)
                if time.monotonic() > until_s:
                    return count
        return len(refs)

    def fragments(self, set_number: int, after: str = "") -> Sequence[Listed]:
        if not 0 <= set_number < SETS:
            raise ValueError(f"there is no set {set_number}")
        listed: dict[BlobRef, dict[Code, Listed]] = {}
        with self._files.errors():
            self._packs.recover()
            if not after:
                self._packs.relink_set(f"{set_number:02x}")
            # Callers take a short page for the last one, so files that are deleted meanwhile must be made up for.
            while wanted := PAGE_MAX - len(listed):
                pages = self._names(f"{set_number:02x}", after, wanted)
                refs = sorted(set().union(*pages.values()))[:wanted]
                for code, names in pages.items():
                    for entry in filter(None, (self._listed(ref, code) for ref in names if ref <= refs[-1])):
                        listed.setdefault(entry.ref, {})[entry.code] = entry
                if len(refs) < wanted:
                    break
                after = refs[-1]
            self._files.require()
        return sorted(entry for entries in listed.values() for entry in entries.values())

    # -- blobs that need healing ---------------------------------------------------------------------------------

    def add_pending(self, ref: BlobRef) -> None:
        with self._files.call(is_write=True):
            self._files.replace(self._files.pending_path(ref), b"")

    def remove_pending(self, ref: BlobRef) -> None:
        with self._files.call(is_write=True):
            self._files.require()
            files.unlink(self._files.pending_path(ref))

    def pending(self, after: str = "") -> Sequence[BlobRef]:
        found: list[BlobRef] = []
        with self._files.errors():
            top = self._files.pending
            for prefix in sorted(files.names(top)):
                if prefix >= after[:2] and len(found) < PAGE_MAX:
                    found += _page(os.path.join(top, prefix), prefix, after, PAGE_MAX - len(found))
            self._files.require()
        return found

    # -- documents -----------------------------------------------------------------------------------------------

    def read_document(self, name: str) -> bytes | None:
        with self._files.call():
            content = read_small(self._files.document_path(name))
            self._files.require()
        return content

    def write_document(self, name: str, content: bytes) -> None:
        path = self._files.document_path(name)
        if len(content) > DOCUMENT_MAX_BYTES:
            raise ValueError(f"a document has at most {DOCUMENT_MAX_BYTES} bytes, not {len(content)}")
        with self._files.call(is_write=True):
            self._files.restore_top_level()
            with locked(os.path.dirname(path)) if name == LAYOUT else nullcontext():
                if name != LAYOUT or self._accepts(content):
                    # The sweep needs a renewed marker, also to make room on a full disk.
                    with durable_files.in_place_if_full(path, content) if name == MARKER else nullcontext():
                        self._files.replace(path, content)

    def layout(self) -> Layout | None:
        """Return the disk's copy of the layout, or None if it has none. Raises: UnreadableLayout."""
        content = self.read_document(LAYOUT)
        return None if content is None else Layout.load(content)

    def _layout_version(self) -> int:
        try:
            layout = self.layout()
        except NewerLayout as error:
            raise DiskUnavailable(f"A disk cannot be used, because {error}.") from error
        except UnreadableLayout:
            return 0
        return layout.version if layout else 0

    def _current_version(self) -> int:
        """Like `_layout_version`, without reading a file that has not changed.

        A later file could have the same inode and change time, but only if it follows within a step of the timestamps.
        """
        stamp, now_s = stamp_cached(self._layout_path), self._monotonic()
        known, since_s, version = self._layout_seen
        if stamp is None or stamp != known:
            self._layout_seen = stamp, now_s, None
            return self._layout_version()
        if version is None:
            version = self._layout_version()
            if now_s - since_s >= SETTLED_S:
                self._layout_seen = stamp, since_s, version
        return version

    def _accepts(self, content: bytes) -> bool:
        """Return whether `content` is a newer layout than the disk's. Raises: DiskUnavailable if it is unsuitable."""
        try:
            offered = Layout.load(content)
        except UnreadableLayout as error:
            raise DiskUnavailable(f"A disk refused a layout, because {error}.") from error
        own = self.layout() if self._layout_version() else None
        if own and own.pool != offered.pool:
            raise DiskUnavailable(f"A disk of the pool {own.pool} refused the layout of the pool {offered.pool}.")
        if not own and all(member.id != self.id for member in offered.disks):
            raise DiskUnavailable("A new disk refused a layout that does not list it.")
        return not own or offered.version > own.version

    # -- files ---------------------------------------------------------------------------------------------------

    def _has_name(self, ref: BlobRef, codes: Sequence[Code]) -> bool:
        """Return whether a blob has a file or a link. Most are not copies, which come first in `codes`."""
        return any(files.exists(self._files.fragment_path(ref, code), follows_link=False) for code in reversed(codes))

    def _read(self, ref: BlobRef, code: Code, first_block: int, count: int) -> tuple[Fragment, bytes] | None:
        path = self._files.fragment_path(ref, code)
        try:
            found = self._read_fragment(path, ref, code, first_block, count)
            if found is None and code == COPY:
                found = _read_legacy(self._files.fragment_path(ref, None), first_block, count)
                # The fragment may have replaced the legacy file in the meantime.
                found = found or self._read_fragment(path, ref, code, first_block, count)
        except OSError as error:
            if error.errno not in _UNREADABLE:
                raise
            self._files.require()
            raise FragmentDamaged(f"the file cannot be read: {error.strerror}") from error
        return found

    def _read_fragment(
        self, path: str, ref: BlobRef, code: Code, first_block: int, count: int
    ) -> tuple[Fragment, bytes] | None:
        link = files.link_at(path)
        for _ in range(REPLACEMENTS_MAX):
            try:
                extent = None if link is None else Extent.parse(link)
                with _opened(path if extent is None else self._files.pack_path(extent.pack)) as fd:
                    return fragment.Reader(fd, ref, code, extent).read(first_block, count)
            except (FileNotFoundError, FragmentDamaged) as error:
                # Unlike an open file, a record does not outlive the deletion or replacement of its fragment.
                before, link = link, files.link_at(path)
                if link != before:
                    continue
                if isinstance(error, FragmentDamaged):
                    raise
                if link is None:
                    return None
                raise FragmentDamaged("the pack is missing") from error
        raise FragmentDamaged("the fragment keeps changing")

    def _names(self, prefix: str, after: str, count: int) -> dict[Code | None, list[BlobRef]]:
        """Return a page of references from each directory of a set. The key None stands for the legacy files."""
        # Legacy files come first, so that the listing does not miss one that a fragment replaces meanwhile.
        legacy = _page(self._files.set_directory(prefix, None), prefix, after, count)
        codes = self._files.folders()
        return {None: legacy, **{c: _page(self._files.set_directory(prefix, c), prefix, after, count) for c in codes}}

    def _listed(self, ref: BlobRef, code: Code | None) -> Listed | None:
        path = self._files.fragment_path(ref, code)
        try:
            status = os.stat(path, follow_symlinks=code is None)
        except FileNotFoundError:
            return self._listed(ref, COPY) if code is None else None
        size_bytes = status.st_size
        if stat.S_ISLNK(status.st_mode):
            if (link := files.link_at(path)) is None:
                return self._listed(ref, code)
            with suppress(FragmentDamaged):  # a read reports that
                size_bytes = Extent.parse(link).size_bytes
        size_bytes = size_bytes if code is None else fragment.content_bytes(size_bytes)
        return Listed(ref, code or COPY, size_bytes, status.st_mtime_ns // 1_000_000, is_legacy=code is None)

    def _all_pending(self) -> Iterator[str]:
        for prefix in files.names(self._files.pending):
            yield from references(os.path.join(self._files.pending, prefix), prefix)


class _Cached(CachedFragment):
    def __init__(self, fd: int, ref: BlobRef, code: Code, extent: Extent | None) -> None:
        self._fd = fd
        self._reader = fragment.Reader(fd, ref, code, extent, may_block=False)
        self.fragment = self._reader.fragment

    def __del__(self) -> None:
        os.close(self._fd)

    def read(self, first_block: int, count: int) -> tuple[Fragment, bytes] | None:
        try:
            return self._reader.read(first_block, count)
        except _OBSTACLES:
            return None

    def read_into(self, first_block: int, buffers: Sequence[memoryview]) -> bool:
        try:
            self._reader.read_into(first_block, buffers)
        except _OBSTACLES:
            return False
        return True


@contextmanager
def _opened(path: str) -> Iterator[int]:
    fd = os.open(path, os.O_RDONLY | os.O_CLOEXEC)
    try:
        yield fd
    finally:
        os.close(fd)


def _read_legacy(path: str, first_block: int, count: int) -> tuple[Fragment, bytes] | None:
    with suppress(FileNotFoundError), _opened(path) as fd:
        return fragment.read_legacy(fd, first_block, count)
    return None


def _page(directory: str, prefix: str, after: str, count: int) -> list[BlobRef]:
    return heapq.nsmallest(count, (ref for ref in references(directory, prefix) if ref > after))
