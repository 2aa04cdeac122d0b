"""Copies MinIO's drive into a new store on the same drive. A kill at any point loses at most the work so far."""

from __future__ import annotations

import os
import shutil
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from dataclasses import replace
from functools import partial
from typing import Final

import apsw

from bleepstore import runtime
from bleepstore.admin_client.connection import AdminConnection
from bleepstore.admin_client.endpoint import endpoint
from bleepstore.config import DEFAULT_SECRET_KEY, Config, ConfigError
from bleepstore.config.kinds import chosen
from bleepstore.config.minio import take_over_record as records
from bleepstore.config.minio.data_dir import TAKE_OVER_RECORD
from bleepstore.config.minio.options import NODE_DIRECTORY
from bleepstore.config.minio.take_over_record import CHANGES, COPYING, DONE, REPORT_NAME, Record
from bleepstore.domain.admin_error import AdminError
from bleepstore.domain.errors import S3Error
from bleepstore.migration import run as migration
from bleepstore.migration.minio.volume import leftovers
from bleepstore.migration.minio.volume.client import VolumeClient, open_volume
from bleepstore.migration.minio.volume.obstacles import OBJECT_KINDS
from bleepstore.migration.minio.volume.server_settings import RESTRICTS
from bleepstore.migration.minio.volume.survey import Fingerprint, Survey, fingerprint, survey
from bleepstore.migration.report import Report
from bleepstore.migration.service import Service
from bleepstore.migration.transfer import abort_all
from bleepstore.minio.take_over import processes
from bleepstore.minio.take_over.log import (
    BUCKET_SETTINGS,
    EXAMPLES_MAX,
    REFUSED_IDENTITIES,
    LogOperator,
    log,
    log_notes,
)
from bleepstore.observe import logging
from bleepstore.runtime.data_lock import LOCK_NAME as DATA_LOCK_NAME, DataLock, DataLocked
from bleepstore.s3_client.client import Client
from bleepstore.server import durability
from bleepstore.server.permission_errors import write_problem
from bleepstore.storage.local.files import default_reserve_bytes
from bleepstore.util import durable_files, file_modes
from bleepstore.util.sizes import decimal_size

JOBS: Final = 32
LARGE_JOBS: Final = 2
ADMIN_WAIT_MAX_S: Final = 3_600
LOCK_WAIT_MS: Final = 5_000  # the processes of a killed start may still have the lock
LOCK_NAME: Final = ".take-over.lock"
JOURNAL_NAME: Final = "minio-journal.db"
# Unlike `migrate --skip`, this has no kind that would store an encrypted object in plain.
SKIPPABLE: Final = sorted({*OBJECT_KINDS, *RESTRICTS, *BUCKET_SETTINGS, REFUSED_IDENTITIES, "etags", "identities"})


def take_over(config: Config) -> None:
    """Return once the record says that the store is complete. Raises: ConfigError, OSError."""
    logging.configure(config.server.log_level, config.server.log_format)
    with processes.holding_ports(config):
        try:
            _Attempt(config).run()
        except (S3Error, AdminError, DataLocked, apsw.Error) as error:
            raise ConfigError(f"the take-over of MinIO's data in {config.minio_volume} has stopped: {error}") from None


