"""Transfers blobs, checkpoints and segments to and from the cold tier, and verifies them."""

from __future__ import annotations

import hashlib
import threading
import zlib
from collections.abc import Callable, Iterable, Iterator, Sequence
from contextlib import closing, suppress
from typing import Final

from bleepstore.backup.blob_copy import Damaged, verified
from bleepstore.core.objects.read import chunks
from bleepstore.domain.errors import BlobMissing, InternalError, ServiceUnavailable
from bleepstore.storage.base import CHUNK_MAX_BYTES, BlobWriter
from bleepstore.storage.directory.backend import DirectoryStorage
from bleepstore.storage.remote.backend import RemoteStorage
from bleepstore.tiering import history
from bleepstore.tiering.history import SEGMENT, LogFile
from bleepstore.tiering.log import Blob, Commit

READS_MAX: Final = 4  # a stored copy counts as damaged after this many bad downloads in a row
TRANSFERS_MAX: Final = 16  # concurrent uploads or downloads of a background task
_GZIP: Final = 31  # zlib's `wbits`


class ColdTier:
    """A client of the cold tier. It is thread-safe, and every method raises the errors of the storage service."""

    def __init__(self, storage: RemoteStorage, address: str) -> None:
        self.address = address
        self.threads = storage.threads
        self._storage = storage
        self._connecting = threading.Lock()

    @property
    def storage(self) -> RemoteStorage:
        """The service's client. It is created on first use, to save memory in workers that read only hot blobs."""
        with self._connecting:
            self._storage.open()
        return self._storage

    @property
    def directory(self) -> DirectoryStorage | None:
        """The storage, if the cold tier is a directory."""
        return self._storage if isinstance(self._storage, DirectoryStorage) else None

    @property
    def advice(self) -> str:
        """What to do if the tier lacks the expected data."""
        return "Check the path and the disk" if self.directory else "Check the bucket and the prefix"

    def start_if_blank(self) -> None:
        """Start a tier in a new directory. Call this only for a store that has never had a cold tier."""
        if self.directory and self.directory.is_blank():
            self.directory.initialise()

    def read_blob(self, blob: Blob) -> Iterator[bytes]:
        """Yield a blob's chunks. Raises: BlobMissing; Damaged, after the last chunk."""
        with closing(chunks(self.storage.read(blob.ref))) as body:
            yield from verified(body, blob.size_bytes, blob.digest)

    def has_blob(self, blob: Blob, *, reads: bool) -> bool:
        """Return whether the cold tier has a blob of the right size and, if `reads` is set, with the right bytes."""
        try:
            if not reads:
                return self.storage.size(blob.ref) == blob.size_bytes
            rereading(lambda: sum(map(len, self.read_blob(blob))))
        except BlobMissing, Damaged:
            return False
        return True

    def files(self) -> list[LogFile]:
        """List the history, oldest first. Objects with other names are ignored."""
        entries = self.storage.list_files(history.PREFIX)
        return sorted(filter(None, (history.parse_name(entry.name) for entry in entries)))

    def read(self, file: LogFile) -> Iterator[bytes]:
        """Yield a file's contents. Raises: BlobMissing; Damaged, at the latest after the last chunk."""
        inflater = zlib.decompressobj(_GZIP)
        digest = hashlib.sha256()
        with closing(self.storage.read_file(file.name)) as body, suppress(zlib.error):
            for packed in body:
                while chunk := inflater.decompress(packed, CHUNK_MAX_BYTES):
                    packed = inflater.unconsumed_tail
                    digest.update(chunk)
                    yield chunk
        if digest.hexdigest() != file.link:
            raise Damaged(f"{file.name} does not match its checksum")

    def put(self, file: LogFile, contents: Iterable[bytes]) -> None:
        """Store a checkpoint or a segment, and read it back. Raises: ServiceUnavailable if the copy is damaged."""
        with suppress(InternalError):  # the name already has other contents; the read below detects that
            write_all(self.storage.create_file(file.name, file.size_bytes), _compressed(contents))
        try:
            rereading(lambda: sum(map(len, self.read(file))))
        except Damaged as error:
            self.delete(file)
            raise ServiceUnavailable(f"The cold tier has damaged an upload: {error}.") from error

    def put_fork(self, file: LogFile) -> None:
        write_all(self.storage.create_file(file.name, 0), ())

    def put_segment(self, timeline: str, commits: Sequence[Commit]) -> None:
        contents = history.encode(commits)
        first = commits[0]
        last = commits[-1]
        span = last.position, first.position, last.committed_ms, first.committed_ms
        self.put(LogFile(timeline, *span, len(contents), hashlib.sha256(contents).hexdigest(), SEGMENT), [contents])

    def commits(self, segment: LogFile) -> list[Commit]:
        """Download a segment. Raises: BlobMissing, Damaged."""
        return list(history.decode(rereading(lambda: b"".join(self.read(segment)))))

    def delete(self, file: LogFile) -> None:
        self.storage.delete_file(file.name)


def rereading[T](download: Callable[[], T]) -> T:
    """Run `download`, and retry it if it raises Damaged. The bytes may have been corrupted only in transit."""
    for _ in range(READS_MAX - 1):
        with suppress(Damaged):
            return download()
    return download()


def reason_of(error: Exception) -> str:
    """Describe an error for the operator, with the service's own code, which clients never see."""
    reason = getattr(error, "advice", "") or str(error) or type(error).__name__
    return " ".join([reason, *(f"({note})" for note in getattr(error, "__notes__", ()))])


def write_all(writer: BlobWriter, contents: Iterable[bytes]) -> None:
    with writer:
        for chunk in contents:
            writer.write(chunk)
        writer.commit()


def _compressed(contents: Iterable[bytes]) -> Iterator[bytes]:
    deflater = zlib.compressobj(1, wbits=_GZIP)
    yield from map(deflater.compress, contents)
    yield deflater.flush()
