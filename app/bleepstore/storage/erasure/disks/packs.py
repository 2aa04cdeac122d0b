"""The packs of one disk: appending small fragments with one sync, restoring their links, and erasing them.

Each process appends to a pack of its own, and locks it. A fragment is durable once the pack is synced. Its link is not
synced, so the pack is *unsettled* until the whole file system has been. If an unsettled pack has no lock, its links may
have been lost, and **`recover` must run before the disk lists its fragments or calls one missing or damaged.**
Tools that copy or tidy a disk may drop all links. The *canary* is one more link, and without it all packs are unsettled.

Erasing a record punches a hole into its pack. A settled pack that has nothing else is removed, so none is ever rewritten.
"""

from __future__ import annotations

import errno
import fcntl
import os
import secrets
import threading
from collections import deque
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager, suppress
from copy import copy
from functools import cached_property, partial
from pathlib import Path
from typing import Final

from bleepstore import runtime
from bleepstore.domain.types import BlobRef
from bleepstore.storage.erasure.code import Code
from bleepstore.storage.erasure.disk import DiskUnavailable, FragmentDamaged
from bleepstore.storage.erasure.disks import directory, fragment, pack
from bleepstore.storage.erasure.disks.pack import Extent, Tag
from bleepstore.storage.erasure.disks.tree import DiskFiles
from bleepstore.storage.local import files
from bleepstore.storage.local.writer import PAGE_BYTES
from bleepstore.util import mounts, page_cache, syscalls

PACKED_MAX_BYTES: Final = 256 << 10  # of a fragment; for a larger one, a file of its own costs little more
PACK_BYTES: Final = 64 << 20  # a pack is settled once it has this size
# They punch holes, sync links with the file system, and keep the order of a hole and the removal of its link.
FILE_SYSTEMS: Final = ("ext4", "xfs")


class _Record:
    """A fragment that waits to be appended."""

    def __init__(self, ref: BlobRef, code: Code, chunks: Sequence[bytes | memoryview]) -> None:
        self.ref, self.code, self.size_bytes = ref, code, sum(map(len, chunks))
        self.content = pack.new_record(chunks)
        self.is_done = False
        self.error: Exception | None = None


class _OwnPack:
    """The pack to which this process appends. It is durable, unsettled and locked."""

    def __init__(self, disk_files: DiskFiles, writes_directly: bool) -> None:
        self.name, self.size_bytes, self.pid = secrets.token_hex(16), 0, os.getpid()
        self.path = disk_files.pack_path(self.name)
        disk_files.require_format(directory.FORMAT_WITH_PACKS)
        temporary, self.fd = disk_files.create_temporary()
        try:
            fcntl.flock(self.fd, fcntl.LOCK_EX)
            status = os.fstat(self.fd)
            self._identity = status.st_dev, status.st_ino
            syscalls.fsync(self.fd)
            disk_files.move_in(temporary, self.path)
            disk_files.replace(disk_files.unsettled_path(self.name), b"")
        except BaseException:
            os.close(self.fd)
            for path in (temporary, self.path):
                with suppress(OSError):
                    os.unlink(path)
            raise
        if writes_directly:
            with suppress(OSError):
                files.set_direct(self.fd, is_direct=True)

    def place(self, record: _Record) -> Tag:
        """Give a record the next free extent, and complete it with its tag."""
        tag = Tag(Extent(self.name, self.size_bytes, record.size_bytes), record.ref, record.code)
        pack.put_tag(record.content, tag)
        self.size_bytes = tag.extent.end
        return tag

    def write(self, records: Sequence[memoryview]) -> None:
        """Append the records that have been placed, and make them durable. Raises: OSError, DiskUnavailable."""
        if os.writev(self.fd, records) < sum(map(len, records)):
            raise OSError(errno.ENOSPC, os.strerror(errno.ENOSPC))
        syscalls.fdatasync(self.fd)
        if not self.is_in_place():
            raise DiskUnavailable("A pack was removed while it was being written.")

    def is_in_place(self) -> bool:
        """Return False if the pack has been removed, its disk mounted anew, or this process forked. Raises: OSError."""
        if self.pid != os.getpid():
            return False
        if (stamp := page_cache.stamp_cached(self.path)) is not None:
            return stamp[:2] == self._identity
        with suppress(FileNotFoundError):
            status = os.stat(self.path)
            return (status.st_dev, status.st_ino) == self._identity
        return False


