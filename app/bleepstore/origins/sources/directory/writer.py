"""Writes to a directory that other programs may change at any moment.

A file system has no conditional replace. The writer therefore compares, swaps, and compares again. If it has displaced
another program's file, it swaps back. Whatever it cannot put back stays in the mark's folder.
"""

from __future__ import annotations

import errno
import os
import stat
from collections.abc import Callable, Iterator, Sequence
from contextlib import closing, contextmanager, suppress
from functools import partial
from itertools import islice
from pathlib import Path
from typing import Final

from bleepstore import runtime
from bleepstore.domain.blocks import BlockHasher
from bleepstore.domain.config.origins import Conditions
from bleepstore.domain.errors import AccessDenied
from bleepstore.domain.types import BlobRef
from bleepstore.origins.sources.base import ObjectChanged, OriginUnavailable
from bleepstore.origins.sources.directory import batches, drafts, folders
from bleepstore.origins.sources.directory.batches import Change, Sync
from bleepstore.origins.sources.directory.drafts import Draft
from bleepstore.origins.sources.directory.folders import closed
from bleepstore.origins.sources.directory.root import ABSENT, Root, names_in
from bleepstore.origins.sources.directory.walk import DEPTH_MAX, entry_of, size_in, token_of
from bleepstore.origins.sources.entry import Entry
from bleepstore.origins.sources.writing import MARK, OWN_FOLDER, FolderInTheWay, Outgoing, Unwritable, Writer
from bleepstore.storage.base import BlobSink, BlobWriter
from bleepstore.storage.buffers import Buffers
from bleepstore.storage.local.files import as_s3_errors
from bleepstore.storage.local.writer import LocalWriter
from bleepstore.util import syscalls
from bleepstore.util.mounts import mounts

NAME_MAX_BYTES: Final = 255
AT_ONCE_MAX_BYTES: Final = 256 << 10  # a body of this size is written in the same step that puts it in place
OWN_MODE: Final = 0o700

_FINE_TIME_NS: Final = 1_700_000_001_000_001_000
_OWN: Final = OWN_FOLDER.encode()
_BUFFERS: Final = Buffers()
_REFUSALS: Final = {
    errno.EXDEV: "it is on another file system",
    errno.EBUSY: "a file system is mounted there",
    errno.ENAMETOOLONG: "a part of its name is too long for the file system",
    errno.EILSEQ: "the file system does not allow its name",
    errno.EFBIG: "the file system does not allow such a large file",
}


