"""What the backup commands check and do differently for each metadata engine."""

from __future__ import annotations

from collections.abc import Callable, Iterator
from contextlib import contextmanager
from functools import partial
from typing import TYPE_CHECKING, Final

from bleepstore.cli.backup.repo_factory import require_room, scratch
from bleepstore.cli.failures import reason_in
from bleepstore.domain.errors import ServiceUnavailable
from bleepstore.metadata.base import MetadataStore, MetadataUnavailable

if TYPE_CHECKING:
    from bleepstore.backup.restore import Load
    from bleepstore.config import Config

RQLITE_COPIES: Final = 2  # the snapshot, and its conversion


def require_unused(config: Config, metadata: MetadataStore) -> None:
    """Check that a database server holds no store yet. Raises: S3Error."""
    if config.metadata.engine == "raft":
        from bleepstore.metadata.sqlite import rqlite_format

        try:
            rqlite_format.require_unused(metadata, config)
        except MetadataUnavailable as error:
            raise ServiceUnavailable(reason_in(config, error)) from error
    elif config.metadata.engine == "postgres":
        from bleepstore.metadata.engines.postgres import PostgresStore

        assert isinstance(metadata, PostgresStore)
        metadata.require_unused()


@contextmanager
def loader(
    config: Config, metadata: MetadataStore, size_bytes: int, parent: str, show: Callable[[str, float], object]
) -> Iterator[Load]:
    """Check, before hours of copying, that metadata of `size_bytes` fits. Yield the function that restores it.

    Temporary files go below `parent`. `show` gets a step and its completed share. Raises: BackupError, S3Error.
    """
    if config.metadata.engine == "raft":
        from bleepstore.cluster.voters.loading import Loading
        from bleepstore.metadata.sqlite import rqlite_format

        with scratch(parent, RQLITE_COPIES * size_bytes) as directory:
            if config.manages_rqlite:
                loading = Loading(config, metadata, size_bytes, show)
                loading.check()
                yield partial(loading.run, scratch=directory)
            else:
                rqlite_format.loader(config.metadata.raft, size_bytes)
                yield partial(rqlite_format.upload, metadata, config, scratch=directory)
    elif config.metadata.engine == "postgres":
        from bleepstore.metadata.engines.postgres import PostgresStore

        assert isinstance(metadata, PostgresStore)
        with scratch(parent, size_bytes) as directory:
            yield partial(metadata.restore, scratch=directory)
    else:
        if config.data_dir is not None and config.metadata.path:
            require_room(config.data_dir, size_bytes, "Make room, or choose another --data-dir.")
        yield metadata.restore


def advice(config: Config, size_bytes: int) -> str:
    """Return what an operator must prepare to restore metadata of `size_bytes` with these settings, or ""."""
    if config.metadata.engine != "raft":
        return ""
    from bleepstore.cluster.voters.loading import needed_bytes
    from bleepstore.metadata.rqlite.admin import LOAD_MAX_BYTES, SMALL_MAX_BYTES
    from bleepstore.metadata.sqlite.rqlite_format import SINGLE_NODE_ADVICE

    if size_bytes > LOAD_MAX_BYTES and not config.manages_rqlite:
        return SINGLE_NODE_ADVICE
    if size_bytes > SMALL_MAX_BYTES:
        return f"Each node of rqlite needs {needed_bytes(size_bytes) >> 20} MiB of disk space for this metadata."
    return ""


def snapshot_bytes(config: Config, metadata: MetadataStore) -> int:
    """Return the approximate size of the file that `metadata.copy` writes. Raises: S3Error."""
    if config.metadata.engine == "raft":
        from bleepstore import managed_rqlite
        from bleepstore.metadata.rqlite.admin import RqliteAdmin

        return RqliteAdmin.of_leader(managed_rqlite.connected(config).metadata.raft).usage().database_bytes
    if config.metadata.engine == "postgres":
        from bleepstore.metadata.engines.postgres import PostgresStore

        assert isinstance(metadata, PostgresStore)
        return metadata.snapshot_bytes()
    return sum(metadata.file_bytes().values())
