"""A wrapper that counts and times the requests to a backend.

Remote backends do not need it: they count each attempt themselves (storage/remote/retry.py).
"""

from __future__ import annotations

import time
from collections.abc import Callable, Iterator, Sequence
from typing import TYPE_CHECKING

from bleepstore import runtime
from bleepstore.domain.errors import BlobMissing, S3Error, ServiceUnavailable, SlowDown
from bleepstore.domain.types import BlobRef, Body
from bleepstore.storage.base import BlobInfo, BlobWriter, ObjectStorage, Wrapper

if TYPE_CHECKING:
    from bleepstore.storage.remote.retry import Watch


_monotonic = time.monotonic


class Measured(Wrapper):
    """Wraps a backend, and reports the outcome and duration of its operations to a `Watch`.

    The operations are reported under these names:

    * `put`: committing a blob. A write that fails before the commit also counts as a failed `put`.
    * `get`: opening a blob for reading.
    * `delete`: deleting a blob.
    * `list`: a complete scan of the backend.
    """

    def __init__(self, below: ObjectStorage, watch: Watch) -> None:
        super().__init__(below)
        self._watch = watch
        self._read_at_once = below.read_at_once

    def open(self) -> None:
        self._below.open()

    def close(self) -> None:
        self._below.close()

    def is_current(self) -> bool:
        return self._below.is_current()

    def create(self, size_hint: int | None = None) -> BlobWriter:
        return self._start_blob(lambda: self._below.create(size_hint))

    def restore(self, ref: BlobRef, size_hint: int | None = None) -> BlobWriter:
        return self._start_blob(lambda: self._below.restore(ref, size_hint))

    def _start_blob(self, begin: Callable[[], BlobWriter]) -> BlobWriter:
        began_s = _monotonic()
        try:
            return MeasuredWriter(begin(), self._watch)
        except Exception as error:
            self._watch.request("put", outcome_of(error), _monotonic() - began_s)
            raise

    def read(self, ref: BlobRef, start: int = 0, length: int | None = None) -> Body:
        return counted(self._watch, "get", self._below.read, ref, start, length)

    def threads_for(self, ref: BlobRef) -> runtime.Threads:
        return self._below.threads_for(ref)

    def read_at_once(self, ref: BlobRef, start: int = 0, length: int | None = None) -> Body | None:
        began_s = _monotonic()
        body = self._read_at_once(ref, start, length)
        if body is not None:
            self._watch.request("get", "ok", _monotonic() - began_s)
        return body

    def delete(self, ref: BlobRef) -> None:
        counted(self._watch, "delete", self._below.delete, ref)

    def delete_many(self, refs: Sequence[BlobRef]) -> None:
        counted(self._watch, "delete", self._below.delete_many, refs)

    def scan(self, before_ms: int) -> Iterator[BlobInfo]:
        return self._timed(self._below.scan, before_ms)

    def scan_roughly(self, before_ms: int) -> Iterator[BlobInfo]:
        return self._timed(self._below.scan_roughly, before_ms)

    def _timed(self, scan: Callable[[int], Iterator[BlobInfo]], before_ms: int) -> Iterator[BlobInfo]:
        began_s = _monotonic()
        outcome = "ok"
        try:
            yield from scan(before_ms)
        except Exception as error:
            outcome = outcome_of(error)
            raise
        finally:
            self._watch.request("list", outcome, _monotonic() - began_s)


class MeasuredWriter(BlobWriter):
    def __init__(self, below: BlobWriter, watch: Watch) -> None:
        self._below = below
        self._watch = watch

    def write(self, chunk: bytes | memoryview) -> None:
        try:
            self._below.write(chunk)
        except S3Error as error:
            self._watch.request("put", outcome_of(error), 0.0)
            raise

    def room(self) -> memoryview:
        return self._below.room()

    def wrote(self, count: int) -> None:
        try:
            self._below.wrote(count)
        except S3Error as error:
            self._watch.request("put", outcome_of(error), 0.0)
            raise

    def pause(self) -> None:
        self._below.pause()

    def commit(self) -> BlobRef:
        return counted(self._watch, "put", self._below.commit)

    def discard(self) -> None:
        self._below.discard()


def counted[T](watch: Watch, op: str, request: Callable[..., T], *args: object) -> T:
    """Call `request(*args)`, record its outcome and duration, and pass on its result or exception."""
    began_s = _monotonic()
    outcome = "ok"
    try:
        return request(*args)
    except Exception as error:
        outcome = outcome_of(error)
        raise
    finally:
        watch.request(op, outcome, _monotonic() - began_s)


def outcome_of(error: Exception) -> str:
    if isinstance(error, BlobMissing):
        return "missing"
    if isinstance(error, SlowDown):
        return "slow_down"
    return "unavailable" if isinstance(error, ServiceUnavailable) else "error"
