"""Delays the deletion of orphans (blobs that no metadata row refers to), and suspends it if too many appear at once.

An orphan is usually left by a process that was killed during a write. However, if metadata rows are lost, their blobs
look like orphans too, and deleting them would destroy data. The garbage collector therefore keeps a list of each
backend's orphans, called the quarantine. It deletes an orphan only after it has been listed for `orphan_keep_s`.

While a blob is in quarantine, it can still be recovered: a restored row, or a row created by `fsck --adopt`, may refer
to it. Each complete scan of the backend rewrites the list, and leaves out the blobs that have a row again.

A *remnant* is what remains of a deleted blob on a disk that was away during the delete (`BlobInfo.is_remnant`). An
outage can leave any number of them, so remnants are not listed and do not suspend anything. They share one quarantine,
which begins when a scan first finds any.

The list is stored in the metadata as a system property (a named string) that contains JSON:

    {"found": {STEADY_MS: DIGESTS, …}, "unlisted": N, "expected": N, "expected_ms": STEADY_MS, "is_suspended": BOOL,
     "remnants_ms": STEADY_MS}

"found" groups the orphans by the time at which they were found. Each blob reference is hashed to DIGEST_CHARS
characters, and DIGESTS is a group's hashes joined without separators. The class `Quarantine` explains the other fields.
"""

from __future__ import annotations

import hashlib
import json
from collections import defaultdict
from collections.abc import Callable, Collection, Mapping, Sequence
from itertools import chain, islice
from typing import Final, NamedTuple

from bleepstore.core.clock.moment import Moment
from bleepstore.core.store import Store
from bleepstore.domain.errors import SlowDown
from bleepstore.domain.types import BlobRef
from bleepstore.metadata import properties
from bleepstore.metadata.base import MetadataStore
from bleepstore.metadata.system_property import compact_json
from bleepstore.storage.base import BlobInfo

DIGEST_CHARS: Final = 16
LISTED_MAX: Final = 10_000  # 160 KB, which fits into a single value in every engine

# A write leaves an orphan only if it is killed between its last byte and its commit. See `suspension_threshold`.
KILLED_OF_ONE_CLIENT: Final = 10  # the AWS CLI and boto3 send this many parts concurrently
KILLED_MAX: Final = 500


class Quarantine(NamedTuple):
    """One backend's orphans (blobs that no metadata row refers to), which are kept for a while before deletion.

    The list reflects the last complete scan of the backend. Its timestamps are not wall-clock times. They come from a
    monotonic clock that is kept in the metadata ("steady time" in core/clock/store_clock.py).
    """

    found: Mapping[str, int] = {}  # when each orphan was found, keyed by the digest of its reference
    unlisted: int = 0  # orphans beyond LISTED_MAX; their quarantine starts when the list has room
    expected: int = 0  # garbage blobs left on the backend while it was not configured; they will appear as orphans
    expected_ms: int = 0  # when `expected` was last increased
    is_suspended: bool = False
    remnants_ms: int = 0  # when the quarantine of the remnants began, or 0 if the last scan left none

    @property
    def orphans(self) -> int:
        return len(self.found) + self.unlisted

    def has(self, blob: BlobRef) -> bool:
        return _digest(blob) in self.found

    def without(self, blobs: Collection[BlobRef]) -> Quarantine:
        gone = set(map(_digest, blobs))
        return self._replace(found={digest: ms for digest, ms in self.found.items() if digest not in gone})

    def advice(self) -> str:
        """Return a message that tells the operator why unreferenced blobs are not being deleted, and what to do."""
        return (
            f"{self.orphans} blobs have no object, which is more than killed writes can explain. Metadata may have "
            "been lost or rolled back. No orphan is deleted until you decide. Restore the right metadata, or turn the "
            "blobs into objects with `bleepstore fsck --adopt`. If they may be deleted, run "
            "`bleepstore sweep --confirm-orphans`"
        )