class DirectoryWriter(Writer):
    """Serves one request. Its draft survives a refusal, so that the next attempt need not write the bytes again."""

    def __init__(self, root: Root, threads: runtime.Threads, mark: str) -> None:
        super().__init__(mark)
        self._root = root
        self._threads = threads
        self._draft: Draft | None = None
        self._blocks = BlockHasher()  # of what a sink has written to the draft

    def check_key(self, key: str) -> None:
        names = names_in(key.removesuffix("/"))
        if not names:
            raise Unwritable('no path has an empty part, the part "." or "..", or a NUL character')
        if max(map(len, names)) > NAME_MAX_BYTES:
            raise Unwritable(f"a part of its path has more than {NAME_MAX_BYTES} bytes")
        if key.count("/") > DEPTH_MAX:
            raise Unwritable(f"it is more than {DEPTH_MAX} folders deep")

    def sink(self, key: str) -> BlobSink:
        self._blocks = BlockHasher()
        return _Sink(self._threads, partial(self._begin, key), self._blocks)

    def block_checksums(self, new: Outgoing) -> BlockHasher:
        self._fill_if_large(new)
        return super().block_checksums(new) if self._draft is None else self._blocks

    def put(self, new: Outgoing, token: str | None, *, is_conditional: bool) -> Entry:
        if new.key.endswith("/"):
            if new.size_bytes:
                raise Unwritable("a key that ends with a slash is a folder, which cannot have bytes")
            return self._run(self._make_folder, new.key)
        data = b""
        self._fill_if_large(new)
        if self._draft is None:
            with closing(new.chunks(0, new.size_bytes)) as chunks:
                data = b"".join(chunks)
        has_folder = folders.may_be_synced(self._root, names_in(new.key)[:-1])
        is_quick = new.size_bytes <= AT_ONCE_MAX_BYTES and has_folder and _is_small(token)
        return self._make(self._put(new.key, data, token, is_conditional), is_quick=is_quick)

    def delete(self, key: str, token: str, *, is_conditional: bool) -> None:
        self._make(self._delete(key, token), is_quick=_is_small(token))

    def clear_folder(self, key: str) -> bool:
        def clear() -> bool:
            with self._place_of(key) as (_, folder_fd, name):
                return folder_fd is None or folders.remove_if_empty(self._root, folder_fd, name)

        return self._run(clear)

    def close(self) -> None:
        if self._draft is not None:
            self._threads.offload(self._drop_draft)

    def is_marked(self) -> bool:
        def look() -> bool:
            with closed(self._root.open()) as top_fd:
                if (mark_fd := self._open_mark(top_fd)) is not None:
                    os.close(mark_fd)
                return mark_fd is not None

        return self._run(look)

    def create_mark(self) -> None:
        def create() -> None:
            with closed(self._root.open()) as top_fd:
                with suppress(FileExistsError):
                    os.mkdir(_OWN, OWN_MODE, dir_fd=top_fd)
                os.close(folders.descend(self._root, top_fd, [_OWN, self.mark.encode()], creates=True)[0])
                syscalls.fsync(top_fd)

        self._run(create)

    def probe(self) -> Conditions:
        def probe() -> Conditions:
            with self._marked() as (_, mark_fd):
                return _probe(mark_fd, self._root.path)

        return self._run(probe)

    def tidy(self) -> Sequence[str]:
        def tidy() -> list[str]:
            kept = []
            with closed(self._root.open()) as top_fd, closed(self._root.open_folder(top_fd, _OWN)) as own_fd:
                for mark in filter(MARK.fullmatch, os.listdir(own_fd)):  # also those of earlier stores
                    with suppress(OSError), closed(self._root.open_folder(own_fd, mark)) as mark_fd:
                        kept += [f"{OWN_FOLDER}/{mark}/{name}" for name in drafts.clear(mark_fd)]
            return sorted(kept)

        return self._run(tidy)

    def mounts(self) -> Sequence[str]:
        def below() -> list[str]:
            top = Path(os.path.realpath(self._root.path))
            points = {Path(each.point) for each in mounts()} - {top}
            return sorted(str(each.relative_to(top)) for each in points if each.is_relative_to(top))

        return self._run(below)

    def folders(self, limit: int) -> Sequence[Entry]:
        def entries() -> list[Entry]:
            with closed(self._root.open(checks_again=True)) as fd, os.scandir(fd) as children:
                found = (each for each in children if each.name != OWN_FOLDER and each.is_dir())
                return [
                    Entry(each.name, obstacle="it is a symbolic link" if each.is_symlink() else "")
                    for each in islice(found, limit)
                ]

        return self._run(entries)

    def is_taken(self, folder: str) -> bool:
        def look() -> bool:
            with closed(self._root.open()) as top_fd:
                return folders.exists(top_fd, folder.encode())

        return self._run(look)

    def create_folder(self, folder: str) -> bool:
        def create() -> bool:
            with self._marked() as (top_fd, _), suppress(FileExistsError):
                os.mkdir(folder, dir_fd=top_fd)
                syscalls.fsync(top_fd)
                return True
            return False

        return self._run(create)

    def remove_folder(self, folder: str) -> bool:
        return self.clear_folder(folder)

    def _make[T](self, change: Change[T], *, is_quick: bool) -> T:
        """A change that may take long gets a thread of its own, and so does any on a network file system."""
        if not is_quick or (device := self._root.local_device) is None:
            return self._run(lambda: batches.run_alone(change))
        with self._as_s3_errors():
            return batches.run_together(device, change)

    def _run[T](self, function: Callable[..., T], *arguments: object) -> T:
        with self._as_s3_errors():
            return self._threads.offload(function, *arguments)

    @contextmanager
    def _as_s3_errors(self) -> Iterator[None]:
        try:
            yield
        except PermissionError:
            raise AccessDenied("The server has no permission to change this path in the bucket's origin.") from None
        except OSError as error:
            if reason := _REFUSALS.get(error.errno or 0):
                raise Unwritable(reason) from None
            state = "full" if error.errno in (errno.ENOSPC, errno.EDQUOT) else "unavailable"
            raise OriginUnavailable(
                f"the directory {self._root.path} cannot be written: {error.strerror}", state
            ) from None

    def _open_mark(self, top_fd: int) -> int | None:
        try:
            with closed(self._root.open_folder(top_fd, _OWN)) as own_fd:
                return self._root.open_folder(own_fd, self.mark)
        except OSError as error:
            if error.errno not in ABSENT:
                raise
            return None

    @contextmanager
    def _marked(self) -> Iterator[tuple[int, int]]:
        """Yield the descriptors of the directory and of its mark."""
        with closed(self._root.open()) as top_fd:
            if (mark_fd := self._open_mark(top_fd)) is None:
                raise OriginUnavailable(f"the directory {self._root.path} lacks {OWN_FOLDER}/{self.mark}", "away")
            with closed(mark_fd):
                yield top_fd, mark_fd

    @contextmanager
    def _place_of(self, key: str, *, creates: bool = False) -> Iterator[tuple[int, int | None, bytes]]:
        """Yield the descriptors of the mark and of the key's folder, if that exists, and the name in that folder."""
        *path, name = names_in(key.removesuffix("/"))
        if fds := self._root.open_folders_at_once(b"%s/%s" % (_OWN, self.mark.encode()), b"/".join(path) or b"."):
            with closed(fds[0]) as mark_fd, closed(fds[1]) as fd:
                if not path or folders.is_synced(self._root, path, fd):
                    yield mark_fd, fd, name
                    return
        with self._marked() as (top_fd, mark_fd):
            fd, is_whole = folders.descend(self._root, top_fd, path, creates=creates)
            with closed(fd):
                yield mark_fd, fd if is_whole else None, name

    def _begin(self, key: str) -> int:
        """Create the draft, and return another descriptor of it. No folder is made before the bytes are verified."""
        with self._as_s3_errors(), self._marked() as (top_fd, mark_fd):
            path = names_in(key.removesuffix("/"))[:-1]
            with closed(folders.descend(self._root, top_fd, path, creates=False)[0]) as folder_fd:
                self._draft = Draft(folder_fd, mark_fd)
            return os.dup(self._draft.fd)

    def _fill_if_large(self, new: Outgoing) -> None:
        if self._draft is not None or new.size_bytes <= AT_ONCE_MAX_BYTES:
            return
        file = self._run(self.sink(new.key).create, new.size_bytes)
        try:
            with closing(new.chunks(0, new.size_bytes)) as chunks:
                for chunk in chunks:
                    self._run(file.write, chunk)
            self._run(file.commit)
        except BaseException:
            self._run(file.discard)
            self.close()
            raise

    def _drop_draft(self) -> None:
        draft, self._draft = self._draft, None
        if draft is not None:
            try:
                with self._marked() as (_, mark_fd):
                    draft.close(mark_fd)
            except OSError, OriginUnavailable:
                draft.close(None)

    def _make_folder(self, key: str) -> Entry:
        with self._marked() as (top_fd, _):
            os.close(folders.descend(self._root, top_fd, names_in(key[:-1]), creates=True)[0])
        return Entry(key, modified_ms=runtime.now_ms())

    def _put(self, key: str, data: bytes, token: str | None, is_conditional: bool) -> Change[Entry]:
        with self._place_of(key, creates=True) as (mark_fd, folder_fd, name):
            assert folder_fd is not None
            old = _file_at(folder_fd, name, token, is_conditional)
            if (draft := self._draft) is None:
                draft = self._draft = Draft(folder_fd, mark_fd)
                draft.write(data)
            if old is not None:
                draft.succeed(folder_fd, name, old)
            new = entry_of(key, draft.stamp())
            is_swap = is_conditional and token is not None
            draft.rename(mark_fd, drafts.swap_name(token or "", new.token, key) if is_swap else drafts.draft_name())
            yield Sync(draft, draft.sync)
            try:
                if token is not None and is_swap:
                    _file_at(folder_fd, name, token, is_conditional)  # the sync has taken a while
                    yield from _swap(draft, mark_fd, folder_fd, name, token, new)
                elif is_conditional:
                    draft.link(mark_fd, folder_fd, name)
                    yield _sync_folder(folder_fd)
                else:
                    os.rename(draft.name, name, src_dir_fd=mark_fd, dst_dir_fd=folder_fd)
                    draft.name = b""
                    yield _sync_folder(folder_fd)
            except FileExistsError, FileNotFoundError, IsADirectoryError:
                raise ObjectChanged from None
            self._draft = None
            draft.close(mark_fd)
            return new

    def _delete(self, key: str, token: str) -> Change[None]:
        with self._place_of(key) as (mark_fd, folder_fd, name):
            if folder_fd is None:
                raise ObjectChanged
            if key.endswith("/"):
                return _remove_folder(folder_fd, name)
            try:
                _file_at(folder_fd, name, token, is_conditional=True)
                aside = drafts.swap_name(token, "", key)
                os.rename(name, aside, src_dir_fd=folder_fd, dst_dir_fd=mark_fd)
            except FileNotFoundError, FolderInTheWay:
                raise ObjectChanged from None
            if not drafts.has_token(mark_fd, aside, token):
                with suppress(OSError):  # it is kept
                    syscalls.rename_unless_taken(mark_fd, aside, folder_fd, name)
                yield _sync_folder(folder_fd)
                raise ObjectChanged
            yield _sync_folder(folder_fd)
            with suppress(OSError):  # a scan removes it
                os.unlink(aside, dir_fd=mark_fd)
            return None


