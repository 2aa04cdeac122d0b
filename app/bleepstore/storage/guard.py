"""A wrapper that uses a back end only while its place is available and belongs to these metadata.

A missing place is not an empty one. While a disk is not mounted, nothing is written below its mount point and reads are
answered with ServiceUnavailable. The server recovers by itself when the disk is back.
"""

from __future__ import annotations

import threading
import time
from collections.abc import Callable, Iterator
from logging import getLogger
from typing import Final, Protocol, TypeVar

from bleepstore import runtime
from bleepstore.domain.errors import BlobMissing, S3Error, ServiceUnavailable
from bleepstore.domain.types import BlobRef, Body, Health
from bleepstore.storage.base import BlobInfo, BlobWriter, ObjectStorage, PlaceGone, PlaceUnavailable
from bleepstore.storage.remote.probe import Probe

LOOK_EVERY_S: Final = 1.0  # minimum time between two checks of the place, however many requests wait for it

T = TypeVar("T")

_log = getLogger("bleepstore.places")


class Recognises(Protocol):
    def recognise(self, name: str) -> None: ...
    def why_unsettled(self, name: str) -> str: ...


class Guarded(ObjectStorage):
    """`backend` is the back end's name in the metadata. The references that are passed here do not contain it."""

    def __init__(
        self,
        backend: str,
        below: ObjectStorage,
        custodian: Recognises,
        monotonic: Callable[[], float] = time.monotonic,
    ) -> None:
        self.stand_before(below)
        self._backend = backend
        self._below = below
        self._custodian = custodian
        self._monotonic = monotonic
        self._lock = threading.Lock()
        self._is_there = False  # the place was recognised, and the back end is open
        self._refusal: S3Error | None = None
        self._looked_s: float | None = None
        # A health check cannot wait for a service, so a probe asks it in the background.
        self._probe = None if self.threads is runtime.DISK else Probe(self._look, _explained)

    # -- life ----------------------------------------------------------------------------------------------------

    def open(self) -> None:
        """Open a local back end if its place is available.

        A missing place may appear later; a service is asked when it is needed.
        Raises: what the back end raises although its place is available.
        """
        if self._probe is None:
            try:
                self._look()
            except PlaceUnavailable:
                pass

    def close(self) -> None:
        self._is_there, self._looked_s = False, None
        self._below.close()

    def check(self) -> Health:
        try:
            if self._probe is None:
                self._look_again()
            elif not (health := self._probe.health()).ok:
                return health
            health = self._below.check()
            if not health.ok and self._probe is None:
                self._look()  # if the place is the cause, this raises a clearer error
            why = self._custodian.why_unsettled(self._backend) if health.ok else ""
        except S3Error as refusal:
            return Health(ok=False, detail=refusal.message)
        return Health(ok=True, detail=f"nothing is deleted here: {why}") if why else health

    # -- blobs ---------------------------------------------------------------------------------------------------

    def create(self, size_hint: int | None = None) -> BlobWriter:
        return self._attempt(lambda below: below.create(size_hint))

    def restore(self, ref: BlobRef, size_hint: int | None = None) -> BlobWriter:
        return self._attempt(lambda below: below.restore(ref, size_hint))

    def read(self, ref: BlobRef, start: int = 0, length: int | None = None) -> Body:
        return self._attempt(lambda below: below.read(ref, start, length))

    def read_at_once(self, ref: BlobRef, start: int = 0, length: int | None = None) -> Body | None:
        return self._below.read_at_once(ref, start, length) if self._is_there else None

    def delete(self, ref: BlobRef) -> None:
        (self._below if self._is_there else self._returned()).delete(ref)

    def scan(self, before_ms: int) -> Iterator[BlobInfo]:
        return (self._below if self._is_there else self._returned()).scan(before_ms)

    def clean_up(self) -> int:
        return (self._below if self._is_there else self._returned()).clean_up()

    def read_mark(self) -> bytes | None:
        return self._below.read_mark()

    def write_mark(self, mark: bytes) -> None:
        self._below.write_mark(mark)

    def settle(self, max_s: float) -> None:
        self._below.settle(max_s)

    # -- the place -----------------------------------------------------------------------------------------------

    def _attempt(self, use: Callable[[ObjectStorage], T]) -> T:
        """Call `use` with the back end. If its place had gone and is back, call it once more.

        Raises: what `use` raises, or the reason why the place cannot be used.
        """
        try:
            return use(self._below if self._is_there else self._returned())
        except PlaceGone:
            self._is_there = False
            self._look()
            return use(self._below)
        except (BlobMissing, ServiceUnavailable) as error:
            # If the place is gone, its blobs are not missing: checking it raises the real reason. A service that does
            # not answer has already made its caller wait, so it is not asked again.
            if self._probe is None or isinstance(error, BlobMissing):
                self._look_again()
            raise

    def _returned(self) -> ObjectStorage:
        """Return the back end if its place is available again. Raises: the reason why it is not."""
        self._look_again()
        return self._below

    def _look_again(self) -> None:
        """Check the place, unless that was done within LOOK_EVERY_S. Raises: the reason why the place cannot be used.

        A temporary failure, such as a service that did not answer, is always checked again.
        """
        now_s = self._monotonic()
        is_passing = self._refusal is not None and not isinstance(self._refusal, PlaceUnavailable)
        if self._looked_s is None or is_passing or now_s - self._looked_s >= LOOK_EVERY_S:
            self._look(now_s)
        elif self._refusal is not None:
            raise self._refusal

    def _look(self, asked_s: float | None = None) -> None:
        """Check the place, and open the back end if the place has come back.

        If another thread has finished a check since `asked_s`, its result is used. Raises: PlaceUnavailable, and what
        the back end raises.
        """
        with self._lock:
            if asked_s is not None and self._looked_s is not None and self._looked_s > asked_s:
                if self._refusal is not None:
                    raise self._refusal
                return
            try:
                self._custodian.recognise(self._backend)
                if self._is_there and not self._below.is_current():
                    # A copy or another mount is there now, and the open files are not part of it.
                    self._is_there = False
                if not self._is_there:
                    if self._looked_s is not None:
                        self._below.close()  # its open files are on a disk that went away
                        _log.info("place.returned", extra={"backend": self._backend})
                    self._below.open()
            except S3Error as refusal:
                if isinstance(refusal, PlaceUnavailable):
                    if self._refusal is None or self._is_there:
                        fields = {"backend": self._backend, "reason": refusal.advice}
                        _log.error("place.unavailable", extra=fields)
                    self._is_there = False
                self._refusal = refusal
                raise
            else:
                self._is_there, self._refusal = True, None
            finally:
                self._looked_s = self._monotonic()


def _explained(error: Exception) -> str:
    return error.message if isinstance(error, S3Error) else f"the place cannot be checked: {type(error).__name__}"
