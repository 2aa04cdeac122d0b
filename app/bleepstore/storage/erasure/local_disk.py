"""A disk of this machine. disk_directory.py shows its files.

Files are written as the `local` backend writes blobs: under tmp/, with direct I/O, then fsynced and renamed.
"""

from __future__ import annotations

import errno
import heapq
import itertools
import os
import re
import secrets
import time
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager, suppress
from typing import Final

from bleepstore.config.cluster import DATA_MAX, PARITY_MAX
from bleepstore.domain.errors import ServiceUnavailable, SlowDown
from bleepstore.domain.types import BlobRef
from bleepstore.storage.buffers import Buffers
from bleepstore.storage.erasure import fragment
from bleepstore.storage.erasure.code import COPY, Code
from bleepstore.storage.erasure.disk import (
    DOCUMENT_MAX_BYTES,
    LAYOUT,
    PAGE_MAX,
    PENDING_COUNT_MAX,
    READ_BLOCKS_MAX,
    Disk,
    DiskState,
    DiskUnavailable,
    Fragment,
    FragmentDamaged,
    FragmentMissing,
    FragmentWriter,
    Listed,
)
from bleepstore.storage.erasure.disk_directory import (
    BLOBS,
    DOCUMENTS,
    FRAGMENTS,
    PENDING,
    DiskDirectories,
    locked,
    read_small,
)
from bleepstore.storage.erasure.layout import SETS, Layout, NewerLayout, UnreadableLayout
from bleepstore.storage.local import files
from bleepstore.storage.local.cached_open import open_cached
from bleepstore.storage.local.temp_dir import remove_dead
from bleepstore.storage.local.writer import LocalWriter

HUNG_S: Final = 10.0  # a disk on which a call has taken this long counts as hung

_REFERENCE: Final = re.compile(r"[0-9a-f]{32}")
_DOCUMENT_NAME: Final = re.compile(r"[a-z]{1,32}")
_FOLDERS: Final = {COPY: "copies"} | {
    Code(data, parity): f"{data}+{parity}" for data in range(2, DATA_MAX + 1) for parity in range(PARITY_MAX + 1)
}
_CODES: Final = {folder: code for code, folder in _FOLDERS.items()}
_READ_ONLY: Final = frozenset({errno.EROFS, errno.EACCES, errno.EPERM})
# Errors that concern one file. Linux file systems report corrupt metadata as EBADMSG or as EUCLEAN (117).
_UNREADABLE: Final = frozenset({errno.EIO, errno.EISDIR, errno.EBADMSG, 117})