class _Sink:
    """Receives a body straight into a draft. It is also the `Directory` of its `LocalWriter`."""

    has_checksums = writes_directly = True  # it computes them itself, because it has no reference to record them under
    needs_scrub = heals = False
    buffers = _BUFFERS

    def __init__(self, threads: runtime.Threads, begin: Callable[[], int], blocks: BlockHasher) -> None:
        self.threads = threads
        self._begin = begin
        self.blocks = blocks

    def create(self, size_hint: int | None = None) -> BlobWriter:
        with as_s3_errors():
            return _HashingWriter(self, self._begin(), size_hint or 0)

    def writer_bytes(self) -> int:
        return 0

    def require_space(self, size_bytes: int) -> None:
        """No space is reserved: a full directory cannot keep the store from deleting."""

    def move_in(self, temporary: str, ref: BlobRef) -> None:
        """The draft stays where it is until the key is locked."""


class _HashingWriter(LocalWriter):
    def __init__(self, sink: _Sink, fd: int, size_hint: int) -> None:
        super().__init__(sink, BlobRef(""), "", fd, size_hint)
        self._blocks = sink.blocks

    def wrote(self, count: int) -> None:
        self._blocks.update(self.room()[:count])
        super().wrote(count)


def _is_small(token: str | None) -> bool:
    """Return whether a file is removed quickly, if there is one."""
    return not token or size_in(token) <= AT_ONCE_MAX_BYTES


