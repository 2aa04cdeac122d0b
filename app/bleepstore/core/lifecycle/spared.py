"""Keeps lifecycle rules from expiring Iceberg's pointers, and the locations that the catalogue has chosen.

A key's form tells whether it may belong to a table. No other key costs a query.
"""

from __future__ import annotations

import re
from collections.abc import Iterator
from typing import Final, Protocol

from bleepstore.core.store import Store
from bleepstore.domain.config.lifecycle import Action, Configuration, Verdict
from bleepstore.domain.types import ListQuery

CATALOG: Final = ".iceberg/"  # the prefix of all pointers and namespaces
KEPT_S: Final = 5.0  # a dropped table that comes back is noticed after this time
NAMESPACES_MAX: Final = 1_000  # whose locations are kept
_LOCATION_END: Final = re.compile(r"-[0-9a-f]{12}/")


class TableLocations(Protocol):
    """The package `iceberg` implements this."""

    def managed(self, store: Store, bucket: str, namespace: str) -> tuple[str, ...]:
        """Return the prefixes of the default locations that are in use. `namespace` is the folder that has them."""


def has_catalog(store: Store, bucket: str) -> bool:
    return bool(store.metadata.list_current(ListQuery(bucket, CATALOG, limit=1)).entries)


def possible_locations(key: str) -> Iterator[str]:
    """Yield the folders of a key that have the form of a default location."""
    return (key[: found.end()] for found in _LOCATION_END.finditer(key, key.find("/")))


class Spared:
    """What one bucket's rules spare."""

    def __init__(self, store: Store, bucket: str, rules: Configuration) -> None:
        self._store, self._bucket = store, bucket
        # Clients can tag the files that they no longer need, for a rule that selects that tag.
        self._by_tag = {each.id for each in rules.enabled if each.filter.tags} - {
            each.id for each in rules.enabled if not each.filter.tags
        }
        self._managed: dict[str, tuple[str, ...]] | None = None  # by namespace; None without a catalogue
        self._until_s = -1.0

    def without_expiry(self, key: str, verdicts: list[Verdict], date_ms: float) -> tuple[list[Verdict], str]:
        """Remove the expiries until `date_ms` that a table must not suffer. Also return its location, if that was why."""
        is_pointer = key.startswith(CATALOG)
        if not (is_pointer or _LOCATION_END.search(key)):
            return verdicts, ""
        kept = [
            each
            for each in verdicts
            if each.action is not Action.EXPIRE or each.due_ms > date_ms or (each.rule_id in self._by_tag and not is_pointer)
        ]  # fmt: skip
        if is_pointer or len(kept) == len(verdicts):
            return kept, ""
        location = next(filter(self.is_in_use, possible_locations(key)), "")
        return kept if location else verdicts, location

    def is_in_use(self, location: str) -> bool:
        store, namespace = self._store, location[: location.rfind("/", 0, -1) + 1]
        if store.monotonic() >= self._until_s or len(self._managed or ()) >= NAMESPACES_MAX:
            self._managed = {} if has_catalog(store, self._bucket) else None
            self._until_s = store.monotonic() + KEPT_S
        if self._managed is None:
            return False
        if namespace not in self._managed:
            began_s = store.monotonic()
            self._managed[namespace] = store.features[TableLocations].managed(store, self._bucket, namespace)
            self._until_s += store.monotonic() - began_s
        return location.startswith(self._managed[namespace])
