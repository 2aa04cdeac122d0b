"""The final checkpoint of a clean shutdown, which copies the whole write-ahead log into the database file.

Correctness does not depend on it, because the next start replays the log. It exists because operators often copy only
the database file, and expect that copy to be complete.
"""

from __future__ import annotations

import threading
from contextlib import closing

import apsw

from bleepstore.metadata.sqlite import wal_check
from bleepstore.metadata.sqlite.connections import OTHER_CACHE_KIB, open_reader
from bleepstore.metadata.sqlite.first_open import require_sound_log
from bleepstore.metadata.sqlite.state import StateFile


def settle(path: str, max_s: float, *, is_synced: bool) -> None:
    """Copy the write-ahead log into the database file, and then remove the log.

    The database must not be open anywhere else. The copy is interrupted if it takes more than `max_s` seconds. After an
    error, the log stays in place.

    Raises: ServiceUnavailable if the log is damaged or belongs to another file; SchemaMismatch; apsw.Error; OSError.
    """
    with closing(StateFile(path)) as state:
        require_sound_log(path, state, is_synced=is_synced)
        connection = open_reader(path, OTHER_CACHE_KIB)
        connection.execute("PRAGMA query_only = OFF")
        timer = threading.Timer(max_s, connection.interrupt)
        timer.daemon = True
        timer.start()
        try:
            connection.wal_checkpoint(mode=apsw.SQLITE_CHECKPOINT_TRUNCATE)
            wal_check.record_content(state, connection)
        except BaseException:
            # Closing the connection would start another checkpoint, which could not be interrupted.
            connection.config(apsw.SQLITE_DBCONFIG_NO_CKPT_ON_CLOSE, 1)
            raise
        finally:
            timer.cancel()
            connection.close()