def _sync_folder(fd: int) -> Sync:
    status = os.fstat(fd)
    return Sync((status.st_dev, status.st_ino), partial(syscalls.fsync, fd))


def _file_at(folder_fd: int, name: bytes, token: str | None, is_conditional: bool) -> os.stat_result | None:
    """Return the status of the file that is to be replaced. Raises: ObjectChanged, FolderInTheWay."""
    try:
        status = os.lstat(name, dir_fd=folder_fd)
    except FileNotFoundError:
        if is_conditional and token is not None:
            raise ObjectChanged from None
        return None
    if stat.S_ISDIR(status.st_mode) and token is None:
        raise FolderInTheWay
    if not stat.S_ISREG(status.st_mode) or (is_conditional and token_of(status) != token):
        raise ObjectChanged
    return status


def _swap(draft: Draft, mark_fd: int, folder_fd: int, name: bytes, token: str, new: Entry) -> Change[None]:
    """Replace a file that has `token`. Afterwards, the draft's name is that of the old file. Raises: ObjectChanged."""
    aside, draft.name = draft.name, b""  # from here on, only the token tells whether that file may be deleted
    try:
        syscalls.exchange(mark_fd, aside, folder_fd, name)
    except FileNotFoundError:
        draft.name = aside
        raise
    if drafts.has_token(mark_fd, aside, token):
        yield _sync_folder(folder_fd)
        draft.name = aside
        return
    with suppress(OSError):
        syscalls.exchange(mark_fd, aside, folder_fd, name)
    yield _sync_folder(folder_fd)
    if not drafts.has_token(mark_fd, aside, new.token):
        raise OriginUnavailable(f"another program changed {new.key!r} twice during a write", "busy")
    draft.name = aside
    raise ObjectChanged


def _remove_folder(parent_fd: int, name: bytes) -> None:
    """Remove a folder if it is empty. Otherwise its files keep it, as the keys below a prefix do."""
    try:
        os.rmdir(name, dir_fd=parent_fd)
    except OSError as error:
        if error.errno not in (*ABSENT, errno.ENOTEMPTY, errno.EEXIST):
            raise
    syscalls.fsync(parent_fd)


def _probe(mark_fd: int, path: str) -> Conditions:
    def works(call: Callable[..., object], *arguments: object) -> bool:
        try:
            call(*arguments)
        except OSError as error:
            if error.errno not in (*syscalls.UNSUPPORTED, errno.EPERM):
                raise
            return False
        return True

    one, other, spare = Draft(mark_fd, mark_fd), Draft(mark_fd, mark_fd), drafts.draft_name()
    try:
        one.rename(mark_fd, drafts.draft_name())
        other.rename(mark_fd, drafts.draft_name())
        if folders.exists(mark_fd, one.name.upper()):
            raise OriginUnavailable(f"the file system of {path} ignores case, so two keys could be one file")
        os.utime(one.fd, ns=(0, _FINE_TIME_NS))
        if os.lstat(one.name, dir_fd=mark_fd).st_mtime_ns != _FINE_TIME_NS:
            raise OriginUnavailable(f"the file system of {path} rounds times, so changes could go unnoticed")
        can_link = works(one.link, mark_fd, mark_fd, spare)
        can_swap = works(syscalls.exchange, mark_fd, one.name, mark_fd, other.name)
        return Conditions(can_link, can_swap, can_swap)
    finally:
        one.close(mark_fd)
        other.close(mark_fd)
        with suppress(OSError):
            os.unlink(spare, dir_fd=mark_fd)
