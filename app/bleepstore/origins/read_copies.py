"""Copies objects in the background after clients have read them, if the bucket's `copy` option allows that."""

from __future__ import annotations

from itertools import islice
from typing import Final

from bleepstore import runtime
from bleepstore.core.mode import Effect
from bleepstore.core.store import Store
from bleepstore.domain.config.origins import Copy, attachment_of
from bleepstore.domain.errors import S3Error
from bleepstore.domain.types import BlobRef, Version
from bleepstore.origins import fill

QUEUE_MAX: Final = 1_000  # if the queue is full, an object is copied after a later read instead
COPIES_AT_ONCE: Final = 4
REFUSAL_KEPT_S: Final = 1.0  # how long to remember that a bucket makes no copies, to save a lookup per read


class ReadCopies:
    """One worker's queue of copies. If the worker is killed, the queued objects simply stay uncopied."""

    def __init__(self) -> None:
        self._waiting: dict[BlobRef, Version] = {}
        self._running: set[BlobRef] = set()
        self._refused_until_s: dict[str, float] = {}

    def offer(self, store: Store, ref: BlobRef, version: Version) -> None:
        """Queue a version that is being read. This never switches greenlets."""
        if store.monotonic() < self._refused_until_s.get(version.bucket, 0.0):
            return
        if len(self._waiting) < QUEUE_MAX and ref not in self._running:
            self._waiting[ref] = version
            self._start(store)

    def _start(self, store: Store) -> None:
        for ref in list(islice(self._waiting, COPIES_AT_ONCE - len(self._running))):
            self._running.add(ref)
            runtime.spawn(self._copy, store, ref, self._waiting.pop(ref))

    def _copy(self, store: Store, ref: BlobRef, version: Version) -> None:
        try:
            attachment = attachment_of(store.metadata.bucket(version.bucket))
            if attachment is None or attachment.copy is Copy.NEVER or store.mode.refusal(Effect.CHANGE):
                self._refused_until_s[version.bucket] = store.monotonic() + REFUSAL_KEPT_S
            elif fill.is_uncopied(store, version):
                fill.copy_in(store, version)
        except S3Error as error:
            fill.log_failure(version, error)
        finally:
            self._running.discard(ref)
            self._start(store)
