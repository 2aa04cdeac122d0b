"""The packs of one disk: appending small fragments with one sync, restoring their links, and erasing them.

Each process appends to a pack of its own, and locks it. A fragment is durable once the pack is synced. Its link is not
synced, so the pack is *unsettled* until the whole file system has been. If an unsettled pack has no lock, its links may
have been lost, and **`recover` must run before the disk lists its fragments or calls one missing or damaged.**

Tools that copy or tidy a disk may drop any link, so **`relink` must run too,** which asks the index (pack_index.py). The
index learns of the packs of earlier releases only from their links. The *canary* is one more link, and without it all packs
are unsettled, and so indexed anew.

Erasing a record punches a hole into its pack. A settled pack that has nothing else is removed, so none is ever rewritten.
"""

from __future__ import annotations

import errno
import fcntl
import os
import secrets
import threading
import time
from collections import deque
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from contextlib import contextmanager, suppress
from copy import copy
from functools import cached_property, partial
from pathlib import Path
from typing import Final

from bleepstore import runtime
from bleepstore.domain.errors import ServiceUnavailable
from bleepstore.domain.types import BlobRef
from bleepstore.storage.erasure.code import Code
from bleepstore.storage.erasure.disk import DiskUnavailable, FragmentDamaged
from bleepstore.storage.erasure.disks import directory, fragment, pack
from bleepstore.storage.erasure.disks.pack import Extent, Tag
from bleepstore.storage.erasure.disks.pack_index import PackIndex, entries
from bleepstore.storage.erasure.disks.tree import DiskFiles, references
from bleepstore.storage.local import files
from bleepstore.storage.local.writer import PAGE_BYTES
from bleepstore.util import mounts, page_cache, syscalls

