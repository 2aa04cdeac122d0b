"""Hides the rows of excluded names. Such rows exist until the next scan, or for longer if they have copies."""

from __future__ import annotations

import sys
from collections.abc import Iterator
from dataclasses import replace
from heapq import merge
from itertools import islice
from typing import Final

from bleepstore import runtime
from bleepstore.config.values.origins import Origin
from bleepstore.core.iterate import PAGE_ROWS
from bleepstore.domain.config.origins import findings_of
from bleepstore.domain.special_buckets import rules_of
from bleepstore.domain.types import Bucket, ListQuery, Page, Version, VersionQuery
from bleepstore.metadata.base import MetadataStore
from bleepstore.origins.exclusions import exclusions

SPARE_ROWS: Final = 50  # extra rows to read for each page, to make up for hidden ones

Query = ListQuery | VersionQuery


def screen_of(bucket: Bucket, settings: Origin | None) -> Screen | None:
    """Return a bucket's screen, or None if it has no rows to hide. Without `settings`, use the stored patterns."""
    found = findings_of(bucket)
    patterns = found.patterns if settings is None else settings.exclude
    own_names = () if settings and settings.include_backups else found.own_names
    may_have_excluded_rows = found.has_excluded_rows or patterns != found.patterns
    if own_names or (patterns and may_have_excluded_rows):
        return Screen(bucket, patterns, own_names)
    return None


class Screen:
    """Filters the rows of excluded names out of one bucket's lookups and listings."""

    def __init__(self, bucket: Bucket, patterns: tuple[str, ...], own_names: tuple[str, ...]) -> None:
        self.patterns = patterns
        self._excluded = exclusions(patterns, own_names)
        self._rules = rules_of(bucket)

    def hides(self, row: Version) -> bool:
        """Return whether a row is hidden. Objects that clients write after the take-over never are."""
        return bool(self._excluded.covering(row.key)) and self._rules.has_origins_date(row)

    def page(self, metadata: MetadataStore, query: Query) -> Page[Version]:
        """Return a page of a listing as if the hidden rows did not exist. Its markers never name a hidden row."""
        found = list(islice(self._visible(metadata, query), query.limit + 1 if query.limit else 0))
        shown = found[: query.limit]
        last = shown[-1] if shown else ""
        return Page(
            tuple(each for each in shown if not isinstance(each, str)),
            tuple(each for each in shown if isinstance(each, str)),
            len(found) > len(shown),
            _name(last),
            last.version_id if isinstance(query, VersionQuery) and not isinstance(last, str) else None,
        )

    def _visible(self, metadata: MetadataStore, query: Query) -> Iterator[Version | str]:
        """Yield the rows, and the common prefixes that have a visible row, in order."""
        query = replace(query, limit=min(query.limit + SPARE_ROWS, PAGE_ROWS))
        while True:
            page = metadata.list_current(query) if isinstance(query, ListQuery) else metadata.list_versions(query)
            entries: list[Version | str] = [each for each in page.entries if not self.hides(each)]
            for each in runtime.paced(merge(entries, page.common_prefixes, key=_name)):
                if not isinstance(each, str) or self._has_rows(metadata, query, each):
                    yield each
            if not page.is_truncated:
                return
            folder = self._hidden_folder(page.last)
            after = max(page.last, folder + chr(sys.maxunicode)) if folder else page.last
            query = replace(query, after=after)
            if isinstance(query, VersionQuery):
                query = replace(query, after_version_id=page.last_id if after == page.last else None)
            runtime.yield_now()

    def _has_rows(self, metadata: MetadataStore, query: Query, prefix: str) -> bool:
        below = type(query)(query.bucket, prefix, limit=1)
        return not self._hidden_folder(prefix) and any(self._visible(metadata, below))

    def _hidden_folder(self, name: str) -> str:
        """Return a folder that contains `name` and has only hidden rows, or ""."""
        attachment = self._rules.attachment
        folder = self._excluded.covering(name)
        return folder if folder.endswith("/") and attachment and attachment.is_scanned else ""


def _name(entry: Version | str) -> str:
    return entry if isinstance(entry, str) else entry.key
