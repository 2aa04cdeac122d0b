"""Loads a command's configuration, with what it learns from outside its settings. See specs/decisions/0087.

A launch has three steps. The constructor and `read` may run as root, and `finish` runs once root has been dropped.
All three raise ConfigError.
"""

from __future__ import annotations

import os
from collections.abc import Collection, Mapping
from contextlib import suppress
from dataclasses import replace
from functools import partial
from typing import TYPE_CHECKING

from bleepstore.bootstrap import data_dir_flag
from bleepstore.config import DEFAULT_SECRET_KEY, Config, ConfigError, load_with_sources
from bleepstore.config.loading import Implied, is_in_origin
from bleepstore.config.minio import data_dir as minio_data, options as minio
from bleepstore.config.minio.taken_over import store_of
from bleepstore.config.sources.readers import DATA_DIR, config_file, data_dir
from bleepstore.config.values.addresses import AUTO
from bleepstore.minio import roles
from bleepstore.observe.terminal import notify
from bleepstore.util.lazy_import import LazyModule

if TYPE_CHECKING:
    from bleepstore.minio import bitnami, certs_dir, discovery, record
else:
    bitnami = LazyModule("bleepstore.minio.bitnami")
    certs_dir = LazyModule("bleepstore.minio.certs_dir")
    discovery = LazyModule("bleepstore.minio.discovery")
    record = LazyModule("bleepstore.minio.record")

USUAL_FILE = "bleepstore.yaml"  # the manual's name for a configuration file, which is never read unless it is named

Loaded = tuple[Config, dict[str, str]]  # the configuration, and the source of each setting


class Launch:
    """`arguments` is the command line for a restart, `overrides` has the settings of its flags, and `path` is --config."""

    def __init__(
        self, arguments: list[str], overrides: dict[str, str], path: str | None, *, uses_data: bool = True
    ) -> None:
        self.arguments, self._overrides, self._path, self._uses_data = arguments, overrides, path, uses_data
        self._data_dir_flag = overrides.get(DATA_DIR) if uses_data else None  # it must have an effect
        self._defaults: Mapping[str, str] = {}
        self._implied: Implied | None = None
        self._takes_over = False
        self._is_recorded = False  # whether a running server's record has named the place of the data

    def store_directory(self) -> tuple[str, bool]:
        """Return the store's directory, and whether root may prepare it for the server's user."""
        directory = store_of(self._data_dir() or "data", takes_over=self._takes_over)
        # Loading refuses a store inside an origin, but the directory may have to be prepared before that. Root never
        # prepares a directory that a record names, because the server's user wrote the record.
        is_own = self._uses_data and not self._is_recorded
        return directory, is_own and not is_in_origin(directory, self._overrides, self._path)

    def read(self) -> Loaded:
        return load_with_sources(
            self._overrides,
            path=self._path,
            defaults=self._defaults,
            reads_data=self._uses_data,
            implied=self._implied,
            takes_over=self._takes_over,
        )

    def finish(self, config: Config, sources: dict[str, str]) -> Loaded:
        if self._data_dir_flag:
            data_dir_flag.require_effect(self._data_dir_flag, config, sources)
        return config, sources

    def reread(self) -> Config:
        """Return the configuration for a reload."""
        return self.read()[0]

    def _data_dir(self) -> str:
        return data_dir(self._overrides, os.environ)


class CommandLaunch(Launch):
    """For the commands that are no server. They follow the running server, Bitnami's directory, or a node's record."""

    def __init__(self, arguments: list[str], overrides: dict[str, str], path: str | None, *, uses_data: bool) -> None:
        super().__init__(arguments, overrides, path, uses_data=uses_data)
        self._running = discovery.find(overrides, path, uses_data=uses_data) if self._data_dir() else None
        if self._running:
            recorded = discovery.place(self._running)
            self._overrides, self._is_recorded = recorded | overrides, bool(recorded)
        elif theirs := bitnami_dir(overrides, path, warns=False):
            self._overrides = overrides | {DATA_DIR: theirs}
        if self._data_dir() and os.path.exists(node := os.path.join(self._data_dir(), minio.NODE_RECORD)):
            from bleepstore.minio.distributed.settings import from_record

            self._implied = partial(from_record, node, uses_data=uses_data)

    def finish(self, config: Config, sources: dict[str, str]) -> Loaded:
        if self._running:
            return discovery.with_addresses(self._running, config, sources)
        return super().finish(config, sources)


