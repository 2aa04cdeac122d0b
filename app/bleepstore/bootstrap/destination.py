"""What backups, restores and rebuilds do differently for each metadata engine, and for a cold tier."""

from __future__ import annotations

from collections.abc import Callable, Iterator
from contextlib import AbstractContextManager, contextmanager
from functools import partial
from typing import Final

from bleepstore import managed_rqlite
from bleepstore.backup.format import Manifest
from bleepstore.backup.repository import BackupError
from bleepstore.backup.restore import Load
from bleepstore.backup.scratch import require_room, scratch
from bleepstore.bootstrap.command_store import exclusive_use, opened
from bleepstore.bootstrap.failures import reason_in
from bleepstore.bootstrap.store_factory import build_store
from bleepstore.config import Config
from bleepstore.core.mode import Effect
from bleepstore.domain.errors import ServiceUnavailable
from bleepstore.metadata import properties
from bleepstore.metadata.base import MetadataStore, MetadataUnavailable
from bleepstore.metadata.rqlite.admin import LOAD_MAX_BYTES, SMALL_MAX_BYTES, RqliteAdmin
from bleepstore.metadata.sqlite import rqlite_format

RQLITE_COPIES: Final = 2  # the snapshot, and its conversion


class NewStore:
    """The `Destination` that a configuration describes. `run_recovery` is the server's start-up recovery."""

    def __init__(self, config: Config, run_recovery: Callable[..., None]) -> None:
        self.config, self.recover = config, partial(run_recovery, config)

    def migrate(self, metadata: MetadataStore) -> None:
        try:
            metadata.migrate()
        except MetadataUnavailable as error:
            raise ServiceUnavailable(reason_in(self.config, error)) from error

    def require_unused(self, metadata: MetadataStore) -> None:
        if self.config.metadata.engine == "raft":
            try:
                rqlite_format.require_unused(metadata, self.config)
            except MetadataUnavailable as error:
                raise ServiceUnavailable(reason_in(self.config, error)) from error
        elif self.config.metadata.engine == "postgres":
            from bleepstore.metadata.engines.postgres import PostgresStore

            assert isinstance(metadata, PostgresStore)
            metadata.require_unused()

    def exclusive_use(self) -> AbstractContextManager[None]:
        return exclusive_use(self.config)

    @contextmanager
    def loader(
        self, metadata: MetadataStore, size_bytes: int, parent: str, show: Callable[[str, float], object]
    ) -> Iterator[Load]:
        if self.config.metadata.engine == "raft":
            from bleepstore.cluster.voters.loading import Loading

            with scratch(parent, RQLITE_COPIES * size_bytes) as directory:
                if self.config.manages_rqlite:
                    loading = Loading(self.config, metadata, size_bytes, show)
                    loading.check()
                    yield partial(loading.run, scratch=directory)
                else:
                    rqlite_format.loader(self.config.metadata.raft, size_bytes)
                    yield partial(rqlite_format.upload, metadata, self.config, scratch=directory)
        elif self.config.metadata.engine == "postgres":
            from bleepstore.metadata.engines.postgres import PostgresStore

            assert isinstance(metadata, PostgresStore)
            with scratch(parent, size_bytes) as directory:
                yield partial(metadata.restore, scratch=directory)
        else:
            if self.config.data_dir is not None and self.config.metadata.path:
                require_room(self.config.data_dir, size_bytes, "Make room, or choose another --data-dir.")
            yield metadata.restore

    def lacks_identity_key(self, trial: MetadataStore) -> bool:
        return build_store(self.config).identities().key.over(trial).is_lost()

    def check_cold_tier(self, metadata: MetadataStore, manifest: Manifest, *, writes: bool) -> bool:
        from bleepstore.tiering.backend import TieredStorage
        from bleepstore.tiering.ownership import read_marker

        cold = TieredStorage.from_config(self.config).cold
        if writes:
            cold.start_if_blank()
        marker = read_marker(cold)
        if self.config.is_cluster and writes:
            is_loading = properties.LOADING.text(metadata) is not None  # the metadata may have the backup's id already
            if marker is None or marker.store == properties.STORE_ID.read(metadata) != manifest.store:
                return True
            if is_loading and properties.RESTORING.text(metadata) == manifest.id:
                return False
            raise BackupError(
                f"{cold.address} holds a store. Get its state with `bleepstore tier rebuild`, or give the nodes an unused "
                "prefix for the restore."
            )
        if marker is not None and marker.store != manifest.store:
            raise BackupError(f"{cold.address} belongs to another store. Restore to an empty prefix.")
        if marker is not None and writes and self.config.server.read_only:
            raise BackupError(f"{cold.address} is in use. Restore a read-only copy to an empty prefix.")
        return False

    def adopt_cold_tier(self) -> None:
        from bleepstore.tiering.tier import Tier

        with opened(self.config, Effect.NONE) as store:
            if not (tier := Tier.of(store)).log.why_unused():
                tier.ownership.approve()


def advice(config: Config, size_bytes: int) -> str:
    """Return what an operator must prepare to restore metadata of `size_bytes` with these settings, or ""."""
    if config.metadata.engine != "raft":
        return ""
    from bleepstore.cluster.voters.loading import needed_bytes

    if size_bytes > LOAD_MAX_BYTES and not config.manages_rqlite:
        return rqlite_format.SINGLE_NODE_ADVICE
    if size_bytes > SMALL_MAX_BYTES:
        return f"Each node of rqlite needs {needed_bytes(size_bytes) >> 20} MiB of disk space for this metadata."
    return ""


def snapshot_bytes(config: Config, metadata: MetadataStore) -> int:
    """Return the approximate size of the file that `metadata.copy` writes. Raises: S3Error."""
    if config.metadata.engine == "raft":
        return RqliteAdmin.of_leader(managed_rqlite.connected(config).metadata.raft).usage().database_bytes
    if config.metadata.engine == "postgres":
        from bleepstore.metadata.engines.postgres import PostgresStore

        assert isinstance(metadata, PostgresStore)
        return metadata.snapshot_bytes()
    return sum(metadata.file_bytes().values())
