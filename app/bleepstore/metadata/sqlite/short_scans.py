"""Runs short listing queries in the calling thread, which is faster than handing them to a thread pool.

The cost of a query is not known in advance. A query that exceeds STEPS_MAX or PAGES_MAX is therefore aborted, and is
run again in the thread pool. For the next LONG_FOR_S seconds, queries with the same statement, bucket and prefix go
straight to the thread pool.
"""

from __future__ import annotations

import time
from collections.abc import Callable
from typing import Any, Final

import apsw

from bleepstore.metadata.sql.mutation import Params
from bleepstore.metadata.sqlite.connections import Readers

STEPS_MAX: Final = 4_000  # SQLite virtual machine steps: about 70 µs, or 100 entries
STEPS_BETWEEN_CHECKS: Final = 500
PAGES_MAX: Final = 24  # page cache misses, each of which may wait for the disk
LONG_FOR_S: Final = 1.0
LONG_SCANS_MAX: Final = 1_024


class ShortScans:
    """Runs short listing queries directly in the calling thread, instead of handing them to a thread pool.

    Each query borrows one of the connections that normally serve single-row lookups.
    """

    def __init__(
        self,
        readers: Readers,
        before_read: Callable[[apsw.Connection], object],
        clock_s: Callable[[], float] = time.monotonic,
    ) -> None:
        self._readers = readers
        self._before_read = before_read
        self._clock_s = clock_s
        self._long: dict[tuple[str, object, object], float] = {}  # (statement, bucket or kind, prefix) -> time of abort

    def rows(self, sql: str, params: Params) -> list[Any] | None:
        """Run a listing query in the calling thread and return all its rows. Raises: apsw.Error.

        Return None if the query takes too long or the database is busy. The caller must then run it in a thread pool.
        """
        scan_key = sql, params.get("bucket_id") or params.get("kind"), params.get("end")
        ended_s = self._long.get(scan_key)
        if ended_s is not None and self._clock_s() - ended_s < LONG_FOR_S:
            return None
        connection = self._readers.borrow()
        try:
            self._before_read(connection)
            connection.set_progress_handler(_bounds(connection), STEPS_BETWEEN_CHECKS)
            return connection.execute(sql, params).fetchall()
        except apsw.InterruptError:
            if len(self._long) >= LONG_SCANS_MAX:
                self._long.clear()
            self._long[scan_key] = self._clock_s()
            return None
        except apsw.BusyError:  # another process is recovering the log, or much of it must be verified
            return None
        finally:
            connection.set_progress_handler(None)
            self._readers.give_back(connection)


def _bounds(connection: apsw.Connection) -> Callable[[], bool]:
    """Return a progress handler that aborts a statement once it exceeds STEPS_MAX or PAGES_MAX."""
    checks, pages = 0, _pages_read(connection)

    def is_over() -> bool:
        nonlocal checks
        checks += 1
        return checks * STEPS_BETWEEN_CHECKS >= STEPS_MAX or _pages_read(connection) - pages > PAGES_MAX

    return is_over


def _pages_read(connection: apsw.Connection) -> int:
    return connection.status(apsw.SQLITE_DBSTATUS_CACHE_MISS)[0]
