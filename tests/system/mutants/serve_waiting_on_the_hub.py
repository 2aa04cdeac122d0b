"""A server that violates I8 by letting SQLite's busy handler block the gevent hub.

It has the `bleepstore` command line.
"""

from __future__ import annotations

import sys
from typing import Any

import apsw

from bleepstore.cli import main
from bleepstore.metadata.sql.execution import Request
from bleepstore.metadata.sqlite.store import SqliteStore
from bleepstore.server import settings
from tests.support.waiting import NEVER_S

_submit = SqliteStore.submit


def submit(self: SqliteStore, request: Request) -> Any:
    connection = apsw.Connection(self.path)
    connection.set_busy_timeout(NEVER_S * 1_000)
    try:
        connection.execute("BEGIN IMMEDIATE")
        connection.execute("ROLLBACK")
    except apsw.BusyError:
        pass
    finally:
        connection.close()
    return _submit(self, request)


if __name__ == "__main__":
    setattr(SqliteStore, "submit", submit)  # noqa: B010  # an assignment is no business of the type checker
    settings.HEARTBEAT_TIMEOUT_S = NEVER_S  # otherwise the master would kill the stalled worker
    sys.exit(main())
