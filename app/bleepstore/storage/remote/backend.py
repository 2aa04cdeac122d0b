"""The base class of backends that store blobs in a network service.

A backend creates these objects in the service:

    <prefix>blobs/4f/4f0c…    a blob, named by its id (a `BlobRef` of 32 hexadecimal digits)
    <prefix>probe/9b1f…       a test object that one process writes periodically, to check that writes succeed
    <prefix>identity.json     records which store owns the location; the only object that is ever replaced

To support a service, subclass `RemoteStorage` and supply a client (`Upstream`, in upstream.py) that makes one attempt
per call. This package adds retries, translation to S3 errors, a memory limit for upload buffers, background uploads,
resumed downloads and the health check.
"""

from __future__ import annotations

import re
import secrets
import time
from collections.abc import Callable, Iterator
from contextlib import closing, contextmanager, suppress
from functools import partial

from bleepstore import runtime
from bleepstore.config.kinds import ConfigError
from bleepstore.domain.errors import BlobMissing, InternalError
from bleepstore.domain.types import BlobRef, Body, Health
from bleepstore.storage.base import CHUNK_MAX_BYTES, MARK_MAX_BYTES, MARK_NAME, BlobInfo, ObjectStorage
from bleepstore.storage.probe import Probe
from bleepstore.storage.remote.download import ENDS_EARLY, RemoteBody
from bleepstore.storage.remote.part_memory import PartMemory
from bleepstore.storage.remote.retry import Calls, Kind, NoWatch, Trouble, UpstreamError, Watch, describe
from bleepstore.storage.remote.upstream import Entry, Upstream
from bleepstore.storage.remote.writer import RemoteWriter

GARBAGE_GRACE_S = 3_600  # a slow reader may still open a blob this long after the metadata stopped referring to it
THREAD_WAIT_MAX_S = 10.0
SCAN_PAGES_MAX = 1_000_000  # stops a listing that would never end

_REFERENCE = re.compile(r"[0-9a-f]{32}", re.ASCII)


