"""Stores blobs as files under one directory, on a local disk or on a volume that several nodes mount.

    root_dir/
      identity.json       records which store owns the directory; a copy of the directory includes it
      blobs/4/f/4f0c…     a blob, named by its reference (32 hexadecimal digits), in one of 16 x 16 directories
      tmp/812-9b1f…/      temporary files of one process, locked while that process is alive (temp_dir.py)
        4f0c…             a blob that is being written

A blob is written and fsynced under tmp/, then renamed into blobs/, and then its directory is fsynced. Only then is the
reference returned (invariants I1 and I2 in app/DESIGN.md). A crash during a write can therefore leave only two things
behind: temporary files under tmp/, or a complete blob that the metadata does not refer to.

References are validated before they are used in paths.
"""

from __future__ import annotations

import os
import re
import secrets
import time
from collections.abc import Callable, Iterator
from typing import Any, Self

from bleepstore.config import Config
from bleepstore.config.kinds import chosen
from bleepstore.domain.errors import BlobMissing, DamagedData, ServiceUnavailable, SlowDown
from bleepstore.domain.types import BlobRef, Body, FileSpan, Health
from bleepstore.storage.base import MARK_MAX_BYTES, BlobInfo, BlobWriter, ObjectStorage
from bleepstore.storage.buffers import Buffers
from bleepstore.storage.local import files
from bleepstore.storage.local.directories import LocalDirectories
from bleepstore.storage.local.files import as_s3_errors
from bleepstore.storage.local.temp_dir import remove_dead
from bleepstore.storage.local.writer import LocalWriter
from bleepstore.util import durable_files
from bleepstore.util.page_cache import open_cached

GARBAGE_GRACE_S = 60  # after looking up an object, a reader has this long to open the blobs of its later parts
PROBE_EVERY_S = 2.0
PROBE_SLOW_S = 1.0

_REFERENCE = re.compile(r"[0-9a-f]{32}", re.ASCII)


