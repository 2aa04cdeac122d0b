"""The snapshot file that preserves the `memory` backend's blobs across restarts.

The file has this layout:

    the magic string (MAGIC)
    for each blob:
        a header (reference, time, size)
        one CRC-32 that covers both header and content
        the content
    at the end: an all-zero reference, and the number of blobs

A new snapshot is written next to the old one, fsynced, and renamed over it. A kill at any moment therefore leaves one
complete file, old or new.

A separate file, PATH.identity.json, holds the ownership marker, which names the owner of the blobs. The marker is
kept apart because it is rewritten several times a minute, and the snapshot may be as large as a GiB. The marker is
ignored if there is no snapshot.
"""

from __future__ import annotations

import os
import re
import secrets
import struct
import threading
import zlib
from collections.abc import Callable, Iterable, Iterator, Sequence
from logging import getLogger
from typing import BinaryIO, Final

from bleepstore.domain.errors import S3Error, ServiceUnavailable
from bleepstore.domain.types import BlobRef
from bleepstore.storage.base import MARK_MAX_BYTES, MARK_NAME, PlaceGone
from bleepstore.storage.local.files import as_s3_errors, exists, files, unlink
from bleepstore.util import file_modes
from bleepstore.util.durable_files import replacing

MAGIC: Final = b"bleepstore memory 1\n"
READ_BYTES: Final = 1 << 20

Chunks = Sequence[bytes]
Blob = tuple[BlobRef, Chunks, int]  # reference, content, and time of writing in ms

_HEAD = struct.Struct(">16sQQ")
_CRC = struct.Struct(">I")
_END = bytes(16)
_log = getLogger("bleepstore.storage")


class Snapshot:
    """The file at `path` in which the `memory` backend saves its blobs.

    This class also manages the ownership marker, a second file that records which store owns the blobs. Calls to
    `write()` and `write_mark()` must not overlap.
    """

    def __init__(self, path: str) -> None:
        self._path = os.path.abspath(path)
        self._mark_path = f"{self._path}.{MARK_NAME}"
        self._directory = os.path.dirname(self._path)
        self._opened: tuple[int, int] | None = None  # device and inode of the directory

    def open(self) -> None:
        """Create the snapshot's directory if it does not exist.

        If the directory disappears later, the other methods do not recreate it. Raises: SlowDown, ServiceUnavailable.
        """
        with as_s3_errors():
            file_modes.make_directories(self._directory)
            self._opened = self._identity()
            self._tidy_up()

    def close(self) -> None:
        self._opened = None

    def is_current(self) -> bool:
        """Return whether the snapshot's directory still exists and is the same directory that `open()` found.

        Raises: ServiceUnavailable.
        """
        with as_s3_errors():
            return self._opened in (None, self._identity())

    def require(self) -> None:
        """Raise PlaceGone if the snapshot's directory has disappeared or been replaced since `open` was called.

        Raises ServiceUnavailable if the directory cannot be checked.
        """
        if not self.is_current():
            raise PlaceGone("The directory of the snapshot is gone. Is its disk mounted?")

    def exists(self) -> bool:
        """Return whether the snapshot file exists. Raises: ServiceUnavailable."""
        with as_s3_errors():
            return exists(self._path)

    def write(self, blobs: Iterable[Blob]) -> None:
        """Atomically replace the snapshot file with one that contains `blobs`.

        Raises: SlowDown if the disk is full; ServiceUnavailable if the disk fails.
        """
        self._replace(self._path, lambda file: _write(file, blobs))

    def read(self) -> Iterator[Blob]:
        """Yield every blob in the snapshot file, or nothing if there is no file.

        A blob's content is a list of chunks. Each is READ_BYTES long, except that the last may be shorter.

        Raises: ServiceUnavailable if the file is damaged. Treating a damaged file as empty would lose data, because the
        next snapshot would overwrite the blobs that are still intact.
        """
        if not self.exists():
            return
        try:
            with as_s3_errors(), open(self._path, "rb") as file:
                if file.read(len(MAGIC)) != MAGIC:
                    raise ValueError
                yield from _blobs(file)
        except (ValueError, struct.error) as error:
            raise ServiceUnavailable(
                f"{self._path} is damaged, or is not a snapshot of objects; to start without its content, move it away"
            ) from error

    def read_mark(self) -> bytes | None:
        """Return the ownership marker, which names the owner of the blobs.

        Return None if either the marker file or the snapshot file is missing. Raises: ServiceUnavailable.
        """
        with as_s3_errors():
            if not exists(self._path) or not exists(self._mark_path):
                return None
            with open(self._mark_path, "rb") as file:
                return file.read(MARK_MAX_BYTES)

    def write_mark(self, mark: bytes) -> None:
        """Atomically replace the ownership marker, the file that records which store owns the blobs.

        Raises: SlowDown if the disk is full; ServiceUnavailable if the disk fails.
        """
        self._replace(self._mark_path, lambda file: file.write(mark))

    def _replace(self, path: str, write: Callable[[BinaryIO], object]) -> None:
        self.require()
        temporary = f"{path}.{secrets.token_hex(8)}.tmp"
        with as_s3_errors():
            if self._opened is None:
                file_modes.make_directories(self._directory)
            with replacing(path, temporary) as file:
                write(file)

    def _identity(self) -> tuple[int, int] | None:
        try:
            status = os.stat(self._directory)
        except FileNotFoundError, NotADirectoryError:
            return None
        return status.st_dev, status.st_ino

    def _tidy_up(self) -> None:
        """Delete the temporary files that killed processes left behind, and restrict the snapshot file's permissions.

        An older release may have created the snapshot file with wider permissions.
        """
        ours = (re.escape(os.path.basename(path)) for path in (self._path, self._mark_path))
        pattern = re.compile(rf"(?:{'|'.join(ours)})\.[0-9a-f]{{16}}\.tmp", re.ASCII)
        for name, _, _ in files(self._directory):
            if pattern.fullmatch(name):
                unlink(os.path.join(self._directory, name))
        file_modes.restrict(self._path)


