"""Merges the tags and the lock of a version that both sides have. Nothing here does I/O."""

from __future__ import annotations

from typing import Final

from bleepstore.migration.journal import Copied
from bleepstore.migration.versions import Properties

EARLIER_MAX: Final = 10


def merged(source: Properties, here: Properties, base: Properties) -> Properties:
    """Adopt each property that has changed at the source since `base`, unless it has also changed here.

    A changed retention is always adopted, because the server never lets a replica weaken one.
    """
    retention = source if source.mode and (source.mode, source.until_s) != (base.mode, base.until_s) else here
    tags = source.tags if here.tags == base.tags else here.tags
    is_held = source.is_held if here.is_held == base.is_held else here.is_held
    return Properties(tags, retention.mode, retention.until_s, is_held)


def is_rolled_back(source: Properties, here: Properties, copied: Copied) -> bool:
    """Return whether the copy again has values that a run has replaced, as it does after a restore from a backup."""
    return here in copied.earlier and here not in (source, copied.properties)


def recorded(copied: Copied, source: Properties, before: Properties, after: Properties) -> Copied:
    """Return the record of a copy whose properties a run has changed from `before` to `after`."""
    earlier = tuple(each for each in dict.fromkeys((*copied.earlier, before)) if each != after)
    return copied._replace(properties=source, earlier=earlier[-EARLIER_MAX:], differs=after != source)
