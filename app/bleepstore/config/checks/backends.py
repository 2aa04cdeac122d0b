"""Builds the configuration of each named backend (`storage.backends`) and checks that the backends do not conflict."""

from __future__ import annotations

import os
from dataclasses import replace
from typing import Final

from bleepstore.config.kinds import ConfigError, fill, walk
from bleepstore.config.model import Config, Storage
from bleepstore.config.paths.relative import STORAGE_PATHS
from bleepstore.config.values.backends import RESERVED, Backend

_SECTIONS: Final = tuple(dict.fromkeys(each.path.partition(".")[0] for each in walk(Storage()) if "." in each.path))


def config_of(config: Config, backend: Backend) -> Config:
    """Return a copy of `config` whose `storage` section describes `backend`, an entry of `storage.backends`.

    In subsections such as `storage.local` and `storage.aws`, a setting that the entry omits gets its default value, not
    the main backend's value. Otherwise two backends could end up sharing a directory or bucket, and each would delete
    the other's blobs as unreferenced.
    """
    common = replace(config.storage, backend=backend.kind, backends=(), garbage_grace_s="auto")
    blank = Storage()
    sections = {name: getattr(blank, name) for name in _SECTIONS}
    return replace(config, storage=fill(replace(common, **sections), dict(backend.values), "storage."))


def storages_of(config: Config) -> dict[str, Storage]:
    """Return the settings of the main backend, the cold tier and each named backend."""
    storages = {RESERVED: config.storage}
    if config.storage.backend == "tiered":
        storages["the cold tier"] = replace(config.storage, backend=config.storage.tiered.cold)
    return storages | {backend.name: config_of(config, backend).storage for backend in config.storage.backends}


def check(config: Config, source: str) -> None:
    """Check that the named backends (`storage.backends`) do not conflict. Raises: ConfigError.

    Error messages quote `source`, which says where `storage.backends` was set.
    """
    backends = config.storage.backends
    defaults = [each.name for each in backends if each.is_default]
    if len(defaults) > 1:
        raise ConfigError(f"{source}: {' and '.join(defaults)} are both the default; only one backend can be")
    _check_locations(config, source)
    _check_classes(config, source)
    for backend in backends:
        if backend.kind in ("erasure", "tiered"):
            raise ConfigError(
                f"{source}: {backend.name}: {backend.kind} can only be the main backend (storage.backend)"
            )
        _check_paths(backend, source)
    _check_storage_locations(config, source)
    if config.storage.backend == "tiered":
        _check_tiered(config)


def _check_tiered(config: Config) -> None:
    metadata, tiered = config.metadata, config.storage.tiered
    engine, where = ("raft", " in a cluster") if config.is_cluster else ("sqlite", "")
    if metadata.engine != engine:
        raise ConfigError(
            f"storage.backend: tiered{where} needs metadata.engine: {engine}, but the engine is {metadata.engine}"
        )
    if config.is_cluster and tiered.auto_rebuild:
        raise ConfigError(
            "storage.tiered.auto_rebuild: an empty node gets its data from the other nodes, so leave this setting out. "
            "Only an operator rebuilds a cluster"
        )
    if engine == "sqlite" and metadata.sqlite.synchronous != "full":
        raise ConfigError(
            "storage.backend: tiered needs metadata.sqlite.synchronous: full, or a power cut could undo shipped commits"
        )
    if tiered.cold == "directory" and not tiered.directory:
        raise ConfigError("storage.tiered.directory: is needed with storage.tiered.cold: directory")
    if tiered.cold != "directory" and tiered.directory:
        raise ConfigError(
            f"storage.tiered.directory: needs storage.tiered.cold: directory, but the cold tier is {tiered.cold}"
        )
    if tiered.lag_limit_bytes > tiered.hot.limit_bytes:
        raise ConfigError(
            "storage.tiered.lag_max_bytes: must not exceed storage.tiered.hot.max_bytes, because the hot tier holds "
            "what waits"
        )


def _check_locations(config: Config, source: str) -> None:
    seen: dict[str, str] = {}
    for backend in config.storage.backends:
        other = seen.setdefault(backend.location, backend.name)
        if other != backend.name:
            raise ConfigError(f"{source}: {other} and {backend.name} have the location {backend.location}")
        if backend.location == config.server.region:
            raise ConfigError(
                f"{source}: {backend.name} has the location {backend.location}, which is server.region. Clients send "
                "that location for every bucket they create, so choose another one"
            )


def _check_classes(config: Config, source: str) -> None:
    seen: dict[str, str] = {}
    for backend in config.storage.backends:
        for name in {backend.name, backend.storage_class} - {""}:
            other = seen.setdefault(name, backend.name)
            if other != backend.name:
                raise ConfigError(f"{source}: {other} and {backend.name} have the storage class {name}")


def _check_paths(backend: Backend, source: str) -> None:
    """Check that a named backend that stores local files sets its own path.

    It cannot use the default path, because that belongs to the main backend.
    """
    path, values = STORAGE_PATHS.get(backend.kind), dict(backend.values)
    if backend.kind == "memory" and not values.get("storage.memory.persistence"):
        return
    if path is not None and not values.get(path):
        raise ConfigError(f"{source}: {backend.name}.{path.removeprefix('storage.')} is missing")


def _check_storage_locations(config: Config, source: str) -> None:
    seen: dict[tuple[object, ...], str] = {}
    for name, storage in storages_of(config).items():
        where = _storage_location_of(storage)
        other = seen.setdefault(where, name) if where else name
        if other != name:
            main = " (set by storage.backend)" if other == RESERVED else ""
            raise ConfigError(
                f"{source}: {name} has the same storage location as {other}{main}; each backend needs its own"
            )


def _storage_location_of(storage: Storage) -> tuple[object, ...] | None:
    """Return a tuple that identifies where a backend stores its blobs, or None if that is unknown for its type."""
    kind = storage.backend
    if storage.uses_root_dir:
        return "local", os.path.realpath(storage.local.root_dir)
    if kind == "sqlite":
        return kind, os.path.realpath(storage.sqlite.path)
    if kind == "memory" and storage.memory.persistence:
        return kind, os.path.realpath(storage.memory.snapshot_path)
    if kind == "aws":
        return kind, storage.aws.endpoint_url.rstrip("/"), storage.aws.bucket, storage.aws.prefix
    if kind == "gcp":
        return kind, storage.gcp.endpoint_url.rstrip("/"), storage.gcp.bucket, storage.gcp.prefix
    if kind == "azure":
        azure = storage.azure
        return kind, azure.account, azure.connection_string, azure.endpoint_url, azure.container, azure.prefix
    return None
