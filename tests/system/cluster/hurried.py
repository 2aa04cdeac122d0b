"""A node whose background work takes seconds instead of minutes. It has the `bleepstore` command line.

After any node has started, a real cluster deletes nothing for a minute, and a dead node keeps its leases for as long.
The sweep would then never meet the faults of a test. This node also logs each blob that it deletes.
"""

from __future__ import annotations

import os
import sys
from typing import Any

from tests.support.waiting import NEVER_S

DELETED, STALLED = "test.blob_deleted", "test.commit_stalled"
STALLED_BUCKET = "TEST_STALLED_BUCKET"  # a variable; uploads to that bucket stop for ever just before their commits
LEASE_EVERY_S, LEASE_TTL_MS = 1.0, 4_000
ORPHANS_EVERY_S = 20.0


def hurry() -> None:
    from bleepstore.core import leases
    from bleepstore.core.ownership import monitor

    for module in (leases, monitor):
        patch(module, LEASE_EVERY_S=LEASE_EVERY_S, LEASE_TTL_MS=LEASE_TTL_MS)
    patch(monitor, HEARTBEAT_S=LEASE_EVERY_S)

    from bleepstore.core.gc.sweep import Sweeper
    from bleepstore.storage.erasure.backend import ErasureStorage

    create, delete = Sweeper.__init__, ErasureStorage.delete_many

    def create_eager(self: Sweeper, *args: Any, **options: Any) -> None:
        create(self, *args, **options)
        next(step for step in self.steps if step.name == "orphans").every_s = ORPHANS_EVERY_S

    def delete_and_log(self: ErasureStorage, refs: Any) -> None:
        delete(self, refs)
        os.write(2, f"{DELETED}\n".encode() * len(refs))

    patch(Sweeper, __init__=create_eager)
    patch(ErasureStorage, delete_many=delete_and_log)
    if STALLED_BUCKET in os.environ:
        _stall_commits(os.environ[STALLED_BUCKET])


def patch(owner: Any, **changed: Any) -> None:
    """Replace attributes, which must exist."""
    for name, value in changed.items():
        assert hasattr(owner, name), f"{owner} has no {name}"
        setattr(owner, name, value)


def _stall_commits(bucket: str) -> None:
    from bleepstore import runtime
    from bleepstore.metadata.rqlite.store import RqliteStore

    publish = RqliteStore.publish

    def publish_or_stall(self: RqliteStore, new: Any, *args: Any) -> Any:
        if new.bucket == bucket:
            os.write(2, f"{STALLED} {new.content.blob}\n".encode())
            runtime.sleep(NEVER_S)
        return publish(self, new, *args)

    patch(RqliteStore, publish=publish_or_stall)


if __name__ == "__main__":
    from bleepstore.cli import main

    hurry()
    sys.exit(main())
