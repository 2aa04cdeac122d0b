"""Extracts an uploaded tar archive, storing each file as an object.

The whole archive is received and verified before it is parsed, and all its file names are checked before the first
object is stored. A damaged, truncated or unauthorised archive therefore changes nothing.

Until it is extracted, a large archive is held in a temporary blob that no metadata row refers to. If the process dies,
garbage collection deletes that blob like any other unreferenced blob. Source: specs/archives.md.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator, Mapping
from contextvars import copy_context
from functools import partial
from typing import Final, NamedTuple

from bleepstore import runtime
from bleepstore.core import object_log
from bleepstore.core.archives.hard_links import HardLinks, Write
from bleepstore.core.archives.tar_reader import TarEntry, TarReader
from bleepstore.core.objects import ingest, read as content, write as objects
from bleepstore.core.objects.blobs import StoredBlob
from bleepstore.core.objects.write import NewObject
from bleepstore.core.store import SINGLE_PUT_MAX_BYTES, Store
from bleepstore.domain import object_records
from bleepstore.domain.errors import IncompleteBody, InvalidRequest, S3Error
from bleepstore.domain.object_records import ObjectRecord
from bleepstore.domain.payload import BytesPayload, Expected, Payload
from bleepstore.domain.types import Condition, Version

IN_MEMORY_MAX_BYTES: Final = 1 << 18  # larger archives are held in a temporary blob
FILES_MAX: Final = 1_000_000
UNPACKED_MAX_BYTES: Final = 20 * SINGLE_PUT_MAX_BYTES  # a small compressed archive can expand enormously
SMALL_MAX_BYTES: Final = 1 << 18  # files up to this size are read in batches and stored concurrently
BATCH_MAX: Final = 256
YIELD_AFTER_BYTES: Final = 8 << 20  # after this many `TarReader.work_bytes`, a thread may serve another archive
READ_MAX_BYTES: Final = 1 << 20  # chunk size for reading a large file

# Even a small archive can take minutes to decompress. Archives have their own threads so that they cannot occupy the
# disk threads that other uploads need.
_THREADS: Final = runtime.Threads(2)

# Returns the object to create for a tar entry, or None to skip the entry. Raises an S3 error if the entry cannot be
# stored.
EntryMapper = Callable[[TarEntry], NewObject | None]


class Unpacked(NamedTuple):
    """The result of extracting an archive.

    `etag` is the archive's MD5. `left_out` counts the files that could not be stored and were skipped because the
    client asked to ignore errors.
    """

    etag: str
    size_bytes: int
    objects: int
    left_out: int


class Archive:
    """An uploaded archive that has been received but not yet extracted. The caller must call `close`."""

    def __init__(self, store: Store, like: NewObject, payload: Payload, require_client: Callable[[], None]) -> None:
        """Receive and verify the archive, and store it temporarily.

        The argument `like` describes an object. The archive is stored with that object's backend and encryption.

        The callback `require_client` is called regularly during a long extraction. It must raise an S3 error if the
        client has disconnected, which aborts the extraction.

        Raises: any error of `ingest.receive_body`.
        """
        received = ingest.receive_body(
            store,
            store.storage_for(like.bucket, like.attributes.storage_class),
            payload,
            max_bytes=min(SINGLE_PUT_MAX_BYTES, store.limits.max_object_size_bytes),
            inline_max_bytes=IN_MEMORY_MAX_BYTES,
            algorithm=None,
            data_key=None if like.data_key is None else like.data_key.key,
        )
        self._store = store
        self._require_client = require_client
        self._data_key = None if like.data_key is None else like.data_key.key
        self._links = HardLinks(store)
        self._version = Version(
            bucket=like.bucket,
            key=like.key,
            version_id="",
            sequence=0,
            is_current=False,
            is_delete_marker=False,
            owner_id=like.owner_id,
            modified_ms=0,
            size_bytes=received.size_bytes,
            etag=received.md5_hex,
            content=received.content,
            checksum=received.checksum,
            encryption=None if like.data_key is None else like.data_key.encryption._replace(seal=received.seal),
        )

    def close(self) -> None:
        ingest.discard_blob(self._store, self._version.content.blob)

    def check(self, to_object: EntryMapper, *, ignores_errors: bool) -> None:
        """Validate the archive without storing any objects. Call this before `unpack()`.

        This reads the tar header of every entry. If `ignores_errors` is set, an entry that cannot be stored is not an
        error.

        Raises: InvalidRequest, EntityTooLarge, and any error of `to_object`.
        """
        version = self._version
        if version.content.blob is not None and version.encryption is None:
            # Files are stored long before the archive's end is read, which is when a reader would notice damage.
            StoredBlob(self._store, version, version.content.blob, version).verify()
        max_bytes = min(SINGLE_PUT_MAX_BYTES, self._store.limits.max_object_size_bytes)
        for count, file in enumerate(self._headers(), 1):
            if count > FILES_MAX:
                raise InvalidRequest(f"An archive may have at most {FILES_MAX} files.")
            if not ignores_errors and to_object(file) is not None and file.size_bytes > max_bytes:
                raise ingest.too_large(file.size_bytes, max_bytes)
            self._links.expect(file)
        if self._links and not ignores_errors:
            self._links.check(self._headers())

    def unpack(self, to_object: EntryMapper, condition: Condition | None, *, ignores_errors: bool) -> Unpacked:
        """Store the archive's files as objects. If several files have the same name, they are stored in archive order.

        Unless `ignores_errors` is set, extraction stops at the first error. That error is raised with the number of
        objects stored so far in its ObjectsStored field.
        """
        stored = left_out = 0
        for files in self._groups(_Groups.contents):
            for jobs in self._jobs(files, to_object, condition):
                errors = [
                    error for error in runtime.gather(jobs, self._store.metadata.writes_at_once) if error is not None
                ]
                stored += len(jobs) - len(errors)
                left_out += len(errors)
                if errors and not ignores_errors:
                    errors[0].fields["ObjectsStored"] = str(stored)
                    raise errors[0]
        return Unpacked(self._version.etag, self._version.size_bytes, stored, left_out)

    def _jobs(self, files: Files, to_object: EntryMapper, condition: Condition | None) -> Iterator[list[Job]]:
        """Create a job to store each file, and yield the jobs in batches. The jobs of one batch can run concurrently.

        Jobs that conflict go into separate batches. Two jobs conflict if they write the same object key. They also
        conflict if one writes an object that the other copies, because a hard link is extracted by copying its target.
        """
        jobs: dict[str, Job] = {}
        copied: set[str] = set()
        for file, payload in runtime.paced(files):
            try:
                new = to_object(file)
            except S3Error as error:
                _audit(self._store, self._version.bucket, ObjectRecord(error.fields.get("Key", ""), error=error))
                jobs[f"\0{len(jobs)}"] = partial(_failed, error)  # a dummy key that conflicts with no other job
                continue
            if new is None:
                continue
            source = self._links.key_of(file)
            if source == new.key:
                continue  # if tar is given a file twice, it writes the second as a link to itself
            if new.key in jobs or new.key in copied or source in jobs:
                yield list(jobs.values())
                jobs, copied = {}, set()
            if source is not None:
                copied.add(source)
            if file.same_as is None:
                write: Write = partial(objects.put_object, self._store, new, payload, condition)
            else:
                write = self._links.copying(file, new, condition)
            # A job may run in another greenlet. It needs this one's context, so that its event names the request.
            jobs[new.key] = partial(
                copy_context().run, _attempt, self._store, new, self._links.recording(file, new.key, write)
            )
        yield list(jobs.values())

    def _headers(self) -> Iterator[TarEntry]:
        for files in self._groups(_Groups.headers):
            yield from (file for file, _ in runtime.paced(files))

    def _groups(self, read: Callable[[_Groups], Files | None]) -> Iterator[Files]:
        """Yield the archive's entries in groups.

        The callback `read` produces each group. It runs in a thread, and returns None at the end of the archive.
        """
        version = self._version
        blob = version.content.blob
        threads = runtime.DISK if blob is None else self._store.storage.holder(blob).threads
        if threads is runtime.DISK:
            threads = _THREADS
        body = content.open_content(self._store, version, 0, version.size_bytes, self._data_key)
        groups = _Groups(threads.offload(TarReader, body, UNPACKED_MAX_BYTES), self._require_client)
        try:
            while (files := threads.offload(read, groups)) is not None:
                groups.require_client()
                yield files
        finally:
            threads.offload(groups.reader.close)


Files = list[tuple[TarEntry, Payload]]
Job = Callable[[], S3Error | None]


class _Groups:
    """Reads an archive's entries in small groups, so that no call occupies a thread for long."""

    def __init__(self, reader: TarReader, require_client: Callable[[], None]) -> None:
        self.reader = reader
        self._require_client = require_client
        self._next: TarEntry | None = None  # the large file that ended the previous group
        self._is_ended = False

    def require_client(self) -> None:
        """Abort a long extraction if the client has disconnected.

        A client that half-closes the connection appears to have disconnected, but is still waiting for the response. To
        let its short extractions finish, the connection is checked only after more than YIELD_AFTER_BYTES have been
        processed.
        """
        if self.reader.work_bytes > YIELD_AFTER_BYTES:
            self._require_client()

    def headers(self) -> Files | None:
        """Return the next group of entries without their data, or None at the end of the archive.

        Each call does a limited amount of work. The group can therefore be empty while a large file's data is being
        skipped.
        """
        return None if self._is_ended else [(file, _NOTHING) for file in self._next_batch()]

    def contents(self) -> Files | None:
        """Return the next group of entries with their data, or None at the end of the archive.

        Small files are read into memory. A large file is returned in a group of its own, and its data is streamed.
        """
        if self._next is not None:
            file, self._next = self._next, None
            return [(file, _FilePayload(self, file.size_bytes))]
        if self._is_ended:
            return None
        files: Files = []
        for file in self._next_batch():
            if file.size_bytes > SMALL_MAX_BYTES:
                self._next = file
                break
            files.append((file, BytesPayload(self.reader.read_file())))
        return files

    def _next_batch(self) -> Iterator[TarEntry]:
        """Yield the next entries, stopping after BATCH_MAX entries or once YIELD_AFTER_BYTES have been processed."""
        reader = self.reader
        until_bytes = reader.work_bytes + YIELD_AFTER_BYTES
        for _ in range(BATCH_MAX):
            if reader.work_bytes >= until_bytes or not reader.skip(until_bytes - reader.work_bytes):
                return
            file = reader.next_file()
            if file is None:
                self._is_ended = reader.skip(until_bytes - reader.work_bytes)
                return
            yield file


