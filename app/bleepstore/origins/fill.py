"""Copies objects from their origin into the store. Only a row's blob and checksum change, so clients notice nothing."""

from __future__ import annotations

import time
from collections.abc import Iterator
from contextlib import closing
from functools import partial
from itertools import islice
from math import inf
from typing import Final

from bleepstore import runtime
from bleepstore.core.encryption.selection import choose_encryption
from bleepstore.core.maintenance.move_copy import SURE_S
from bleepstore.core.mode import Effect
from bleepstore.core.objects import ingest
from bleepstore.core.objects.copies import SourcePayload
from bleepstore.core.store import Store
from bleepstore.domain.errors import DamagedData, EntityTooLarge, InvalidBucketState, S3Error, SlowDown
from bleepstore.domain.types import NULL_VERSION, Bucket, Version, VersionQuery
from bleepstore.origins import status
from bleepstore.origins.rounds import OriginRound
from bleepstore.origins.sources.base import ObjectChanged, OriginUnavailable, Unreadable
from bleepstore.runtime.back_off import retry

COPIES_AT_ONCE: Final = 8
BATCH_OBJECTS: Final = 128
FAILURES_IN_A_ROW_MAX: Final = 24
PAUSES_S: Final = (0.5, 2.0, 5.0)  # between retries after SlowDown
SETTLE_S: Final = 2.0  # file times can be this coarse, so a newer file could change and keep its token


def copy_in(store: Store, version: Version) -> None:
    """Copy and verify a version's bytes, and point its row at the copy, unless the row has changed. Raises: S3Error."""
    store.mode.admit(Effect.CHANGE)
    require_unencrypted(store, store.metadata.bucket(version.bucket), repr(version.key))
    if abs(runtime.now_ms() - version.modified_ms) < SETTLE_S * 1_000:
        runtime.sleep(SETTLE_S)
    with closing(SourcePayload(store, version, 0, version.size_bytes)) as payload:
        received = ingest.receive_body(
            store,
            store.storage_for(version.bucket, version.storage_class),
            payload,
            max_bytes=version.size_bytes,
            inline_max_bytes=0,
            algorithm=version.checksum_algorithm,
        )
    copy = received.content.blob
    sure_until_s = time.monotonic() + SURE_S
    assert copy is not None
    with ingest.discarding(store, copy):
        is_taken = store.metadata.fill_blob(version, copy, received.checksum, store.now_ms(), sure_until_s=sure_until_s)
    if not is_taken:
        ingest.discard_blob(store, copy)


def require_unencrypted(store: Store, bucket: Bucket, subject: str = "an object") -> None:
    if choose_encryption(store, bucket, None) is not None:
        raise InvalidBucketState(
            f"The bucket encrypts by default, but a copy of {subject} from its origin would not be encrypted. After "
            "the take-over, copy each object onto itself instead, as docs/tasks/encryption.md shows. With versioning, "
            "then delete the null versions."
        )


class CopyPass:
    """Copies a bucket's objects, starting at the stored cursor. A failed copy does not stop the later ones."""

    def __init__(self, round_: OriginRound) -> None:
        self._round = round_
        self._store = round_.store
        self._done = 0
        self._total = round_.status.uncopied or 0
        self._failure: OriginUnavailable | None = None
        self._failures_in_a_row = 0

    def run(self, until_s: float = inf) -> None:
        """Copy until the end of the bucket, or until the monotonic time `until_s`. Raises: S3Error."""
        remaining = _uncopied(self._round, self._round.status.copy_after)
        while batch := list(islice(remaining, BATCH_OBJECTS)):
            sizes = runtime.gather([partial(self._copy, each) for each in batch], COPIES_AT_ONCE)
            self._round.record(partial(_advanced, batch[-1].key, sizes))
            if self._store.monotonic() >= until_s:
                break
        else:
            self._round.record(lambda old: old._replace(copy_after=""))
        if self._failure is not None:
            raise self._failure

    def _copy(self, version: Version) -> int:
        """Return the number of bytes copied."""
        round_ = self._round
        store = self._store
        round_.progress("copying", min(self._done, self._total), self._total)
        try:
            retry(partial(copy_in, store, version), SlowDown, PAUSES_S)
        except (ObjectChanged, Unreadable, DamagedData, EntityTooLarge) as error:
            is_left_to_scan = round_.attachment.is_scanned and isinstance(error, ObjectChanged)
            if is_uncopied(store, version) and not is_left_to_scan:
                status.report_unreadable(store, round_.bucket, version.key, error)
            return 0
        except OriginUnavailable as error:  # a bad sector looks like an outage
            log_failure(version, error)
            self._failure = OriginUnavailable(f"{version.key!r} was not copied: {error.reason}")
            self._failures_in_a_row += 1
            if self._failures_in_a_row >= FAILURES_IN_A_ROW_MAX:
                raise self._failure from None
            return 0
        self._done += 1
        self._failures_in_a_row = 0
        return version.size_bytes


def log_failure(version: Version, error: S3Error) -> None:
    fields = {"bucket": version.bucket, "key": version.key, "reason": status.reason_of(error)}
    status.log.warning("origin.not_copied", extra=fields)


def count_uncopied(round_: OriginRound) -> int:
    """Count and record the objects whose bytes only the origin has."""
    count = size_bytes = 0
    for version in _uncopied(round_, ""):
        count += 1
        size_bytes += version.size_bytes
        round_.progress("counting", count)
    round_.record(lambda old: old._replace(uncopied=count, uncopied_bytes=size_bytes))
    return count


def is_uncopied(store: Store, version: Version) -> bool:
    """Return whether a version that referred to the origin still does."""
    row = store.metadata.look_up(version.bucket, version.key, NULL_VERSION).version
    return row is not None and row.content.blob == version.content.blob


def _advanced(key: str, sizes: list[int], old: status.Status) -> status.Status:
    left = (old.uncopied or 0) - sum(map(bool, sizes))
    left_bytes = old.uncopied_bytes - sum(sizes)
    return old._replace(copy_after=key, uncopied=max(left, 0), uncopied_bytes=max(left_bytes, 0))


def _uncopied(round_: OriginRound, after: str) -> Iterator[Version]:
    """Yield the versions that refer to the origin. They are null versions, and never move to another key (I19)."""
    metadata = round_.store.metadata
    while True:
        page = metadata.list_versions(VersionQuery(round_.confirm().name, after=after))
        if not page.entries and not page.is_truncated:
            return
        # Resuming within a key's versions could miss one while clients change them.
        after = page.last if page.is_truncated else page.entries[-1].key
        last = metadata.look_up(round_.bucket.name, after, NULL_VERSION).version
        versions = [*(each for each in page.entries if each.key != after), last]
        yield from runtime.paced(each for each in versions if each is not None and each.content.origin_ref)