class ServeLaunch(Launch):
    """For `serve`. Its `finish` also prepares the store, and leaves what later commands need."""

    def __init__(self, arguments: list[str], overrides: dict[str, str], path: str | None) -> None:
        super().__init__(arguments, overrides, path)
        self._keeps_restrictions = is_for_bitnami()
        self._minio_buckets: Collection[str] = ()  # the names of MinIO's folders, after a take-over
        self._no_https = ""  # what shows that the server was meant to have HTTPS
        if is_for_bitnami() and minio.with_env_file(os.environ).get(minio.BITNAMI_SCHEME, "").lower() == "https":
            self._no_https = f"{minio.BITNAMI_SCHEME} is https, but there is no certificate"

    def read(self) -> Loaded:
        """Load the configuration for a start or a reload, unless that would drop a restriction of MinIO's."""
        config, sources = super().read()
        config = self._adapt(config)
        if self._keeps_restrictions and config.ignored_variables:
            from bleepstore.config.minio.restrictions import check_variables

            check_variables(config)
        return config, sources

    def finish(self, config: Config, sources: dict[str, str]) -> Loaded:
        from bleepstore.server.run import open_standard_streams

        if self._no_https and not config.server.tls.cert_file:
            raise ConfigError(f"{self._no_https}. The server does not fall back to plain HTTP")
        super().finish(config, sources)
        open_standard_streams()  # first, because the files below stay open
        roles.mark(roles.SERVER)
        if config.authorities:
            certs_dir.trust(config.authorities)
        if config.is_like_minio and DATA_DIR in self._overrides and is_for_bitnami():
            bitnami.mark(self._data_dir())
        if config.is_like_minio or (data_dir({}, os.environ) and (self._overrides or self._path)):
            try:
                record.write(config, self._overrides, self._path)
            except OSError as error:
                notify(f"give other commands this server's flags; it has no record: {error}")
        if config.minio_volume:
            from bleepstore.minio.take_over.start import prepare

            self._minio_buckets = prepare(config).buckets
        else:
            check_for_minio_data(config)
        self._record_node(config, sources)
        return config, sources

    def _adapt(self, config: Config) -> Config:
        return config

    def _record_node(self, config: Config, sources: dict[str, str]) -> None:
        """Remove the record of an earlier `server URL…`, which would mislead this server's commands."""
        if directory := self._data_dir():
            with suppress(OSError):
                os.unlink(os.path.join(directory, minio.NODE_RECORD))


class DevLaunch(ServeLaunch):
    """For `serve --dev`."""

    def __init__(self, arguments: list[str], overrides: dict[str, str], path: str | None) -> None:
        super().__init__(arguments, overrides, path)
        self._defaults = {"server.console_bind": AUTO, "server.admin_bind": AUTO}

    def _adapt(self, config: Config) -> Config:
        is_public = config.auth.secret_key == DEFAULT_SECRET_KEY
        if is_public and not config_file(self._path, os.environ) and os.path.exists(USUAL_FILE):
            raise ConfigError(
                f"this directory has {USUAL_FILE}, but without it the store would be served with the public secret "
                f"key. Add --config {USUAL_FILE}"
            )
        return replace(config, is_dev=True)


def bitnami_dir(overrides: Mapping[str, str], path: str | None, *, warns: bool) -> str | None:
    """Return Bitnami's data directory if it replaces the configured one."""
    return bitnami.directory(overrides, path, warns=warns) if DATA_DIR not in overrides and is_for_bitnami() else None


def is_for_bitnami() -> bool:
    """Return whether a container was set up for Bitnami's image. Ours sets BLEEPSTORE_DATA_DIR."""
    if not data_dir({}, os.environ):
        return False
    return bool(minio.with_env_file(os.environ).get(minio.DATA_DIR)) or os.path.isdir(minio.BITNAMI_ROOT)


def check_for_minio_data(config: Config) -> None:
    """Check the data directory for MinIO's data.

    Raise ConfigError if it has MinIO's data but no BleepStore data. Print a warning if it has both.
    """
    minio_data.check_minio_data(config.data_dir)
    if warning := minio_data.minio_data_warning(config.data_dir):
        notify(warning)
