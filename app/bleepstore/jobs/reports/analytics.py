"""Storage class analysis: counts a bucket's objects by storage class and age, and adds them to a CSV export.

The server does not record which objects are read, so the export's columns about traffic stay empty.
Source: "Amazon S3 analytics – Storage Class Analysis", AWS S3 user guide; specs/reports.md.
"""

from __future__ import annotations

import csv
import io
import time
from bisect import bisect_right
from collections import Counter
from collections.abc import Iterator, Sequence
from contextlib import closing
from itertools import pairwise
from typing import Final
from urllib.parse import quote, urlencode

from bleepstore import runtime
from bleepstore.core.objects.read import chunks, open_content
from bleepstore.domain.config.reports import Filter
from bleepstore.domain.errors import InvalidRequest
from bleepstore.jobs.reports.csv_cells import line, text_cell
from bleepstore.jobs.reports.run import Run

AGED_MIN_BYTES: Final = 128 << 10  # as at AWS, smaller objects are counted only in the group ALL
EXPORT_MAX_BYTES: Final = 4 << 20  # beyond this size, the export loses its oldest days
EXPORT_ROWS_MAX: Final = 70_000  # more real rows do not fit in that size
ROW_MAX_CHARS: Final = 256 << 10

_COLUMNS: Final = (
    "Date", "ConfigId", "Filter", "StorageClass", "ObjectAge", "ObjectCount", "DataUploaded_MB", "Storage_MB",
    "DataRetrieved_MB", "GetRequestCount", "CumulativeAccessRatio", "ObjectAgeForSIATransition",
    "RecommendedObjectAgeForSIATransition",
)  # fmt: skip
_HEADER: Final = ",".join(_COLUMNS) + "\n"
_FIRST_DAYS: Final = (0, 15, 30, 45, 60, 75, 90, 120, 150, 180, 365, 730)
_GROUPS: Final = (*(f"{first:03}-{following - 1:03}" for first, following in pairwise(_FIRST_DAYS)), "730+")
_ALL: Final = "ALL"

Row = Sequence[str]


def write_analysis(run: Run) -> Iterator[None]:
    """Add today's rows to the export. Yields after each page of objects, so that the caller can pause."""
    filter_, day_ms = run.configuration.filter or Filter(), run.store.limits.lifecycle_day_s * 1_000
    counts: Counter[tuple[str, str]] = Counter({("STANDARD", _ALL): 0})  # by storage class and age group
    sizes: Counter[tuple[str, str]] = Counter()
    for page in run.pages(all_versions=True):
        for version in runtime.paced(page):
            if version.is_delete_marker or not filter_.takes(version.key, version.tags):
                continue
            run.objects += 1
            aged = _GROUPS[bisect_right(_FIRST_DAYS, max(run.started_ms - version.modified_ms, 0) // day_ms) - 1]
            for group in (aged, _ALL) if version.size_bytes >= AGED_MIN_BYTES else (_ALL,):
                counts[version.storage_class, group] += 1
                sizes[version.storage_class, group] += version.size_bytes
        yield
    date = time.strftime("%m-%d-%Y", time.gmtime(run.started_ms // 1_000))
    heading = (date, text_cell(run.configuration.id), _described(filter_))
    today: list[Row] = [
        (*heading, *group, str(count), "", f"{sizes[group] / (1 << 20):.6f}", "", "", "", "", "")
        for group, count in counts.items()
    ]
    run.location = run.layout.export()
    run.write(run.location, _export([*today, *(row for row in _history(run) if row[0] != date)]), "text/csv")


def _described(filter_: Filter) -> str:
    """Return the filter as a query string, which starts with a letter and is therefore never a formula."""
    terms = [("prefix", filter_.prefix)] if filter_.prefix else []
    return urlencode([*terms, *((f"tag:{key}", value) for key, value in filter_.tags)], safe="/:", quote_via=quote)


def _history(run: Run) -> list[Row]:
    """Return the rows of the existing export. Raises: InvalidRequest if its key holds some other object."""
    store, bucket = run.store, run.destination_bucket().name
    version = store.metadata.look_up(bucket, run.location, inline=True).version
    if version is None or version.is_delete_marker:
        return []
    foreign = InvalidRequest(f"The object {run.location} in {bucket} is not an analytics export. Move it away.")
    if version.size_bytes > EXPORT_MAX_BYTES:
        raise foreign
    data_key = None if version.encryption is None else store.keys.unwrap(version.encryption)
    with closing(chunks(open_content(store, version, 0, version.size_bytes, data_key, is_copy=True))) as body:
        text = b"".join(body).decode(errors="replace")
    if not text.startswith(_HEADER) or text.count("\n") > EXPORT_ROWS_MAX:
        raise foreign
    rows: list[Row] = []
    for each in runtime.paced(io.StringIO(text.removeprefix(_HEADER))):
        try:
            rows.append(next(csv.reader([each])) if len(each) <= ROW_MAX_CHARS else ())
        except csv.Error:
            raise foreign from None
        if len(rows[-1]) != len(_COLUMNS):
            raise foreign
    return rows


def _export(rows: Sequence[Row]) -> bytes:
    """Render the newest days that fit into EXPORT_MAX_BYTES, sorted by date within each age group."""
    days: dict[str, list[tuple[str, str, bytes]]] = {}
    for row in runtime.paced(rows):
        sortable_date = row[0][6:] + row[0][:5]
        days.setdefault(sortable_date, []).append((row[4], sortable_date, line(row).encode()))
    kept, size_bytes = [], len(_HEADER)
    for day in sorted(days, reverse=True):
        size_bytes += sum(len(text) for _, _, text in days[day])
        if size_bytes > EXPORT_MAX_BYTES:
            break
        kept += days[day]
    return _HEADER.encode() + b"".join(text for _, _, text in sorted(kept))