class _Attempt:
    def __init__(self, config: Config) -> None:
        self._config, self._volume = config, config.minio_volume
        self._store = os.path.join(self._volume, NODE_DIRECTORY)
        self._skipped = sorted({each for each in config.server.minio_skip if not each.startswith(CHANGES)})
        if unknown := set(self._skipped) - set(SKIPPABLE):
            raise ConfigError(f"server.minio_skip: {unknown.pop()} is not one of {', '.join(SKIPPABLE)}")
        self._operator = LogOperator(self._volume, drops_identities=REFUSED_IDENTITIES in self._skipped)

    def run(self) -> None:
        if self._config.auth.secret_key == DEFAULT_SECRET_KEY and self._config.auth.enabled:
            raise ConfigError(f"to take over {self._volume}, set MINIO_ROOT_USER and MINIO_ROOT_PASSWORD as for MinIO")
        self._require_own_folder()
        durability.require_none(durability.file_system_problems(self._config))  # before a copy that may take hours
        log.info("take_over.started", extra={"volume": self._volume})
        activity_ns = records.activity_ns(self._volume)
        catalog = self._source(Report(is_dry=True, operator=self._operator))[1].catalog
        with processes.computing(partial(fingerprint, catalog.drives, measures=True)) as walked:
            found = survey(catalog, self._config)
            self._operator.require_none()
            self._require_space(found)
            before = Fingerprint(*walked())
        self._operator.total_versions = found.versions
        folders = catalog.drives.folders()
        record = Record(
            deployment_id=catalog.drives.id, state=COPYING, digest=before.digest, activity_ns=0, skipped=self._skipped,
            buckets=folders, stored_bytes=before.stored_bytes,
        )  # fmt: skip
        with self._opened(record) as is_needed:
            if not is_needed:
                return
            try:
                reports = self._copy()
            finally:  # a running MinIO is the better explanation of any failure
                if (
                    activity_ns != records.activity_ns(self._volume)
                    or fingerprint(catalog.drives).digest != before.digest
                ):
                    raise ConfigError(f"MinIO's files in {self._volume} have changed during the copy. Stop MinIO first")
            durable_files.sync(os.path.join(self._store, REPORT_NAME))
            files_left = leftovers.count(reports)
            records.write(self._store, record._replace(state=DONE, activity_ns=activity_ns, files_left=files_left))
        log_notes(reports)
        if dropped := self._operator.dropped:
            log.warning(
                "take_over.identities_left_out",
                extra={"count": len(dropped), "examples": "; ".join(dropped[:EXAMPLES_MAX])},
            )
        counts = {"buckets": len(found.buckets), "versions": found.versions, "identities": reports[-1].identities}
        left = {"files_not_copied": files_left, "differences": os.path.join(self._store, REPORT_NAME)}
        log.info("take_over.done", extra=counts | left)

    def _source(self, report: Report) -> tuple[Service, VolumeClient]:
        keys = self._config.encryption.keys
        source = open_volume([self._volume], self._config.auth.access_key, keys, self._skipped, report)
        assert isinstance(source.client, VolumeClient)
        return source, source.client

    def _require_own_folder(self) -> None:
        """An unfinished store must be safe to discard, so all of it has to be in one folder."""
        config = self._config
        blobs = {"local": config.storage.local.root_dir, "sqlite": config.storage.sqlite.path}
        paths = config.metadata.path, blobs.get(config.storage.backend, "")
        if config.storage.backends or any(
            os.path.dirname(os.path.abspath(each or "/")) != self._store for each in paths
        ):
            raise ConfigError(
                f"{self._volume} contains MinIO data, which is taken over only into a store on the same volume. With "
                f"this engine or backend, use another directory, and run: bleepstore migrate {self._volume}"
            )
        if os.path.islink(self._store):
            raise ConfigError(f"{self._store} is a symbolic link, which is not followed")
        if problem := write_problem(config):
            raise ConfigError(problem)

    def _require_space(self, found: Survey) -> None:
        """What an earlier attempt has stored counts as free, because it is either kept or discarded."""
        disk, reserve = shutil.disk_usage(file_modes.nearest_existing(self._store)), self._config.storage.reserve_bytes
        needed_bytes = found.needed_bytes + chosen(reserve, default_reserve_bytes(disk.total))
        files = (os.path.join(folder, each) for folder, _, names in os.walk(self._store) for each in names)
        free_bytes = disk.free + sum(os.lstat(each).st_size for each in files)
        if needed_bytes > free_bytes:
            raise ConfigError(
                f"taking over MinIO's data in {self._volume} needs {decimal_size(needed_bytes)} for a copy and the "
                f"reserve, and only {decimal_size(free_bytes)} are free. Nothing was changed. Enlarge the volume, or "
                f"start BleepStore on another one, and run: bleepstore migrate {self._volume}"
            )

    @contextmanager
    def _opened(self, record: Record) -> Iterator[bool]:
        """Lock the folder, and make it hold this attempt. Yield False if another process has just finished one."""
        file_modes.make_directories(self._store)
        durable_files.sync_directory(self._volume)
        with DataLock(self._store, name=LOCK_NAME).exclusive(LOCK_WAIT_MS):
            earlier = records.read(self._store)
            if earlier is not None and earlier.state == DONE:
                yield False
                return
            if earlier is not None and (earlier.digest, earlier.skipped) != (record.digest, record.skipped):
                log.warning("take_over.restarted", extra={"reason": "MinIO's files or server.minio_skip have changed"})
                self._discard()
            records.write(self._store, record)
            yield True

    def _discard(self) -> None:
        """Remove a store that has never been served. The old record stays, so that a kill leads here again."""
        with DataLock(self._store).exclusive(), os.scandir(self._store) as entries:
            for entry in (each for each in entries if each.name not in (TAKE_OVER_RECORD, LOCK_NAME, DATA_LOCK_NAME)):
                (shutil.rmtree if entry.is_dir(follow_symlinks=False) else os.unlink)(entry.path)
        durable_files.sync_directory(self._store)

    def _copy(self) -> list[Report]:
        """Try the settings before the long work, and apply them only after it, so that they never act on a copy."""
        skipped = [each for each in self._skipped if each in migration.SKIPPABLE]
        journal = os.path.join(self._store, JOURNAL_NAME)
        objects = migration.Plan(
            buckets=(), skipped=skipped, deletes=False, rechecks=False, jobs=JOBS, journal_file=journal, keys_file=None,
            iam_export_file=None, state_file="", large_jobs=LARGE_JOBS, copies_settings=False,
        )  # fmt: skip
        settings = replace(objects, skipped=[*skipped, "objects"], copies_settings=True)
        with ExitStack() as stack:
            private = stack.enter_context(processes.serving(self._config))
            runtime.enable_gevent()
            self._migrate(private, settings, is_dry=True)
            path = os.path.join(self._store, REPORT_NAME)
            self._operator.dropped.clear()
            self._operator.differences = stack.enter_context(open(path, "w", encoding="utf-8", errors="replace"))
            return [
                self._migrate(private, replace(objects, skipped=[*skipped, "identities"])),
                self._migrate(private, settings),
            ]

    def _migrate(self, private: Config, plan: migration.Plan, *, is_dry: bool = False) -> Report:
        report = Report(is_dry=is_dry, operator=self._operator)
        admin = AdminConnection(private, f"http://{private.admin_address}")
        admin.wait_up_to(ADMIN_WAIT_MAX_S)
        keys = private.auth.access_key, private.auth.secret_key
        here = Client(endpoint(private), "", private.server.signing_region, *keys)
        source, volume = self._source(report)
        try:
            migration.migrate(source, store := Service("the new store", here), admin, plan, report)
            for name in () if plan.copies_settings else report.buckets:
                abort_all(store.bucket(name))
        finally:
            here.close()
            admin.close()
        if plan.copies_settings:
            for name in self._skipped:
                report.note("Left out by server.minio_skip", name)
            volume.finish()
        self._operator.require_none()
        return report
