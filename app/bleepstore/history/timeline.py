"""Finds the version that each key had at a given time, in its bucket or in the bucket's trash."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator
from dataclasses import dataclass, replace
from itertools import takewhile
from math import inf
from typing import NamedTuple

from bleepstore.core import iterate
from bleepstore.core.lifecycle.rules import written_here_ms
from bleepstore.domain.trash import Kept, rank_of
from bleepstore.domain.types import NULL_VERSION, Page, Version, VersionQuery
from bleepstore.runtime import paced

ListVersions = Callable[[VersionQuery], Page[Version]]


class Cut(NamedTuple):
    """A point in a bucket's history."""

    at_ms: float
    trusts_replicas: bool = False  # if true, a replica counts from the time that its sender gave it
    wrong_from_ms: float = inf  # a row dated this late comes from a wrong clock, and counts as before the cut

    def includes(self, row: Version) -> bool:
        written_ms = row.modified_ms if self.trusts_replicas else written_here_ms(row)
        return not self.at_ms < written_ms < self.wrong_from_ms

    def had(self, kept: Kept) -> bool:
        """Return whether a lost version was still in its bucket at this point."""
        written_ms = kept.entry.modified_ms if self.trusts_replicas else kept.entry.written_ms
        return written_ms <= self.at_ms < kept.removed_ms


@dataclass(slots=True)
class KeyHistory:
    """The rows of one key that matter to a job, from its newest back to the one that was current at the cut."""

    key: str
    newest: Version | None = None  # None if only the trash has the key
    previous: Version | None = None  # the second-newest row, unless `newest` is the row at the cut
    newest_object: Version | None = None  # the newest row, back to `at_cut`, that is not a delete marker
    at_cut: Version | None = None
    kept: Kept | None = None  # the entry that `at_cut` comes from, if it is in the trash
    removed_ms: int = 0  # when the key last lost a version to the trash
    has_late_replica: bool = False  # a replica is dated before the cut, but arrived after it
    later_null: Version | None = (
        None  # the first later write without versioning; it may have replaced the row at the cut
    )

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
            self.later_null = row

    def add_lost(self, kept: Kept, cut: Cut) -> None:
        """Take one of the key's entries into account, after all its rows. The order of the entries does not matter."""
        self.removed_ms = max(self.removed_ms, kept.removed_ms)
        is_later = kept.entry.version_id == NULL_VERSION and kept.entry.modified_ms > cut.at_ms
        if is_later and (self.later_null is None or kept.entry.modified_ms <= self.later_null.modified_ms):
            self.later_null = kept.as_it_was()
        if cut.had(kept) and not (self.kept is None and kept.is_of(self.at_cut)):
            best = self.kept.rank if self.kept else self.at_cut and rank_of(self.at_cut)
            if best is None or kept.rank > best:
                self.take(kept)

    def take(self, kept: Kept) -> None:
        self.kept, self.at_cut = kept, kept.as_it_was()


def page_at(list_versions: ListVersions, query: VersionQuery, cut: Cut) -> Page[KeyHistory]:
    """Return the history of each key in a page of versions. The next page starts after the result's `last`."""
    page = list_versions(query)
    found: list[KeyHistory] = []
    for row in paced(page.entries):
        if not found or found[-1].key != row.key:
            found.append(KeyHistory(row.key, row))
        found[-1].add(row, cut)
    # The page may have ended among the last key's versions, before the one at the cut.
    for row in paced(rest_of_key(list_versions, query, page) if found and found[-1].at_cut is None else ()):
        found[-1].add(row, cut)
        if found[-1].at_cut is not None:
            break
    return Page(tuple(found), page.common_prefixes, page.is_truncated, page.last)


def with_trash(
    live: Page[KeyHistory], list_versions: ListVersions, query: VersionQuery, cut: Cut, created_ms: int
) -> Page[KeyHistory]:
    """Add the entries of the bucket created at `created_ms` to a page. `query` is the page's, but names the trash.

    Read the page first: a version that is lost meanwhile is then found in at least one of the two.
    """
    page = list_versions(query)
    ends = [each.last for each in (live, page) if each.is_truncated]
    last = min(ends, default=None)  # the order of code points is that of UTF-8
    found = {each.key: each for each in live.entries if last is None or each.key <= last}
    rest: Iterable[Version] = rest_of_key(list_versions, query, page) if last == page.last else ()
    for rows in (page.entries, rest):
        for kept in map(Kept.of, paced(row for row in rows if last is None or row.key <= last)):
            if kept.entry.bucket_created_ms == created_ms:
                found.setdefault(kept.row.key, KeyHistory(kept.row.key)).add_lost(kept, cut)
    return Page(tuple(found[key] for key in sorted(found)), (), bool(ends), last or "")


def rest_of_key(list_versions: ListVersions, query: VersionQuery, page: Page[Version]) -> Iterator[Version]:
    """Yield the rows of a page's last key that did not fit into it."""
    if page.is_truncated:
        rest = replace(query, prefix=page.last, after=page.last, after_version_id=page.last_id)
        yield from takewhile(lambda row: row.key == page.last, iterate.entries(list_versions, rest))
