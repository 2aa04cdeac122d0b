"""Finds the version that each key had at a given time."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass, replace
from math import inf
from typing import NamedTuple

from bleepstore.core.lifecycle.rules import written_here_ms
from bleepstore.domain.types import NULL_VERSION, Page, Version, VersionQuery
from bleepstore.runtime import paced


class Cut(NamedTuple):
    """A point in a bucket's history."""

    at_ms: float
    trusts_replicas: bool = False  # if true, a replica counts from the time that its sender gave it
    wrong_from_ms: float = inf  # a row dated this late comes from a wrong clock, and counts as before the cut

    def includes(self, row: Version) -> bool:
        written_ms = row.modified_ms if self.trusts_replicas else written_here_ms(row)
        return not self.at_ms < written_ms < self.wrong_from_ms


@dataclass(slots=True)
class KeyHistory:
    """The rows of one key that matter to a job, from its newest back to the one that was current at the cut."""

    newest: Version
    previous: Version | None = None  # the second-newest row, unless `newest` is the row at the cut
    newest_object: Version | None = None  # the newest row, back to `at_cut`, that is not a delete marker
    at_cut: Version | None = None
    has_late_replica: bool = False  # a replica is dated before the cut, but arrived after it
    has_later_null: bool = False  # a later write without versioning may have replaced the row at the cut

    @property
    def key(self) -> str:
        return self.newest.key

    @property
    def then(self) -> Version | None:
        """The object that the key had at the cut."""
        return None if self.at_cut is None or self.at_cut.is_delete_marker else self.at_cut

    def add(self, row: Version, cut: Cut) -> None:
        """Take the key's next older row into account."""
        if self.at_cut is not None:
            return
        if self.previous is None and row is not self.newest:
            self.previous = row
        if self.newest_object is None and not row.is_delete_marker:
            self.newest_object = row
        if cut.includes(row):
            self.at_cut = row
        elif row.modified_ms <= cut.at_ms:
            self.has_late_replica = True
        elif row.version_id == NULL_VERSION:
            self.has_later_null = True


def page_at(list_versions: Callable[[VersionQuery], Page[Version]], query: VersionQuery, cut: Cut) -> Page[KeyHistory]:
    """Return the history of each key in a page of versions. The next page starts after the result's `last`."""
    page = list_versions(query)
    found: list[KeyHistory] = []
    for row in paced(page.entries):
        if not found or found[-1].newest.key != row.key:
            found.append(KeyHistory(row))
        found[-1].add(row, cut)
    if found:
        # The page may have ended among the last key's versions, before the one at the cut.
        last = found[-1]
        rest = page
        while last.at_cut is None and rest.is_truncated and rest.last == last.key:
            rest = list_versions(replace(query, prefix=rest.last, after=rest.last, after_version_id=rest.last_id))
            for row in paced(rest.entries):
                if row.key == last.key:
                    last.add(row, cut)
    return Page(tuple(found), page.common_prefixes, page.is_truncated, page.last)