class LocalStorage(ObjectStorage):
    """The `local` backend, which stores each blob as a file.

    The constructor's options include:

    * `reserve_bytes`: a write is rejected if it would leave less free space than this. If the value is None, the
      reserve depends on the size of the file system.
    * `writes_directly`: if true, writes bypass the page cache, provided that the file system supports direct I/O.
    """

    name = "local"
    shared = True
    keeps_mark = True
    needs_scrub = True

    def __init__(
        self,
        root_dir: str,
        *,
        reserve_bytes: int | None = None,
        garbage_grace_s: int = GARBAGE_GRACE_S,
        writes_directly: bool = True,
        monotonic: Callable[[], float] = time.monotonic,
        database: str = "",
    ) -> None:
        self.garbage_grace_s = garbage_grace_s
        self._root = os.path.abspath(root_dir)
        self._location = LocalDirectories(self._root, self._sync_directory)
        self._space = files.Space(self._root, reserve_bytes, monotonic, database)
        self._monotonic = monotonic
        self.buffers = Buffers()
        self.writes_directly = writes_directly  # set to False when the file system rejects direct I/O
        self._health = Health(ok=True)
        self._probed_at: float | None = None
        self._probe_began: float | None = None

    @classmethod
    def from_config(cls, config: Config) -> Self:
        return cls(config.storage.local.root_dir, **options_of(config))

    def open(self) -> None:
        """Open the storage directory, creating it if necessary.

        Opening succeeds even if the directory is not writable at the moment. Existing blobs can still be read, and
        writes work as soon as the directory becomes writable.

        Raises: ServiceUnavailable if the directory is missing and cannot be created.
        """
        try:
            with as_s3_errors():
                self._location.open()
        except (SlowDown, ServiceUnavailable) as error:
            if not self._location.is_open:
                raise ServiceUnavailable(f"{self._root}: {error.message}") from error

    def close(self) -> None:
        self._location.close()
        self._probed_at = None

    def is_current(self) -> bool:
        with as_s3_errors():
            return self._location.is_current()

    def check(self) -> Health:
        """Report whether a write would succeed, by writing a test file. The result is cached for PROBE_EVERY_S.

        If the test write hangs for longer than PROBE_SLOW_S, concurrent callers get a failure instead of waiting for
        it.
        """
        now_s = self._monotonic()
        if self._probe_began is not None:
            hung_s = now_s - self._probe_began
            return Health(ok=False, detail=f"no answer for {hung_s:.0f} s") if hung_s > PROBE_SLOW_S else self._health
        if self._probed_at is not None and now_s - self._probed_at < PROBE_EVERY_S:
            return self._health
        self._probe_began = now_s
        try:
            self._health = self._probe()
        finally:
            self._probe_began, self._probed_at = None, self._monotonic()
        return self._health

    def _probe(self) -> Health:
        try:
            with self._location.as_s3_errors():
                self._location.require()
                self._space.require(0)
                files.try_write(*self._location.create(new_reference()))
        except (SlowDown, ServiceUnavailable) as error:
            return Health(ok=False, detail=error.message)
        return Health(ok=True)

    def read_mark(self) -> bytes | None:
        with as_s3_errors():
            try:
                with open(self._location.mark, "rb") as file:
                    return file.read(MARK_MAX_BYTES)
            except FileNotFoundError, NotADirectoryError:
                return None

    def write_mark(self, mark: bytes) -> None:
        with self._location.as_s3_errors():
            self._location.write_mark(mark, new_reference())

    def create(self, size_hint: int | None = None) -> BlobWriter:
        return self.restore(new_reference(), size_hint)

    def restore(self, ref: BlobRef, size_hint: int | None = None) -> BlobWriter:
        self.path(ref)
        with self._location.as_s3_errors():
            self.require_space(size_hint or 0)
            return LocalWriter(self, ref, *self._location.create(ref), size_hint or 0)

    def read(self, ref: BlobRef, start: int = 0, length: int | None = None) -> Body:
        path = self.path(ref)
        with self._location.as_s3_errors():
            try:
                fd = os.open(path, os.O_RDONLY | os.O_CLOEXEC)
            except FileNotFoundError as error:
                self._location.require()
                raise BlobMissing(f"blob {ref} is missing") from error
            return _span(fd, ref, start, length)

    def read_at_once(self, ref: BlobRef, start: int = 0, length: int | None = None) -> Body | None:
        fd = open_cached(self.path(ref))
        if fd is None:
            return None
        try:
            return _span(fd, ref, start, length)
        except OSError:
            return None  # `read` reports the error

    def delete(self, ref: BlobRef) -> None:
        # The directory is not fsynced. If a power cut brings the blob back, the sweep finds it as an orphan.
        path = self.path(ref)
        with self._location.as_s3_errors():
            try:
                os.unlink(path)
            except FileNotFoundError:
                self._location.require()

    def scan(self, before_ms: int) -> Iterator[BlobInfo]:
        with self._location.as_s3_errors():
            self._location.require()
            for first in files.names(self._location.blobs):
                for second in files.names(os.path.join(self._location.blobs, first)):
                    directory = os.path.join(self._location.blobs, first, second)
                    for name, size_bytes, modified_ms in files.files(directory):
                        if modified_ms < before_ms and name[:2] == first + second and _REFERENCE.fullmatch(name):
                            yield BlobInfo(BlobRef(name), size_bytes, modified_ms)
            self._location.require()

    def clean_up(self) -> int:
        with self._location.as_s3_errors():
            self._location.require()
            return remove_dead(self._location.tmp)

    # -- for the writer ------------------------------------------------------------------------------------------

    def require_space(self, size_bytes: int) -> None:
        """Raise SlowDown if writing `size_bytes` would leave less free disk space than the minimum, `reserve_bytes`."""
        self._space.require(size_bytes)

    def move_in(self, temporary: str, ref: BlobRef) -> None:
        """Rename a written and fsynced file to its final name, and make the rename durable.

        A blob must be durable before it becomes visible (invariant I2 in app/DESIGN.md).
        """
        self._location.move_in(temporary, self.path(ref))

    def _sync_directory(self, directory: str) -> None:
        durable_files.sync_directory(directory)

    def path(self, ref: BlobRef) -> str:
        if not _REFERENCE.fullmatch(ref):
            raise BlobMissing("not a reference of this backend")
        return f"{self._location.blobs}/{ref[0]}/{ref[1]}/{ref}"


def options_of(config: Config) -> dict[str, Any]:
    """Return the keyword arguments of `LocalStorage`."""
    return {
        "reserve_bytes": chosen(config.storage.reserve_bytes, None),
        "garbage_grace_s": chosen(config.storage.garbage_grace_s, GARBAGE_GRACE_S),
        "writes_directly": config.storage.local.direct_writes,
        "database": config.metadata.path,
    }


def new_reference() -> BlobRef:
    """Return a new blob reference of 128 random bits.

    References must never be reused (invariant I1 in app/DESIGN.md). With this many bits, no collision check is needed.
    """
    return BlobRef(secrets.token_hex(16))


def _span(fd: int, ref: BlobRef, start: int, length: int | None) -> Body:
    """Return a byte range of the open blob file `fd` as a response body.

    This function takes ownership of `fd`. It either passes the descriptor on to the returned FileSpan, or closes it.
    """
    try:
        size_bytes = os.fstat(fd).st_size
        end = size_bytes if length is None else start + length
        if not 0 <= start <= end <= size_bytes:
            raise DamagedData(f"blob {ref} has {size_bytes} bytes, asked for [{start}, {end})")
    except BaseException:
        os.close(fd)
        raise
    if start < end:
        return FileSpan(fd, start, end - start)
    os.close(fd)  # nothing to send, and some sendfile implementations give a count of 0 another meaning
    return b""
