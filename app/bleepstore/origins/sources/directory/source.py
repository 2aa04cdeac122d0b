"""An origin that is a directory. It has its own threads, so a hung mount blocks nothing else."""

from __future__ import annotations

import errno
import os
import stat
from collections.abc import Callable, Generator, Iterator, Mapping, Sequence
from copy import copy
from functools import partial
from itertools import islice
from threading import Event
from typing import Final, Self

from bleepstore import runtime
from bleepstore.config import Config
from bleepstore.config.checks.origins import data_paths
from bleepstore.config.values.origins import Origin
from bleepstore.core.objects.blobs import OpenBody
from bleepstore.domain.errors import SlowDown
from bleepstore.domain.types import Attributes
from bleepstore.origins.exclusions import exclusions
from bleepstore.origins.sources.base import Description, ObjectChanged, OriginUnavailable, Source, Unreadable
from bleepstore.origins.sources.directory import folders
from bleepstore.origins.sources.directory.content_types import attributes_for, is_media
from bleepstore.origins.sources.directory.reader import AT_ONCE_BYTES, FileReader, read_short
from bleepstore.origins.sources.directory.root import ABSENT, Root
from bleepstore.origins.sources.directory.walk import FORBIDDEN, entry_of, in_seconds, walk
from bleepstore.origins.sources.directory.writer import DirectoryWriter
from bleepstore.origins.sources.entry import Entry
from bleepstore.runtime.back_off import retry
from bleepstore.runtime.may_hang import in_parallel
from bleepstore.storage.base import CHUNK_MAX_BYTES

READ_THREADS: Final = 16
WRITE_THREADS: Final = 32  # they mostly wait for syncs, which the file system can then combine
PAGE_ENTRIES: Final = 2_000
PAGE_MAX_S: Final = 300.0
SIZE_THREADS: Final = 4
SIZES_MAX_S: Final = 10.0
PAUSES_S: Final = (0.05, 0.25, 1.0)

_TRANSIENT: Final = frozenset({errno.ESTALE, errno.EAGAIN})  # EAGAIN: a file server such as Samba is giving up a lease
_AS_FILE: Final = os.O_RDONLY | os.O_NOFOLLOW | os.O_NONBLOCK | os.O_NOCTTY  # it may have just become a link or a FIFO


