"""What a server does before it serves the store in DIR/.bleepstore. Long work runs in a child, and frees its memory."""

from __future__ import annotations

import os
import signal
from collections.abc import Callable
from contextlib import suppress
from functools import partial
from typing import Final

from bleepstore.config import Config, ConfigError
from bleepstore.config.minio import take_over_record as records
from bleepstore.config.minio.data_dir import MINIO_DIRECTORY
from bleepstore.config.minio.options import NODE_DIRECTORY
from bleepstore.config.minio.take_over_record import CHANGES, DONE, REPORT_NAME, Record
from bleepstore.observe.terminal import notify
from bleepstore.runtime.fork import fork, wait_for_exit
from bleepstore.util.file_modes import with_user_advice
from bleepstore.util.sizes import decimal_size
from bleepstore.util.syscalls import IS_LINUX

TOKEN_DIGITS: Final = 8
EXIT_REFUSED: Final = 2  # as for an invalid configuration


def prepare(config: Config) -> Record:
    """Return once the store may be served, or else exit. Call this while the process has only one thread.

    Raises: ConfigError.
    """
    volume, store = config.minio_volume, os.path.join(config.minio_volume, NODE_DIRECTORY)
    record = records.read(store)
    if record is None or record.state != DONE:
        _in_child(partial(_take_over, config))
    else:
        _check_later_start(config, store)
        if records.has_minio_run(volume):
            _in_child(partial(_require_unchanged, config, record))
    record = records.read(store)
    assert record is not None
    if any(os.path.isdir(os.path.join(volume, each)) for each in record.buckets):
        notify(
            f"MinIO's files in {volume} took {decimal_size(record.stored_bytes)}, and are no longer used. Objects that "
            f"you delete remain in them. {_what_is_left(volume, record.files_left)}"
        )
    return record


def _what_is_left(volume: str, files_left: int | None) -> str:
    """Never advise a removal: files may have been added since the take-over, and a start does not look for them."""
    if files_left is None:
        command = f"bleepstore migrate {volume} --data-dir {volume} --dry-run --all-differences"
        return f"Some of them may not have been copied, so keep them until you have checked with: {command}"
    report = os.path.join(volume, NODE_DIRECTORY, REPORT_NAME)
    if files_left:
        return f"Files that were not copied, and exist only there: {files_left}. {report} names each"
    return f"{report} names every difference between them and the copy"


def _check_later_start(config: Config, store: str) -> None:
    path = config.metadata.path
    if os.path.dirname(path) == store and not os.path.exists(path):
        raise ConfigError(
            f"{path} is missing, although MinIO's data was copied there. Restore a backup, or rename {store} to copy "
            "MinIO's files again, without any later changes"
        )


def _take_over(config: Config) -> None:
    from bleepstore.minio.take_over.attempt import take_over

    take_over(config)


def _require_unchanged(config: Config, record: Record) -> None:
    """Refuse to hide what MinIO has stored since the take-over."""
    from bleepstore.migration.minio.volume.drives import Drives
    from bleepstore.migration.minio.volume.obstacles import Obstacle
    from bleepstore.migration.minio.volume.survey import fingerprint
    from bleepstore.minio.take_over.processes import holding_ports

    volume, store = config.minio_volume, os.path.join(config.minio_volume, NODE_DIRECTORY)
    activity_ns = records.activity_ns(volume)
    with holding_ports(config):
        try:
            digest = fingerprint(Drives([volume])).digest
        except ConfigError, Obstacle:  # an operator may have removed some of MinIO's files
            digest = f"{activity_ns:x}"[::-1]
    if digest != record.digest and (token := CHANGES + digest[:TOKEN_DIGITS]) not in config.server.minio_skip:
        raise ConfigError(
            f"MinIO's files in {volume} have changed since BleepStore took them over, so each side may have objects "
            "that the other lacks. Nothing was changed.\n"
            f"  To keep BleepStore's side, stop MinIO, and start once with BLEEPSTORE_SERVER_MINIO_SKIP={token}.\n"
            f"  To keep MinIO's side, rename {store} to {store}-old. The next start copies everything again."
        )
    # An empty bucket that MinIO has made since must not pass for a new folder, because it would lack its settings.
    names = {
        each for each in os.listdir(volume) if os.path.isdir(os.path.join(volume, MINIO_DIRECTORY, "buckets", each))
    }
    if digest != record.digest:
        record = record._replace(digest=digest, files_left=None)
    records.write(store, record._replace(activity_ns=activity_ns, buckets=sorted({*record.buckets, *names})))


def _in_child(work: Callable[[], None]) -> None:
    """Exit unless `work` succeeds. A signal that stops the server ends the child, which must survive a kill anyway."""
    child = fork(partial(_reporting, work), ends_with_parent=IS_LINUX)
    stops: list[int] = []

    def stop(number: int, _: object) -> None:
        stops.append(number)
        with suppress(ProcessLookupError):
            os.kill(child, signal.SIGTERM)

    former = {number: signal.signal(number, stop) for number in (signal.SIGTERM, signal.SIGINT, signal.SIGQUIT)}
    former[signal.SIGHUP] = signal.signal(signal.SIGHUP, signal.SIG_IGN)
    status = wait_for_exit(child)
    for number, handler in former.items():
        signal.signal(number, handler)
    if stops:
        notify("stopped; the next start continues")
        raise SystemExit(0)
    if status < 0:
        notify(f"cannot start: the work on MinIO's files was killed by signal {-status}")
    if status:
        raise SystemExit(max(status, 1))


def _reporting(work: Callable[[], None]) -> int:
    try:
        work()
    except (ConfigError, OSError) as error:
        notify(f"cannot start: {with_user_advice(str(error))}")
        return EXIT_REFUSED
    return 0
