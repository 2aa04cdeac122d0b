"""`bleepstore config show`, `config check` and `config check-upgrade`.

The second runs the server's startup checks without starting a server or creating any data. It checks the settings,
this machine's directories and listen addresses, and the stored data.
"""

from __future__ import annotations

import errno
import logging
import os
import sys
from collections.abc import Iterator
from contextlib import closing
from dataclasses import replace

from bleepstore.backup.repositories.opening import shared_disk_warning
from bleepstore.bootstrap import features
from bleepstore.bootstrap.app_factory import create_app
from bleepstore.bootstrap.failures import reason_of
from bleepstore.bootstrap.lost_database import check_database
from bleepstore.bootstrap.origin_guard import origin_around
from bleepstore.bootstrap.store_factory import (
    build_store,
    check_master_keys,
    check_tiered,
)
from bleepstore.cli import config_show
from bleepstore.cli.config_upgrade import check_state
from bleepstore.cli.invocation import OK, PROBLEMS, Commands, Invocation
from bleepstore.cli.spellings import add_endpoint_url
from bleepstore.config import Config
from bleepstore.config.display import shown
from bleepstore.config.kinds import ConfigError
from bleepstore.config.values.queue_target import target_of
from bleepstore.core.feature import Start
from bleepstore.core.import_state import require_finished
from bleepstore.core.mode import SALVAGED
from bleepstore.core.store import Store
from bleepstore.domain.errors import S3Error, ServiceUnavailable
from bleepstore.events.targets.base import TargetError
from bleepstore.events.targets.factory import build_target
from bleepstore.metadata import properties
from bleepstore.metadata.base import MetadataDenied, MetadataMissing, MetadataStore
from bleepstore.metadata.sql.verify import REMEDY
from bleepstore.metadata.sqlite.connections import SchemaOutdated
from bleepstore.minio.launch import check_for_minio_data
from bleepstore.server import bind_errors, durability, permission_errors, startup_log
from bleepstore.server.certificate import check_certificate
from bleepstore.server.recovery import backend_warnings
from bleepstore.util.sqlite_files import is_marked_damaged


def add_command(commands: Commands, text: str) -> None:
    group = commands.group("config", text)
    group.add("check", check, "Check whether the server would start.").add_argument(
        "--offline", action="store_true", help="check only the settings, not this machine or the stored data"
    )
    text = "Check new settings and a new state file without the server's data, before they replace the running ones."
    parser = group.add("check-upgrade", check_upgrade, text)
    parser.add_argument("--state", default="", metavar="FILE", help="the new state file; default: server.state_file")
    add_endpoint_url(parser, "address of the running server's administration API; default: server.admin_bind")
    parser.set_defaults(offline=True)
    group.add("show", show, "Print every setting and its source, with secrets masked.")


def show(invocation: Invocation) -> int:
    print(config_show.as_yaml(shown(invocation.config, invocation.sources)), end="")
    return OK


def check(invocation: Invocation) -> int:
    """Return 1 if this machine or the stored data would stop `serve` from starting, otherwise 0.

    Raises: ConfigError if the settings are invalid.
    """
    config = invocation.config
    check_for_minio_data(config)
    logging.getLogger("bleepstore").addHandler(logging.NullHandler())
    create_app(config)
    check_certificate(config)
    if not config.auth.enabled:
        _warn("auth.enabled is false: anyone who can reach the server has full access")
    for data in config.elsewhere:
        _warn(f"{data.path} is not in the configuration file's directory; add this line to the file: {data.line}")
    for event, fields in startup_log.config_warnings(config):
        _warn(f"{event}: {'; '.join(fields.values())}")
    problems = [] if invocation.options.offline else [*_machine_problems(config), *_data_problems(config)]
    if not invocation.options.offline:
        _warn_about_targets(config)
        _warn_about_cold_tier(config)
        _warn_about_origins(config)
        _warn_about_backups(config)
    for problem in problems:
        print(f"bleepstore: the server would not start: {problem}", file=sys.stderr)
    if not problems:
        print("the configuration is valid")
    print(config_show.where(config, invocation.sources), end="")
    return PROBLEMS if problems else OK


def check_upgrade(invocation: Invocation) -> int:
    """Raises: ConfigError if the settings or the state file have a mistake."""
    config, options = invocation.config, invocation.options
    if path := options.state or config.server.state_file:
        check_state(config, path, options.endpoint_url)
    return check(invocation)


def _warn_about_targets(config: Config) -> None:
    """Report the targets of notifications, the queue and the audit log that fail. The server would start without them."""
    targets = [*config.notifications.targets, *([target_of(config.queue)] if config.queue.enabled else [])]
    for settings in (*targets, *config.observability.audit_targets):
        try:
            with closing(build_target(settings)) as target:
                target.check()
        except TargetError as error:
            _warn(f"events for {settings.name} would wait, because {error.reason}")