class DirectorySource(Source):
    def __init__(self, origin: Origin, config: Config, store_id: str) -> None:
        super().__init__(origin)
        self._root = Root(origin.path, [path for _, path in data_paths(config)])
        self._readers = runtime.Threads(READ_THREADS, runtime.QUEUE_WAIT_MAX_S)
        self._writers = runtime.Threads(WRITE_THREADS)
        self._lister = runtime.Threads(1)  # so that a walk is never closed during one of its steps
        self._is_stepping = False  # stays true while a step hangs, so that no second thread gets stuck
        self._measurers = runtime.Threads(SIZE_THREADS, runtime.QUEUE_WAIT_MAX_S)
        self._overdue: Event | None = None  # set when the last timed-out `sizes_of` finally returns

    def pages(self) -> Generator[Sequence[Entry]]:
        steps = walk(self._root, exclusions(self.settings.exclude))
        try:
            while page := self._lister.offload(self._next_page, steps):
                yield list(filter(None, page))
        except OSError as error:
            raise OriginUnavailable(f"the directory {self._root.path} cannot be listed: {error.strerror}") from None
        finally:
            self._lister.offload(lambda: None if self._is_stepping else steps.close())

    def describe(self, key: str) -> Description | None:
        entry = self._in_thread(key, self._entry)
        return None if entry is None else Description(entry, attributes_for(key))

    def is_alias(self, entry: Entry) -> bool:
        def look(key: str) -> bool:
            with self._root.parent_of(key) as (folder_fd, name):
                if folders.is_alias(folder_fd, name):
                    return True
            return "/" in key and look(key.rpartition("/")[0])

        return bool(self._in_thread(entry.key.removesuffix("/"), look))

    def names_in(self, folder: str, limit: int) -> Sequence[str]:
        def names(key: str) -> list[str]:
            with self._root.parent_of(key) as (fd, _), os.scandir(fd) as children:
                return [each.name for each in islice(children, limit)]

        return self._in_thread(f"{folder}*", names) or ()

    def is_rounded(self, token: str, new_token: str) -> bool:
        return in_seconds(token) == new_token

    def attributes_of(self, key: str) -> Attributes:
        return attributes_for(key)

    def sizes_of(self, keys: Sequence[str]) -> Mapping[str, int]:
        return self._measurers.offload(self._sizes_in_time, keys)

    def is_worth_examining(self, key: str) -> bool:
        return not is_media(key)

    def read(self, key: str, token: str, start: int, length: int) -> OpenBody:
        def open_body(key: str) -> bytes | FileReader:
            reader = FileReader(self._open(key), token, start, length, is_local=False)
            return b"".join(reader) if length <= CHUNK_MAX_BYTES else reader

        body = self._open_at_once(key, token, start, length) or self._in_thread(key, open_body)
        if body is None:
            raise ObjectChanged
        if isinstance(body, bytes):
            return OpenBody(body, self._readers)
        return OpenBody(body, self._readers, next_at_once=body.next_at_once)

    def has_folder(self, key: str) -> bool:
        def look(key: str) -> bool:
            with self._root.parent_of(key[:-1]) as (folder_fd, name):
                return stat.S_ISDIR(os.lstat(name, dir_fd=folder_fd).st_mode)

        return key.endswith("/") and bool(self._in_thread(key, look))

    def writer(self, mark: str) -> DirectoryWriter:
        return DirectoryWriter(self._root, self._writers, mark)

    def below(self, settings: Origin, folder: str) -> Self:
        source = copy(self)
        source.settings, source._root = settings, self._root.below(folder)
        source._is_stepping, source._overdue = False, None
        return source

    def _next_page(self, steps: Iterator[Entry | None]) -> list[Entry | None]:
        def step(count: int) -> list[Entry | None]:
            try:
                return list(islice(steps, count))
            finally:
                self._is_stepping = False

        if not self._is_stepping:
            self._is_stepping = True
            if done := in_parallel(step, [PAGE_ENTRIES], timeout_s=PAGE_MAX_S):
                return done[PAGE_ENTRIES]
        raise self._hung()

    def _sizes_in_time(self, keys: Sequence[str]) -> Mapping[str, int]:
        """Return the files' sizes, or {} while the mount hangs, so that listings still work."""
        ended = Event()

        def measure(_: int) -> Mapping[str, int]:
            try:
                return self._root.sizes_of(keys)
            finally:
                ended.set()

        if self._overdue is None or self._overdue.is_set():
            if done := in_parallel(measure, [0], timeout_s=SIZES_MAX_S):
                return done[0]
            self._overdue = ended
        return {}

    def _hung(self) -> OriginUnavailable:
        return OriginUnavailable(f"the directory {self._root.path} does not respond in time")

    def _open_at_once(self, key: str, token: str, start: int, length: int) -> bytes | FileReader | None:
        if (fd := self._root.open_at_once(key)) is None:
            return None
        try:
            if length <= AT_ONCE_BYTES:
                return read_short(fd, token, start, length)
            return FileReader(fd, token, start, length, is_local=True)
        except ObjectChanged, OSError:
            return None  # the blocking read finds the cause

    def _in_thread[T](self, key: str, function: Callable[[str], T]) -> T | None:
        """Return the function's result, or None if there is no such file. Raises: Unreadable, OriginUnavailable."""
        call = partial(self._readers.offload, function, key)
        try:
            return retry(call, OSError, PAUSES_S, only_if=lambda error: error.errno in _TRANSIENT)
        except SlowDown:
            raise self._hung() from None
        except PermissionError:
            raise Unreadable(FORBIDDEN) from None
        except OSError as error:
            if error.errno in ABSENT:
                return None
            raise OriginUnavailable(f"{key!r} in {self._root.path} cannot be read: {error.strerror}") from None

    def _entry(self, key: str) -> Entry:
        fd = self._open(key)  # proves the permission, and makes NFS refresh the attributes
        try:
            return _regular(key, os.fstat(fd))
        finally:
            os.close(fd)

    def _open(self, key: str) -> int:
        with self._root.parent_of(key) as (folder_fd, name):
            status = os.lstat(name, dir_fd=folder_fd)
            _regular(key, status)
            self._root.require_foreign(status)
            return os.open(name, _AS_FILE, dir_fd=folder_fd)


def _regular(key: str, status: os.stat_result) -> Entry:
    if stat.S_ISDIR(status.st_mode):
        raise FileNotFoundError(errno.ENOENT, "a directory is not an object")
    entry = entry_of(key, status)
    if entry.obstacle:
        raise Unreadable(entry.obstacle)
    return entry