class LocalDisk(Disk):
    """The disk with the id `disk_id`, for as long as it is mounted at `path`. The constructor does no I/O.

    Methods raise ValueError for a malformed reference, code, position or name. `reserve_bytes` and `writes_directly`
    have the same meaning as in the `local` backend.
    """

    is_local = True

    def __init__(
        self,
        path: str,
        disk_id: str,
        *,
        reserve_bytes: int | None = None,
        writes_directly: bool = True,
        buffers: Buffers | None = None,
        monotonic: Callable[[], float] = time.monotonic,
    ) -> None:
        self.id = disk_id
        self.path = os.path.abspath(path)
        self.buffers = buffers or Buffers()
        self.writes_directly = writes_directly
        self._directories = DiskDirectories(self.path, disk_id)
        self._space = files.Space(self.path, reserve_bytes, monotonic)
        self._monotonic = monotonic
        self._calls: dict[object, float] = {}  # the start time of each call in progress

    def close(self) -> None:
        """Remove this process's temporary files. The disk can still be used afterwards."""
        self._directories.close()

    def clean_up(self) -> int:
        """Remove the temporary files of dead processes, and return their number."""
        with self._errors(is_write=True):
            self._directories.require()
            return remove_dead(self._directories.tmp)

    def waiting_s(self) -> float:
        """Return for how long the oldest call in progress has been waiting for the disk. Never blocks."""
        now_s = self._monotonic()
        return now_s - min(self._calls.copy().values(), default=now_s)

    def state(self) -> DiskState:
        if (waiting_s := self.waiting_s()) > HUNG_S:
            raise DiskUnavailable(f"A disk has not answered for {waiting_s:.0f} s.")
        with self._errors():
            status = os.statvfs(self.path)
            pending = sum(1 for _ in itertools.islice(self._all_pending(), PENDING_COUNT_MAX))
            size_bytes, free_bytes = status.f_blocks * status.f_frsize, status.f_bavail * status.f_frsize
            return DiskState(size_bytes, free_bytes, self.is_writable(), self._layout_version(), pending)

    def is_writable(self) -> bool:
        """Return False if the disk is full or read-only."""
        try:
            with self._call(is_write=True):
                self._directories.restore_top_level()
                self._space.require(0)
                return os.access(self._directories.tmp, os.W_OK)
        except SlowDown:
            return False

    # -- fragments -----------------------------------------------------------------------------------------------

    def create(self, ref: BlobRef, code: Code, position: int, size_hint: int | None = None) -> FragmentWriter:
        path = self._fragment_path(ref, code)
        if not 0 <= position < code.width:
            raise ValueError(f"the code {code} has no fragment {position}")
        size_bytes = fragment.file_bytes(size_hint) if size_hint else 0
        with self._call(is_write=True):
            self._space.require(size_bytes)
            target = _Target(self, path, self._legacy_path(ref) if code == COPY else None)
            file = LocalWriter(target, ref, *self._directories.create(secrets.token_hex(16)), size_bytes)
        return _Writer(self, file, fragment.Trailer(ref, code, position))

    def read(self, ref: BlobRef, code: Code, first_block: int, count: int) -> tuple[Fragment, bytes]:
        if first_block < 0 or not 0 <= count <= READ_BLOCKS_MAX:
            raise ValueError(f"cannot read {count} blocks from block {first_block}")
        with self._call():
            found = self._read(ref, code, first_block, count)
            if found is None:
                self._directories.require()
                raise FragmentMissing(f"the disk has no {code} fragment of blob {ref}")
            return found

    def read_at_once(self, ref: BlobRef, code: Code, first_block: int, count: int) -> tuple[Fragment, bytes] | None:
        fd = open_cached(self._fragment_path(ref, code))
        if fd is None:
            return None
        try:
            return fragment.read(fd, ref, code, first_block, count, may_block=False)
        except (OSError, FragmentDamaged, DiskUnavailable):
            return None
        finally:
            os.close(fd)

    def find(self, ref: BlobRef) -> Sequence[Fragment]:
        found, damage = [], None
        with self._call():
            for code in self._codes():
                try:
                    if result := self._read(ref, code, 0, 0):
                        found.append(result[0])
                except FragmentDamaged as error:
                    damage = error
            self._directories.require()
        if damage and not found:
            raise damage
        return found

    def delete(self, ref: BlobRef, code: Code | None = None) -> None:
        # The directory is not fsynced. If a power cut brings the fragment back, the sweep finds it as an orphan.
        with self._call(is_write=True):
            self._directories.require()  # another disk at this path may hold a fragment that is still needed
            for each in self._codes() if code is None else (code,):
                if each == COPY:
                    files.unlink(self._legacy_path(ref))
                files.unlink(self._fragment_path(ref, each))

    def fragments(self, set_number: int, after: str = "") -> Sequence[Listed]:
        if not 0 <= set_number < SETS:
            raise ValueError(f"there is no set {set_number}")
        prefix = f"{set_number:02x}"
        with self._errors():
            # Legacy files come first, so that the listing does not miss one that a fragment replaces meanwhile.
            sources = [(COPY, BLOBS)] + [(code, f"{FRAGMENTS}/{_FOLDERS[code]}") for code in self._codes()]
            pages = [_page(os.path.join(self.path, top, *prefix), prefix, after, PAGE_MAX) for _, top in sources]
            refs = set(sorted(set().union(*pages))[:PAGE_MAX])
            listed = {
                (ref, code): entry
                for (code, top), page in zip(sources, pages, strict=True)
                for ref in page
                if ref in refs and (entry := self._listed(ref, code, top))
            }
            self._directories.require()
        return sorted(listed.values())

    # -- blobs that need healing ---------------------------------------------------------------------------------

    def add_pending(self, ref: BlobRef) -> None:
        self._write_file(self._pending_path(ref), b"")

    def remove_pending(self, ref: BlobRef) -> None:
        with self._call(is_write=True):
            self._directories.require()
            files.unlink(self._pending_path(ref))

    def pending(self, after: str = "") -> Sequence[BlobRef]:
        found: list[BlobRef] = []
        with self._errors():
            top = os.path.join(self.path, PENDING)
            for prefix in sorted(files.names(top)):
                if prefix >= after[:2] and len(found) < PAGE_MAX:
                    found += _page(os.path.join(top, prefix), prefix, after, PAGE_MAX - len(found))
            self._directories.require()
        return found

    # -- documents -----------------------------------------------------------------------------------------------

    def read_document(self, name: str) -> bytes | None:
        with self._call():
            content = read_small(self._document_path(name))
            self._directories.require()
        return content

    def write_document(self, name: str, content: bytes) -> None:
        path = self._document_path(name)
        if len(content) > DOCUMENT_MAX_BYTES:
            raise ValueError(f"a document has at most {DOCUMENT_MAX_BYTES} bytes, not {len(content)}")
        with self._call(is_write=True):
            self._directories.restore_top_level()
            with locked(os.path.dirname(path)):
                if name != LAYOUT or self._accepts(content):
                    self._write_file(path, content)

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

    @contextmanager
    def _errors(self, *, is_write: bool = False) -> Iterator[None]:
        """Convert OSError to DiskUnavailable, or to SlowDown if the disk can still be read."""
        try:
            with files.as_s3_errors():
                yield
        except DiskUnavailable:
            raise
        except ServiceUnavailable as error:
            with suppress(OSError):
                self._directories.require()
            cause = error.__cause__
            if is_write and isinstance(cause, OSError) and cause.errno in _READ_ONLY:
                raise SlowDown(f"A disk is read-only: {cause.strerror}.") from cause
            raise DiskUnavailable(error.message) from error

    @contextmanager
    def _call(self, *, is_write: bool = False) -> Iterator[None]:
        """Like `_errors`, and count the call in `waiting_s`. Listings are not counted, because they may take long."""
        token = object()
        self._calls[token] = self._monotonic()
        try:
            with self._errors(is_write=is_write):
                yield
        finally:
            del self._calls[token]

    def _read(self, ref: BlobRef, code: Code, first_block: int, count: int) -> tuple[Fragment, bytes] | None:
        path = self._fragment_path(ref, code)
        # The fragment is tried again at the end, because it may have replaced the legacy file in the meantime.
        for each in (path, self._legacy_path(ref), path) if code == COPY else (path,):
            try:
                fd = os.open(each, os.O_RDONLY | os.O_CLOEXEC)
                try:
                    if each == path:
                        return fragment.read(fd, ref, code, first_block, count)
                    return fragment.read_legacy(fd, first_block, count)
                finally:
                    os.close(fd)
            except FileNotFoundError:
                continue
            except OSError as error:
                if error.errno not in _UNREADABLE:
                    raise
                self._directories.require()
                raise FragmentDamaged(f"the file cannot be read: {error.strerror}") from error
        return None

    def _write_file(self, path: str, content: bytes) -> None:
        """Replace a small file durably. The write may use the reserve, so that a full disk can still be managed."""
        with self._call(is_write=True):
            temporary, fd = self._directories.create(secrets.token_hex(16))
            try:
                with open(fd, "wb") as file:
                    file.write(content)
                    file.flush()
                    os.fsync(fd)
                self._move_in(temporary, path)
            except BaseException:
                with suppress(OSError):
                    os.unlink(temporary)
                raise

    def _move_in(self, temporary: str, path: str) -> None:
        self._directories.require()
        self._directories.move_in(temporary, path)

    def _listed(self, ref: BlobRef, code: Code, top: str) -> Listed | None:
        try:
            status = os.stat(f"{self.path}/{top}/{ref[0]}/{ref[1]}/{ref}")
        except FileNotFoundError:
            return None
        size_bytes = status.st_size if top == BLOBS else fragment.content_bytes(status.st_size)
        return Listed(ref, code, size_bytes, status.st_mtime_ns // 1_000_000, is_legacy=top == BLOBS)

    def _codes(self) -> list[Code]:
        """Return the codes in which the disk may have fragments."""
        return sorted({COPY, *(_CODES[name] for name in files.names(self._directories.blobs) if name in _CODES)})

    def _all_pending(self) -> Iterator[str]:
        top = os.path.join(self.path, PENDING)
        for prefix in files.names(top):
            yield from _references(os.path.join(top, prefix), prefix)

    def _fragment_path(self, ref: BlobRef, code: Code) -> str:
        if code not in _FOLDERS:
            raise ValueError(f"fragments are not stored in the code {code}")
        return f"{self.path}/{FRAGMENTS}/{_FOLDERS[code]}/{_checked(ref)[0]}/{ref[1]}/{ref}"

    def _legacy_path(self, ref: BlobRef) -> str:
        return f"{self.path}/{BLOBS}/{_checked(ref)[0]}/{ref[1]}/{ref}"

    def _pending_path(self, ref: BlobRef) -> str:
        return f"{self.path}/{PENDING}/{_checked(ref)[:2]}/{ref}"

    def _document_path(self, name: str) -> str:
        if not _DOCUMENT_NAME.fullmatch(name):
            raise ValueError(f"{name!r} is not the name of a document")
        return f"{self.path}/{DOCUMENTS}/{name}"


class _Target:
    """Tells a `LocalWriter` where its fragment belongs. `replaces` is the path of a legacy file of the same blob."""

    def __init__(self, disk: LocalDisk, path: str, replaces: str | None) -> None:
        self._disk, self._path, self._replaces = disk, path, replaces
        self.buffers = disk.buffers
        self.writes_directly = disk.writes_directly

    def require_space(self, size_bytes: int) -> None:
        self._disk._space.require(size_bytes)

    def move_in(self, temporary: str, ref: BlobRef) -> None:
        self._disk.writes_directly = self.writes_directly
        self._disk._move_in(temporary, self._path)
        if self._replaces:
            files.unlink(self._replaces)


class _Writer(FragmentWriter):
    def __init__(self, disk: LocalDisk, file: LocalWriter, trailer: fragment.Trailer) -> None:
        self._disk, self._file, self._trailer = disk, file, trailer
        self._is_finished = False

    def write(self, chunk: bytes | memoryview) -> None:
        self._trailer.update(chunk)
        self._append(chunk)

    def finish(self, blob_bytes: int) -> None:
        self._append(self._trailer.finish(blob_bytes))
        self._is_finished = True

    def commit(self) -> int:
        if not self._is_finished:
            raise ValueError("the fragment is not finished")
        with self._disk._call(is_write=True):
            self._file.commit()
        return self._disk._layout_version()

    def discard(self) -> None:
        self._file.discard()

    def _append(self, chunk: bytes | memoryview) -> None:
        if self._is_finished:
            raise ValueError("the fragment is already finished")
        with self._disk._call(is_write=True):
            self._file.write(chunk)
            self._file.pause()  # the next chunk may be long in coming


def _checked(ref: BlobRef) -> BlobRef:
    if not _REFERENCE.fullmatch(ref):
        raise ValueError(f"{ref!r} is not the reference of a blob")
    return ref


def _page(directory: str, prefix: str, after: str, count: int) -> list[BlobRef]:
    return heapq.nsmallest(count, (ref for ref in _references(directory, prefix) if ref > after))


def _references(directory: str, prefix: str) -> Iterator[BlobRef]:
    with suppress(FileNotFoundError, NotADirectoryError), os.scandir(directory) as entries:
        for entry in entries:
            if entry.name[:2] == prefix and _REFERENCE.fullmatch(entry.name):
                yield BlobRef(entry.name)
