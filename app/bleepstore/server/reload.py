"""Handles SIGHUP: reloads the configuration and replaces the workers.

A reload applies changes to users, keys and most other settings. Metadata and storage settings keep their startup
values, because the server locks its data and runs crash recovery only at startup. If the new configuration is unusable,
the reason is logged and the workers keep the current configuration.
"""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import replace
from functools import partial
from logging import getLogger
from typing import TYPE_CHECKING, Any

from bleepstore.bootstrap.worker_hooks import Lifecycle
from bleepstore.config import Config
from bleepstore.config.kinds import ConfigError, walk
from bleepstore.config.minio.options import check_env_file_remains
from bleepstore.config.sections.auth import DEFAULT_SECRET_KEY
from bleepstore.util.frozen import frozen_dataclass

if TYPE_CHECKING:
    from bleepstore.s3.wsgi_app import WsgiApp

Reread = Callable[[], Config]

_log = getLogger("bleepstore.server")


@frozen_dataclass
class Reloading:
    """The callbacks that the server uses to reload its configuration.

    The field `reread` loads the configuration again from the same sources as at startup. The field `settings_of`
    converts a configuration to Gunicorn settings.
    """

    reread: Reread
    settings_of: Callable[[Config], dict[str, Any]]


def reload(
    server: Any, replace_workers: Callable[[], None], reloading: Reloading, at_startup: Config, in_force: Config
) -> None:
    """Reload the configuration and replace the workers, or log why the new configuration is unusable.

    `server` is Gunicorn's arbiter, and `replace_workers` is its original SIGHUP handler. `at_startup` is the
    configuration that the server started with, and `in_force` is the one from the last successful reload.
    """
    from bleepstore.bootstrap.app_factory import create_front
    from bleepstore.bootstrap.extensions import front_of
    from bleepstore.server.certificate import check_certificate
    from bleepstore.server.key_check import check_in_child

    try:
        wanted = _with_former_key(in_force, reloading.reread())
        _check_credentials_remain(in_force, wanted)
        config = _with_data_of(at_startup, wanted)
        if config.server.workers == 0:
            raise ConfigError("server.workers: a change to 0 needs a restart")
        check_certificate(config)
        grpc = server.master_state.grpc
        if config.server.tls.client_ca_file and grpc is not None and not grpc.is_secure:
            raise ConfigError("server.tls.client_ca_file: gRPC was started without TLS, so this needs a restart")
        application = create_front(config)
        check_in_child(config, has_new_keys=config.encryption != in_force.encryption)
    except (ConfigError, OSError) as error:
        _log_rejected(str(error))
        return
    if isinstance(application.lifecycle, Lifecycle):
        application.lifecycle.is_reload = True
    kept = [each.path for each, used in zip(walk(wanted), walk(config), strict=True) if each.default != used.default]
    if kept:
        _log.warning("reload.needs_restart", extra={"settings": ",".join(kept)})
    if hasattr(server.app, "settings"):  # as in run.py; otherwise Gunicorn rereads its configuration file
        server.app.settings = reloading.settings_of(config)
    before = front_of(server.app.wsgi())
    _put_in_force(server, application, before)
    try:
        replace_workers()
    except SystemExit:  # Gunicorn prints an error in its own configuration file, then exits
        if before is not None:
            _put_in_force(server, before, application)
        _log_rejected("gunicorn's configuration file cannot be used")
        return
    server.handle_hup = partial(reload, server, replace_workers, reloading, at_startup, config)
    _announce_keys(config)
    _log.info("reload.done", extra={"users": 1 + len(config.auth.users)})


def _announce_keys(config: Config) -> None:
    if config.is_cluster:
        from bleepstore.cluster.greetings.master_keys import note_reload

        note_reload(config)


def _put_in_force(server: Any, new: WsgiApp, old: WsgiApp | None) -> None:
    """Make the next workers serve `new`. A program's Flask application stays, with its hooks and its middleware."""
    if old is None or server.app.callable is old:
        server.app.callable = new
    else:
        new.adopt(old.load())


def reread_or_keep(at_startup: Config, reread: Reread) -> Config:
    """Return the configuration that a reload would apply, or log why it is unusable and return `at_startup`."""
    from bleepstore.server.certificate import check_certificate

    try:
        wanted = _with_former_key(at_startup, reread())
        _check_credentials_remain(at_startup, wanted)
        check_certificate(wanted)
    except (ConfigError, OSError) as error:
        _log_rejected(str(error))
        return at_startup
    config = _with_data_of(at_startup, wanted)
    _announce_keys(config)
    return config


def _check_credentials_remain(in_force: Config, wanted: Config) -> None:
    """Reject a configuration that has lost root's secret, as a file does that an editor has failed to save."""
    check_env_file_remains(in_force, wanted)
    if wanted.auth.secret_key == DEFAULT_SECRET_KEY != in_force.auth.secret_key:
        raise ConfigError("auth.secret_key: a change to the well-known default needs a restart. Is the file complete?")


def _log_rejected(reason: str) -> None:
    _log.error("reload.refused", extra={"reason": reason, "in_force": "the previous configuration"})


def _with_data_of(at_startup: Config, wanted: Config) -> Config:
    """Return the new configuration `wanted`, but keep the startup values of settings that a reload cannot change."""
    kept = at_startup.server
    server = replace(
        wanted.server,
        default_buckets=kept.default_buckets,
        grpc_bind=kept.grpc_bind,
        read_only=kept.read_only,
        extension=kept.extension,
    )
    cluster = replace(at_startup.cluster, read_consistency=wanted.cluster.read_consistency)
    return replace(wanted, server=server, metadata=at_startup.metadata, storage=at_startup.storage, cluster=cluster)


def _with_former_key(in_force: Config, wanted: Config) -> Config:
    """Return the new configuration (`wanted`), adjusted so that users' stored secrets can still be decrypted.

    A reload may change the key that encrypts those secrets. In that case, the key from the current configuration
    (`in_force`) is kept as the setting `auth.former_identity_key`.
    """
    before, after = (each.auth.identity_key or each.auth.secret_key for each in (in_force, wanted))
    if before == after:
        return wanted
    return replace(wanted, auth=replace(wanted.auth, former_identity_key=before))
