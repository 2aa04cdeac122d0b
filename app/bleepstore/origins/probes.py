"""Probes a writable origin, with growing pauses while that fails."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager
from typing import Final, NamedTuple

from bleepstore.core.store import Store
from bleepstore.domain.errors import S3Error
from bleepstore.domain.types import Bucket
from bleepstore.origins.key_locks import KeyLocks
from bleepstore.origins.sources.base import OriginUnavailable
from bleepstore.origins.sources.writing import OWN_FOLDER
from bleepstore.origins.status import reason_of
from bleepstore.runtime.back_off import pause_after

RETRY_S: Final = (10.0, 900.0)  # the pause after a failure doubles from the first value to the second


class _Failure(NamedTuple):
    number: int
    due_s: float
    reason: str


class Probes:
    """Remembers, for each mark whose probe fails, when this process may try again."""

    def __init__(self, locks: KeyLocks) -> None:
        self._locks = locks
        self._failures: dict[str, _Failure] = {}

    @contextmanager
    def attempt(self, store: Store, bucket: Bucket, mark: str, *, is_requested: bool = False) -> Iterator[None]:
        """Probe in the `with` block. Raises: the last failure during a pause, unless the operator has requested this."""
        last = self._failures.get(mark)
        if last and store.monotonic() < last.due_s and not is_requested:
            raise OriginUnavailable(last.reason)
        with self._locks.locked(store, bucket, f"{OWN_FOLDER}/"):  # all probes of a mark write the same object
            try:
                yield
            except S3Error as error:
                number = last.number + 1 if last else 1
                due_s = store.monotonic() + pause_after(number, *RETRY_S)
                self._failures[mark] = _Failure(number, due_s, reason_of(error))
                raise
        self._failures.pop(mark, None)

    def pause_s(self, mark: str) -> float:
        """Return the length of the pause after the last attempt, which is 0 unless that has failed."""
        last = self._failures.get(mark)
        return pause_after(last.number, *RETRY_S) if last else 0.0
