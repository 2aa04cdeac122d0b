"""Reads and writes the JSON records in which healing keeps its state. Each record names its format and its pool."""

from __future__ import annotations

import json
from collections.abc import Mapping
from functools import partial
from typing import Any, Final

from bleepstore.domain.errors import ServiceUnavailable
from bleepstore.metadata.system_property import Property, compact_json

FORMAT: Final = 1

Record = Mapping[str, Any]


def dump(pool_id: str, fields: Record) -> str:
    return compact_json({"format": FORMAT, "pool": pool_id, **fields})


def load(pool_id: str, text: str | bytes | None) -> Record:
    """Return the fields of a record, or no fields if it is absent, is damaged or belongs to another pool.

    Restored metadata can hold the records of another pool. Healing then starts afresh, which only repeats work.

    Raises: ServiceUnavailable if the record has a newer format.
    """
    try:
        found = json.loads(text or "")
        is_newer = found.pop("format") > FORMAT
    except ValueError, TypeError, KeyError, AttributeError:
        return {}
    if is_newer:
        raise ServiceUnavailable("The state of healing was written by a newer version of BleepStore: run that version.")
    return dict(found) if found.pop("pool", None) == pool_id else {}


def stored_in(declared: Property[str], pool_id: str) -> Property[Record]:
    return declared.encoded(partial(load, pool_id), partial(dump, pool_id))
