"""The setting `storage.verify_reads`, and the blobs that this process has verified recently."""

from __future__ import annotations

import time
from collections import OrderedDict
from collections.abc import Callable
from contextlib import suppress
from typing import Final

from bleepstore.domain.types import BlobRef

TRUST_S: Final = 600.0
BLOBS_MAX: Final = 16_384  # about 3 MB


class VerifiedBlobs:
    """The recently verified blobs. Threads need no lock, because each step is one operation on a dictionary."""

    def __init__(self, mode: str = "first", monotonic: Callable[[], float] = time.monotonic) -> None:
        self.is_enabled = mode != "never"
        self.in_progress: set[BlobRef] = set()  # blobs that are being verified before a read
        self._is_always = mode == "always"
        self._monotonic = monotonic
        self._until_s: OrderedDict[BlobRef, float] = OrderedDict()

    def is_due(self, ref: BlobRef) -> bool:
        """Return whether a client's read of this whole blob must verify it."""
        return self.is_enabled and (self._is_always or self._monotonic() >= self._until_s.get(ref, 0.0))

    def is_recent(self, ref: BlobRef) -> bool:
        return self._monotonic() < self._until_s.get(ref, 0.0)

    def add(self, ref: BlobRef) -> None:
        self.forget(ref)
        now_s = self._monotonic()
        self._until_s[ref] = now_s + TRUST_S
        if len(self._until_s) > BLOBS_MAX:
            self._until_s.popitem(last=False)
        # The new entry replaces an expired one, or a quiet server's memory would grow for hours.
        with suppress(RuntimeError, KeyError, StopIteration):  # another thread has changed the dictionary
            oldest, until_s = next(iter(self._until_s.items()))
            if until_s <= now_s:
                self.forget(oldest)

    def forget(self, ref: BlobRef) -> None:
        self._until_s.pop(ref, None)
