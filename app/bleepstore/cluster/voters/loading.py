"""Restores metadata of any size into the rqlite that `serve` runs, while the S3 servers are paused.

rqlite streams a database only into a cluster of one node, so the steps are:

1. Set the system property LOADING to ALONE, and remove every member but the leader.
2. Boot the leader from the new database, which has the same property.
3. Set it to JOINING. Each supervisor then adds its rqlited again, and promotes it (joining.py).
4. When all have their votes, remove the property.

No S3 server starts while the property exists, so the single voter acknowledges no write. A repeated restore begins at
step 1. Step 2 bypasses the Raft log: a node that joined before that step has finished could miss the new database
without noticing.
"""

from __future__ import annotations

import os
import shutil
import time
from collections import defaultdict
from collections.abc import Callable, Iterable, Iterator, Mapping
from contextlib import suppress
from typing import Final

from bleepstore import managed_rqlite
from bleepstore.cluster.greetings import hello
from bleepstore.cluster.membership.zones import voters_of
from bleepstore.cluster.voters import voter_space
from bleepstore.cluster.voters.joining import ALONE, JOINING
from bleepstore.config import Config
from bleepstore.config.checks.cluster import VOTERS_MAX
from bleepstore.domain.errors import ServiceUnavailable
from bleepstore.metadata import properties
from bleepstore.metadata.base import EditNotes, MetadataStore, MetadataUnavailable
from bleepstore.metadata.rqlite.admin import SMALL_MAX_BYTES, RqliteAdmin
from bleepstore.metadata.sql.operations import Statement
from bleepstore.metadata.sql.remote import RemoteSqlStore
from bleepstore.metadata.sqlite import rqlite_format

COPIES: Final = 3  # a voter's database, its snapshot, and the file that is about to replace one of them
POLL_S: Final = 0.5
REMOVAL_MAX_S: Final = 60.0
STALL_MAX_S: Final = 600.0

_SET: Final = "INSERT INTO notes (name, body) VALUES (:name, :body) ON CONFLICT (name) DO UPDATE SET body = :body"
_CLEAR: Final = "DELETE FROM notes WHERE name IN (:loading, :restoring)"
_AGAIN: Final = "The restore is unfinished. See the servers' logs, and run the command again"


def needed_bytes(size_bytes: int) -> int:
    """Return the disk space that a voter needs for a database of this size."""
    return COPIES * size_bytes + voter_space.WORK_MIN_BYTES


