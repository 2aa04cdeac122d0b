"""Looks up metadata engines and storage backends by name. Each class is imported only when it is chosen.

Third parties register their classes as entry points in the groups "bleepstore.metadata" and "bleepstore.storage". Each
class must have a `from_config(config)` method.
"""

from __future__ import annotations

import importlib
from collections.abc import Callable
from typing import TYPE_CHECKING, Any, Protocol, cast, runtime_checkable

from bleepstore.config import Backend, Config
from bleepstore.config.checks.backends import config_of
from bleepstore.config.kinds import ConfigError
from bleepstore.metadata.base import MetadataStore
from bleepstore.storage.base import MAIN, ObjectStorage
from bleepstore.storage.metrics import Measured
from bleepstore.util import extras
from bleepstore.util.frozen import frozen_dataclass

if TYPE_CHECKING:
    from bleepstore.storage.remote.retry import Watch

    WatchFor = Callable[[str], Watch]
    Guard = Callable[[str, ObjectStorage], ObjectStorage]


METADATA_GROUP = "bleepstore.metadata"
STORAGE_GROUP = "bleepstore.storage"


@runtime_checkable
class Instrumented(Protocol):
    """An engine or backend that records its own metrics.

    Its `watch` attribute is set to a metrics recorder before `open` is called.
    """

    watch: Any


@frozen_dataclass
class Entry:
    """A registered class. `target` is "module:Class", and `extra` names the pip extra that it needs, if any."""

    target: str
    extra: str | None = None


METADATA_STORES = {
    "sqlite": Entry("bleepstore.metadata.sqlite.store:SqliteStore"),
    "postgres": Entry("bleepstore.metadata.engines.postgres:PostgresStore", extra="postgres"),
    "raft": Entry("bleepstore.metadata.rqlite.store:RqliteStore"),
    "redis": Entry("bleepstore.metadata.engines.redis:RedisStore", extra="redis"),
    "dynamodb": Entry("bleepstore.metadata.engines.dynamodb:DynamoStore", extra="aws"),
    "firestore": Entry("bleepstore.metadata.engines.firestore:FirestoreStore", extra="gcp"),
    "cosmos": Entry("bleepstore.metadata.engines.cosmos:CosmosStore", extra="cosmos"),
    "rocksdb": Entry("bleepstore.metadata.engines.rocksdb:RocksStore", extra="rocksdb"),
    "local": Entry("bleepstore.metadata.engines.jsonl:LocalStore"),
    "memory": Entry("bleepstore.metadata.engines.memory:MemoryStore"),
}

OBJECT_STORAGES = {
    "local": Entry("bleepstore.storage.local.backend:LocalStorage"),
    "erasure": Entry("bleepstore.storage.erasure.backend:ErasureStorage"),
    "tiered": Entry("bleepstore.tiering.backend:TieredStorage"),
    "memory": Entry("bleepstore.storage.memory.backend:MemoryStorage"),
    "sqlite": Entry("bleepstore.storage.sqlite.backend:SqliteStorage"),
    "aws": Entry("bleepstore.storage.aws.backend:AwsStorage", extra="aws"),
    "gcp": Entry("bleepstore.storage.gcp.backend:GcpStorage", extra="gcp"),
    "azure": Entry("bleepstore.storage.azure.backend:AzureStorage", extra="azure"),
}
COLD_TIERS = OBJECT_STORAGES | {"directory": Entry("bleepstore.storage.directory.backend:DirectoryStorage")}


def metadata_store(name: str, config: Config) -> MetadataStore:
    """Build the metadata engine with this name, without opening it. Raises: ConfigError."""
    plugin = _load("metadata.engine", METADATA_GROUP, METADATA_STORES, name)
    if config.manages_rqlite:
        from bleepstore.managed_rqlite import connected

        config = connected(config)
    return cast("MetadataStore", plugin.from_config(config))  # type: ignore[attr-defined]  # checked by _load


def object_storage(name: str, config: Config) -> ObjectStorage:
    """Build the storage backend with this name, without opening it. Raises: ConfigError."""
    plugin = _load("storage.backend", STORAGE_GROUP, OBJECT_STORAGES, name)
    return cast("ObjectStorage", plugin.from_config(config))  # type: ignore[attr-defined]  # checked by _load