class Packs:
    """Thread-safe. Methods raise OSError and ServiceUnavailable. New packs are begun only if `is_allowed()`."""

    def __init__(self, disk_files: DiskFiles, is_allowed: Callable[[], bool], *, writes_directly: bool) -> None:
        self._files, self._is_allowed, self._writes_directly = disk_files, is_allowed, writes_directly
        self._waiting: deque[_Record] = deque()
        self._appending = threading.Lock()
        self._own: _OwnPack | None = None

    def takes(self, size_hint: int | None) -> bool:
        return (
            size_hint is not None and size_hint <= PACKED_MAX_BYTES and self._suits_file_system and self._is_allowed()
        )

    def add(self, ref: BlobRef, code: Code, chunks: Sequence[bytes | memoryview]) -> None:
        """Store the bytes of a fragment's file durably, together with those of all threads that are waiting."""
        self._waiting.append(record := _Record(ref, code, chunks))
        with self._appending:
            if not record.is_done:
                batch = [self._waiting.popleft() for _ in range(len(self._waiting))]
                failure = None
                try:
                    self._append(batch)
                except Exception as error:
                    failure = copy(error)  # without its traceback, which refers to the batch
                for each in batch:
                    each.is_done, each.error = True, failure
        if record.error is not None:
            raise copy(record.error)

    def close(self) -> None:
        with self._appending:
            own, self._own = self._own, None
        if own is not None and own.pid == os.getpid():
            self._settle(own.fd, own.name)

    def recover(self) -> None:
        """Restore the links of the unsettled packs that no process has any more."""
        if not self._has_canary() and files.exists(self._files.packs):
            self._create_canary()
        for name in filter(pack.NAME.fullmatch, files.names(self._files.unsettled)):
            if self._is_abandoned(name):
                with directory.locked(self._files.unsettled):  # only now, so that a suspended process holds up nobody
                    self._recover(name)

    def erase(self, ref: BlobRef, code: Code, link: str) -> None:
        """Give the space of a link's record back. A damaged link erases nothing, because it may name another record."""
        with self._opened(ref, code, link, os.O_RDWR) as found:
            if found is not None:
                fd, extent = found
                _punch(fd, extent)
                self._remove_if_empty(fd, extent.pack)

    @contextmanager
    def replacing(self, ref: BlobRef, code: Code) -> Iterator[str]:
        """Yield the path of a fragment that the block replaces durably. Afterwards, erase the record that it had."""
        path = self._files.fragment_path(ref, code)
        before = files.link_at(path)
        yield path
        if before is not None and before != files.link_at(path):
            self.erase(ref, code, before)

    @cached_property
    def _suits_file_system(self) -> bool:
        return mounts.mount_of(mounts.mounts(), Path(os.path.realpath(self._files.root))).kind in FILE_SYSTEMS

    @contextmanager
    def _opened(self, ref: BlobRef, code: Code, link: str, mode: int) -> Iterator[tuple[int, Extent] | None]:
        """Yield the pack and the extent that a link names, or None unless the record there is the fragment's."""
        try:
            extent = Extent.parse(link)
            fd = os.open(self._files.pack_path(extent.pack), mode | os.O_CLOEXEC)
        except FragmentDamaged, FileNotFoundError:
            yield None
            return
        try:
            yield (fd, extent) if pack.read_tag(fd, extent.pack, extent.end) == (extent, ref, code) else None
        finally:
            os.close(fd)

    def _append(self, batch: Sequence[_Record]) -> None:
        self._files.require_for_write()
        if self._own is not None and not self._own.is_in_place():
            self._abandon()
        if self._own is None and not self._has_canary():
            self._create_canary()
        own = self._own = self._own or _OwnPack(self._files, self._writes_directly)
        tags = [own.place(record) for record in batch]
        try:
            own.write([record.content for record in batch])
            for tag in tags:
                self._link(tag)
        except BaseException:
            for tag in tags:  # or recovery would have to link them, perhaps on a full disk
                with suppress(OSError):
                    if files.link_at(self._files.fragment_path(tag.ref, tag.code)) != str(tag.extent):
                        _punch(own.fd, tag.extent)
            self._abandon()  # after a failed sync, the kernel no longer knows what is durable
            raise
        if own.size_bytes >= PACK_BYTES:
            runtime.start_thread(partial(self._settle, own.fd, own.name))
            self._own = None

    def _has_canary(self) -> bool:
        return files.link_at(self._files.canary) is not None

    def _create_canary(self) -> None:
        """First unsettle all packs, so that recovery restores the links that were lost with the canary."""
        for prefix in files.names(self._files.packs):
            for name in filter(pack.NAME.fullmatch, files.names(f"{self._files.packs}/{prefix}")):
                if not files.exists(path := self._files.unsettled_path(name)):
                    self._files.replace(path, b"")
        self._files.move_in(self._files.link_temporary("nowhere"), self._files.canary)

    def _abandon(self) -> None:
        """Leave this process's pack to `recover`."""
        own, self._own = self._own, None
        if own is not None:
            os.close(own.fd)

    def _link(self, tag: Tag) -> None:
        try:
            os.symlink(str(tag.extent), self._files.fragment_path(tag.ref, tag.code))
        except FileExistsError, FileNotFoundError:  # recovery keeps an existing fragment, so this must be durable
            with self.replacing(tag.ref, tag.code) as path:
                self._files.move_in(self._files.link_temporary(str(tag.extent)), path)

    def _is_abandoned(self, name: str) -> bool:
        with suppress(FileNotFoundError, BlockingIOError), open(self._files.pack_path(name), "rb", buffering=0) as file:
            fcntl.flock(file, fcntl.LOCK_SH | fcntl.LOCK_NB)
            return True
        return False

    def _recover(self, name: str) -> None:
        try:
            fd = os.open(self._files.pack_path(name), os.O_RDONLY | os.O_CLOEXEC)
        except FileNotFoundError:
            return  # it has been settled and emptied meanwhile
        with open(fd, "rb", buffering=0):
            end = os.fstat(fd).st_size // PAGE_BYTES * PAGE_BYTES
            while end > 0:  # backwards, so that the later of two records for one fragment wins
                tag = pack.read_tag(fd, name, end)
                end = tag.extent.start if tag and self._restore(fd, tag) else end - PAGE_BYTES
            with suppress(BlockingIOError):  # somebody else is settling the pack, or is about to recover it again
                fcntl.flock(fd, fcntl.LOCK_EX | fcntl.LOCK_NB)
                runtime.start_thread(partial(self._settle, os.dup(fd), name))

    def _restore(self, fd: int, tag: Tag) -> bool:
        """Link a record unless its fragment exists. Return False if the record is torn or damaged."""
        try:
            path = self._files.fragment_path(tag.ref, tag.code)
            if (link := files.link_at(path)) == str(tag.extent):
                return True
            fragment.Reader(fd, tag.ref, tag.code, tag.extent).read(0, tag.extent.size_bytes)
        except FragmentDamaged, ValueError:
            return False
        except OSError as error:
            if error.errno != errno.EIO:
                raise
            return False
        # A power cut can also bring back the link of an earlier record, which has been erased.
        with self._opened(tag.ref, tag.code, link or "", os.O_RDONLY) as other:
            if other is None and not files.exists(path):
                self._link(tag)
        return True

    def _settle(self, fd: int, name: str) -> None:
        """Make the links of a locked pack durable, and close it. If that fails, `recover` tries again."""
        try:
            with suppress(OSError):
                syscalls.syncfs(fd)
                if os.path.samestat(os.fstat(fd), os.stat(self._files.pack_path(name))):
                    files.unlink(self._files.unsettled_path(name))
                    self._remove_if_empty(fd, name)
        finally:
            os.close(fd)

    def _remove_if_empty(self, fd: int, name: str) -> None:
        # In this order, because a pack that is still unsettled can get more records.
        if not files.exists(self._files.unsettled_path(name)) and not syscalls.has_data(fd):
            files.unlink(self._files.pack_path(name))


def _punch(fd: int, extent: Extent) -> None:
    syscalls.punch_hole(fd, extent.start, extent.end - extent.start)
