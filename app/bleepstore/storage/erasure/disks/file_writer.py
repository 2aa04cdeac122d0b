"""Writes the file of a fragment as the `local` backend writes a blob, but without a copy if the bytes are aligned."""

from __future__ import annotations

from bleepstore.storage.erasure import memory
from bleepstore.storage.local.writer import PAGE_BYTES, LocalWriter
from bleepstore.util import syscalls


class FileWriter(LocalWriter):
    """Raises OSError as well as the errors of `LocalWriter`."""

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
