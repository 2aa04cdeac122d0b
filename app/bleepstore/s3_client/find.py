"""Follows the pages of BleepStore's own listings: folder sizes and rows. See specs/find.md."""

from __future__ import annotations

import json
from collections.abc import Callable, Iterator, Mapping, Sequence
from typing import Final

from bleepstore.domain import find
from bleepstore.domain.find import Counts
from bleepstore.s3_client.errors import Rejected

FOLDERS_MAX: Final = 1_000_000

# Sends a GET with these parameters for the bucket. Returns the headers, with lower-case names, and the body.
Fetch = Callable[[Mapping[str, str]], tuple[Mapping[str, str], bytes]]


def folder_sizes(fetch: Fetch, prefix: str, depth: int, folders_max: int = FOLDERS_MAX) -> dict[str, Counts]:
    """Return the sums of the prefix and of each folder down to `depth`. Each includes its subfolders.

    Raises: Rejected, and the errors of `fetch`.
    """
    totals: dict[str, Counts] = {}
    for _, body in _pages(fetch, {find.USAGE: "", "prefix": prefix, "depth": str(depth)}, find.USAGE_TYPE):
        for entry in json.loads(body)["folders"]:
            counts = [entry[name] for name in find.COUNTS]
            for folder in _with_ancestors(entry["folder"], prefix):
                totals[folder] = find.added(totals[folder], counts) if folder in totals else counts
        if len(totals) > folders_max:
            raise Rejected(f"There are more than {folders_max:,} folders. Choose a longer prefix or a smaller depth.")
    return totals


def copy_rows(
    fetch: Fetch,
    prefix: str,
    columns: Sequence[str],
    write: Callable[[bytes], object],
    *,
    with_versions: bool,
    skips_denied: bool,
) -> int:
    """Write the rows below a prefix as JSON Lines, and return how many were skipped. Raises: as `folder_sizes`."""
    query = {find.ROWS: "", "prefix": prefix, "columns": ",".join(columns)}
    query |= {find.WITH_VERSIONS: ""} if with_versions else {}
    query |= {"unreadable": "skip"} if skips_denied else {}
    skipped = 0
    for headers, body in _pages(fetch, query, find.ROWS_TYPE):
        write(body)
        skipped += int(headers[find.SKIPPED_HEADER])
    return skipped


def _pages(fetch: Fetch, query: dict[str, str], content_type: str) -> Iterator[tuple[Mapping[str, str], bytes]]:
    tokens = set[int]()
    while True:
        headers, body = fetch(query)
        if headers.get("content-type") != content_type:  # other servers ignore the parameter, and list the bucket
            raise Rejected("The server does not have this operation. It needs BleepStore 0.37 or later.")
        yield headers, body
        if not (token := headers.get(find.NEXT_HEADER)):
            return
        if hash(token) in tokens:
            raise Rejected("The server's pages repeat.")
        tokens.add(hash(token))
        query = query | {find.TOKEN: token}


def _with_ancestors(folder: str, prefix: str) -> Iterator[str]:
    end = len(prefix)
    while True:
        yield folder[:end]
        if not (end := folder.find("/", end) + 1):
            return
