"""Prepares the database and the hot tier at each start, while no other process uses them."""

from __future__ import annotations

from collections.abc import Callable
from typing import Final

import apsw

from bleepstore import runtime
from bleepstore.config import Config
from bleepstore.core.ownership.check import first_blobs, token_of
from bleepstore.core.ownership.marker import OwnershipMarker, dump
from bleepstore.core.ownership.marker_store import HEARTBEATS_MIN, home_in
from bleepstore.metadata import properties
from bleepstore.metadata.sql.properties import READ_NOTE
from bleepstore.metadata.sql.schema import SCHEMA_VERSION
from bleepstore.metadata.sqlite import commit_log
from bleepstore.metadata.sqlite.commit_log import LAST_COMMIT, NEXT_POSITION
from bleepstore.metadata.sqlite.connections import has_commit_log
from bleepstore.storage.base import MAIN, ObjectStorage
from bleepstore.storage.local.backend import LocalStorage

# False after a migration or a rebuild, and after a release without the log has written to the database.
_IS_COMPLETE: Final = f"""
SELECT schema_version = {SCHEMA_VERSION} AND last.sequence = plan.sequence FROM tier_state, plan, {LAST_COMMIT}
"""  # noqa: S608 - constants
ADD_BARRIER: Final = f"""
INSERT INTO tier_log (position, committed_ms, sequence, total_bytes)
SELECT {NEXT_POSITION}, :now_ms, sequence, ifnull((SELECT total_bytes FROM {LAST_COMMIT}), 0) FROM plan
"""  # noqa: S608 - constants
_CATCH_UP: Final = f"""
{commit_log.REGISTER_ALL_BLOBS} {ADD_BARRIER}; UPDATE tier_state SET schema_version = {SCHEMA_VERSION}
"""  # noqa: S608 - constants


def prepare(config: Config, connection: apsw.Connection, now_ms: Callable[[], int] = runtime.now_ms) -> None:
    """Create the commit log, or add a barrier if it has missed changes. Apply `storage.adopt` to the cold tier."""
    with connection:
        if not has_commit_log(connection):
            connection.execute(commit_log.CREATE)
        elif config.storage.adopt and connection.execute("SELECT token FROM tier_state").get == config.storage.adopt:
            # Nothing that this database knew about the cold tier can be trusted, so every blob is checked again.
            commit_log.drop(connection)
            connection.execute(commit_log.CREATE)
            connection.execute("UPDATE tier_state SET approved_token = ?", (config.storage.adopt,))
        if not connection.execute(_IS_COMPLETE).get:
            connection.execute(_CATCH_UP, {"now_ms": now_ms()})
        limit_bytes = config.storage.tiered.lag_limit_bytes
        connection.execute("UPDATE tier_state SET lag_max_bytes = ?1 WHERE lag_max_bytes <> ?1", (limit_bytes,))
    if connection.execute(READ_NOTE, {"name": properties.OWNERSHIP.of(MAIN).name}).get is None:
        store_id = connection.execute(READ_NOTE, {"name": properties.STORE_ID.name}).get
        mark_empty_hot_tier(config, LocalStorage(config.storage.local.root_dir), store_id)


def mark_empty_hot_tier(config: Config, hot: ObjectStorage, store_id: str) -> None:
    """Write the ownership marker of a rebuilt or restored store's empty hot tier, or it would look unmounted."""
    if hot.read_mark() is None and not first_blobs(hot, 1):
        marker = OwnershipMarker(token_of(store_id, MAIN), store_id, "", beats=HEARTBEATS_MIN)
        hot.write_mark(dump(marker._replace(home=home_in(config.data_dir))).encode())
