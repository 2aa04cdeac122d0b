"""A wrapper that blocks access to a backend while its storage location is missing or belongs to another store.

An unmounted disk looks like an empty directory, but must not be treated as one. While the disk is unmounted, nothing is
written under its mount point, and reads fail with ServiceUnavailable. The server recovers automatically when the disk
is mounted again.
"""

from __future__ import annotations

import threading
import time
from collections.abc import Callable, Iterator, Sequence
from logging import getLogger
from typing import Final, Protocol

from bleepstore import runtime
from bleepstore.domain.errors import BlobMissing, S3Error, ServiceUnavailable
from bleepstore.domain.types import BlobRef, Body, Health
from bleepstore.storage.base import BlobInfo, BlobWriter, ObjectStorage, PlaceGone, PlaceUnavailable, Wrapper
from bleepstore.storage.probe import Probe

# Minimum time between two checks of the storage location, however many requests are waiting.
CHECK_INTERVAL_S: Final = 1.0


_log = getLogger("bleepstore.places")


class OwnershipChecks(Protocol):
    def recognise(self, name: str) -> None: ...
    def why_suspended(self, name: str) -> str: ...


class GuardedBackend(Wrapper):
    """Wraps a storage backend, and blocks calls while its storage location is missing or belongs to another store.

    The storage location is where the backend keeps its data, such as a directory.

    The constructor takes the backend's name (`backend`) and the backend to wrap (`below`).

    Where the metadata refers to a blob as "NAME:BLOB", pass only "BLOB" to this class.
    """

    def __init__(
        self,
        backend: str,
        below: ObjectStorage,
        monitor: OwnershipChecks,
        monotonic: Callable[[], float] = time.monotonic,
        why_read_only: Callable[[], str] = str,
    ) -> None:
        super().__init__(below)
        self._backend = backend
        self._monitor = monitor
        self._why_read_only = why_read_only
        self._monotonic = monotonic
        self._lock = threading.Lock()
        self._is_available = False  # the location passed the ownership check, and the backend is open
        self._error: S3Error | None = None
        self._checked_s: float | None = None
        # A health check must not wait for a remote service, so remote locations are checked in the background.
        self._probe = None if self.threads is runtime.DISK else Probe(self._check_location, _explain)

    # -- opening, closing and health ------------------------------------------------------------------------------

    def open(self) -> None:
        """Open the wrapped backend now if it is local and its storage location is available.

        A missing location is not an error, because it may appear later. A remote backend is not opened here, but on
        first use.

        Raises: any error from the backend other than PlaceUnavailable.
        """
        if self._probe is None:
            try:
                self._check_location()
            except PlaceUnavailable:
                pass

    def close(self) -> None:
        self._is_available, self._checked_s = False, None
        self._below.close()

    def check(self) -> Health:
        try:
            if self._probe is None:
                self._check_location_if_due()
            elif not (health := self._probe.health()).ok:
                return health
            elif self._why_read_only():  # the check of a service would write to it
                return Health(ok=True, detail="read-only")
            health = self._below.check()
            if not health.ok and self._probe is None:
                self._check_location()  # raises a clearer error if the storage location is the cause
            why = self._monitor.why_suspended(self._backend) if health.ok else ""
        except S3Error as error:
            return Health(ok=False, detail=error.message)
        return Health(ok=True, detail=f"nothing is deleted here: {why}") if why else health

    # -- blobs ---------------------------------------------------------------------------------------------------

    def create(self, size_hint: int | None = None) -> BlobWriter:
        if reason := self._why_read_only():
            raise ServiceUnavailable(reason)
        return self._call(lambda below: below.create(size_hint))

    def restore(self, ref: BlobRef, size_hint: int | None = None) -> BlobWriter:
        return self._call(lambda below: below.restore(ref, size_hint))

    def read(self, ref: BlobRef, start: int = 0, length: int | None = None) -> Body:
        return self._call(lambda below: below.read(ref, start, length))

    def threads_for(self, ref: BlobRef) -> runtime.Threads:
        return self._below.threads_for(ref)

    def read_at_once(self, ref: BlobRef, start: int = 0, length: int | None = None) -> Body | None:
        return self._below.read_at_once(ref, start, length) if self._is_available else None

    def delete(self, ref: BlobRef) -> None:
        (self._below if self._is_available else self._require_available()).delete(ref)

    def delete_many(self, refs: Sequence[BlobRef]) -> None:
        (self._below if self._is_available else self._require_available()).delete_many(refs)

    def scan(self, before_ms: int) -> Iterator[BlobInfo]:
        return (self._below if self._is_available else self._require_available()).scan(before_ms)

    def scan_roughly(self, before_ms: int) -> Iterator[BlobInfo]:
        return (self._below if self._is_available else self._require_available()).scan_roughly(before_ms)

    def clean_up(self) -> int:
        return (self._below if self._is_available else self._require_available()).clean_up()

    # -- the storage location ------------------------------------------------------------------------------------

    def _call[T](self, use: Callable[[ObjectStorage], T]) -> T:
        """Call the function `use` with the wrapped backend, and return its result.

        If the backend reports that its storage location has disappeared or been replaced (PlaceGone), check the
        location. If the location is usable, reopen the backend and retry once.

        Raises: any error from `use`, or the error that explains why the location cannot be used.
        """
        try:
            return use(self._below if self._is_available else self._require_available())
        except PlaceGone:
            self._is_available = False
            self._check_location()
            return use(self._below)
        except (BlobMissing, ServiceUnavailable) as error:
            # The real cause may be a missing storage location. If so, the check raises a more accurate error. Skip the
            # check if a remote service is unavailable, because the caller has already waited for that service once.
            if self._probe is None or isinstance(error, BlobMissing):
                self._check_location_if_due()
            raise

    def _require_available(self) -> ObjectStorage:
        """Return the wrapped backend, or raise the error from the last check if its storage location is unavailable.

        The location is checked again first if a check is due.
        """
        self._check_location_if_due()
        return self._below

    def _check_location_if_due(self) -> None:
        """Check the storage location, and raise an error if it is unusable.

        The result is cached for CHECK_INTERVAL_S seconds. A transient failure, such as a service that did
        not respond, is not cached, so the next call checks again.
        """
        now_s = self._monotonic()
        is_transient = self._error is not None and not isinstance(self._error, PlaceUnavailable)
        if self._checked_s is None or is_transient or now_s - self._checked_s >= CHECK_INTERVAL_S:
            self._check_location(now_s)
        elif self._error is not None:
            raise self._error

    def _check_location(self, asked_s: float | None = None) -> None:
        """Check the storage location, and open the backend if the location has become available.

        `asked_s` is the time at which the caller requested the check. If another thread has finished a check since
        then, that thread's result is used instead of checking again.

        Raises: PlaceUnavailable, and any error from the backend.
        """
        with self._lock:
            if asked_s is not None and self._checked_s is not None and self._checked_s > asked_s:
                if self._error is not None:
                    raise self._error
                return
            try:
                self._monitor.recognise(self._backend)
                if self._is_available and not self._below.is_current():
                    # The location was replaced by a copy or another mount, and the open files belong to the old one.
                    self._is_available = False
                if not self._is_available:
                    if self._checked_s is not None:
                        self._below.close()  # its open files are on the disk that disappeared
                        _log.info("place.returned", extra={"backend": self._backend})
                    self._below.open()
            except S3Error as error:
                if isinstance(error, PlaceUnavailable):
                    if self._error is None or self._is_available:
                        fields = {"backend": self._backend, "reason": error.advice}
                        _log.error("place.unavailable", extra=fields)
                    self._is_available = False
                self._error = error
                raise
            else:
                self._is_available, self._error = True, None
            finally:
                self._checked_s = self._monotonic()


def _explain(error: Exception) -> str:
    return (
        error.message
        if isinstance(error, S3Error)
        else f"the storage location cannot be checked: {type(error).__name__}"
    )
