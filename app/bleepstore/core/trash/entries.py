"""Lists a trash's entries, and removes them for good."""

from __future__ import annotations

from collections.abc import Callable, Iterator, Sequence
from contextlib import suppress
from functools import partial
from math import inf
from typing import Final, NamedTuple

from bleepstore.core import iterate, object_log
from bleepstore.core.feed.describe import removal_op_id
from bleepstore.core.store import Store
from bleepstore.core.trash import settings
from bleepstore.core.trash.settings import Pair
from bleepstore.domain.config.names import TRASH
from bleepstore.domain.errors import NoSuchBucket, PreconditionFailed, S3Error, SlowDown
from bleepstore.domain.object_records import DELETE, ObjectRecord
from bleepstore.domain.trash import Kept
from bleepstore.domain.types import ANY_SEQUENCE, Bucket, Guard, Page, Removal, Version, Versioning, VersionQuery
from bleepstore.metadata.base import MetadataStore, attempts_at
from bleepstore.metadata.features.objects import read_each
from bleepstore.runtime import paced

READ_ROWS_MAX: Final = 20_000  # a request that has read this many ends with what it has found
REMOVALS_MAX: Final = 500  # for one commit, because clients' writes queue behind them
EMPTIED_MAX: Final = 5_000  # for one request


class Selection(NamedTuple):
    prefix: str = ""
    since_ms: float = 0
    before_ms: float = inf
    after: tuple[str, str] | None = None  # the key and the id of the row at which the last page ended
    has_earlier: bool = False  # whether to include the entries of earlier buckets of the same name
    is_key: bool = False  # `prefix` is a whole key, so longer keys are left out

    def page(self, metadata: MetadataStore, query: VersionQuery) -> Page[Version]:
        return iterate.page_of_key(metadata, query) if self.is_key else metadata.list_versions(query)


class Found(NamedTuple):
    entries: Sequence[Kept] = ()
    last: Version | None = None  # the row after which the selection continues, unless it has ended


def listed(store: Store, pair: Pair, selection: Selection, limit: int) -> Found:
    """Return the next entries: keys ascending, the last removal first. A page can be empty although more follow."""
    found, last = _select(store.metadata, pair, selection, limit)
    # A spare entry stays spare when its version is lost later, so only the version's newest entry counts.
    by_version: dict[object, Kept] = {}
    for each in found:
        by_version.setdefault((each.row.key, each.entry.version_id, each.rank), each)
    newest = list(by_version.values())
    spare = read_each(store.metadata, partial(is_spare, store.metadata, pair.bucket), newest)
    return Found([each for each, is_left_out in zip(newest, spare, strict=True) if not is_left_out], last)


def empty(
    store: Store, pair: Pair, selection: Selection, admit: Callable[[Sequence[Kept]], object], *, is_dry_run: bool
) -> Found:
    """Remove the next entries for good, and return them. `admit` may refuse them first."""
    found = _select(store.metadata, pair, selection, EMPTIED_MAX)
    admit(found.entries)
    if found.entries and pair.trash is not None and not is_dry_run:
        with suppress(SlowDown):  # on a full disk, only removals succeed
            settings.note_gap(store, pair.name, max(each.removed_ms for each in found.entries))
        rows = [each.row for each in found.entries]
        remove_rows(store, pair.trash, rows)
        audit(store, pair.trash, rows, "admin")
    return found


def is_spare(metadata: MetadataStore, bucket: Bucket | None, kept: Kept) -> bool:
    """Return whether the bucket still has an entry's version, because the change that would destroy it never came."""
    if bucket is None or bucket.created_ms != kept.entry.bucket_created_ms:
        return False
    version_id = None if bucket.versioning is Versioning.UNVERSIONED else kept.entry.version_id
    return kept.is_of(metadata.look_up(bucket.name, kept.row.key, version_id).version)


def remove_rows(store: Store, trash: Bucket, rows: Sequence[Version]) -> None:
    """Delete rows of a trash. Their bytes go with the next sweep, unless other versions share them."""
    for first in range(0, len(rows), REMOVALS_MAX):
        left = rows[first : first + REMOVALS_MAX]
        for _ in attempts_at("the trash"):
            guard, now_ms = Guard(trash.id, trash.generation, ANY_SEQUENCE), store.now_ms()
            removals = [
                (
                    Removal(trash.name, row.key, row.version_id, "", "", now_ms, guard=guard),
                    None,
                    removal_op_id(store, trash, row.key, row.version_id, TRASH),
                )
                for row in paced(left)
            ]
            outcomes = store.metadata.remove_all(removals)
            for each in outcomes:
                if isinstance(each, S3Error) and not isinstance(each, PreconditionFailed | NoSuchBucket):
                    raise each
            left = [row for row, each in zip(left, outcomes, strict=True) if isinstance(each, PreconditionFailed)]
            if not left:
                break
            trash = store.metadata.bucket(trash.name)


def audit(store: Store, trash: Bucket, rows: Sequence[Version], via: str) -> None:
    records = (ObjectRecord(each.key, each.version_id, size_bytes=each.size_bytes) for each in rows)
    object_log.audit(store, DELETE, "DeleteObject", trash.name, records, via)


def _select(metadata: MetadataStore, pair: Pair, selection: Selection, limit: int) -> Found:
    """The cursor is always an entry that the caller may see, because it reveals a key."""
    found = []
    for count, kept in enumerate(paced(_rows(metadata, pair, selection)), 1):
        if selection.has_earlier or (pair.bucket and pair.bucket.created_ms == kept.entry.bucket_created_ms):
            if selection.since_ms <= kept.removed_ms < selection.before_ms:
                found.append(kept)
            if len(found) == limit or count >= READ_ROWS_MAX:
                return Found(found, kept.row)
    return Found(found)


def _rows(metadata: MetadataStore, pair: Pair, selection: Selection) -> Iterator[Kept]:
    if pair.trash is not None:
        key, version_id = selection.after or ("", None)
        query = VersionQuery(pair.trash.name, selection.prefix, after=key, after_version_id=version_id)
        with suppress(NoSuchBucket):  # its last entry has just expired
            yield from map(Kept.of, iterate.entries(partial(selection.page, metadata), query))
