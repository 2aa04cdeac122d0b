"""Startup recovery, which prepares the data directory for serving. It runs at every start, before any worker exists.

The master process runs recovery in a child process. If the master opened the database itself, every worker would
inherit the connection. The child is created with fork and no exec, because importing everything again would make
startup take one-third longer.
"""

from __future__ import annotations

import os
import time
from collections.abc import Callable, Iterator, Mapping
from contextlib import closing

from bleepstore.bootstrap import features
from bleepstore.bootstrap.identity_key import prepare_identity_key
from bleepstore.bootstrap.lost_database import check_database
from bleepstore.bootstrap.minio_policies import warn_of_unrestricted
from bleepstore.bootstrap.policy_review import review_if_few
from bleepstore.bootstrap.store_factory import (
    build_store,
    check_master_keys,
    check_tiered,
    ensure_default_buckets,
)
from bleepstore.config import Config
from bleepstore.config.kinds import ConfigError
from bleepstore.core.buckets import slashes
from bleepstore.core.feature import Start
from bleepstore.core.import_state import require_finished
from bleepstore.core.ownership.check import PlaceForeign
from bleepstore.core.store import Store
from bleepstore.domain.errors import S3Error
from bleepstore.metadata.base import MetadataStore, MetadataUnavailable
from bleepstore.observe.terminal import notify
from bleepstore.runtime.data_lock import DataLock, DataLocked
from bleepstore.runtime.fork import fork, wait_for_exit
from bleepstore.server import durability
from bleepstore.server.permission_errors import with_path
from bleepstore.storage.base import MAIN, PlaceUnavailable

EXIT_REFUSED = 1
SHARED_OBJECTS_ADVICE = (
    ". Servers may share storage.local.root_dir, but not the directory above it: mount the shared file system at "
    "root_dir itself"
)
SERVER_WAIT_S = 60.0
SERVER_POLL_S = 0.5


def run_recovery(config: Config, master_pid: int | None = None, *, checks_cold_tier: bool = True) -> None:
    """Prepare the store for serving.

    This migrates the metadata, verifies that the storage locations belong to this store, and removes temporary files
    left by processes that died while writing.

    If the store has a data directory, the caller must hold its exclusive lock. `master_pid` is given when this runs in
    a child of the server's master process. A caller that is about to adopt the cold tier turns `checks_cold_tier` off.

    Raises: PlaceForeign if the main backend belongs to another store; ServiceUnavailable if an import or a restore is
    unfinished.
    """
    _refuse_data_of_node(config)
    store = build_store(config)
    start, enabled = Start(store, notify, master_pid is not None, checks_cold_tier), features.enabled(config)
    for feature in enabled:
        feature.create_metadata(start)
    _migrate(store.metadata, master_pid)
    # The database has answered by now. Only a server refuses a weak one, so a restore or a rebuild does not.
    if master_pid is not None:
        durability.require_none(durability.service_problems(config))
    store.metadata.open()
    with closing(store.metadata):
        require_finished(store.metadata)
        check_tiered(config, store)
        if store.metadata.is_remote:
            from bleepstore.backup.restore_marker import require_no_restore

            require_no_restore(store.metadata)
        for feature in enabled:
            feature.prepare(start)
        _warn_of_unread_sqlite(config, store.metadata)
        slashes.adopt_at_start(config, store)
        unavailable = store.ownership.start()
        for text in backend_warnings(unavailable):
            notify(text)
        check_master_keys(config, store, requires_all=master_pid is not None)  # a restore needs no master keys
        prepare_identity_key(config, store, notify)
        warn_of_unrestricted(config, store, notify)
        if store.metadata.identities("policy", "", 1):
            _warn_of_replaced_policies(store)
        if start.is_whole:  # a restore must succeed on a machine without the tenants
            review_if_few(store, notify)
        features.check(config, start)
        main = store.storage.members()[MAIN]
        if main.cleans_at_start and MAIN not in unavailable:
            main.open()
            with closing(main):
                main.clean_up()
        if store.metadata.shared:
            ensure_default_buckets(config, store)


def backend_warnings(unavailable: Mapping[str, PlaceUnavailable]) -> Iterator[str]:
    """Yield a warning for each unavailable storage backend, or raise if the problem must stop the server starting.

    An unavailable backend normally affects only the buckets stored on it: their requests fail with ServiceUnavailable.

    Raises: PlaceForeign if the main backend is unavailable because it belongs to another store.
    """
    for name, error in unavailable.items():
        if name == MAIN and isinstance(error, PlaceForeign):
            raise error
        yield f"the storage backend {name} cannot be used: {error.advice}"


