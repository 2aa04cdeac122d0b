"""SIGHUP: read the configuration again and replace the workers. Users, keys and most settings need no restart.

Metadata and storage settings stay as they were at startup, because only a start recovers and locks the data. If the new
configuration cannot be used, the reason is logged and the workers keep the one they have.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping
from dataclasses import dataclass, replace
from functools import partial
from logging import getLogger
from typing import TYPE_CHECKING, Any, Protocol, runtime_checkable

from bleepstore.config.kinds import ConfigError, walk
from bleepstore.config.minio import check_env_file_remains
from bleepstore.server.certificate import check_certificate

if TYPE_CHECKING:
    from bleepstore.config import Config

Reread = Callable[[], "Config"]

_log = getLogger("bleepstore.server")


@dataclass(frozen=True, slots=True)
class Reloading:
    """How to reload: `reread` reads the configuration again, from the same places as at startup.

    `settings_of` returns gunicorn's settings for a configuration.
    """

    reread: Reread
    settings_of: Callable[[Config], dict[str, Any]]


@runtime_checkable
class _HasSettings(Protocol):
    """A Gunicorn application that takes its settings from an attribute instead of a file, as the one in run.py does."""

    settings: Mapping[str, Any]


def reload(
    server: Any, replace_workers: Callable[[], None], how: Reloading, began: Config, in_force: Config | None = None
) -> None:
    """Replace the workers by new ones with the configuration read again, or log why it cannot be used.

    `server` is gunicorn's master, `replace_workers` its own SIGHUP handler, `began` the configuration at startup, and
    `in_force` that of the last reload.
    """
    from bleepstore.bootstrap.factory import create_app
    from bleepstore.server.key_check import check_in_child

    try:
        wanted = _with_former_key(in_force or began, how.reread())
        check_env_file_remains(in_force or began, wanted)
        config = _with_data_of(began, wanted)
        check_certificate(config)
        application = create_app(config)
        check_in_child(config, has_new_keys=config.encryption.keys != (in_force or began).encryption.keys)
    except (ConfigError, OSError) as error:
        _refuse(str(error))
        return
    kept = [each.path for each, used in zip(walk(wanted), walk(config), strict=True) if each.default != used.default]
    if kept:
        _log.warning("reload.needs_restart", extra={"settings": ",".join(kept)})
    if isinstance(server.app, _HasSettings):  # otherwise gunicorn reads its configuration file again
        server.app.settings = how.settings_of(config)
    before, server.app.callable = server.app.callable, application
    try:
        replace_workers()
    except SystemExit:  # gunicorn exits on an error in its own configuration file, after printing it
        server.app.callable = before
        _refuse("gunicorn's configuration file cannot be used")
        return
    server.handle_hup = partial(reload, server, replace_workers, how, began, config)
    _log.info("reload.done", extra={"users": 1 + len(config.auth.users)})


def _refuse(reason: str) -> None:
    _log.error("reload.refused", extra={"reason": reason, "in_force": "the previous configuration"})


def _with_data_of(began: Config, wanted: Config) -> Config:
    """Return the wanted configuration, but with all settings that need a restart taken from `began`."""
    server = replace(wanted.server, default_buckets=began.server.default_buckets)
    return replace(wanted, server=server, metadata=began.metadata, storage=began.storage)


def _with_former_key(in_force: Config, wanted: Config) -> Config:
    """Return the wanted configuration with what has encrypted the users' secrets until now, if that changes."""
    before, after = (each.auth.identity_key or each.auth.secret_key for each in (in_force, wanted))
    if before == after:
        return wanted
    return replace(wanted, auth=replace(wanted.auth, former_identity_key=before))