_NOTHING: Final = BytesPayload(b"")


class _FilePayload:
    """Presents a large file in an archive as the `Payload` of an upload."""

    expected = Expected()
    is_held_back = False

    def __init__(self, groups: _Groups, size_bytes: int) -> None:
        self.size_bytes: int | None = size_bytes
        self._groups = groups
        self._left_bytes = size_bytes

    @property
    def is_ended(self) -> bool:
        return self._left_bytes == 0

    @property
    def is_whole(self) -> bool:
        return self.is_ended

    def receive(self, max_bytes: int) -> bytes:
        buffer = bytearray(min(max_bytes, self._left_bytes))
        count = runtime.offload(self.read_into, memoryview(buffer))
        return bytes(buffer[: count or 0])

    def decode(self, received: bytes) -> bytes:
        return received

    def wait(self) -> bool:
        self._groups.require_client()
        return not self.is_ended

    def read_into(self, buffer: memoryview) -> int | None:
        count = self._groups.reader.read_into(buffer[:READ_MAX_BYTES])
        self._left_bytes -= count
        return count or None

    def finish(self) -> Mapping[str, str]:
        if not self.is_ended:
            raise IncompleteBody
        return {}


def _attempt(store: Store, new: NewObject, write: Write) -> S3Error | None:
    """Store one object, and return the S3 error if that fails.

    The error is returned instead of raised, because an exception would make `runtime.gather` abandon the other writes.
    """
    runtime.IS_UNDER_WAY.set(True)  # in the job's own context. A file must not be left out for lack of memory.
    try:
        stored = write()
    except S3Error as error:
        error.fields.setdefault("Key", new.key)
        _audit(store, new.bucket, ObjectRecord(new.key, error=error))
        return error
    _audit(store, new.bucket, ObjectRecord.of_write(new.key, stored.size_bytes, stored.published))
    return None


def _audit(store: Store, bucket: str, record: ObjectRecord) -> None:
    object_log.audit(store, object_records.WRITE, "PutObject", bucket, [record])


def _failed(error: S3Error) -> S3Error:
    return error
