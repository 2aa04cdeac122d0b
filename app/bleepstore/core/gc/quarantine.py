"""The quarantine of orphans: they are kept for a time after they were found, and many at once suspend their deletion.

An orphan is usually what a killed write has left. But the blobs of lost rows look the same, so the sweep lists what it
finds in a note, one for each back end, and deletes only what has been listed for `orphan_keep_s`. Until then an orphan
is not condemned: a row that returns, or that `fsck --adopt` makes, can refer to it. Each complete scan rewrites the
list, which drops such blobs from it. The note is JSON:

    {"found": {STEADY_MS: DIGESTS, …}, "unlisted": N, "expected": N, "expected_ms": STEADY_MS, "is_suspended": BOOL}

DIGESTS stand for the references that were found at that time, DIGEST_CHARS characters for each.
"""

from __future__ import annotations

import hashlib
import json
from collections import defaultdict
from collections.abc import Callable, Collection, Mapping, Sequence
from itertools import chain, islice
from typing import Final, NamedTuple

from bleepstore.core.clock.store_clock import Moment
from bleepstore.core.store import Store
from bleepstore.domain.errors import SlowDown
from bleepstore.domain.types import BlobRef
from bleepstore.metadata.base import MetadataStore

NOTE: Final = "orphans."  # followed by the name of the back end
DIGEST_CHARS: Final = 16
LISTED_MAX: Final = 10_000  # 160 KB, which fits into a value of every engine
TRIES_MAX: Final = 100

# A write leaves an orphan only if it is killed between its last byte and its commit. See `explicable`.
KILLED_OF_ONE_CLIENT: Final = 10  # the AWS CLI and boto3 send this many parts at once
KILLED_MAX: Final = 500


class Quarantine(NamedTuple):
    """The orphans of one back end, as of its last complete scan. Times are those of the store's clock."""

    found: Mapping[str, int] = {}  # when each orphan was found, by the digest of its reference
    unlisted: int = 0  # orphans beyond LISTED_MAX; their time begins when the list has room for them
    expected: int = 0  # garbage that was dropped while the back end was not configured, and will turn up as orphans
    expected_ms: int = 0  # when the last of it was dropped
    is_suspended: bool = False

    @property
    def orphans(self) -> int:
        return len(self.found) + self.unlisted

    def has(self, blob: BlobRef) -> bool:
        return _digest(blob) in self.found

    def without(self, blobs: Collection[BlobRef]) -> Quarantine:
        gone = set(map(_digest, blobs))
        return self._replace(found={digest: ms for digest, ms in self.found.items() if digest not in gone})

    def advice(self) -> str:
        """Return why deletion is suspended, and what the operator can do."""
        return (
            f"{self.orphans} blobs have no object, more than killed writes explain: metadata may have been lost or set back. "
            "No orphan is deleted until you decide. Put the right metadata back, or make objects of the blobs with "
            "`bleepstore fsck --adopt`. If they may be deleted, run `bleepstore sweep --confirm-orphans`"
        )


class Census:
    """What one scan of a back end has seen. It keeps the references of 2 * LISTED_MAX orphans at most."""

    def __init__(self, store: Store, name: str, now: Moment) -> None:
        self._store = store
        self._name = name
        self._began_ms = now.steady_ms
        self._before = read(store.metadata, name)
        self._blobs = 0
        self._orphans = 0
        self._listed: list[BlobRef] = []
        self._others: list[BlobRef] = []

    def add(self, blobs: int, orphans: Sequence[BlobRef]) -> None:
        """Count a slice of the scan: the number of its blobs, and the orphans among them."""
        self._blobs += blobs
        self._orphans += len(orphans)
        for blob in orphans:
            kept = self._listed if self._before.has(blob) else self._others
            if len(kept) < LISTED_MAX:
                kept.append(blob)

    def conclude(self, now: Moment) -> tuple[Quarantine, int, list[BlobRef]]:
        """Store the result of a complete scan. Return it, the number of new orphans, and those whose time is over."""
        limits = self._store.limits
        blobs = {_digest(blob): blob for blob in islice(chain(self._listed, self._others), LISTED_MAX)}
        new = 0

        def judged(old: Quarantine) -> Quarantine:
            nonlocal new
            new = max(self._orphans - len(blobs.keys() & old.found.keys()) - old.unlisted, 0)
            is_many = new - old.expected > explicable(self._blobs)
            # A scan passes over young blobs, so expected orphans may turn up until they are older than the grace.
            may_follow = self._began_ms - old.expected_ms <= limits.orphan_grace_s * 1_000
            return old._replace(
                found={digest: old.found.get(digest, now.steady_ms) for digest in blobs},
                unlisted=self._orphans - len(blobs),
                expected=max(old.expected - new, 0) if may_follow else 0,
                is_suspended=is_many or (old.is_suspended and self._orphans > 0),
            )

        state = change(self._store.metadata, self._name, judged)
        if not now.before(limits.orphan_keep_s):
            return state, new, []  # the clock has not run for that long, so earlier times are those of another clock
        until_ms = now.steady_ms - limits.orphan_keep_s * 1_000
        return state, new, [blobs[digest] for digest, found_ms in state.found.items() if found_ms <= until_ms]


