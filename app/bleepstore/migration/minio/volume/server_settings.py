"""Finds the settings of the MinIO server that have no effect in BleepStore, although something depends on them."""

from __future__ import annotations

from typing import Final

from bleepstore.config.minio.restrictions import KINDS, TARGETS, Unsupported, in_stored
from bleepstore.migration.minio.volume.catalog import Catalog
from bleepstore.migration.minio.volume.documents import from_json, from_msgpack
from bleepstore.migration.minio.volume.obstacles import parsing

CONFIG: Final = "config/config.json"
POOLS: Final = "pool.bin"

# The kinds of setting, with the grants that mean something else without them.
RESTRICTS: Final = {name: kind.grants for name, kind in KINDS.items()}


def stored(catalog: Catalog) -> list[Unsupported]:
    """Return what `mc admin config set` has set. Raises: Obstacle."""
    found = parse(catalog.system_document(CONFIG) or b"{}")
    if catalog.system_document("config/site-replication/state.json"):
        found.append(Unsupported("site replication", TARGETS))
    return found


def parse(document: bytes) -> list[Unsupported]:
    """The document maps each subsystem to its targets, and those to lists of keys and values. Raises: Obstacle."""
    found: list[Unsupported] = []
    with parsing("it"):
        for subsystem, targets in from_json(document).items():
            for target, pairs in (targets or {}).items():
                values = {each["key"]: each["value"] for each in pairs or () if each["value"]}
                found += in_stored(subsystem, target, values)
    return found


def has_several_pools(catalog: Catalog) -> bool:
    """Raises: Obstacle."""
    stored = catalog.system_object(POOLS)
    with parsing("it"):
        return stored is not None and len(from_msgpack(stored[4:])["pls"] or ()) > 1