class PeriodicSaver:
    """Calls `save` every `interval_s` in a background thread until stopped.

    A failure is logged, and the next call tries again.
    """

    def __init__(self, save: Callable[[], object], interval_s: float) -> None:
        self._save = save
        self._interval_s = interval_s
        self._stopped = threading.Event()
        self._thread = threading.Thread(target=self._run, name="snapshot", daemon=True)
        self._thread.start()

    def stop(self) -> None:
        self._stopped.set()
        self._thread.join()

    def _run(self) -> None:
        while not self._stopped.wait(self._interval_s):
            try:
                self._save()
            except S3Error as error:
                _log.warning("storage.snapshot_failed", extra={"error": error.message})


def _write(file: BinaryIO, blobs: Iterable[Blob]) -> None:
    count = 0
    file.write(MAGIC)
    for ref, chunks, modified_ms in blobs:
        head = _HEAD.pack(bytes.fromhex(ref), modified_ms, sum(map(len, chunks)))
        file.writelines((head, _CRC.pack(_crc(head, chunks)), *chunks))
        count += 1
    file.write(_HEAD.pack(_END, 0, count))


def _blobs(file: BinaryIO) -> Iterator[Blob]:
    """Yield the blobs that follow the magic string. Raises: ValueError or struct.error if the file is damaged."""
    count = 0
    while True:
        head = file.read(_HEAD.size)
        ref, modified_ms, size_bytes = _HEAD.unpack(head)
        if ref == _END:
            if size_bytes != count or file.read(1):
                raise ValueError
            return
        (crc,) = _CRC.unpack(file.read(_CRC.size))
        if size_bytes > os.fstat(file.fileno()).st_size:
            raise ValueError
        chunks = [file.read(min(READ_BYTES, size_bytes - at)) for at in range(0, size_bytes, READ_BYTES)]
        if sum(map(len, chunks)) != size_bytes or _crc(head, chunks) != crc:
            raise ValueError
        yield BlobRef(ref.hex()), chunks, modified_ms
        count += 1


def _crc(head: bytes, chunks: Chunks) -> int:
    value = zlib.crc32(head)
    for chunk in chunks:
        value = zlib.crc32(chunk, value)
    return value
