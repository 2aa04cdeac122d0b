"""What a restore or a rebuild needs from the store that it fills. bootstrap/destination.py implements this."""

from __future__ import annotations

from collections.abc import Callable
from contextlib import AbstractContextManager
from typing import Protocol

from bleepstore.backup.format import Manifest
from bleepstore.backup.restore import Load
from bleepstore.config import Config
from bleepstore.metadata.base import MetadataStore


class Destination(Protocol):
    """An empty data directory, database or cluster. Its methods raise BackupError, ConfigError and S3Error."""

    config: Config

    def migrate(self, metadata: MetadataStore) -> None:
        """Create the schema. If the database cannot be reached, the error says what must be running."""

    def require_unused(self, metadata: MetadataStore) -> None:
        """Check that a database server holds no store yet."""

    def exclusive_use(self) -> AbstractContextManager[None]:
        """Lock the data directory, or pause the cluster. Raises: DataLocked."""

    def loader(
        self, metadata: MetadataStore, size_bytes: int, parent: str, show: Callable[[str, float], object]
    ) -> AbstractContextManager[Load]:
        """Check, before hours of copying, that metadata of `size_bytes` fits. Yield the function that restores it.

        Temporary files go below `parent`. `show` gets a step and its completed share.
        """

    def lacks_identity_key(self, trial: MetadataStore) -> bool:
        """Return whether a server with this configuration could not decrypt the users' keys in `trial`."""

    def recover(self, *, checks_cold_tier: bool = True) -> None:
        """Record the new storage locations in the metadata, as at server startup."""

    def check_cold_tier(self, metadata: MetadataStore, manifest: Manifest, *, writes: bool) -> bool:
        """Refuse another store's cold tier. Return whether it belongs to the empty cluster that the restore replaces."""

    def adopt_cold_tier(self) -> None:
        """Make the restored store the owner of that cold tier."""