class Loading:
    """Loads one snapshot into rqlite, and calls `show` with each step and the fraction done. Raises: S3Error."""

    def __init__(
        self, config: Config, metadata: MetadataStore, size_bytes: int, show: Callable[[str, float], object]
    ) -> None:
        assert isinstance(metadata, RemoteSqlStore)
        self._config = config
        self._metadata = metadata
        self._size_bytes = size_bytes
        self._show = show
        self._settings = settings = managed_rqlite.connected(config).metadata.raft
        self._nodes = [RqliteAdmin(settings, url) for url in settings.urls]

    def check(self) -> bool:
        """Check that every voter has space for the snapshot. Return whether the leader must be booted from it."""
        is_resumed = properties.LOADING.text(self._metadata) is not None
        if self._size_bytes <= SMALL_MAX_BYTES and not is_resumed:
            return False
        least_bytes = needed_bytes(self._size_bytes)
        available = dict(self._space_of_nodes() if self._config.is_cluster else self._space_of_disks())
        if short := [f"{name} has {size >> 20} MiB" for name, size in available.items() if size < least_bytes]:
            raise ServiceUnavailable(
                f"Each voter needs {least_bytes >> 20} MiB of disk space for the metadata, but {', '.join(short)}. "
                "Free some space, and run the command again."
            )
        return True

    def run(self, pieces: Iterable[bytes], edit_notes: EditNotes, scratch: str) -> None:
        """Restore the snapshot, like `MetadataStore.restore`. The directory `scratch` needs space for two copies."""
        metadata = self._metadata
        must_boot = self.check()  # the restored blobs may have used up the free space

        def edit(notes: Mapping[str, str]) -> Mapping[str, str]:
            snapshot = properties.RESTORING.text(metadata)
            return {
                **edit_notes(notes),
                properties.LOADING.name: ALONE,
                **({properties.RESTORING.name: snapshot} if snapshot else {}),
            }

        path = rqlite_format.from_snapshot(pieces, edit if must_boot else edit_notes, scratch)
        rqlite_format.require_unused(metadata, self._config)
        if not must_boot:
            RqliteAdmin.of_leader(self._settings).load(path)
            return
        if properties.LOADING.text(metadata) != ALONE:
            self._wait_for_members("waiting for all voters")  # rqlite cannot boot while it sends a snapshot
        self._show("loading the metadata into one voter", 0.0)
        self._set_step(ALONE)
        self._isolate_leader().boot(path)
        os.unlink(path)
        self._set_step(JOINING)
        self._wait_for_members("copying the metadata to the other voters")
        self._finish()

    def _space_of_nodes(self) -> Iterator[tuple[str, int]]:
        layout = managed_rqlite.load_layout(self._config.cluster.data_dir)
        for node in layout.nodes if layout else ():
            yield f"cluster.data_dir of {node.id}", hello.available_bytes(self._config, node.address)

    def _space_of_disks(self) -> Iterator[tuple[str, int]]:
        """Yield each local voter's directory and available bytes. Voters on one file system get equal shares."""
        devices = defaultdict(list)
        for node in self._nodes:
            try:
                usage = node.usage()
            except MetadataUnavailable as error:
                raise ServiceUnavailable(f"This restore needs all voters. Mount all disks. {error.advice}") from None
            devices[os.stat(usage.directory).st_dev].append(usage)
        for voters in devices.values():
            total_bytes = shutil.disk_usage(voters[0].directory).free + sum(each.directory_bytes for each in voters)
            yield from ((each.directory, total_bytes // len(voters)) for each in voters)

    def _set_step(self, step: str) -> None:
        self._metadata.transact([Statement(_SET, {"name": properties.LOADING.name, "body": step})])

    def _isolate_leader(self) -> RqliteAdmin:
        until_s, reason = time.monotonic() + REMOVAL_MAX_S, ""
        while time.monotonic() < until_s:
            try:
                leader = RqliteAdmin.of_leader(self._settings)
                stats = leader.stats()
                if not (others := {*stats.voters, *stats.non_voters} - {stats.id}):
                    return leader
                leader.remove(others.pop())
            except MetadataUnavailable as error:
                reason = error.advice
                time.sleep(POLL_S)
        raise ServiceUnavailable(f"rqlite's leader cannot remove the other members. {_AGAIN}. {reason}".strip())

    def _wait_for_members(self, step: str) -> None:
        seen_bytes, until_s = 0, time.monotonic() + STALL_MAX_S
        while time.monotonic() < until_s:
            with suppress(MetadataUnavailable):
                if self._have_all_joined():
                    return
                *others, full_bytes = sorted(each.usage().directory_bytes for each in self._nodes)
                self._show(step, sum(others) / max(full_bytes * len(others), 1))
                if abs(sum(others) - seen_bytes) > SMALL_MAX_BYTES:
                    seen_bytes, until_s = sum(others), time.monotonic() + STALL_MAX_S
            time.sleep(POLL_S)
        raise ServiceUnavailable(f"Some voters have made no progress for {STALL_MAX_S:g} s. {_AGAIN}.")

    def _have_all_joined(self) -> bool:
        leader = RqliteAdmin.of_leader(self._settings).stats()
        layout = managed_rqlite.load_layout(self._config.cluster.data_dir)
        voters_max = len(voters_of(layout.nodes)) if layout and layout.has_zones else VOTERS_MAX
        return len(leader.voters) >= min(len(self._nodes), voters_max) and all(
            each.id in (*leader.voters, *leader.non_voters) and each.applied_index >= leader.commit_index
            for each in map(RqliteAdmin.stats, self._nodes)
        )

    def _finish(self) -> None:
        # With only one of the properties left, a repeated restore would refuse the store as used.
        self._metadata.transact(
            [Statement(_CLEAR, {"loading": properties.LOADING.name, "restoring": properties.RESTORING.name})]
        )
