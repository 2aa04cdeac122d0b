"""Turns a stopped embedded store, with SQLite and the `local` backend, into the first node of a cluster.

1. Write DATA_DIR/converting, which holds the new cluster's id and keeps the node from starting.
2. Copy the metadata into rqlite, and publish a layout of this one node to its disks.
3. Retire the embedded store, by adding the cluster's id to its ownership marker. Every release refuses that marker.
4. Rename the blobs' directory into the first disk, and rename the database.
5. Remove DATA_DIR/converting.

Until step 3, the embedded store is intact and may be started, so a repeated conversion starts from the beginning.
Afterwards only the cluster has the data, so a repeated conversion continues with step 4. The two stores can never both
start.
"""

from __future__ import annotations

import json
import os
import secrets
import shutil
from collections.abc import Callable, Mapping, Sequence
from contextlib import closing
from dataclasses import replace
from pathlib import Path
from typing import Final

from bleepstore import managed_rqlite
from bleepstore.cluster.node import state
from bleepstore.cluster.node.state import Refusal
from bleepstore.cluster.status.cluster_view import rqlite_of
from bleepstore.cluster.voters import rqlited, voter
from bleepstore.config import Config
from bleepstore.config.kinds import chosen
from bleepstore.config.paths.spool import SPOOL_NAME
from bleepstore.core.ownership import marker
from bleepstore.metadata import properties
from bleepstore.metadata.sqlite import rqlite_format
from bleepstore.metadata.sqlite.store import SqliteStore
from bleepstore.metadata.system_property import Transfer
from bleepstore.storage.base import MAIN, MARK_NAME
from bleepstore.storage.erasure import codec, placement
from bleepstore.storage.erasure.code import Code
from bleepstore.storage.erasure.disks.directory import BLOBS, TMP, require_empty
from bleepstore.storage.erasure.layout import LAYOUT_FILE, Node
from bleepstore.storage.erasure.pool import Pool
from bleepstore.storage.local import files
from bleepstore.util import durable_files, file_modes

PIECE_BYTES: Final = 1 << 20
_ONE_MACHINE_KINDS: Final = ("local", "sqlite", "memory")


def embedded_config(config: Config) -> Config:
    """Derive from a node's configuration that of the embedded store which is being converted."""
    return replace(
        config,
        cluster=replace(config.cluster, peers=()),
        metadata=replace(config.metadata, engine="sqlite"),
        storage=replace(config.storage, backend="local", erasure=replace(config.storage.erasure, disks=())),
    )


