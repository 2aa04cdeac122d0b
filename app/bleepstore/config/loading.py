"""Loads and checks the configuration. Order of precedence: flags, environment, file, defaults."""

from __future__ import annotations

import os
from collections.abc import Callable, Mapping
from dataclasses import replace

from bleepstore.config.checks.general import check
from bleepstore.config.checks.new_store import check_new
from bleepstore.config.kinds import ConfigError, Given, errors_in, fill
from bleepstore.config.minio import options as minio, taken_over
from bleepstore.config.model import Config, all_settings
from bleepstore.config.paths.data import default_path_sources, with_data_paths
from bleepstore.config.paths.files import read_pipes, with_file_paths
from bleepstore.config.paths.relative import SearchDirs
from bleepstore.config.sources.expansion import expand
from bleepstore.config.sources.readers import FLAGS_OF_ORIGINS, config_file, data_dir, gather, resolve
from bleepstore.config.values import origins
from bleepstore.config.values.users import read_users
from bleepstore.util.mounts import contains

Implied = Callable[[Config, Mapping[str, Given]], dict[str, Given]]


def load_config(
    overrides: Mapping[str, str] | None = None,
    environ: Mapping[str, str] | None = None,
    path: str | None = None,
    *,
    current: str | None = None,
) -> Config:
    """Load, validate and return the configuration. Raises: ConfigError.

    `overrides` holds the flags, keyed by setting path ("server.port") or "data_dir". `environ` defaults to os.environ.
    `path` is the configuration file and defaults to BLEEPSTORE_CONFIG in `environ`. `current`, if given, replaces this
    process's working directory when relative paths in that file are resolved.
    """
    return load_with_sources(overrides, environ, path, current=current)[0]


def load_with_sources(
    overrides: Mapping[str, str] | None = None,
    environ: Mapping[str, str] | None = None,
    path: str | None = None,
    defaults: Mapping[str, str] | None = None,
    *,
    reads_data: bool = True,
    current: str | None = None,
    implied: Implied | None = None,
    takes_over: bool = False,
) -> tuple[Config, dict[str, str]]:
    """Load the configuration as `load_config` does, and also return the source of each setting.

    The returned dictionary maps dotted setting names to their sources. It has an entry for every setting that was set
    explicitly. The data paths (DATA_PATHS), which say where metadata and blobs are stored, always have an entry.

    A command can supply its own default values in `defaults`. `implied` receives the settings before they are checked,
    and returns further ones that depend on them.

    A relative data path is looked up in several directories. If more than one of them contains data at that path, or
    only the working directory does, loading fails. A command that does not read the data can pass `reads_data=False` to
    skip this check. With `takes_over`, a drive of MinIO gets a store in a folder of its own.
    """
    environ = minio.with_env_file(os.environ if environ is None else environ)
    file, directory = config_file(path, environ), data_dir(overrides or {}, environ)
    search_dirs = SearchDirs.of(file, directory, current)
    written = gather(all_settings(), overrides or {}, environ, file, defaults or {})
    expanded = expand(written, environ, search_dirs, directory)
    given = with_file_paths(all_settings(), expanded, search_dirs)
    config = fill(Config(), resolve(all_settings(), given))
    if config.auth.users_file:
        config = _with_listed_users(config, given, environ)
    config = with_data_paths(config, given, search_dirs, directory, reads_data=reads_data)
    config = taken_over.redirected(config, directory, takes_over=takes_over, reads_data=reads_data)
    if implied is not None:
        more = implied(config, given)
        config, given = fill(config, resolve(all_settings(), more)), given | more
    if config.is_cluster or config.storage.backend == "erasure" or config.storage.erasure.disks:
        from bleepstore.config.checks import cluster

        config = cluster.completed(config, given, search_dirs)
    if config.storage.origins or FLAGS_OF_ORIGINS & (overrides or {}).keys():
        from bleepstore.config.checks import origins as origin_checks

        found = origin_checks.merged(config.storage.origins, given, overrides or {}, search_dirs)
        config = fill(config, {origins.SETTING: found})
        origin_checks.check_buckets(config, given)
        origin_checks.check_writable(config, given)
        if reads_data:  # a health check must not wait for an origin's file system
            files = {"the configuration": file, "MINIO_CONFIG_ENV_FILE": environ.get("MINIO_CONFIG_ENV_FILE", "")}
            origin_checks.check_overlaps(config, given, directory, files)
    read_pipes(config)
    check(config, given)
    check_new(config, given)
    sources = {name: entry.source for name, entry in given.items()} | default_path_sources(config, given, search_dirs)
    config = minio.completed(config, given, environ)
    if any(name.startswith("MINIO_NOTIFY_") for name in config.ignored_variables):
        config = _with_minio_targets(config, sources, environ)
    if config.ignored_variables:
        from bleepstore.config.minio.restrictions import in_variables

        config = replace(config, unsupported_variables=tuple(in_variables(config.ignored_variables, environ)))
    return replace(config, sources=sources), sources


def is_in_origin(directory: str, overrides: Mapping[str, str], path: str | None) -> bool:
    """Return whether a directory is part of an origin, without reading the secrets and pipes that loading would.

    Raises: ConfigError.
    """
    file = config_file(path, os.environ)
    file = file if os.path.isfile(file) and os.access(file, os.R_OK) else ""
    environ = {name: value for name, value in os.environ.items() if name == "BLEEPSTORE_STORAGE_ORIGINS"}
    written = gather(all_settings(), overrides, environ, file, {})
    if origins.SETTING not in written and FLAGS_OF_ORIGINS.isdisjoint(overrides):
        return False
    from bleepstore.config.checks.origins import merged

    written = {name: entry for name, entry in written.items() if name == origins.SETTING}
    given = expand(written, minio.with_env_file(os.environ), None, "")
    configured = fill(Config(), resolve(all_settings(), given)).storage.origins
    found = merged(configured, given, overrides, SearchDirs.of(file, data_dir(overrides, os.environ)))
    return any(each.path and contains(each.path, directory) for each in found)


def _with_minio_targets(config: Config, sources: dict[str, str], environ: Mapping[str, str]) -> Config:
    """Append the targets of the MINIO_NOTIFY_ variables to `notifications.targets`, and record that in `sources`."""
    from bleepstore.config.minio.targets import with_minio_targets

    extended, name = with_minio_targets(config, environ), "notifications.targets"
    if extended.notifications.targets != config.notifications.targets:
        sources[name] = f"{sources[name]} and MINIO_NOTIFY_*" if name in sources else "MINIO_NOTIFY_*"
    return extended


def _with_listed_users(config: Config, given: dict[str, Given], environ: Mapping[str, str]) -> Config:
    """Append the users in `auth.users_file` to `auth.users`, and record the source in `given`. Raises: ConfigError."""
    entry = given["auth.users_file"]
    with errors_in(entry.source, ConfigError):
        users = read_users(config.auth.users_file, config.auth.users, environ)
    sources = [given[name].source for name in ("auth.users", "auth.users_file") if name in given]
    given["auth.users"] = replace(entry, source=" and ".join(sources))
    return fill(config, {"auth.users": users})
