"""Combines the main backend (`storage.backend`) and the named backends (`storage.backends`) into one.

Each blob has a reference, a string that also shows which backend stores the blob. On a named backend, the reference
starts with the backend's name and a colon. On the main backend, it contains no colon.

Named backends can therefore be added without changing existing references. A backend can never be renamed, because its
blobs would no longer be found.
"""

from __future__ import annotations

import re
import threading
import time
from collections.abc import Callable, Iterator, Mapping
from logging import getLogger
from typing import Final

from bleepstore.config.kinds import ConfigError
from bleepstore.domain.errors import S3Error, ServiceUnavailable
from bleepstore.domain.types import BlobRef, Body, Health
from bleepstore.storage.base import MAIN, Absent, BlobInfo, BlobWriter, ObjectStorage, Wrapper, name_in

OPEN_RETRY_S: Final = 5.0  # delay before retrying a backend that could not be opened

is_name = re.compile(r"[a-z][a-z0-9-]{0,31}", re.ASCII).fullmatch

_FAILURES = (S3Error, OSError)

_log = getLogger("bleepstore.storage")


class MultiBackend(ObjectStorage):
    """Combines several backends, and routes each call for a blob to the backend that stores the blob.

    The blob's reference contains the name of that backend. New blobs go to the main backend. To write to another
    backend, get it from `members()`.
    """

    def __init__(self, main: ObjectStorage, named: Mapping[str, ObjectStorage]) -> None:
        """Combine the main backend with the named backends. The parameter `named` maps each name to its backend.

        Pass the backends unwrapped, because this class wraps each one in a `NamedBackend`. Each name must be valid
        according to `is_name`, and must not be the name that is reserved for the main backend (MAIN).
        """
        assert all(is_name(name) and name != MAIN for name in named)
        self._main = main
        self._named = {name: NamedBackend(name, below) for name, below in named.items()}
        self._backends = {MAIN: main, **self._named}
        self.name = main.name
        self.shared = all(each.shared for each in self._backends.values())
        self.garbage_grace_s = max(each.garbage_grace_s for each in self._backends.values())
        self.threads = main.threads
        self.has_checksums = all(each.has_checksums for each in self._backends.values())
        self.verifies_reads = any(each.verifies_reads for each in self._backends.values())
        self.keeps_mark = main.keeps_mark

    def open(self) -> None:
        """Open all backends. Raises: any error from the main backend.

        A named backend that fails to open is retried when it is needed.
        """
        for each in self._backends.values():
            each.open()

    def close(self) -> None:
        for each in self._backends.values():
            each.close()

    def check(self) -> Health:
        """Report whether every backend would accept a write."""
        results = {name: each.check() for name, each in self._backends.items()}
        failed = [f"{name}: {health.detail}" for name, health in results.items() if not health.ok]
        return Health(ok=not failed, detail="; ".join(failed))

    def read_mark(self) -> bytes | None:
        """Return the main backend's ownership marker, which identifies the metadata database that owns its blobs.

        Each of the other backends has its own marker.
        """
        return self._main.read_mark()

    def write_mark(self, mark: bytes) -> None:
        self._main.write_mark(mark)

    def settle(self, max_s: float) -> None:
        for each in self._backends.values():
            each.settle(max_s)

    def is_current(self) -> bool:
        return all(each.is_current() for each in self._backends.values())

    def members(self) -> Mapping[str, ObjectStorage]:
        return self._backends

    def holder(self, ref: BlobRef) -> ObjectStorage:
        return self._main if ":" not in ref else self._named.get(name_in(ref)) or Absent(ref)

    def create(self, size_hint: int | None = None) -> BlobWriter:
        return self._main.create(size_hint)

    def writer_bytes(self) -> int:
        return self._main.writer_bytes()

    def restore(self, ref: BlobRef, size_hint: int | None = None) -> BlobWriter:
        return self.holder(ref).restore(ref, size_hint)

    def read(self, ref: BlobRef, start: int = 0, length: int | None = None) -> Body:
        return self.holder(ref).read(ref, start, length)

    def read_at_once(self, ref: BlobRef, start: int = 0, length: int | None = None) -> Body | None:
        return self.holder(ref).read_at_once(ref, start, length)

    def delete(self, ref: BlobRef) -> None:
        self.holder(ref).delete(ref)

    def scan(self, before_ms: int) -> Iterator[BlobInfo]:
        """Scan all backends, and yield each blob that was last written before `before_ms`.

        If one backend fails, scan the rest and then raise the first error.
        """
        failure: Exception | None = None
        for each in self._backends.values():
            try:
                yield from each.scan(before_ms)
            except _FAILURES as error:
                failure = failure or error
        if failure is not None:
            raise failure

    def clean_up(self) -> int:
        """Remove the unfinished blobs that dead processes have left on any backend, and return their number.

        If one backend fails, clean up the rest and then raise the first error.
        """
        count, failure = 0, None
        for each in self._backends.values():
            try:
                count += each.clean_up()
            except _FAILURES as error:
                failure = failure or error
        if failure is not None:
            raise failure
        return count


