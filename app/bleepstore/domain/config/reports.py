"""Inventory, analytics and metrics configurations. A bucket can have many of each kind, told apart by their ids.

All configurations of one kind are stored in one bucket document, as a JSON list in the order of their ids.
Source: specs/reports.md.
"""

from __future__ import annotations

import enum
import json
from collections.abc import Iterable
from dataclasses import dataclass
from typing import Final

from bleepstore.domain.config import names
from bleepstore.domain.serialize import from_plain, to_plain
from bleepstore.domain.types import Tags
from bleepstore.util.sized_cache import DOCUMENTS_MAX_BYTES, sized_cache

CONFIGURATIONS_MAX: Final = 1_000  # of one kind in one bucket, as at AWS
DOCUMENT_MAX_BYTES: Final = 64 << 10  # a bucket's documents are loaded by many requests
PAGE_MAX: Final = 100
BUCKET_ARN: Final = "arn:aws:s3:::"

CSV: Final = "CSV"
PARQUET: Final = "Parquet"
# In the order of an inventory's columns.
OPTIONAL_FIELDS: Final = (
    "Size", "LastModifiedDate", "ETag", "StorageClass", "IsMultipartUploaded", "ReplicationStatus", "EncryptionStatus",
    "ObjectLockRetainUntilDate", "ObjectLockMode", "ObjectLockLegalHoldStatus", "IntelligentTieringAccessTier",
    "BucketKeyStatus", "ChecksumAlgorithm", "ObjectAccessControlList", "ObjectOwner", "LifecycleExpirationDate",
    "ObjectLockEventHoldStatus", "ObjectLockEventHoldDuration", "IntelligentTieringReferenceDate",
)  # fmt: skip

_SUNDAY: Final = 3  # the first Sunday, in days since the epoch


class Kind(enum.StrEnum):
    """A kind of configuration. The value is both its S3 sub-resource and its key in `Bucket.documents`."""

    INVENTORY = "inventory"
    ANALYTICS = "analytics"
    METRICS = names.METRICS


SCHEDULED: Final = (Kind.INVENTORY, Kind.ANALYTICS)  # the kinds that write reports


@dataclass(frozen=True, slots=True)
class Filter:
    """Selects objects by prefix and tags. `is_combined` only records that it was written with an And element."""

    prefix: str | None = None
    tags: Tags = ()
    is_combined: bool = False

    def takes(self, key: str, tags: Tags) -> bool:
        return key.startswith(self.prefix or "") and all(tag in tags for tag in self.tags)


@dataclass(frozen=True, slots=True)
class Destination:
    """Where and how a report is written. An empty `encryption` leaves the choice to the destination bucket."""

    bucket: str
    format: str = CSV
    prefix: str | None = None
    account_id: str | None = None
    encryption: str = ""  # SSE_S3 or SSE_KMS
    key_id: str = ""


@dataclass(frozen=True, slots=True)
class Configuration:
    """One configuration. Metrics have only an id and a filter, and analytics may also have a destination.

    The server sets the last two fields. `created_ms` is the store's date when the id was first used, and stays when the
    configuration is replaced. `writer` is the user whose quota the reports count towards.
    """

    id: str
    filter: Filter | None = None
    destination: Destination | None = None
    is_enabled: bool = True
    is_weekly: bool = False
    has_all_versions: bool = False
    fields: tuple[str, ...] = ()  # as the client ordered them
    created_ms: int = 0
    writer: str | None = None

    @property
    def prefix(self) -> str:
        """The prefix of the keys that the configuration covers."""
        return "" if self.filter is None else self.filter.prefix or ""

    def due_ms(self, last_ms: int | None, day_ms: int) -> int:
        """Return when the next report is due, if the last one started at `last_ms`.

        The first report is due at the first midnight (UTC). Later ones are due every midnight, or every Sunday.
        """
        day = (self.created_ms if last_ms is None else last_ms) // day_ms + 1
        if self.is_weekly and last_ms is not None:
            day += (_SUNDAY - day) % 7
        return day * day_ms


def dump(configurations: Iterable[Configuration]) -> str:
    ordered = sorted(configurations, key=lambda each: each.id)
    return json.dumps(to_plain(ordered), separators=(",", ":"), ensure_ascii=False)


@sized_cache(DOCUMENTS_MAX_BYTES)
def load(text: str) -> tuple[Configuration, ...]:
    """Parse the output of `dump`. Raises: ValueError, TypeError or KeyError for any other input."""
    return tuple(from_plain(Configuration, each) for each in json.loads(text))