def cold_storage(config: Config) -> ObjectStorage:
    """Build the storage of the `tiered` backend's cold tier, without opening it. Raises: ConfigError."""
    plugin = _load("storage.tiered.cold", STORAGE_GROUP, COLD_TIERS, config.storage.tiered.cold)
    return cast("ObjectStorage", plugin.from_config(config))  # type: ignore[attr-defined]  # checked by _load


def object_storages(
    config: Config, watch_for: WatchFor | None = None, guard: Guard | None = None, main: ObjectStorage | None = None
) -> ObjectStorage:
    """Build one `ObjectStorage` from the main backend and any additional backends in `storage.backends`.

    `main` is the main backend, if the caller has built it. The backends are not opened. The two optional callbacks are
    called for each backend:

     * `watch_for(name)` returns the backend's metrics recorder.
     * `guard(name, backend)` wraps the backend in a check that its storage location belongs to this installation.

    Raises: ConfigError.
    """

    def wrapped(name: str, storage: ObjectStorage) -> ObjectStorage:
        watched = _watched(storage, name, watch_for)
        return watched if guard is None else guard(name, watched)

    main = wrapped(MAIN, main or object_storage(config.storage.backend, config))
    if not config.storage.backends:
        return main
    from bleepstore.storage.multi import MultiBackend

    return MultiBackend(main, {each.name: wrapped(each.name, _named(each, config)) for each in config.storage.backends})


def _named(backend: Backend, config: Config) -> ObjectStorage:
    setting = f"storage.backends: {backend.name}"
    plugin = _load(setting, STORAGE_GROUP, OBJECT_STORAGES, backend.kind)
    try:
        return cast("ObjectStorage", plugin.from_config(config_of(config, backend)))  # type: ignore[attr-defined]  # checked by _load
    except ConfigError as error:
        raise ConfigError(f"{setting}: {error}") from None


def _watched(storage: ObjectStorage, name: str, watch_for: WatchFor | None) -> ObjectStorage:
    """Return the backend `storage`, set up to record metrics for its requests.

    A backend that has a `watch` attribute records metrics itself, and only needs to be given the recorder. Any other
    backend is wrapped in `Measured`, which records the metrics for it.
    """
    if watch_for is None:
        return storage
    if isinstance(storage, Instrumented):
        storage.watch = watch_for(name)
        return storage
    return Measured(storage, watch_for(name))


def names(group: str) -> list[str]:
    """Return the names of all engines (`group` is METADATA_GROUP) or backends (STORAGE_GROUP), including plug-ins."""
    own = METADATA_STORES if group == METADATA_GROUP else OBJECT_STORAGES
    return sorted({*own, *_third_party(group)})


def _load(setting: str, group: str, entries: dict[str, Entry], name: str) -> type:
    """Import and return the class registered under `name`.

    Raises: ConfigError if the class cannot be loaded, is of the wrong kind, or has no `from_config` method.
    """
    entry = entries.get(name) or _third_party(group).get(name)
    if entry is None:
        raise ConfigError(f"{setting}: {name} does not exist; choose one of {', '.join(names(group))}")
    module_name, _, class_name = entry.target.partition(":")
    try:
        plugin = getattr(importlib.import_module(module_name), class_name, None)
    except ImportError as error:
        raise ConfigError(_missing(setting, name, entry, error)) from error
    if plugin is None:
        raise ConfigError(f"{setting}: {name} cannot be loaded: {module_name} has no class {class_name!r}")
    if not hasattr(plugin, "from_config"):
        raise ConfigError(f"{setting}: {entry.target} has no from_config(config)")
    base = MetadataStore if group == METADATA_GROUP else ObjectStorage
    if not (isinstance(plugin, type) and issubclass(plugin, base)):
        raise ConfigError(f"{setting}: {entry.target} is in the group {group}, but is no subclass of {base.__name__}")
    return plugin


def _missing(setting: str, name: str, entry: Entry, error: ImportError) -> str:
    problem = f"{setting}: {name} cannot be loaded: {error}"
    return problem if entry.extra is None else f"{problem}. {extras.needs('It', entry.extra)}"


def _third_party(group: str) -> dict[str, Entry]:
    """Return the third-party entry points in a group. This is slow, because it scans all installed packages."""
    from importlib.metadata import entry_points

    return {point.name: Entry(point.value) for point in entry_points(group=group)}
