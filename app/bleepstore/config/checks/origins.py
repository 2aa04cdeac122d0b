"""Completes `storage.origins` with `--origin` and absolute paths, and keeps origins apart from the store's own data."""

from __future__ import annotations

import os
import re
from collections.abc import Iterator, Mapping
from dataclasses import replace

from bleepstore.config.checks.backends import storages_of
from bleepstore.config.kinds import ConfigError, Given, errors_in, fill, source_of, walk
from bleepstore.config.model import Config, Storage
from bleepstore.config.paths.description import origin_location
from bleepstore.config.paths.relative import STORAGE_PATHS, SearchDirs, joined
from bleepstore.config.paths.spool import SPOOL_NAME, access_log_spool_dir
from bleepstore.config.sources.readers import EXCLUDE_FLAGS, FILE, FLAG, GATEWAY_FLAGS, ORIGIN_FLAGS, WRITABLE_FLAGS
from bleepstore.config.values.origins import (
    ORIGINS_MAX,
    SERVICES,
    SETTING,
    Origin,
    Patterns,
    from_flag,
    from_gateway_flag,
)
from bleepstore.util.mounts import contains

_AT_AWS = re.compile(r" at https?://[^/]+\.amazonaws\.com$")  # all of its endpoints have the same buckets


def merged(
    origins: tuple[Origin, ...], given: dict[str, Given], overrides: Mapping[str, str], search_dirs: SearchDirs | None
) -> tuple[Origin, ...]:
    """Return all origins with absolute paths, and record the flag as a source in `given`. Raises: ConfigError."""
    source = source_of(given, SETTING)
    found = {each.name: _absolute(each, search_dirs if given[SETTING].rank == FILE else None) for each in origins}
    for flag, name, parse in (("--origin", ORIGIN_FLAGS, from_flag), ("--gateway", GATEWAY_FLAGS, from_gateway_flag)):
        for text in overrides[name].split("\0") if name in overrides else ():
            given[SETTING] = Given(None, f"{source} and {flag}" if origins else flag, FLAG)
            with errors_in(flag, ConfigError):
                origin = _absolute(parse(text), None)
            if found.setdefault(origin.name, origin) != origin:
                raise ConfigError(f"{given[SETTING].source}: two origins are named {origin.name}")
    for name in overrides[WRITABLE_FLAGS].split("\0") if WRITABLE_FLAGS in overrides else ():
        with errors_in("--origin-writable", ConfigError):
            found[name] = _writable(found, name)
    if len(gateways := [each.name for each in found.values() if each.gateway]) > 1:
        raise ConfigError(f"{given[SETTING].source}: only one origin can be a gateway, not {' and '.join(gateways)}")
    if len(found) > ORIGINS_MAX:
        raise ConfigError(f"{given[SETTING].source}: expected at most {ORIGINS_MAX} origins")
    result = tuple(found.values())
    if EXCLUDE_FLAGS in overrides:
        result = _excluding(result, overrides[EXCLUDE_FLAGS].split("\0"))
    for each in result:
        _check_patterns(each)
    return result


def check_buckets(config: Config, given: Mapping[str, Given]) -> None:
    """Check the buckets that `attach_as` names. Raises: ConfigError."""
    seen: dict[str, str] = {}
    for each in config.storage.origins:
        if each.attach_as and (other := seen.setdefault(each.attach_as, each.name)) != each.name:
            raise ConfigError(f"{given[SETTING].source}: {other} and {each.name} are both attached as {each.attach_as}")
    gateway = config.storage.gateway
    for bucket in config.server.default_buckets:
        if (bucket.name in seen or (gateway and gateway.writable)) and (bucket.is_versioned or bucket.is_locked):
            raise ConfigError(
                f"{source_of(given, 'server.default_buckets')}: {bucket.name} follows an origin, so it cannot be "
                "versioned or locked from the start"
            )


def check_writable(config: Config, given: Mapping[str, Given]) -> None:
    """Refuse a writable origin in a store that could not keep its promises there. Raises: ConfigError."""
    for origin in (each for each in config.storage.origins if each.writable):
        if config.encryption.by_default is True:
            raise ConfigError(
                f"{source_of(given, 'encryption.by_default')}: the origin {origin.name} is writable, and its objects "
                "are never encrypted. Remove one of the two settings"
            )
        if origin.path and config.is_cluster:
            raise ConfigError(
                f"{given[SETTING].source}: {origin.name}: a cluster cannot write to a directory, because no file system "
                "that its nodes could share replaces files on a condition. Use a single server"
            )


def check_overlaps(config: Config, given: Mapping[str, Given], data_dir: str, files: Mapping[str, str]) -> None:
    """Refuse an origin that the store would write to, or that would serve its secrets. Raises: ConfigError.

    `files` has the paths of the files that the settings came from, by description.
    """
    for origin in config.storage.origins:
        with errors_in(f"{given[SETTING].source}: {origin.name}", ConfigError):
            if origin.path:
                _check_data(origin.path, config, data_dir)
                _check_files(origin.path, [*files.items(), *_named_files(config, given)])
            else:
                _check_service(origin, config)