class Census:
    """Collects the orphans (blobs that no metadata row refers to) that one scan of a storage backend finds.

    It counts all orphans, but keeps at most 2 * LISTED_MAX of their references in memory.
    """

    def __init__(self, store: Store, name: str, now: Moment) -> None:
        self._store = store
        self._name = name
        self._began_ms = now.steady_ms
        self._before = read(store.metadata, name)
        self._blobs = 0
        self._orphans = 0
        self._listed: list[BlobRef] = []
        self._others: list[BlobRef] = []
        self._has_kept_remnants = False
        began_ms, keep_s = self._before.remnants_ms, store.limits.orphan_keep_s
        self._are_remnants_due = bool(began_ms and now.before(keep_s)) and began_ms <= now.steady_ms - keep_s * 1_000

    def is_remnant(self, blob: BlobInfo) -> bool:
        """Return whether an unreferenced blob may be treated as a remnant.

        An orphan looks like one while a replaced disk is being filled, and must not escape a suspension that way.
        """
        return blob.is_remnant and not self._before.is_suspended and not self._before.has(blob.ref)

    def add_remnants(self, remnants: Sequence[BlobRef]) -> Sequence[BlobRef]:
        """Record the unreferenced remnants of one batch, and return those whose quarantine has ended."""
        if self._are_remnants_due:
            return remnants
        self._has_kept_remnants |= bool(remnants)
        return ()

    def add(self, blobs: int, orphans: Sequence[BlobRef]) -> None:
        """Record the result of scanning one batch of blobs.

        `blobs` is the total number of blobs in the batch. `orphans` lists the ones that no metadata row refers to.
        """
        self._blobs += blobs
        self._orphans += len(orphans)
        for blob in orphans:
            kept = self._listed if self._before.has(blob) else self._others
            if len(kept) < LISTED_MAX:
                kept.append(blob)

    def conclude(self, now: Moment) -> tuple[Quarantine, int, list[BlobRef]]:
        """Finish a complete scan, and save its orphans (unreferenced blobs) as the backend's new quarantine.

        Return the saved quarantine, the number of new orphans, and the orphans that are now due for deletion.
        """
        limits = self._store.limits
        blobs = {_digest(blob): blob for blob in islice(chain(self._listed, self._others), LISTED_MAX)}
        new = 0

        def updated(old: Quarantine) -> Quarantine:
            nonlocal new
            new = max(self._orphans - len(blobs.keys() & old.found.keys()) - old.unlisted, 0)
            is_many = new - old.expected > suspension_threshold(self._blobs)
            # A scan skips young blobs, so expected orphans can keep appearing until the grace period has passed.
            may_follow = self._began_ms - old.expected_ms <= limits.orphan_grace_s * 1_000
            return old._replace(
                found={digest: old.found.get(digest, now.steady_ms) for digest in blobs},
                unlisted=self._orphans - len(blobs),
                expected=max(old.expected - new, 0) if may_follow else 0,
                is_suspended=is_many or (old.is_suspended and self._orphans > 0),
                remnants_ms=(old.remnants_ms or now.steady_ms) if self._has_kept_remnants else 0,
            )

        state = change(self._store.metadata, self._name, updated)
        if not now.before(limits.orphan_keep_s):
            # The store's clock has run for less than the quarantine period, so no quarantine can have ended. An entry
            # that looks old enough was dated before the clock was restarted.
            return state, new, []
        until_ms = now.steady_ms - limits.orphan_keep_s * 1_000
        return state, new, [blobs[digest] for digest, found_ms in state.found.items() if found_ms <= until_ms]


def suspension_threshold(blobs: int) -> int:
    """Return the limit on new orphans (unreferenced blobs) per scan. Above it, deletion of orphans is suspended.

    A few orphans are normal, because a process that is killed during a write can leave one behind. Many orphans suggest
    that metadata was lost.

    `blobs` is the number of blobs on the backend, orphans included.
    """
    # Allow 1% of the blobs, within fixed bounds. Also cap the limit at half of the blobs, so that a small store cannot
    # lose most of them unnoticed. The limit is always at least 1.
    return min(max(blobs // 100, KILLED_OF_ONE_CLIENT), KILLED_MAX, max(blobs // 2, 1))


def quarantines(store: Store) -> dict[str, Quarantine]:
    """Return each configured backend's quarantine (its unreferenced blobs that await deletion), by backend name."""
    return {name: read(store.metadata, name) for name in store.storage.members()}


def suspensions(store: Store) -> dict[str, Quarantine]:
    """Return the quarantines in which a scan found suspiciously many unreferenced blobs, by backend name.

    Such a scan suggests that metadata rows were lost, and the loss can affect every backend. While the result has any
    entry, no backend's unreferenced blobs are deleted.
    """
    return {name: state for name, state in quarantines(store).items() if state.is_suspended}


def confirm(store: Store) -> int:
    """Allow orphans (unreferenced blobs) to be deleted again on every backend where their deletion was suspended.

    Return the total number of orphans on those backends. They are not deleted at once: each orphan is still kept until
    its own waiting period (`orphan_keep_s`) ends.
    """
    return sum(
        change(store.metadata, name, lambda old: old._replace(is_suspended=False)).orphans
        for name in suspensions(store)
    )


def expect(metadata: MetadataStore, name: str, count: int, now: Moment) -> None:
    """Record that `count` unused blobs could not be deleted, because their backend is no longer in the configuration.

    If the backend is added back, a scan will find these blobs as orphans. It could take them for a sign of lost
    metadata and suspend deletion. To avoid this false alarm, the scan subtracts `count` from the number of new orphans.
    """
    change(metadata, name, lambda old: old._replace(expected=old.expected + count, expected_ms=now.steady_ms))


def read(metadata: MetadataStore, name: str) -> Quarantine:
    return _loaded(properties.QUARANTINE.of(name).text(metadata))


def change(metadata: MetadataStore, name: str, changed: Callable[[Quarantine], Quarantine]) -> Quarantine:
    """Atomically replace a backend's quarantine by the result of `changed`, and return it. Raises: SlowDown."""
    return properties.QUARANTINE.of(name).encoded(_loaded, _dumped).update(metadata, changed, SlowDown())


def _digest(blob: BlobRef) -> str:
    return hashlib.blake2b(blob.encode(), digest_size=DIGEST_CHARS // 2).hexdigest()


def _dumped(state: Quarantine) -> str:
    by_time = defaultdict[int, list[str]](list)
    for digest, found_ms in state.found.items():
        by_time[found_ms].append(digest)
    found = {found_ms: "".join(digests) for found_ms, digests in by_time.items()}
    return compact_json(state._asdict() | {"found": found})


def _loaded(text: str | None) -> Quarantine:
    """Parse a quarantine (a backend's list of unreferenced blobs) from its stored JSON.

    If `text` is None or unreadable, return an empty quarantine. The next scan then treats every unreferenced blob as
    newly found.
    """
    try:
        fields = json.loads(text or "null")
        fields["found"] = {
            digests[start : start + DIGEST_CHARS]: int(found_ms)
            for found_ms, digests in fields["found"].items()
            for start in range(0, len(digests), DIGEST_CHARS)
        }
        fields.setdefault("remnants_ms", 0)  # earlier releases do not write this field
        return Quarantine(*(fields[name] for name in Quarantine._fields))
    except ValueError, TypeError, KeyError, AttributeError:
        return Quarantine()
