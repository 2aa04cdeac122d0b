"""Checkpoints each database's write-ahead log after the last worker has exited.

This helps operators who copy only the main database file. Correctness does not depend on it.
"""

from __future__ import annotations

import faulthandler
import os
import sys
from logging import getLogger
from typing import NoReturn

from bleepstore import registry
from bleepstore.config import Config
from bleepstore.config.kinds import ConfigError
from bleepstore.domain.errors import S3Error
from bleepstore.observe import logging
from bleepstore.runtime.data_lock import DataLock, DataLocked
from bleepstore.runtime.fork import exit_now
from bleepstore.util import syscalls

LOCK_WAIT_MS = 1_000  # how long to wait for a killed worker to exit and release its lock
CHECKPOINT_MAX_S = 10.0
PROGRAM_MAX_S = 60.0

_log = getLogger("bleepstore.server")


def run(config: Config) -> None:
    """Call this in a process that has no database open."""
    if (data_dir := config.data_dir) is None:
        return
    if not os.path.isdir(data_dir):  # the volume was unmounted, so do not recreate the directory
        return
    try:
        with DataLock(data_dir).exclusive(LOCK_WAIT_MS):
            try:
                registry.object_storages(config).settle(CHECKPOINT_MAX_S)
            except (ConfigError, S3Error, OSError) as error:
                _log.warning("storage.not_settled", extra={"reason": str(error)})
            registry.metadata_store(config.metadata.engine, config).settle(CHECKPOINT_MAX_S)
    except (DataLocked, ConfigError, S3Error, OSError) as error:
        _log.warning("metadata.not_settled", extra={"reason": str(error)})


def run_and_exit(config: Config, status: int) -> NoReturn:
    """End a worker that has no master, by replacing its process with this module's program.

    For the worker's threads, files and locks, exec is the same as an exit. The configuration has secrets, so the
    program reads it from a file in memory.
    """
    try:
        if config.data_dir is not None:
            import pickle

            from bleepstore.util.child_python import exec_module

            with syscalls.anonymous_file("config") as file:
                pickle.dump((config, status), file)
                file.seek(0)
                os.set_inheritable(file.fileno(), True)
                exec_module(__name__, str(file.fileno()))
    except OSError as error:
        _log.warning("metadata.not_settled", extra={"reason": str(error)})
    exit_now(status)


def _main(fd: int) -> NoReturn:
    import pickle

    faulthandler.dump_traceback_later(PROGRAM_MAX_S, exit=True)
    with open(fd, "rb") as file:
        config, status = pickle.load(file)  # noqa: S301  this process wrote the file
    logging.configure(config.server.log_level, config.server.log_format)
    run(config)
    exit_now(status)


if __name__ == "__main__":
    _main(int(sys.argv[1]))