class RemoteStorage(ObjectStorage):
    """A backend that stores blobs in a network service, which it accesses through a client object (an `Upstream`).

    The constructor's parameter `connect` is a function that creates the client. It is called in each process after the
    fork. Every attempt at a request is reported to the metrics recorder in the attribute `watch`, which the caller may
    set before calling `open`.
    """

    shared = True
    verifies_reads = True
    cleans_at_start = False

    def __init__(
        self,
        connect: Callable[[], Upstream],
        *,
        prefix: str = "",
        garbage_grace_s: int = GARBAGE_GRACE_S,
        memory: PartMemory | None = None,
        sleep: Callable[[float], None] = time.sleep,
    ) -> None:
        self.garbage_grace_s = garbage_grace_s
        self.threads = runtime.Threads(runtime.REMOTE_THREADS, THREAD_WAIT_MAX_S)
        self.watch: Watch = NoWatch()
        self.prefix = prefix
        self._connect = connect
        self._memory = memory or PartMemory()
        self._sleep = sleep
        self._opened: tuple[Upstream, Calls] | None = None
        self._probe = Probe(self._probe_write, self._explain)
        self._probe_name = f"{prefix}probe/{secrets.token_hex(8)}"

    def open(self) -> None:
        """Create the client. This does not contact the service, which may still be unavailable. Raises: ConfigError."""
        if self._opened is None:
            self._opened = self._connection()

    def close(self) -> None:
        if self._opened is not None:
            self._opened[0].close()
            self._opened = None

    @property
    def upstream(self) -> Upstream:
        return self._open()[0]

    @property
    def calls(self) -> Calls:
        return self._open()[1]

    def check(self) -> Health:
        return self._probe.health()

    def read_mark(self) -> bytes | None:
        if not self.keeps_mark:
            return None
        with self._connected() as (upstream, calls):
            try:
                return calls.run("get", _read_marker, upstream, self.prefix + MARK_NAME)
            except BlobMissing:
                return None

    def write_mark(self, mark: bytes) -> None:
        if self.keeps_mark:
            with self._connected() as (upstream, calls):
                calls.run("put", upstream.replace, self.prefix + MARK_NAME, memoryview(mark))

    def create(self, size_hint: int | None = None) -> RemoteWriter:
        """Return a writer for a new blob. Raises: EntityTooLarge.

        The writer buffers the data. It sends nothing to the service until it has one full part of a multipart upload,
        or until the blob is committed.
        """
        return self.restore(BlobRef(secrets.token_hex(16)), size_hint)

    def restore(self, ref: BlobRef, size_hint: int | None = None) -> RemoteWriter:
        return RemoteWriter(self.calls, self.upstream, self._memory, ref, self._name(ref), size_hint)

    def read(self, ref: BlobRef, start: int = 0, length: int | None = None) -> Body:
        """Read a byte range of a blob. Return bytes if the range fits in one chunk, or an iterator of chunks otherwise.

        Raises: BlobMissing, InternalError, SlowDown, ServiceUnavailable.
        """
        name = self._name(ref)
        upstream, calls = self._opened or self._connection_before_open()
        end = None if length is None else start + length
        if start < 0 or (end is not None and end < start):
            raise InternalError(f"blob {ref} asked for [{start}, {end})")
        if end == start or (end is None and start):
            # HTTP cannot request an empty range, and an open-ended range is empty if the blob ends at `start`.
            size_bytes = calls.run("size", upstream.size, name)
            end = size_bytes if end is None else end
            if end > size_bytes or start > size_bytes:
                raise InternalError(f"blob {ref} has {size_bytes} bytes, asked for [{start}, {end})")
            if start == end:
                return b""
        body = RemoteBody(calls, lambda first, last: upstream.get(name, first, last), start, end)
        return b"".join(body) if body.left_bytes <= CHUNK_MAX_BYTES else body

    def delete(self, ref: BlobRef) -> None:
        with suppress(BlobMissing):
            self.calls.run("delete", self.upstream.delete, self._name(ref))

    def scan(self, before_ms: int) -> Iterator[BlobInfo]:
        for entry in self.list_files("blobs/"):
            if entry.modified_ms < before_ms and self.is_blob(self.prefix + entry.name):
                yield BlobInfo(BlobRef(entry.name[-32:]), entry.size_bytes, entry.modified_ms)

    def size(self, ref: BlobRef) -> int:
        return self.calls.run("size", self.upstream.size, self._name(ref))

    def create_file(self, name: str, size_hint: int | None = None) -> RemoteWriter:
        """Return a writer for a *file*: an object whose name below the prefix the caller chooses."""
        return RemoteWriter(self.calls, self.upstream, self._memory, BlobRef(name), self.prefix + name, size_hint)

    def read_file(self, name: str) -> RemoteBody:
        return RemoteBody(self.calls, partial(self.upstream.get, self.prefix + name), 0, None)

    def delete_file(self, name: str) -> None:
        with suppress(BlobMissing):
            self.calls.run("delete", self.upstream.delete, self.prefix + name)

    def list_files(self, directory: str) -> Iterator[Entry]:
        cursor: str | None = None
        with self._connected() as (upstream, calls):
            for _ in range(SCAN_PAGES_MAX):
                page = calls.run("list", upstream.page, self.prefix + directory, cursor)
                yield from (entry._replace(name=entry.name.removeprefix(self.prefix)) for entry in page.entries)
                cursor = page.cursor
                if cursor is None:
                    return
        raise InternalError("The storage service's listing does not end.")

    def clean_up(self) -> int:
        """Do nothing, because the service is assumed to expire abandoned uploads by itself.

        If a service does not expire them, its backend must override this method to abort the abandoned uploads.
        """
        return 0

    def is_blob(self, name: str) -> bool:
        """Return whether an object in the service is one of this backend's blobs, judging by the object's name."""
        ref = BlobRef(name.rpartition("/")[2])
        return _REFERENCE.fullmatch(ref) is not None and name == self._name(ref)

    def _name(self, ref: BlobRef) -> str:
        if not _REFERENCE.fullmatch(ref):
            raise BlobMissing("not a reference of this backend")
        return f"{self.prefix}blobs/{ref[:2]}/{ref}"

    def _connection(self) -> tuple[Upstream, Calls]:
        """Create the service's client, and a `Calls` object that retries the client's requests. Raises: ConfigError."""
        upstream = self._connect()
        calls = Calls(self.name, upstream.classify, sleep=self._sleep)
        calls.watch = self.watch
        return upstream, calls

    def _connection_before_open(self) -> tuple[Upstream, Calls]:
        """Create a connection to the service, for a read or a scan that happens before the backend has been opened.

        Raises: ServiceUnavailable if the settings are invalid.
        """
        try:
            return self._connection()
        except ConfigError as error:
            # A scan of all backends carries on after a ServiceUnavailable, but a ConfigError would abort it.
            Calls(self.name, lambda _: None).refuse("connect", Trouble(Kind.REFUSED, describe(error), str(error)), 1)

    @contextmanager
    def _connected(self) -> Iterator[tuple[Upstream, Calls]]:
        """Yield the connection that `open` created. Before `open`, yield a temporary one and close it afterwards."""
        if self._opened is not None:
            yield self._opened
            return
        upstream, calls = self._connection_before_open()
        with closing(upstream):
            yield upstream, calls

    def _open(self) -> tuple[Upstream, Calls]:
        if self._opened is None:
            raise ValueError(f"the backend {self.name} is not open")
        return self._opened

    def _probe_write(self) -> None:
        """Write and delete a small object. There are no retries, because a health check reports the current state."""
        upstream, calls = self._open()
        calls.once("probe", upstream.put, self._probe_name, memoryview(b"probe"))
        try:
            calls.once("probe", upstream.delete, self._probe_name)
        except Exception as error:
            if calls.trouble(error) is None:
                raise

    def _explain(self, error: Exception) -> str:
        trouble = self.calls.trouble(error) if self._opened is not None else None
        return describe(error) if trouble is None else str(trouble)


def _read_marker(upstream: Upstream, name: str) -> bytes:
    """Download the object `name`, which names the store that owns this location. Read at most MARK_MAX_BYTES.

    An interrupted download is not resumed, because the object may be replaced between two attempts.
    """
    with closing(upstream.get(name, 0, None)) as download:
        content = b""
        size_bytes = min(download.size_bytes, MARK_MAX_BYTES)
        while len(content) < size_bytes:
            chunk = download.read(size_bytes - len(content))
            if not chunk:
                raise UpstreamError(ENDS_EARLY)
            content += chunk
        return content