PACKED_MAX_BYTES: Final = 256 << 10  # of a fragment; for a larger one, a file of its own costs little more
PACK_BYTES: Final = 64 << 20  # a pack is settled once it has this size
# They punch holes, sync links with the file system, and keep the order of a hole and the removal of its link.
FILE_SYSTEMS: Final = ("ext4", "xfs")
SETTLE_AGAIN_S: Final = 600  # after a failure, as on a read-only disk
OUTDATED_SHARE_MAX: Final = 0.25  # of a set's entries in the index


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
        self.path, self._unsettled = disk_files.pack_path(self.name), disk_files.unsettled_path(self.name)
        self.tags: list[Tag] = []
        disk_files.require_format(directory.FORMAT_WITH_PACKS)
        temporary, self.fd = disk_files.create_temporary()
        try:
            fcntl.flock(self.fd, fcntl.LOCK_EX)
            status = os.fstat(self.fd)
            self._identity = status.st_dev, status.st_ino
            syscalls.fsync(self.fd)
            disk_files.move_in(temporary, self.path)
            disk_files.replace(self._unsettled, b"")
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

    def index(self, tags: Sequence[Tag]) -> None:
        """Add entries for records that have been written. Recovery makes up for those that a power cut takes."""
        fd = os.open(self._unsettled, os.O_WRONLY | os.O_CREAT | os.O_APPEND | os.O_CLOEXEC, 0o600)
        try:
            if os.write(fd, content := entries(tags)) < len(content):
                raise OSError(errno.ENOSPC, os.strerror(errno.ENOSPC))
        finally:
            os.close(fd)
        self.tags += tags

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
        self._index = PackIndex(disk_files)
        self._stuck: dict[str, tuple[float, bytes]] = {}  # packs that could not be settled: when, and their entries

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
            self._settle(own.fd, own.name, own.tags)

    def recover(self) -> None:
        """Restore the links of the unsettled packs that no process has any more."""
        if not self._has_canary() and files.exists(self._files.packs):
            self._create_canary()
        for name, (since_s, _) in self._stuck.copy().items():
            if time.monotonic() - since_s > SETTLE_AGAIN_S:
                self._stuck.pop(name, None)
        for name in filter(pack.NAME.fullmatch, files.names(self._files.unsettled)):
            if name not in self._stuck and self._is_abandoned(name):
                with directory.locked(self._files.unsettled):  # only now, so that a suspended process holds up nobody
                    self._recover(name)

    def relink(self, ref: BlobRef) -> None:
        """Restore the links of a blob's fragments, if they have none."""
        for tag in reversed(self._indexed(ref)):
            self._relink(tag)

    def relink_set(self, prefix: str) -> None:
        """Restore the links of the set with these two digits, and bring its entries in the index up to date."""
        tags, outdated = self._indexed(prefix), set()
        names = {
            code: set(references(self._files.set_directory(prefix, code), prefix)) for code in self._files.folders()
        }
        for tag in reversed(tags):
            if tag.ref not in names.get(tag.code, ()) and not self._relink(tag):
                outdated.add(tag)
        for tag in tags:
            names.get(tag.code, set()).discard(tag.ref)
        with suppress(OSError, ServiceUnavailable):  # the disk may be full or read-only
            if len(outdated) + len(tags) - len(set(tags)) > len(tags) * OUTDATED_SHARE_MAX:
                self._index.remove(prefix, outdated)
            if files.exists(self._files.packs) and (unknown := list(self._linked(names))):
                self._index.add(unknown)

    def erase_indexed(self, ref: BlobRef, code: Code | None) -> None:
        """Erase a blob's records, in one code or in all, without the help of their links."""
        for tag in self._indexed(ref):
            if code in (None, tag.code):
                self.erase(ref, tag.code, str(tag.extent))

    def erase(self, ref: BlobRef, code: Code, link: str) -> bool:
        """Give the space of a link's record back. Return False if the link is damaged, and so may name another record."""
        with self._opened(ref, code, link, os.O_RDWR) as found:
            if found is not None:
                fd, extent = found
                _punch(fd, extent)
                self._punch_blocks(fd, extent)
                self._remove_if_empty(fd, extent.pack)
            return found is not None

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
        kind = mounts.mount_of(mounts.mounts(), Path(os.path.realpath(self._files.root))).kind
        return kind in FILE_SYSTEMS and self._block_bytes <= PAGE_BYTES

    @cached_property
    def _block_bytes(self) -> int:
        """The least that a hole can free. ext4's clusters show only in the space that a small file takes."""
        taken_bytes = os.stat(f"{self._files.root}/{directory.IDENTITY}").st_blocks * 512
        is_cluster = taken_bytes > 2 * PAGE_BYTES  # extended attributes may take a second block
        return max(os.statvfs(self._files.root).f_frsize, taken_bytes if is_cluster else 0)

    def _punch_blocks(self, fd: int, extent: Extent) -> None:
        """Free the blocks that an erased record has shared, if nothing else is in them. No pack grows on such a disk."""
        if (size_bytes := self._block_bytes) > PAGE_BYTES:
            for start in {offset // size_bytes * size_bytes for offset in (extent.start, extent.end - 1)}:
                if not os.pread(fd, size_bytes, start).strip(b"\0"):
                    syscalls.punch_hole(fd, start, size_bytes)

    def _indexed(self, prefix: str) -> list[Tag]:
        return self._index.tags(prefix, *(content for _, content in self._stuck.copy().values()))

    def _linked(self, names: Mapping[Code, Iterable[BlobRef]]) -> Iterator[Tag]:
        for code, refs in names.items():
            for ref in refs:
                if (link := files.link_at(self._files.fragment_path(ref, code))) and pack.LINK.fullmatch(link):
                    yield Tag(Extent.parse(link), ref, code)

    def _relink(self, tag: Tag) -> bool:
        """Link a record unless its fragment exists. Return False if the pack does not have that record."""
        with self._opened(tag.ref, tag.code, str(tag.extent), os.O_RDONLY) as found:
            if found is not None and not files.exists(self._files.fragment_path(tag.ref, tag.code), follows_link=False):
                self._link(tag)
            return found is not None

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
            own.index(tags)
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
            runtime.start_thread(partial(self._settle, own.fd, own.name, own.tags))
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
            tags = []
            while end > 0:  # backwards, so that the later of two records for one fragment wins
                if (tag := pack.read_tag(fd, name, end)) and self._restore(fd, tag):
                    tags.append(tag)
                    end = tag.extent.start
                else:
                    end -= PAGE_BYTES
            with suppress(BlockingIOError):  # somebody else is settling the pack, or is about to recover it again
                fcntl.flock(fd, fcntl.LOCK_EX | fcntl.LOCK_NB)
                runtime.start_thread(partial(self._settle, os.dup(fd), name, tags[::-1]))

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

    def _settle(self, fd: int, name: str, tags: Sequence[Tag]) -> None:
        """Make the links and entries of a locked pack durable, and close it. If that fails, `recover` tries again."""
        try:
            if self._is_at_its_path(fd, name):
                self._index.add(tags)
                syscalls.syncfs(fd)
            if self._is_at_its_path(fd, name):
                files.unlink(self._files.unsettled_path(name))
                self._remove_if_empty(fd, name)
        except OSError as error:
            if error.errno != errno.ENOSPC:  # the next delete makes room
                self._stuck[name] = time.monotonic(), entries(tags)
        finally:
            os.close(fd)

    def _is_at_its_path(self, fd: int, name: str) -> bool:
        return os.path.samestat(os.fstat(fd), os.stat(self._files.pack_path(name)))

    def _remove_if_empty(self, fd: int, name: str) -> None:
        # In this order, because a pack that is still unsettled can get more records.
        if not files.exists(self._files.unsettled_path(name)) and not syscalls.has_data(fd):
            files.unlink(self._files.pack_path(name))


def _punch(fd: int, extent: Extent) -> None:
    syscalls.punch_hole(fd, extent.start, extent.end - extent.start)
