"""Keeps a restored store from acting outside itself until its operator confirms that it replaces the original.

The commands `restore`, `import` and `tier rebuild` start the hold. Everything else leaves it as the metadata has it.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import Final

from bleepstore.metadata import properties
from bleepstore.metadata.base import MetadataStore

COMMAND: Final = "bleepstore confirm-restore"

_ON: Final = "1"


def is_on(metadata: MetadataStore) -> bool:
    return bool(properties.RESTORE_HOLD.read(metadata))


def start(metadata: MetadataStore) -> None:
    properties.RESTORE_HOLD.update(metadata, lambda _: _ON)


def confirm(metadata: MetadataStore) -> bool:
    """End the hold, and return whether there was one."""
    if was_on := is_on(metadata):
        properties.RESTORE_HOLD.update(metadata, lambda _: "")
    return was_on


def in_properties(texts: Mapping[str, str], is_held: bool | None) -> dict[str, str]:
    """Return a database's system properties with the hold on or off, or as they are if `is_held` is None."""
    if is_held is None:
        return dict(texts)
    name = properties.RESTORE_HOLD.name
    return {each: text for each, text in texts.items() if each != name} | ({name: _ON} if is_held else {})
