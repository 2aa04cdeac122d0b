"""The record of the last backup that `bleepstore backup` has made. It is only shown, and nothing depends on it."""

from __future__ import annotations

from contextlib import suppress
from typing import Final, NamedTuple

from bleepstore.core.mode import Effect
from bleepstore.core.store import Store
from bleepstore.domain.errors import S3Error
from bleepstore.metadata import properties


class Record(NamedTuple):
    repository: str = ""
    finished_ms: int = 0  # 0 if there was no such backup
    has_objects: bool = True
    damaged: int = 0  # objects that it left out


_STORED: Final = properties.MANUAL_BACKUP.as_record(Record())


def read(store: Store) -> Record:
    return _STORED.read(store.metadata)


def remember(store: Store, record: Record) -> None:
    """Store the record, unless the store may not or cannot be written. The backup is complete either way."""
    with suppress(S3Error):
        if not store.mode.refusal(Effect.CHANGE):
            _STORED.offer(store.metadata, record)
