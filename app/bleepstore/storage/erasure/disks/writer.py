"""Writes one fragment to a local disk: into a pack if it is small, and otherwise into a file of its own."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass

from bleepstore.domain.types import BlobRef
from bleepstore.storage.buffers import Buffers
from bleepstore.storage.erasure import memory
from bleepstore.storage.erasure.code import COPY, Code
from bleepstore.storage.erasure.disk import FragmentWriter
from bleepstore.storage.erasure.disks import fragment
from bleepstore.storage.erasure.disks.packs import PACKED_MAX_BYTES, Packs
from bleepstore.storage.erasure.disks.tree import DiskFiles
from bleepstore.storage.local import files
from bleepstore.storage.local.writer import PAGE_BYTES, LocalWriter
from bleepstore.util import syscalls


@dataclass(slots=True)
class Destination:
    """Where a fragment in `code` belongs."""

    buffers: Buffers
    writes_directly: bool
    space: files.Space
    disk_files: DiskFiles
    packs: Packs
    code: Code

    def require_space(self, size_bytes: int) -> None:
        self.space.require(size_bytes)

    def move_in(self, temporary: str, ref: BlobRef) -> None:
        with self.packs.replacing(ref, self.code) as path:
            self.disk_files.move_in(temporary, path)


class LocalFragmentWriter(FragmentWriter):
    """Collects a fragment for a pack in memory, until it turns out too large. The constructor raises OSError."""

    def __init__(
        self, target: Destination, ref: BlobRef, position: int, size_hint: int | None, layout_version: Callable[[], int]
    ) -> None:
        self._target, self._ref, self._layout_version = target, ref, layout_version
        self._trailer = fragment.Trailer(ref, target.code, position)
        self._chunks: list[bytes | memoryview] = []
        self._size_bytes = 0
        self._is_finished = False
        size_bytes = fragment.file_bytes(size_hint) if size_hint else 0
        target.require_space(size_bytes)
        self._file = None if target.packs.takes(size_hint) else self._create_file(size_bytes)

    def write(self, chunk: bytes | memoryview) -> None:
        self._trailer.update(chunk)
        self._size_bytes += len(chunk)
        self._append(chunk)

    def finish(self, blob_bytes: int) -> None:
        self._append(self._trailer.finish(blob_bytes))
        self._is_finished = True

    def commit(self) -> int:
        if not self._is_finished:
            raise ValueError("the fragment is not finished")
        target = self._target
        with target.disk_files.call(is_write=True):
            if self._file is None:
                target.packs.add(self._ref, target.code, self._chunks)
            else:
                self._file.commit()
            if target.code == COPY:
                files.unlink(target.disk_files.fragment_path(self._ref, None))
        return self._layout_version()

    def discard(self) -> None:
        self._chunks, self._is_finished = [], False
        if self._file is not None:
            self._file.discard()

    def _append(self, chunk: bytes | memoryview) -> None:
        if self._is_finished:
            raise ValueError("the fragment is already finished")
        if self._file is None and self._size_bytes <= PACKED_MAX_BYTES:
            self._chunks.append(chunk if memoryview(chunk).readonly else bytes(chunk))
            return
        with self._target.disk_files.call(is_write=True):
            self._file = self._file or self._create_file(0)
            chunks, self._chunks = (*self._chunks, chunk), []
            for each in chunks:
                self._file.write(each)
            self._file.pause()  # the next chunk may be long in coming

    def _create_file(self, size_bytes: int) -> _FileWriter:
        return _FileWriter(self._target, self._ref, *self._target.disk_files.create_temporary(), size_bytes)


class _FileWriter(LocalWriter):
    """Writes as the `local` backend does, but without a copy if the bytes are aligned. It also raises OSError."""

    def write(self, chunk: bytes | memoryview) -> None:
        view = memoryview(chunk)
        whole = len(view) - len(view) % PAGE_BYTES
        if self._buffer is None and not whole and len(self._remainder) < PAGE_BYTES:
            self._open_fd()
            self._remainder += view  # if this passes a page, the buffer or the page cache takes it next
        elif self._buffer is None and not self._remainder and not memory.address(view) % PAGE_BYTES:
            if self._size_bytes + whole > self._allocated_bytes:
                self._storage.require_space(0)
            self._write_all(self._open_fd(), view[:whole])
            self._remainder = bytes(view[whole:])
        else:
            super().write(view)

    def _enable_direct(self) -> bool:
        return syscalls.set_flags_at_once(self._fd, syscalls.O_DIRECT) or super()._enable_direct()

    def _disable_direct(self, fd: int) -> None:
        self._is_direct = False
        if not syscalls.set_flags_at_once(fd, 0):
            super()._disable_direct(fd)
