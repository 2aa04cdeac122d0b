"""The public class of the `tiered` backend, which the registry loads. two_tiers.py implements its behaviour."""

from __future__ import annotations

from bleepstore import registry
from bleepstore.config import Config
from bleepstore.domain.types import BlobRef
from bleepstore.storage.local.backend import LocalStorage, options_of
from bleepstore.storage.remote.backend import RemoteStorage
from bleepstore.storage.remote.retry import Watch
from bleepstore.tiering.hot_directory import HotDirectory
from bleepstore.tiering.two_tiers import TwoTiers


class TieredStorage(TwoTiers, LocalStorage):
    """The tiered backend of a single machine. Methods from `LocalStorage`, such as `path`, act on the hot tier."""

    name = "tiered"
    _below: LocalStorage

    def __init__(self, config: Config, cold: RemoteStorage) -> None:
        LocalStorage.__init__(self, config.storage.local.root_dir, **options_of(config))
        TwoTiers.__init__(self, config, cold, HotDirectory(config))

    @classmethod
    def from_config(cls, config: Config, watch: Watch | None = None) -> TwoTiers:  # type: ignore[override]
        """On a node of a cluster, return a backend whose hot tier is the pool."""
        cold = registry.cold_storage(config)
        assert isinstance(cold, RemoteStorage)
        cold.watch = watch or cold.watch
        if not config.storage.uses_pool:
            return cls(config, cold)
        from bleepstore.storage.erasure.backend import ErasureStorage
        from bleepstore.tiering.raft.hot_pool import HotPool

        return TwoTiers(config, cold, HotPool(config, ErasureStorage.from_config(config)))

    def move_in(self, temporary: str, ref: BlobRef) -> None:
        self._below.move_in(temporary, ref)
