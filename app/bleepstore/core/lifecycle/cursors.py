"""Which versions the lifecycle rules have to look at, and how far they have come.

A *look* goes over a bucket's versions in the order of their age, up to those that are too young for it, and goes on
there the next time. So its cost is that of the versions that have come of age. Each number of days in the rules has a
look of its own. Rules that do not wait, such as those for lone delete markers, have one for all new versions.
"""

from __future__ import annotations

import hashlib
import json
from collections.abc import Iterator
from typing import Final, NamedTuple

from bleepstore.domain.config.lifecycle import Configuration, due_after
from bleepstore.metadata.base import MetadataStore

NOTE: Final = "lifecycle"
# Versions are stamped before their commit, so neighbours may be in the wrong order by the duration of a request.
DISORDER_MAX_MS: Final = 600_000


class Look(NamedTuple):
    """A look at versions that are `days` old, from the moment `from_ms` on."""

    days: int
    from_ms: int = 0

    @property
    def name(self) -> str:
        return f"{self.days}@{self.from_ms}"

    def due_ms(self, modified_ms: int, day_ms: int) -> int:
        return max(self.from_ms, due_after(modified_ms, self.days, day_ms) if self.days else modified_ms)


def looks_of(rules: Configuration) -> Iterator[Look]:
    """Return the looks that a bucket's enabled rules need, each once."""
    return iter(dict.fromkeys(_looks(rules)))


def _looks(rules: Configuration) -> Iterator[Look]:
    for rule in rules.enabled:
        moves = (*rule.transitions, *rule.noncurrent_transitions)
        for days in (rule.expiration_days, rule.noncurrent_days, *(move.days for move in moves)):
            if days is not None:
                yield Look(days)
        for date_ms in (rule.expiration_date_ms, *(move.date_ms for move in moves)):
            if date_ms is not None:
                yield Look(0, date_ms)
        # A new version may be one too many, and a new delete marker may be alone.
        if rule.deletes_lone_markers or rule.newer_noncurrent or any(move.newer_noncurrent for move in moves):
            yield Look(0)


class Marks:
    """How far each look has come in each bucket, as the metadata keep it.

    A bucket's marks belong to its rules: after a change of them, all versions are looked at once more.
    """

    def __init__(self, metadata: MetadataStore) -> None:
        self._metadata = metadata
        self._text = metadata.note(NOTE)
        self._marks: dict[str, dict[str, int | str]] = json.loads(self._text or "{}")
        self._used: set[str] = set()

    def of(self, bucket_id: int, rules: str) -> dict[str, int | str]:
        """Return a bucket's marks by the names of looks, to be changed in place. `rules` is the text of its rules."""
        name, digest = str(bucket_id), hashlib.sha256(rules.encode()).hexdigest()[:16]
        self._used.add(name)
        if self._marks.get(name, {}).get("rules") != digest:
            self._marks[name] = {"rules": digest}
        return self._marks[name]

    def drop_others(self) -> None:
        """Forget the buckets that were not asked for since the marks were read: they have no rules any more."""
        self._marks = {name: marks for name, marks in self._marks.items() if name in self._used}

    def save(self) -> bool:
        """Return False if another process has saved its marks meanwhile. Raises: as `MetadataStore.put_note`."""
        text = json.dumps(self._marks, separators=(",", ":"))
        if text == (self._text or "{}"):
            return True
        if not self._metadata.put_note(NOTE, text, self._text):
            return False
        self._text = text
        return True


__all__ = ["DISORDER_MAX_MS", "Look", "Marks", "looks_of"]
