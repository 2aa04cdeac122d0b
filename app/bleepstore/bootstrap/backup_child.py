"""The process that makes one scheduled backup or safety copy for a server (backup/runner.py).

It reads its settings from standard input, which keeps secrets off its command line. It exits as soon as that pipe
closes, so it never outlives the server.
"""

from __future__ import annotations

import json
import os
import pickle
import sys
import tempfile
import time
from collections.abc import Iterator
from contextlib import contextmanager
from functools import partial
from typing import Final

from bleepstore import runtime
from bleepstore.backup import format as backup_format
from bleepstore.backup.output import BackupOutput
from bleepstore.backup.repositories.opening import open_repository
from bleepstore.backup.repository import BackupError, Repository
from bleepstore.bootstrap.failures import print_error
from bleepstore.bootstrap.make_backup import NICE, Order, back_up
from bleepstore.config import Config
from bleepstore.metadata.sqlite import safety_copy
from bleepstore.util.child_python import offer_to_oom_killer
from bleepstore.util.file_modes import nearest_existing

HEARTBEAT_EVERY_S: Final = 10.0


def main(task: str) -> int:
    with open(0, "rb", buffering=0, closefd=False) as unbuffered:
        if task == "backup":
            config, has_succeeded = pickle.load(unbuffered)  # noqa: S301 - from the parent
            work = partial(_back_up, config, has_succeeded=has_succeeded)
        else:
            work = partial(_copy, *json.loads(unbuffered.readline()))
    runtime.start_thread(lambda: (os.read(0, 1), os._exit(1)))
    offer_to_oom_killer()
    try:
        return work()
    except Exception as error:  # the server logs the reason
        return print_error(error)


def _back_up(config: Config, *, has_succeeded: bool) -> int:
    settings = config.backup
    order = Order(
        repository=settings.repository,
        endpoint_url=settings.endpoint_url,
        keep=settings.keep,
        metadata_only=settings.metadata_only,
        scratch=settings.scratch_dir or config.data_dir or tempfile.gettempdir(),
        is_scheduled=True,
    )
    opener = partial(_mounted_repository, config, has_succeeded=has_succeeded)
    beat = _Heartbeat()
    manifest = back_up(config, order, lambda report: beat(report.step), BackupOutput(_say, _say), opener)
    return 1 if manifest.damaged else 0


@contextmanager
def _mounted_repository(config: Config, *, has_succeeded: bool) -> Iterator[Repository]:
    """Open the repository. Refuse to start a new one where a disk seems to be missing. Raises: BackupError."""
    location, doubt = config.backup.repository, ""
    is_directory = location.startswith("/")
    if has_succeeded:
        doubt = "has none of the backups that were made there"
    elif is_directory and os.stat(nearest_existing(location)).st_dev == os.stat("/").st_dev:
        doubt = "has no backups yet, and is on the root file system"
    question = "Is its disk mounted, on every server?" if is_directory else "Is it the right bucket?"
    refusal = f"{doubt}. {question} To start a new repository there, run `bleepstore backup {location}` once."
    if doubt and is_directory and not os.path.isdir(location):
        raise BackupError(f"{location} {refusal}")
    with open_repository(location, config.backup.endpoint_url, config.client, makes=not doubt) as target:
        if doubt and not (backup_format.owner_of(target) or backup_format.newest_manifest(target)):
            raise BackupError(f"{target.location} {refusal}")
        yield target


def _copy(database: str, reserve_bytes: int | str) -> int:
    os.nice(NICE)
    beat = _Heartbeat()
    name = safety_copy.make(database, reserve_bytes, lambda _: beat("copy"))
    _say(f"saved {name}" if name else "nothing has changed")
    return 0


class _Heartbeat:
    """Reports the current step from time to time, because the server stops a child that stays silent."""

    def __init__(self) -> None:
        self._due_s = 0.0

    def __call__(self, step: str) -> None:
        if time.monotonic() >= self._due_s:
            self._due_s = time.monotonic() + HEARTBEAT_EVERY_S
            _say(f"… {step}")


def _say(line: str) -> None:
    print(line, flush=True)  # noqa: T201 - the server reads it


if __name__ == "__main__":
    sys.exit(main(sys.argv[1]))
