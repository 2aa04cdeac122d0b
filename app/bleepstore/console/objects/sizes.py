"""Adds up the subfolders of the folder that a page shows."""

from __future__ import annotations

import time
from collections.abc import Mapping
from typing import Final

from bleepstore.console import gateway
from bleepstore.console.errors import Failure
from bleepstore.console.pacing import give_way
from bleepstore.domain.find import COUNTS
from bleepstore.runtime import paced
from bleepstore.s3_client.errors import Rejected
from bleepstore.s3_client.find import folder_sizes

FOLDERS_MAX: Final = 100_000
SCAN_MAX_S: Final = 10
TOO_LARGE: Final = (
    f"Adding up sizes is limited to {FOLDERS_MAX:,} folders and {SCAN_MAX_S} seconds. "
    "The command bleepstore du can take as long as it needs."
)

Sizes = Mapping[str, Mapping[str, int | None]]  # each of COUNTS, by folder


def below(bucket: str, prefix: str) -> Sizes:
    """Return the sums of a folder and of each folder directly in it. Raises: Failure."""
    until_s = time.monotonic() + SCAN_MAX_S

    def fetch(query: Mapping[str, str]) -> gateway.Reply:
        if time.monotonic() > until_s:
            raise Failure(TOO_LARGE)
        give_way()
        return gateway.s3("GET", gateway.target(bucket, None, query))

    try:
        totals = folder_sizes(fetch, prefix, 1, FOLDERS_MAX)
    except Rejected:
        raise Failure(TOO_LARGE) from None
    return {name: dict(zip(COUNTS, counts, strict=True)) for name, counts in paced(totals.items())}