def data_paths(config: Config) -> list[tuple[str, str]]:
    """Return a description and the path of each file or directory that has the store's metadata or blobs."""
    own = [("metadata", config.metadata.path)] if config.metadata.path else []
    if config.is_cluster or config.storage.uses_pool:
        own.append(("cluster.data_dir", config.cluster.data_dir))
    own += [(f"backend {name}", path) for name, storage in storages_of(config).items() for path in _paths_of(storage)]
    if config.storage.cold_directory:
        own.append(("cold tier", config.storage.cold_directory))
    return own


def _writable(origins: Mapping[str, Origin], name: str) -> Origin:
    if (origin := origins.get(name)) is None:
        raise ValueError(f"there is no origin named {name!r}. There are: {', '.join(origins) or 'none; add --origin'}")
    if origin.backend in SERVICES and not origin.writable:
        raise ValueError(f"{name} is a service, so set `writable: true` in its entry of storage.origins")
    return replace(origin, writable=True)


def _excluding(origins: tuple[Origin, ...], flags: list[str]) -> tuple[Origin, ...]:
    with errors_in("--origin-exclude", ConfigError):
        if not origins:
            raise ValueError("there is no origin; add --origin, --gateway or storage.origins")
        added = [pattern for each in flags for pattern in Patterns().parse(each)]
        return tuple(replace(each, exclude=Patterns().parse([*each.exclude, *added])) for each in origins)


def _check_patterns(origin: Origin) -> None:
    for pattern in origin.exclude if origin.path else ():
        if pattern.startswith(f"{origin.path}/"):
            raise ConfigError(
                f"the origin {origin.name} excludes {pattern}, but a pattern starts at the origin's directory. Write "
                f"{pattern.removeprefix(origin.path)}, or .{pattern} if you do mean that path below the directory"
            )


def _absolute(origin: Origin, search_dirs: SearchDirs | None) -> Origin:
    """A missing directory is not looked for elsewhere, because it may merely be unmounted."""
    if key_file := origin.gcp.credentials_file:
        key_file = search_dirs.resolve_path(key_file) if search_dirs else os.path.abspath(key_file)
        return fill(origin, {"gcp.credentials_file": key_file})
    if not origin.path:
        return origin
    path = joined(search_dirs.home, origin.path) if search_dirs else origin.path
    if "../" in f"{path}/" and os.path.realpath(path) != os.path.realpath(os.path.abspath(path)):
        path = os.path.realpath(path)  # the ".." follows a symbolic link
    return replace(origin, path=os.path.abspath(path))


def _check_data(directory: str, config: Config, data_dir: str) -> None:
    # The spool's parent may be any directory that happens to contain `storage.local.root_dir`.
    spool = access_log_spool_dir(config)
    own = [("data directory", data_dir), ("data directory", spool and os.path.join(spool, SPOOL_NAME))]
    for what, path in (*own, *data_paths(config)):
        if path and (contains(directory, path) or contains(path, directory)):
            advice = "Keep the store elsewhere with --data-dir" if what == "data directory" else "Move one of them"
            raise ValueError(
                f"{directory} overlaps the store's {what}, {os.path.abspath(path)}, but the store's own files must stay "
                f"out of an origin. {advice}, so that neither is inside the other"
            )


def _paths_of(storage: Storage) -> list[str]:
    if storage.uses_pool:
        return list(storage.erasure.disks)
    if storage.backend == "memory" and not storage.memory.persistence:
        return []
    return [str(each.default) for each in walk(storage, "storage.") if each.path == STORAGE_PATHS.get(storage.backend)]


def _named_files(config: Config, given: Mapping[str, Given]) -> Iterator[tuple[str, str]]:
    storage = config.storage
    values = [(each.path, each.default) for each in walk(config)]
    values += [each for backend in storage.backends for each in backend.values]
    values += [
        each
        for target in (*config.notifications.targets, *config.observability.audit_targets)
        for each in target.options
    ]
    values += [(f"{each.name}.gcp.credentials_file", each.gcp.credentials_file) for each in storage.origins]
    for entry in given.values():  # parsed users and targets no longer know the files of their secrets
        for item in entry.value if isinstance(entry.value, list) else ():
            values += item.items() if isinstance(item, dict) else ()
    return ((name, str(path)) for name, path in values if name.endswith("_file") and path)


def _check_files(directory: str, files: list[tuple[str, str]]) -> None:
    for what, path in files:
        if path and contains(directory, path):
            raise ValueError(
                f"{directory} contains {os.path.abspath(path)} ({what}), which would become an object. Move that file "
                "elsewhere, or serve a subdirectory"
            )


def _check_service(origin: Origin, config: Config) -> None:
    bucket, prefix = _bucket_and_prefix(origin)
    for name, storage in storages_of(config).items():
        if storage.backend in SERVICES:
            own = Origin(name, storage.backend, aws=storage.aws, gcp=storage.gcp, azure=storage.azure)
            own_bucket, own_prefix = _bucket_and_prefix(own)
            if bucket == own_bucket and (prefix.startswith(own_prefix) or own_prefix.startswith(prefix)):
                raise ValueError(
                    f"{origin_location(origin)} overlaps {origin_location(own)} ({name}), where the store writes and "
                    "deletes its own data. Use separate buckets, or prefixes of which neither begins with the other"
                )


def _bucket_and_prefix(origin: Origin) -> tuple[str, str]:
    whole = origin_location(fill(origin, {f"{origin.backend}.prefix": ""}))
    return _AT_AWS.sub("", whole.rstrip("/").lower()).rstrip("/"), getattr(origin, origin.backend).prefix
