"""The scans that lifecycle rules need, and the cursors that record how far each scan has got.

A scan reads a bucket's versions from oldest to newest. It stops when it reaches versions that are too young for the
rule, and resumes there on its next run. The cost of a run therefore depends only on how many versions have become old
enough since the previous run.

Each distinct age in the rules, such as 30 days or 90 days, has its own scan. Rules with no waiting period share one
scan, for an age of 0 days. An example is a rule that removes a delete marker when the key has no other versions.
"""

from __future__ import annotations

import hashlib
import json
from collections.abc import Iterator
from typing import Final, NamedTuple

from bleepstore.domain.config.lifecycle import Configuration, due_after
from bleepstore.metadata import properties
from bleepstore.metadata.base import MetadataStore
from bleepstore.metadata.system_property import compact_json

# Versions are timestamped before their commit, so adjacent versions can be out of order by the duration of a request.
DISORDER_MAX_MS: Final = 600_000


class Scan(NamedTuple):
    """A scan of a bucket for versions that are at least `days` old.

    The scan does not run before `from_ms`. For a rule that takes effect on a fixed date, `from_ms` is that date. For
    any other rule it is 0.
    """

    days: int
    from_ms: int = 0

    @property
    def name(self) -> str:
        return f"{self.days}@{self.from_ms}"

    def due_ms(self, modified_ms: int, day_ms: int) -> int:
        return max(self.from_ms, due_after(modified_ms, self.days, day_ms) if self.days else modified_ms)


def scans_of(rules: Configuration) -> Iterator[Scan]:
    """Return one `Scan` for each distinct age or date at which the bucket's enabled lifecycle rules take effect."""
    return iter(dict.fromkeys(_scans(rules)))


def _scans(rules: Configuration) -> Iterator[Scan]:
    for rule in rules.enabled:
        moves = (*rule.transitions, *rule.noncurrent_transitions)
        for days in (rule.expiration_days, rule.noncurrent_days, *(move.days for move in moves)):
            if days is not None:
                yield Scan(days)
        for date_ms in (rule.expiration_date_ms, *(move.date_ms for move in moves)):
            if date_ms is not None:
                yield Scan(0, date_ms)
        # These rules can become due as soon as a version is written. A new version can exceed the limit on noncurrent
        # versions, and a new delete marker can be its key's only version.
        if rule.deletes_lone_markers or rule.newer_noncurrent or any(move.newer_noncurrent for move in moves):
            yield Scan(0)


class ScanCursors:
    """The saved positions (cursors) of every bucket's lifecycle scans.

    A scan looks for versions that a lifecycle rule should now act on, and resumes from its cursor on each run. All
    cursors are stored in the metadata as one JSON document. Changing a bucket's rules resets that bucket's cursors, so
    all its versions are scanned again.
    """

    def __init__(self, metadata: MetadataStore) -> None:
        self._metadata = metadata
        self._text = properties.LIFECYCLE_CURSORS.text(metadata)
        self._cursors: dict[str, dict[str, int | str]] = json.loads(self._text or "{}")
        self._used: set[str] = set()

    def of(self, bucket_id: int, rules: str) -> dict[str, int | str]:
        """Return how far each lifecycle scan of a bucket has got, as a dictionary from scan name to position.

        The caller records progress by modifying this dictionary.

        `rules` is the text of the bucket's lifecycle configuration. If the text has changed since the last scan, all
        positions are reset.
        """
        name, digest = str(bucket_id), hashlib.sha256(rules.encode()).hexdigest()[:16]
        self._used.add(name)
        if self._cursors.get(name, {}).get("rules") != digest:
            self._cursors[name] = {"rules": digest}
        return self._cursors[name]

    def drop_others(self) -> None:
        """Drop the saved scan positions of every bucket that has not been passed to `of()`.

        This cleans up after buckets whose lifecycle rules were removed. First call `of()` for every bucket that still
        has rules.
        """
        self._cursors = {name: cursors for name, cursors in self._cursors.items() if name in self._used}

    def save(self) -> bool:
        """Write the scan positions to the metadata, and return whether that succeeded.

        The result is False if another process has changed the stored positions since they were loaded.

        Raises: the errors of `MetadataStore.put_note`.
        """
        text = compact_json(self._cursors)
        if text == (self._text or "{}"):
            return True
        if not properties.LIFECYCLE_CURSORS.swap(self._metadata, text, self._text):
            return False
        self._text = text
        return True