def _warn_about_cold_tier(config: Config) -> None:
    if config.storage.backend == "tiered":
        from bleepstore.tiering import backend, cold

        tier = backend.TieredStorage.from_config(config).cold
        if tier.directory and (warning := tier.directory.same_disk_warning()):
            _warn(warning)
        try:
            if tier.directory and tier.directory.is_blank():
                return
            if tier.storage.read_mark() is not None and not os.path.exists(config.metadata.path):
                _warn(f"{tier.address} belongs to another store. To get that store back, run `bleepstore tier rebuild`")
        except S3Error as error:
            _warn(f"nothing would reach {tier.address}: {cold.reason_of(error)}")


def _warn_about_origins(config: Config) -> None:
    if config.storage.origins:
        from bleepstore.origins.startup import probe

        for text in probe(config):
            _warn(text)


def _warn_about_backups(config: Config) -> None:
    repository, scratch_dir = config.backup.repository, config.backup.scratch_dir
    if repository and (origin := origin_around(config, None, repository, config.backup.endpoint_url)):
        _warn(f"backup.repository: {repository} is inside the origin {origin}, so backups would fail")
    elif repository.startswith("/") and not os.path.isdir(repository):
        _warn(f"backup.repository: {repository} is not a directory. Is its disk mounted?")
    if repository and (warning := shared_disk_warning(repository, config)):
        _warn(f"backup.repository: {warning}")
    if repository and scratch_dir and not os.path.isdir(scratch_dir):
        _warn(f"backup.scratch_dir: {scratch_dir} is not a directory, so backups would fail")


def _machine_problems(config: Config) -> Iterator[str]:
    if reason := permission_errors.write_problem(config):
        yield reason
    yield from durability.file_system_problems(config)
    yield from durability.service_problems(config)
    if config.manages_rqlite:
        from bleepstore.cluster.node.state import Refusal
        from bleepstore.cluster.voters.rqlited import stock_warning

        try:
            yield from durability.program_problems(config)
            if config.metadata.accept_weak_durability and (warning := stock_warning(config)):
                _warn(warning)
        except Refusal as refusal:
            yield str(refusal)
    for error, reason in bind_errors.bind_failures(config):
        if error.errno == errno.EADDRINUSE:
            _warn(f"unless this server is running already, {reason}")
        else:
            yield reason


def _data_problems(config: Config) -> Iterator[str]:
    path = config.metadata.path
    is_new = path and (not os.path.exists(path) or (os.path.isfile(path) and not os.path.getsize(path)))
    if path and not is_new and (owner := os.stat(path).st_uid) != os.geteuid() == 0:
        # Opening the database as root could create files next to it that the server cannot access.
        _warn(f"the stored data was not checked: run this command as its owner, user {owner}")
        return
    if path and is_marked_damaged(path):
        _warn(f"{path} is damaged. {REMEDY}")
    try:
        check_database(config, _warn)
    except ConfigError as error:
        yield str(error)
        return
    try:
        if is_new or not _check_existing(config):
            # The server would create an empty metadata store, so run the checks against an empty in-memory one.
            _check_existing(replace(config, metadata=replace(config.metadata, engine="memory")))
    except (S3Error, OSError) as error:
        yield permission_errors.with_path(reason_of(error), error)


def _check_existing(config: Config) -> bool:
    """Run the startup checks on the stored data. Raises: S3Error, OSError.

    Return False if there is nothing to check, because the database server is healthy but has no BleepStore data yet.
    Otherwise return True.
    """
    store = build_store(config)
    try:
        is_open = _open(store)
    except MetadataMissing:
        with closing(store.metadata):
            _check_server(store.metadata)
        return False
    if is_open:
        with closing(store.metadata):
            _check_store(config, store)
    return True


def _open(store: Store) -> bool:
    """Open the metadata store for checking, and return whether that succeeded.

    Some failures would not stop the server from starting, so they only print a warning:

     * The schema is outdated. The server migrates it at startup.
     * The database server is unavailable. The server waits for it at startup.
     * The engine allows only one process, and the running server may have locked it.

    Raises: S3Error for any other failure.
    """
    metadata = store.metadata
    try:
        metadata.open_existing()
        properties.STORE_ID.text(metadata)
    except MetadataDenied, MetadataMissing:
        raise
    except S3Error as error:
        if metadata.shared and not metadata.is_remote and not isinstance(error, SchemaOutdated):
            raise
        _warn(f"the stored data was not checked: {reason_of(error)}")
        return False
    return True


def _check_server(metadata: MetadataStore) -> None:
    if metadata.is_remote and not (health := metadata.check()).ok:
        raise ServiceUnavailable(metadata.trouble() or health.detail)


def _check_store(config: Config, store: Store) -> None:
    """Run the startup checks of server/recovery.py without writing anything. Raises: S3Error."""
    metadata = store.metadata
    _check_server(metadata)
    require_finished(metadata)
    if reason := store.mode.why(SALVAGED):
        _warn(reason)
    features.check(config, Start(store, _warn, is_whole=True))
    if any(each.writable for each in config.storage.origins):
        from bleepstore.origins.startup import probe_marks

        for text in probe_marks(store):
            _warn(text)
    check_tiered(config, store)
    unavailable = store.ownership.dry_run_start()
    for text in backend_warnings(unavailable):
        _warn(text)
    check_master_keys(config, store, records=False)
    store.identities().key.require_decryptable()


def _warn(text: str) -> None:
    print(f"warning: {text}", file=sys.stderr)
