"""The list of blobs that cannot be repaired, which all nodes share in the system property `lost`.

The property is a record (records.py) with one field, `blobs`. The list is only a report. The healer keeps trying to
repair these blobs, and deletes none of their fragments.
"""

from __future__ import annotations

from collections.abc import Collection
from typing import Final

from bleepstore.domain.types import BlobRef
from bleepstore.healing import records
from bleepstore.metadata import properties
from bleepstore.metadata.base import MetadataStore

LOST_MAX: Final = 1_000  # further lost blobs are counted as waiting


def read(metadata: MetadataStore, pool_id: str) -> tuple[BlobRef, ...]:
    return tuple(records.load(pool_id, properties.LOST_BLOBS.text(metadata)).get("blobs", ()))


def update(metadata: MetadataStore, pool_id: str, added: Collection[BlobRef], removed: Collection[BlobRef]) -> None:
    def edit(record: records.Record) -> records.Record:
        return {"blobs": sorted({*record.get("blobs", ()), *added} - {*removed})[:LOST_MAX]}

    records.stored_in(properties.LOST_BLOBS, pool_id).update(metadata, edit)
