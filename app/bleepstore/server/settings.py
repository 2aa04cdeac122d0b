"""Derives Gunicorn's settings from the configuration, for `gunicorn -c gunicorn.conf.py` and `bleepstore serve`."""

from __future__ import annotations

from functools import partial
from typing import TYPE_CHECKING, Any

from bleepstore import registry
from bleepstore.config import Config
from bleepstore.config.kinds import ConfigError
from bleepstore.server.http.limits import WireLimits, wire_limits
from bleepstore.server.listeners import listeners
from bleepstore.server.master import MasterHooks
from bleepstore.server.reload import Reloading, Reread
from bleepstore.server.worker_count import resolve_workers
from bleepstore.util import syscalls

if TYPE_CHECKING:
    from bleepstore.cluster.node.forker import Supervision

HEARTBEAT_TIMEOUT_S = 60  # a worker whose hub is blocked for this long is killed
BACKLOG = 2_048


def gunicorn_settings(
    config: Config,
    *,
    limits: WireLimits | None = None,
    shared: bool | None = None,
    reread: Reread | None = None,
    supervision: Supervision | None = None,
) -> dict[str, Any]:
    """Return Gunicorn's settings for this configuration. Raises: ConfigError.

    A setting is included if its value differs from Gunicorn's default, or if the server relies on that default and
    Gunicorn might change it.

    Only tests pass the parameters `limits` and `shared`, which are otherwise derived from the configuration. The
    callback `reread` reloads the configuration on SIGHUP. If it is None, SIGHUP only replaces the workers.
    `supervision` is given if the supervisor of `bleepstore serve` has started this process.
    """
    if supervision is None and (config.is_cluster or config.manages_rqlite):
        raise ConfigError(
            f"{'cluster.peers' if config.is_cluster else 'storage.erasure.disks'}: with this setting, the server needs "
            "further processes, which Gunicorn does not start. Run `bleepstore serve` instead"
        )
    server = config.server
    limits = limits or wire_limits(config)
    shared = engines_are_shared(config) if shared is None else shared
    settings_of = partial(gunicorn_settings, reread=reread, supervision=supervision)
    reloading = None if reread is None else Reloading(reread, settings_of)
    hooks = MasterHooks(config, limits, shared, reloading, supervision)
    return {
        "bind": [each.bind for each in listeners(config)],
        "backlog": BACKLOG,
        "workers": resolve_workers(server.workers, syscalls.usable_cpus(), shared=shared),
        "worker_class": "bleepstore.server.preload.create_worker",
        "worker_connections": limits.connections_max,
        "worker_tmp_dir": syscalls.memory_directory(),  # a heartbeat must not wait for a disk
        "preload_app": True,
        "timeout": HEARTBEAT_TIMEOUT_S,
        "graceful_timeout": server.shutdown_timeout_s,
        "proc_name": "bleepstore",
        "loglevel": server.log_level,
        "logger_class": "bleepstore.server.log.GunicornLog",
        "accesslog": None,  # the application logs every request itself
        "certfile": server.tls.cert_file or None,
        "keyfile": server.tls.key_file or None,
        "ca_certs": server.tls.client_ca_file or None,
        # The control socket would start a thread in the master, and a threaded process must not fork.
        "control_socket_disable": True,
        "http_protocols": "h1",
        "http2_cleartext": "off",
        "proxy_protocol": "off",
        # The worker parses requests itself and ignores forwarding headers. These settings make sure that any remaining
        # Gunicorn code ignores them too.
        "forwarded_allow_ips": "",
        "secure_scheme_headers": {},
        "forwarder_headers": "",
        "header_map": "drop",
        "limit_request_line": limits.request_line_max_bytes,
        "limit_request_fields": limits.headers_max,
        "limit_request_field_size": limits.header_field_max_bytes,
        "on_starting": hooks.on_starting,
        "when_ready": hooks.when_ready,
        "on_reload": hooks.on_reload,
        "pre_fork": hooks.pre_fork,
        "post_fork": hooks.post_fork,
        "child_exit": hooks.child_exit,
        "on_exit": hooks.on_exit,
    }


def engines_are_shared(config: Config) -> bool:
    """Return whether several processes may use the configured metadata engine and storage backends at once.

    To find out, this builds the engine and the backends, but does not open them.
    """
    metadata = registry.metadata_store(config.metadata.engine, config)
    storage = registry.object_storages(config)
    return metadata.shared and storage.shared
