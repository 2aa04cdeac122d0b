"""A server that violates I9 by acknowledging a write before committing it. It has the `bleepstore` command line.

The commit is delayed for longer than any test runs, so every kill falls between the response and the commit. R-02 must
find lost writes, and R-05 must find responses that no commit preceded.
"""

from __future__ import annotations

import sys

from bleepstore import runtime
from bleepstore.cli import main
from bleepstore.domain.types import Condition, NewVersion, Published, Removal, Removed, Versioning
from bleepstore.metadata.sqlite.store import SqliteStore
from tests.support.waiting import NEVER_S

_publish, _remove = SqliteStore.publish, SqliteStore.remove


def publish(self: SqliteStore, new: NewVersion, condition: Condition | None, op_id: str) -> Published:
    def commit() -> None:
        runtime.sleep(NEVER_S)
        _publish(self, new, condition, op_id)

    runtime.spawn(commit)
    return Published(new.version_id, 0, new.created_ms, self.bucket(new.bucket).versioning)


def remove(self: SqliteStore, removal: Removal, condition: Condition | None, op_id: str) -> Removed:
    def commit() -> None:
        runtime.sleep(NEVER_S)
        _remove(self, removal, condition, op_id)

    runtime.spawn(commit)
    return Removed(Versioning.UNVERSIONED)


if __name__ == "__main__":
    setattr(SqliteStore, "publish", publish)  # noqa: B010  # an assignment is no business of the type checker
    setattr(SqliteStore, "remove", remove)  # noqa: B010
    sys.exit(main())