class Conversion:
    """Converts one store, and passes a line about each step to `report`. Raises: Refusal, OSError, S3Error."""

    def __init__(self, config: Config, report: Callable[[str], object]) -> None:
        self._config = config
        self._report = report
        self._directory = config.cluster.data_dir
        self._database = config.metadata.sqlite.path
        self._root = os.path.abspath(config.storage.local.root_dir)
        self._disks = [os.path.abspath(each) for each in config.storage.erasure.disks]
        self._journal = os.path.join(self._directory, state.CONVERTING)

    def can_be_skipped(self) -> bool:
        """Return whether this node has no store to convert, and would not found an empty one in its place.

        That holds for a member of a cluster, and for an empty node with other peers, which it needs to form a cluster.
        """
        if os.path.exists(self._journal):
            return False
        if (own := state.load(self._directory)) is not None and own.pool:
            return True
        has_store = os.path.lexists(self._database) or os.path.lexists(self._root)
        return not has_store and len({*self._config.cluster.peers, self._config.cluster.advertise_addr}) > 1

    def is_needed(self) -> bool:
        """Return False if the conversion has been completed. Raise Refusal if there is nothing to convert."""
        retired_for, own = self._retired_for(), state.load(self._directory)
        if (journal := state.read(self._journal)) is not None and retired_for in ("", journal.decode()):
            return True
        if retired_for:
            layout = managed_rqlite.load_layout(self._directory)
            if layout is None or layout.pool != retired_for:
                raise Refusal(
                    f"{self._root} has been converted to the cluster {retired_for}, to which {self._directory} does "
                    "not belong. Check cluster.data_dir"
                )
            return False
        if own is not None and (own.pool or own.raft_counter):
            raise Refusal(f"{self._directory} belongs to a cluster already. Use an empty cluster.data_dir")
        if not os.path.exists(self._database):
            raise Refusal(
                f"there is no embedded store to convert, because {self._database} does not exist. Check --data-dir or "
                "metadata.sqlite.path. A new cluster needs no `init`: start all of its nodes"
            )
        return True

    def run(self, recover: Callable[[], object]) -> None:
        """Convert the store. The caller holds the exclusive lock on its data directory.

        `recover` runs the embedded store's start-up recovery, which checks that its metadata and blobs belong together.
        """
        if not self._retired_for():
            self._check_settings()
            self._check_disks()
            recover()
            self._check_deletes()
            pool_id = self._build_node()
            self._retire(pool_id)
        self._move_files()
        self._finish()

    def _check_settings(self) -> None:
        config = self._config
        if not config.manages_rqlite:
            raise Refusal(
                "the conversion needs the cluster's own metadata engine. To move to another engine, convert the store "
                "first, and then use `bleepstore export FILE` and `bleepstore import FILE`"
            )
        if unshared := [each.name for each in config.storage.backends if each.kind in _ONE_MACHINE_KINDS]:
            raise Refusal(
                f"the other nodes could not reach the backend {unshared[0]}. Move its buckets with "
                "`bleepstore move-bucket BUCKET main`, and remove it from storage.backends"
            )
        if not os.path.isdir(os.path.join(self._root, BLOBS)):
            raise Refusal(
                f"{self._root} is not a directory of the `local` backend. Check storage.local.root_dir, and that its "
                "disk is mounted"
            )
        rqlited.find_program(config)
        codec.require(self._code())

    def _check_disks(self) -> None:
        with closing(Pool.from_config(self._config, local_only=True)) as pool:
            pool.open()
            before = pool.known_layout()
        if before is not None and before.pool.encode() != state.read(self._journal):
            raise Refusal(f"storage.erasure.disks belong to the pool {before.pool}. Use empty directories")
        for path in self._disks:
            require_empty(path, adopts_blobs=self._is_one_of([path]))
        self._check_rename()

    def _check_deletes(self) -> None:
        with closing(SqliteStore.from_config(embedded_config(self._config))) as metadata:
            metadata.open()
            record = properties.OWNERSHIP.of(MAIN)
            notes_to_keep({record.name: record.read(metadata)})

    def _code(self) -> Code:
        erasure = self._config.storage.erasure
        wanted = {"data": chosen(erasure.data, None), "parity": chosen(erasure.parity, None)}
        return placement.default_code(self._config.cluster.expected_nodes, is_cluster=True, **wanted)

    def _build_node(self) -> str:
        """Create the node's state, metadata and disks without changing the embedded store. Return the cluster's id."""
        config, directory = self._config, self._directory
        file_modes.make_directories(directory)
        # A repeated attempt keeps the ids, because the disks may have a layout with them.
        pool_id = (state.read(self._journal) or b"").decode() or secrets.token_hex(16)
        state.write(self._journal, pool_id.encode())
        voter.set_aside(directory)
        before = state.load(directory)
        own = state.NodeState(config.cluster.node_id, (before or state.new("")).incarnation)
        state.save(directory, own)
        node = Node(own.node, config.cluster.advertise_addr, own.incarnation, config.cluster.zone)
        scratch = os.path.join(directory, f"{state.CONVERTING}.tmp")
        shutil.rmtree(scratch, ignore_errors=True)
        file_modes.make_directories(scratch)
        try:
            with voter.single_voter(config):
                self._report("copying the metadata")
                with SqliteStore.from_config(embedded_config(config)).copy(
                    f"{scratch}/copy.db", lambda _: None
                ) as copy:
                    path = rqlite_format.from_snapshot(copy.pieces(PIECE_BYTES), notes_to_keep, scratch)
                self._report("loading the metadata into rqlite")
                rqlite_of(config, node).boot(path)
        finally:
            shutil.rmtree(scratch, ignore_errors=True)
        self._create_pool(pool_id, node)
        return pool_id

    def _create_pool(self, pool_id: str, node: Node) -> None:
        with closing(Pool.from_config(self._config, local_only=True)) as pool:
            before = pool.known_layout()
            disks = [pool.prepare(path, adopts_blobs=self._is_one_of([path])) for path in self._disks]
            # The erasure code may need more nodes than this one. Until they have joined, the layout stores copies.
            draft = placement.first_layout(pool_id, placement.THREE_COPIES, disks, [node])
            draft = replace(draft, code=self._code(), version=before.version if before else 0)
            layout = placement.rebalanced(draft, disks, [node])
            if pool.publish(layout) < len(disks):
                raise Refusal("the layout could not be written to every disk. Check storage.erasure.disks")
        state.save_layout(self._directory, layout)

    def _check_rename(self) -> None:
        """Check that the blobs can be renamed into the first disk. A rename fails across mounts, even of one device."""
        if self._is_one_of(self._disks):
            return
        source = os.path.join(self._root, BLOBS, state.CONVERTING)
        # The disk's directory may not exist yet. A leftover file with this name does not make the disk unusable.
        disk = Path(self._disks[0])
        existing = next(each for each in (disk, *disk.parents) if each.is_dir())
        target = os.path.join(existing, f"{state.CONVERTING}.lock")
        state.write(source, b"")
        try:
            os.rename(source, target)
        except OSError as error:
            raise Refusal(
                f"the blobs cannot be renamed from {self._root} into {self._disks[0]} ({error.strerror}). To leave them "
                f"where they are, add {self._root} to storage.erasure.disks"
            ) from error
        finally:
            files.unlink(source)
            files.unlink(target)

    def _is_one_of(self, disks: Sequence[str]) -> bool:
        """Return whether the embedded store's directory is itself one of these disks."""
        return os.path.realpath(self._root) in map(os.path.realpath, disks)

    def _retired_for(self) -> str:
        """Return the id of the cluster for which the embedded store has been retired, or ""."""
        try:
            text = state.read(os.path.join(self._root, MARK_NAME))
            return "" if text is None else marker.load(marker.OwnershipMarker, text).cluster
        except ValueError, TypeError:
            return ""  # the store's recovery explains a damaged marker

    def _retire(self, pool_id: str) -> None:
        path = os.path.join(self._root, MARK_NAME)
        # Releases that do not know the field `cluster` refuse the marker because of its format.
        retired = json.loads(state.read(path) or b"") | {"cluster": pool_id, "format": marker.FORMAT + 1}
        durable_files.replace(path, json.dumps(retired, indent=1).encode(), os.path.join(self._root, TMP, MARK_NAME))

    def _move_files(self) -> None:
        # The disks come from the layout, because the settings may have changed since an interrupted attempt.
        layout = managed_rqlite.load_layout(self._directory)
        if layout is None:
            raise Refusal(f"{os.path.join(self._directory, LAYOUT_FILE)} is missing or damaged. Put it back")
        if not self._is_one_of(disks := [each.path for each in layout.disks]):
            _rename(os.path.join(self._root, BLOBS), os.path.join(disks[0], BLOBS))
        old, new = (os.path.join(each, SPOOL_NAME) for each in (os.path.dirname(self._database), self._directory))
        if os.path.isdir(old) and os.path.realpath(old) != os.path.realpath(new):
            shutil.copytree(old, new, dirs_exist_ok=True)  # access log records that have not been delivered
        if not os.path.exists(self._database + state.CONVERTED_SUFFIX):
            for suffix in ("-wal", ""):
                _rename(self._database + suffix, self._database + state.CONVERTED_SUFFIX + suffix)
        files.unlink(f"{self._database}.ballast")

    def _finish(self) -> None:
        files.unlink(self._journal)
        durable_files.sync_directory(self._directory)


def notes_to_keep(notes: Mapping[str, str]) -> dict[str, str]:
    """Return the system properties that the cluster inherits. Raises: Refusal if deletes are suspended."""
    text = notes.get(properties.OWNERSHIP.of(MAIN).name)
    if text and (record := marker.load(marker.OwnershipRecord, text)).unsettled:
        raise Refusal(
            f"the store has suspended deletes ({record.unsettled}), and the cluster would not. Run "
            "`bleepstore fsck --adopt` with the embedded store's configuration first"
        )
    return properties.kept(notes, Transfer.CONVERSION)


def _rename(source: str, target: str) -> None:
    """Rename durably, unless `source` does not exist. The target's directory is synced first."""
    if os.path.lexists(source):
        os.rename(source, target)
    for path in (target, source):
        durable_files.sync_directory(os.path.dirname(path) or ".")
