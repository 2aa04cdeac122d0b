"""A node of a cluster with the fault that TEST_FAULT names. It has the `bleepstore` command line."""

from __future__ import annotations

import os
import secrets
import sys
from typing import Any

from tests.support.waiting import NEVER_S
from tests.system.cluster.hurried import hurry, patch

VARIABLE = "TEST_FAULT"


def commits_are_repeated_under_new_ids() -> None:
    from bleepstore.metadata.rqlite.store import RqliteStore

    publish = RqliteStore.publish

    def publish_twice(self: RqliteStore, new: Any, condition: Any, op_id: str) -> Any:
        published = publish(self, new, condition, op_id)
        if new.bucket == "ledger":
            publish(self, new._replace(version_id=f"{new.version_id[:-4]}copy"), condition, secrets.token_hex(16))
        return published

    patch(RqliteStore, publish=publish_twice)


def failed_commits_are_acknowledged() -> None:
    from bleepstore.domain.errors import S3Error
    from bleepstore.domain.types import Published, Versioning
    from bleepstore.metadata.rqlite.store import RqliteStore

    publish = RqliteStore.publish

    def publish_hopefully(self: RqliteStore, new: Any, condition: Any, op_id: str) -> Any:
        try:
            return publish(self, new, condition, op_id)
        except S3Error:
            return Published(new.version_id, 0, new.created_ms, Versioning.ENABLED)

    reads_need_no_leader()  # so that a write without a majority gets as far as its commit
    patch(RqliteStore, publish=publish_hopefully)


def nothing_is_healed() -> None:
    from bleepstore.healing import blob

    patch(blob._Healing, run=lambda self: blob.Outcome.HEALTHY)


def checksums_always_match() -> None:
    from bleepstore.storage.erasure.disks import fragment

    class Equal(int):
        def __ne__(self, other: object) -> bool:
            return False

    crc_function = fragment.crc_function
    patch(fragment, crc_function=lambda name: lambda data, start: Equal(crc_function(name)(data, start)))


def reads_are_cached() -> None:
    from bleepstore.metadata.rqlite import cache as rqlite_cache, store as rqlite

    patch(rqlite, _CACHED_LEVELS=("linearizable",))
    patch(rqlite_cache, LIFETIME_S=NEVER_S)


def commits_are_not_announced() -> None:
    from bleepstore.metadata.rqlite.machine import MachineReads

    patch(MachineReads, _change=lambda *_: None)


def commits_ignore_conditions() -> None:
    """Violate I7. Only the early check in `core` remains."""
    from bleepstore.metadata.rqlite.store import RqliteStore

    publish = RqliteStore.publish
    patch(RqliteStore, publish=lambda self, new, condition, op_id: publish(self, new, None, op_id))


def reads_need_no_leader() -> None:
    from bleepstore.metadata.rqlite import store as rqlite

    patch(rqlite, _LEADER_LEVELS={})


def deletes_stay_on_this_node() -> None:
    from bleepstore.storage.erasure.disks.remote import RemoteDisk

    patch(RemoteDisk, delete=lambda *_: None, delete_some=lambda _, refs: len(refs))


def conversion_drops_old_versions() -> None:
    from bleepstore.metadata.sqlite import rqlite_format

    copy_rows = rqlite_format._copy_rows

    def copy_current_rows(connection: Any) -> None:
        copy_rows(connection)
        connection.execute("DELETE FROM main.versions WHERE NOT is_current")

    patch(rqlite_format, _copy_rows=copy_current_rows)


if __name__ == "__main__":
    from bleepstore.cli import main

    hurry()
    globals()[os.environ[VARIABLE]]()
    sys.exit(main())
