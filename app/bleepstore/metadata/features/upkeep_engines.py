"""Finds an engine's `UpkeepTables`, which are not part of the interface that plug-ins implement."""

from __future__ import annotations

from bleepstore.metadata.base import MetadataStore
from bleepstore.metadata.features.upkeep import UpkeepTables
from bleepstore.metadata.sql.upkeep_tables import tables_of


def upkeep_tables(metadata: MetadataStore) -> UpkeepTables | None:
    """Return the tables of SQLite or rqlite, or None for any other engine."""
    if not (rows := getattr(metadata, "rows", None)):
        return None
    return tables_of(metadata, rows)
