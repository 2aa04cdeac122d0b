"""Tracks the rows that a scan must not simply remove: those missing from the origin, and those that are excluded."""

from __future__ import annotations

from collections import Counter
from collections.abc import Sequence
from heapq import heappush, heappushpop
from typing import Any, Final
from zlib import crc32

from bleepstore.config.values.origins import Origin
from bleepstore.core.durable_jobs.rounds import Refused
from bleepstore.domain.config.origins import Findings
from bleepstore.domain.types import Bucket, Version
from bleepstore.origins.exclusions import Exclusions, repository_names
from bleepstore.origins.rows import is_copy, is_key
from bleepstore.origins.sources.entry import Entry

UNCONFIRMED_DELETIONS_MAX: Final = 10  # in a tiny origin, deleting most objects is ordinary
SAMPLE_KEYS: Final = 10
OWN_NAMES_MAX_BYTES: Final = 100_000  # every engine can store a document of this size


class Missing:
    """Decides whether so many objects are missing that the origin may be unmounted rather than emptied.

    A scan that suspects this is *doubtful*: it adds keys, but removes none. The added keys would soon outnumber the
    missing ones, so the scan stores a sample of the missing keys. Later scans stay doubtful until the whole sample is
    back.
    """

    def __init__(self, known: Findings) -> None:
        self._held = known.held
        self._count = 0
        self._has_copies = False
        self._has_held_key = False
        self._sample: list[tuple[int, str]] = []

    def add(self, row: Version) -> None:
        self._count += 1
        self._has_copies |= is_copy(row)
        self._has_held_key |= row.key in self._held
        push = heappush if len(self._sample) < SAMPLE_KEYS else heappushpop
        push(self._sample, (crc32(row.key.encode()), row.key))

    def doubt(self, bucket: Bucket, objects: int, *, is_in_place: bool) -> Refused | None:
        """If the origin `is_in_place`, its mark has shown that it is mounted, and only copies could be lost."""
        if is_in_place and not self._has_copies:
            return None
        count = self._count
        are_most = count > objects / 2 and (count == objects or count > UNCONFIRMED_DELETIONS_MAX)
        # The right disk is back; the missing keys came from another.
        is_back = bool(self._held) and not self._has_copies
        if not (self._has_held_key or (are_most and not is_back)):
            return None
        return Refused(
            f"The origin lacks {count:,} of the bucket's {objects:,} objects, such as {max(self._sample)[1]!r}. Is it "
            "unmounted or emptied, or was a folder renamed? Scans may add keys, but remove nothing and replace no "
            f"copy. To delete these objects here too, with their copies, run `bleepstore admin origin scan {bucket.name}"
            " --accept-deletions`."
        )

    def sample(self, *, adds_keys: bool) -> tuple[str, ...]:
        """Return the missing keys that a doubtful scan must store in `Findings.held`."""
        if self._has_held_key:
            return self._held
        return tuple(sorted(key for _, key in self._sample)) if adds_keys else ()


class Excluded:
    """Counts the excluded rows during a scan, and detects backup repositories.

    A backup or an export stays excluded while it has rows, even if the origin's files no longer identify it as one.
    """

    def __init__(self, settings: Origin, known: Findings) -> None:
        self._settings = settings
        self._own_names = set(() if settings.include_backups else known.own_names)
        self._exclusions = Exclusions(settings.exclude, tuple(self._own_names))
        self._exports: set[str] = set()  # the exports that this scan has found among the rows
        self._rows = Counter[str]()  # by own name, or under "" for the patterns

    def unmatched(self, page: Sequence[Entry]) -> list[Entry]:
        """Return the entries that no pattern excludes, and remember any backup repositories among them."""
        entries = [each for each in page if not self._exclusions.matched(each.key)]
        found = {name for each in entries for name in repository_names(each.key) if is_key(name)}
        if not (found <= self._own_names or self._settings.include_backups):
            self._own_names |= found
            self._exclusions = Exclusions(self._settings.exclude, tuple(self._own_names))
        return entries

    def covering(self, key: str) -> str:
        if key in self._exports:
            return key
        return self._exclusions.own(key) or self._exclusions.matched(key)

    def add_export(self, key: str) -> None:
        self._exports.add(key)
        self.count_row(key, 1)

    def count_row(self, name: str, sign: int) -> None:
        is_own = name in self._own_names or name in self._exports
        self._rows[name if is_own else ""] += sign

    def findings(self) -> dict[str, Any]:
        """Return the fields of `Findings` that hide the counted rows. Raises: Refused."""
        own_names = tuple(sorted(name for name, count in self._rows.items() if name and count))
        if len("".join(own_names).encode()) > OWN_NAMES_MAX_BYTES:
            raise Refused(
                f"The bucket has too many backups and exports to hide, such as {own_names[0]!r}. Exclude their folder."
            )
        return {"patterns": self._settings.exclude, "has_excluded_rows": bool(self._rows[""]), "own_names": own_names}