def _refuse_data_of_node(config: Config) -> None:
    """Raise ConfigError instead of creating an empty embedded store in or beside the data of a cluster's node."""
    path = config.metadata.path
    if config.is_cluster or not path or os.path.exists(path):
        return
    for directory in (config.cluster.data_dir, os.path.dirname(path)):
        if all(os.path.exists(os.path.join(directory, name)) for name in ("node.json", "layout.json")):
            raise ConfigError(
                f"{directory} holds the data of a cluster's node, but cluster.peers is not set. Restore the node's "
                "settings, or choose another directory with --data-dir"
            )


def _migrate(metadata: MetadataStore, master_pid: int | None) -> None:
    """Migrate the metadata. Wait up to SERVER_WAIT_S for a remote metadata server, which may still be starting."""
    until_s, is_announced = time.monotonic() + SERVER_WAIT_S, False
    while True:
        try:
            return metadata.migrate()
        except MetadataUnavailable as error:
            if not metadata.is_remote or time.monotonic() > until_s:
                raise
            if not is_announced:
                notify(f"waiting for the metadata: {error.advice}")
                is_announced = True
            time.sleep(SERVER_POLL_S)
            # The master has died. Stop waiting, because this process's lock would block the next start.
            if master_pid not in (None, os.getppid()):
                raise MetadataUnavailable("the server was stopped") from error


def _warn_of_unread_sqlite(config: Config, metadata: MetadataStore) -> None:
    """Warn if the configured metadata engine has no buckets while an unused SQLite metadata database exists.

    This happens if the operator changes the setting `metadata.engine` without migrating the data.
    """
    engine, path = config.metadata.engine, config.metadata.sqlite.path
    if engine not in ("sqlite", "memory") and os.path.exists(path) and not metadata.usage(0).buckets:
        notify(
            f"the metadata engine {engine} has no buckets, and does not read those in {path}. To migrate them, run "
            "`bleepstore export --with-secrets` with the engine sqlite, then `bleepstore import` with the new one."
        )


def needs_recovery(config: Config) -> bool:
    """Return whether the store keeps any data across restarts, or has origins or a state file to check."""
    engines = {config.metadata.engine, config.storage.backend}
    return (
        config.data_dir is not None
        or engines != {"memory"}
        or bool(config.storage.backends or config.storage.origins or config.server.state_file)
    )


def recover_in_child(
    config: Config, server_id: str, *, is_supervised: bool = False, meanwhile: Callable[[], None] = lambda: None
) -> bool:
    """Run `recover` in a forked process and return whether it succeeded. On failure, the child has printed the reason.

    Call this while the process has only one thread. A supervisor takes the master's end for the end of all writes to
    the metadata, so the child of a supervised master is killed with it. This process runs `meanwhile` before it waits.
    """
    master_pid = os.getpid()

    def work() -> int:
        use_data_dir_for_temp_files(config)
        return recover(config, server_id, master_pid)

    child = fork(work, ends_with_parent=is_supervised)
    meanwhile()
    return wait_for_exit(child) == 0


def use_data_dir_for_temp_files(config: Config) -> None:
    """Make SQLite put its temporary files in the data directory, unless SQLITE_TMPDIR is already set.

    A migration may sort more data than fits in memory, and SQLite then spills to temporary files. The data directory
    has room for them, and may be the only directory that this process can write to.
    """
    if config.data_dir is not None:
        os.environ.setdefault("SQLITE_TMPDIR", str(config.data_dir))


def recover(config: Config, server_id: str, master_pid: int) -> int:
    """Run recovery on the configured store, and record `server_id` in the data directory's lock file.

    Return the exit status for the recovery process.
    """
    try:
        durability.require_none(durability.file_system_problems(config))
        if config.data_dir is None:
            run_recovery(config, master_pid)
            return 0
        with DataLock(config.data_dir).exclusive() as lock:
            check_database(config, notify)
            run_recovery(config, master_pid)
            lock.claim(server_id, master_pid)
    except (PlaceUnavailable, MetadataUnavailable) as error:
        notify(f"cannot start: {error.advice}")
        return EXIT_REFUSED
    except DataLocked as error:
        is_above_objects = config.storage.backend == "local" and not config.metadata.path
        notify(f"cannot start: {error}{SHARED_OBJECTS_ADVICE if is_above_objects else ''}")
        return EXIT_REFUSED
    except (ConfigError, S3Error, OSError) as error:
        notify(f"cannot start: {with_path(str(error), error)}")
        return EXIT_REFUSED
    return 0


def _warn_of_replaced_policies(store: Store) -> None:
    from bleepstore.core.identities.policies import replaced_built_ins
    from bleepstore.domain.identities import replacement_warning

    for name in replaced_built_ins(store.identities()):
        notify(replacement_warning(name))