class NamedBackend(Wrapper):
    """Wraps one backend of `storage.backends`, so that its blob references carry the prefix `name:`.

    If the backend fails to open, the wrapper tries again when the backend is needed.
    """

    def __init__(self, name: str, below: ObjectStorage, *, monotonic: Callable[[], float] = time.monotonic) -> None:
        super().__init__(below)
        self.name = name
        self._prefix = f"{name}:"
        self._monotonic = monotonic
        self._is_open = False
        self._opening = threading.Lock()
        self._open_error = ""
        self._tried_s: float | None = None

    def open(self) -> None:
        """Try to open the backend, without raising on failure. The error is raised later, when the backend is used."""
        with self._opening:
            self._try_to_open()

    def close(self) -> None:
        self._is_open = False
        self._tried_s = None
        self._below.close()

    def check(self) -> Health:
        try:
            return self._opened().check()
        except ServiceUnavailable as error:
            return Health(ok=False, detail=error.message)

    def is_current(self) -> bool:
        return self._below.is_current()

    def create(self, size_hint: int | None = None) -> BlobWriter:
        return NamedWriter(self._prefix, self._opened().create(size_hint))

    def restore(self, ref: BlobRef, size_hint: int | None = None) -> BlobWriter:
        return NamedWriter(self._prefix, self._opened().restore(self._strip_prefix(ref), size_hint))

    def read(self, ref: BlobRef, start: int = 0, length: int | None = None) -> Body:
        return self._readable().read(self._strip_prefix(ref), start, length)

    def read_at_once(self, ref: BlobRef, start: int = 0, length: int | None = None) -> Body | None:
        return self._below.read_at_once(self._strip_prefix(ref), start, length) if self._is_open else None

    def delete(self, ref: BlobRef) -> None:
        self._opened().delete(self._strip_prefix(ref))

    def holder(self, ref: BlobRef) -> ObjectStorage:
        return self

    def scan(self, before_ms: int) -> Iterator[BlobInfo]:
        for blob in self._readable().scan(before_ms):
            yield BlobInfo(BlobRef(self._prefix + blob.ref), blob.size_bytes, blob.modified_ms)

    def clean_up(self) -> int:
        return self._opened().clean_up()

    def _strip_prefix(self, ref: BlobRef) -> BlobRef:
        return BlobRef(ref.removeprefix(self._prefix))

    def _readable(self) -> ObjectStorage:
        """Return the wrapped backend for a call to `read()` or `scan()`, opening it first if necessary.

        Raises: ServiceUnavailable if the backend cannot be opened.
        """
        # Backends with an ownership marker must support `read()` and `scan()` before `open()` (see `ObjectStorage`), so
        # a read does not trigger the first attempt to open them.
        is_before_open = self.keeps_mark and not self._is_open and self._tried_s is None
        return self._below if is_before_open else self._opened()

    def _opened(self) -> ObjectStorage:
        """Return the backend, opening it if necessary.

        Raises: ServiceUnavailable if opening fails, or has failed within the last OPEN_RETRY_S.
        """
        if not self._is_open:
            with self._opening:
                if self._tried_s is None or self._monotonic() - self._tried_s >= OPEN_RETRY_S:
                    self._try_to_open()
            if not self._is_open:
                raise ServiceUnavailable(f"The storage backend {self.name} cannot be used: {self._open_error}")
        return self._below

    def _try_to_open(self) -> None:
        try:
            self._below.open()
        except ConfigError as error:
            # A file named in the settings may have disappeared since the server started. That must not affect the other
            # backends.
            _log.warning("storage.not_opened", extra={"backend": self.name, "reason": str(error)})
            self._record_failure("it cannot be opened with its settings")
        except S3Error as error:
            self._record_failure(error.message)
        except OSError as error:
            self._record_failure(error.strerror or str(error))
        else:
            self._is_open = True

    def _record_failure(self, reason: str) -> None:
        """Record why the backend cannot be opened. Clients see `reason` in error messages."""
        self._open_error, self._tried_s = reason, self._monotonic()


class NamedWriter(BlobWriter):
    def __init__(self, prefix: str, below: BlobWriter) -> None:
        self._prefix = prefix
        self._below = below

    def write(self, chunk: bytes | memoryview) -> None:
        self._below.write(chunk)

    def room(self) -> memoryview:
        return self._below.room()

    def wrote(self, count: int) -> None:
        self._below.wrote(count)

    def pause(self) -> None:
        self._below.pause()

    def commit(self) -> BlobRef:
        return BlobRef(self._prefix + self._below.commit())

    def discard(self) -> None:
        self._below.discard()
