"""Recognises a gateway's new folder that has been another bucket's, whose policies its new name would not have."""

from __future__ import annotations

from contextlib import closing, suppress
from typing import Final

from bleepstore.core.buckets.origin_rules import attached_buckets
from bleepstore.core.store import Store
from bleepstore.domain.config.origins import writes_of
from bleepstore.domain.types import ListQuery
from bleepstore.origins.exclusions import exclusions
from bleepstore.origins.rows import has_content
from bleepstore.origins.sources.base import Source, Unreadable
from bleepstore.origins.sources.writing import MARK, OWN_FOLDER

MARKS_MAX: Final = 1_000
SAMPLE_ROWS: Final = 4  # of a bucket whose folder has vanished


def foreign_mark(store: Store, folder: Source, *, is_new_store: bool) -> str:
    """Return whose mark a folder without a bucket has, or "" if that is no reason to wait.

    To a store that has only just found the gateway, unknown marks are those of an earlier store. To any other, they may
    be those of a bucket that was discarded, or lost in a restore.
    """
    try:
        marks = set(filter(MARK.fullmatch, folder.names_in(f"{OWN_FOLDER}/", MARKS_MAX)))
    except Unreadable:
        return "" if is_new_store else "it has marks that the server may not read"
    for bucket, _ in attached_buckets(store) if marks else ():
        if writes_of(bucket).mark in marks:
            return f"it has the mark of the bucket {bucket.name}"
    return "it has the mark of a former bucket" if marks and not is_new_store and _has_objects(folder) else ""


def has_objects_of(store: Store, folder: Source, bucket: str) -> bool:
    """Return whether a folder has one of a bucket's first objects, unchanged. Only a writable gateway has marks."""
    for row in store.metadata.list_current(ListQuery(bucket, limit=SAMPLE_ROWS)).entries:
        with suppress(Unreadable):
            if row.size_bytes and (found := folder.describe(row.key)) and has_content(row, found.entry):
                return True
    return False


def _has_objects(folder: Source) -> bool:
    """A CreateBucket that was killed leaves a folder with nothing but its mark."""
    with closing(folder.pages()) as pages:
        return any(not exclusions(()).matched(each.key) for page in pages for each in page)
