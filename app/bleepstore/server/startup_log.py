"""The master's startup log: configuration warnings, the listening addresses, and where the data is stored."""

from __future__ import annotations

import os
from collections.abc import Iterator, Sequence
from logging import getLogger

from bleepstore.config import Config
from bleepstore.config.checks.new_store import composed, decomposed
from bleepstore.config.paths.description import describe_locations, origin_location
from bleepstore.config.sources.variables import names_in
from bleepstore.observe.logging import json_line, write_stderr
from bleepstore.server import durability, open_files
from bleepstore.server.listeners import listeners, names_of
from bleepstore.util import mounts

_log = getLogger("bleepstore.server")


def warn(config: Config) -> None:
    """Log warnings about settings that have no effect or may cause trouble. Called before the store is opened."""
    for data in config.elsewhere:
        _log.warning("config.data_elsewhere", extra={"path": data.path, "write_into_the_configuration": data.line})
    for event, fields in config_warnings(config):
        _log.warning(event, extra=fields)


def warn_after_reload(config: Config) -> None:
    for event, fields in _open_files_warnings(config):
        _log.warning(event, extra=fields)


def config_warnings(config: Config) -> Iterator[tuple[str, dict[str, str]]]:
    """Yield a log event and its fields for each setting that may not do what the operator intended."""
    if names_in(config.auth.secret_key):
        reason = "root's secret key contains ${…} as text; variables are replaced in the configuration file only"
        yield "config.secret_not_expanded", {"reason": reason}
    if config.has_unused_cluster:
        from bleepstore.config.checks.cluster import UNUSED

        yield "config.cluster_unused", {"reason": UNUSED}
    if config.ignored_variables:
        yield "config.variables_ignored", {"variables": ",".join(config.ignored_variables)}
    for path, reason in config.unused_files:
        yield "config.file_unused", {"path": path, "reason": reason}
    for reason in config.notifications.ignored:
        yield "config.target_ignored", {"reason": reason}
    for user in decomposed(config):
        name = composed(user.name)
        line = f'{{name: "{name}", id: {user.id}, …}}'
        yield "config.user_name_decomposed", {"user": name, "write_into_the_configuration": line}
    if config.storage.backend == "tiered" and config.storage.tiered.ack == "hot" and not config.is_cluster:
        reason = (
            "writes are acknowledged before the cold tier has them, so the latest are lost if the local disk is. "
            "Use RAID or storage.tiered.ack: cold if that must not happen"
        )
        yield "tier.not_redundant", {"reason": reason}
    if config.storage.uses_pool and config.metadata.path:
        reason = (
            "the metadata and the small objects are on one disk, and the erasure backend does not protect them. If that "
            "disk is lost, only a backup can restore the store. Put it on RAID, or use the metadata engine raft"
        )
        yield "metadata.not_redundant", {"path": config.metadata.path, "reason": reason}
    yield from _open_files_warnings(config)
    yield from database_warnings(config, mounts.mounts())


def _open_files_warnings(config: Config) -> Iterator[tuple[str, dict[str, str]]]:
    limit, wanted = open_files.allowed(), config.server.limits.worker_connections
    weight = open_files.weight_of([each.name for each in listeners(config)], has_grpc=bool(config.server.grpc_bind))
    if (fitting := open_files.connections_within(limit, weight)) < wanted:
        reason = (
            f"a process may open only {limit} files, so each worker admits {fitting} connections instead of {wanted}. "
            "Raise the hard limit (ulimit -Hn, LimitNOFILE), or lower server.limits.worker_connections"
        )
        yield "config.few_open_files", {"reason": reason}


def database_warnings(config: Config, table: Sequence[mounts.Mount]) -> Iterator[tuple[str, dict[str, str]]]:
    for path in _database_paths(config):
        if kind := mounts.network_kind(table, path):
            reason = (
                f"a database is on a network file system ({kind}), where failed locks or syncs can destroy it. "
                "Move it to a local disk or a block device"
            )
            yield "config.database_on_network", {"path": os.path.abspath(path), "reason": reason}


def _database_paths(config: Config) -> list[str]:
    """Return the files and directories of all databases that the server keeps itself."""
    paths = [config.metadata.path, *(path for _, path in durability.sqlite_paths(config))]
    return [each for each in dict.fromkeys(paths) if each]


def announce(config: Config, binds: Sequence[str]) -> None:
    """Log where the server listens and where its data is stored, before the first request.

    `binds` comes from Gunicorn's settings, because Gunicorn's own options may override the configuration.
    """
    scheme = "https" if config.server.tls.cert_file else "http"
    urls: dict[str, str] = {}
    for bind, name in zip(binds, names_of(binds, config), strict=True):
        urls.setdefault(f"{name}_url" if name else "url", f"{scheme}://{bind}")
    opened = _for_browser(urls.get("url", ""), config)
    who = {"access_key": config.auth.access_key} if config.auth.enabled else {}
    _log.info(
        "server.listening",
        extra={"pid": os.getpid(), **urls, "docs": f"{opened}/docs", **who, **describe_locations(config)},
    )
    console = ""
    if "console_url" in urls and config.server.console_enabled:
        console = config.server.console_url or _for_browser(urls["console_url"], config)
        _log.info("console.ready", extra={"open": console})
    for origin in config.storage.origins:
        options = {"bucket": origin.attach_as, "writable": origin.writable, "gateway": origin.gateway}
        given = {name: value for name, value in options.items() if value}
        _log.info("origin.configured", extra={"origin": origin.name, "location": origin_location(origin), **given})
    if targets := config.notifications.targets:
        _log.info("notifications.targets", extra={"arns": ",".join(each.arn(config.server.region) for each in targets)})
    if config.is_like_minio:
        # Test libraries wait for MinIO's line, so it does not depend on the log level.
        text, is_json = f"API: {opened}", config.server.log_format == "json"
        write_stderr(json_line("info", "server.api", [("message", text)]) if is_json else f"{text}\n".encode())
    if config.is_dev:
        from bleepstore.server.welcome import welcome

        welcome(config, opened, console, _for_browser(urls.get("admin_url", ""), config))


def _for_browser(url: str, config: Config) -> str:
    """A browser cannot open a wildcard address, so links use the loopback address."""
    is_mapped = config.server.dual_stack and ":" not in config.server.host  # then ::1 may not exist
    return url.replace("//0.0.0.0:", "//127.0.0.1:").replace("//[::]:", "//127.0.0.1:" if is_mapped else "//[::1]:")
