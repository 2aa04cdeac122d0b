"""Reads and writes the JSON records in which healing keeps its state. Each record names its format and its pool."""

from __future__ import annotations

import json
from collections.abc import Callable, Mapping
from typing import Any, Final

from bleepstore.domain.errors import ServiceUnavailable, SlowDown
from bleepstore.metadata.base import MetadataStore

FORMAT: Final = 1
TRIES_MAX: Final = 20

Record = Mapping[str, Any]


def dump(pool_id: str, fields: Record) -> str:
    return json.dumps({"format": FORMAT, "pool": pool_id, **fields}, separators=(",", ":"))


def load(pool_id: str, text: str | bytes | None) -> Record:
    """Return the fields of a record, or no fields if it is absent, is damaged or belongs to another pool.

    Restored metadata can hold the records of another pool. Healing then starts afresh, which only repeats work.

    Raises: ServiceUnavailable if the record has a newer format.
    """
    try:
        found = json.loads(text or "")
        is_newer = found.pop("format") > FORMAT
    except (ValueError, TypeError, KeyError, AttributeError):
        return {}
    if is_newer:
        raise ServiceUnavailable("The state of healing was written by a newer version of BleepStore: run that version.")
    return dict(found) if found.pop("pool", None) == pool_id else {}


def update(metadata: MetadataStore, name: str, pool_id: str, edit: Callable[[Record], Record]) -> Record:
    """Atomically replace the record in a system property by `edit(record)`, and return the result. Raises: SlowDown."""
    for _ in range(TRIES_MAX):
        text = metadata.note(name)
        fields = edit(load(pool_id, text))
        new = dump(pool_id, fields)
        if new == text or metadata.put_note(name, new, text):
            return fields
    raise SlowDown(f"Other processes keep changing the system property {name}. Try again.")