def explicable(blobs: int) -> int:
    """Return how many new orphans killed writes can explain on a back end with this many blobs, orphans included.

    That is one in a hundred, between KILLED_OF_ONE_CLIENT and KILLED_MAX. But a small store must not lose most of its
    blobs unnoticed, so it is never more than half of them, unless that is a single one.
    """
    return min(max(blobs // 100, KILLED_OF_ONE_CLIENT), KILLED_MAX, max(blobs // 2, 1))


def quarantines(store: Store) -> dict[str, Quarantine]:
    """Return the quarantine of each configured back end, by name."""
    return {name: read(store.metadata, name) for name in store.storage.members()}


def suspensions(store: Store) -> dict[str, Quarantine]:
    """Return the quarantines that suspend deletion. Lost rows concern all back ends, so one suspends it on all."""
    return {name: state for name, state in quarantines(store).items() if state.is_suspended}


def confirm(store: Store) -> int:
    """End all suspensions, and return the number of their orphans. These still stay until their time is over."""
    return sum(
        change(store.metadata, name, lambda old: old._replace(is_suspended=False)).orphans
        for name in suspensions(store)
    )


def expect(metadata: MetadataStore, name: str, count: int, now: Moment) -> None:
    """Record that `count` blobs of garbage were left on a back end that is not configured."""
    change(metadata, name, lambda old: old._replace(expected=old.expected + count, expected_ms=now.steady_ms))


def read(metadata: MetadataStore, name: str) -> Quarantine:
    return _loaded(metadata.note(NOTE + name))


def change(metadata: MetadataStore, name: str, changed: Callable[[Quarantine], Quarantine]) -> Quarantine:
    """Replace a quarantine by `changed` of it, atomically, and return the result. Raises: SlowDown."""
    for _ in range(TRIES_MAX):
        text = metadata.note(NOTE + name)
        old = _loaded(text)
        new = changed(old)
        if new == old or metadata.put_note(NOTE + name, _dumped(new), text):
            return new
    raise SlowDown


def _digest(blob: BlobRef) -> str:
    return hashlib.blake2b(blob.encode(), digest_size=DIGEST_CHARS // 2).hexdigest()


def _dumped(state: Quarantine) -> str:
    by_time = defaultdict[int, list[str]](list)
    for digest, found_ms in state.found.items():
        by_time[found_ms].append(digest)
    found = {found_ms: "".join(digests) for found_ms, digests in by_time.items()}
    return json.dumps(state._asdict() | {"found": found}, separators=(",", ":"))


def _loaded(text: str | None) -> Quarantine:
    """Return the stored state, or an empty one if there is none that can be read. All orphans are then found again."""
    try:
        fields = json.loads(text or "null")
        fields["found"] = {
            digests[start : start + DIGEST_CHARS]: int(found_ms)
            for found_ms, digests in fields["found"].items()
            for start in range(0, len(digests), DIGEST_CHARS)
        }
        return Quarantine(*(fields[name] for name in Quarantine._fields))
    except (ValueError, TypeError, KeyError, AttributeError):
        return Quarantine()
