"""Runs checks of the whole database without stopping its writers.

While a statement runs, SQLite cannot restart its write-ahead log, and at the log's limit the server rejects writes. Some
checks cannot be split into short statements. Such a statement is therefore interrupted once the log has grown by a
share of its room. It is repeated on a temporary copy (snapshot.py), as are the statements after it.
"""

from __future__ import annotations

import os
import secrets
import shutil
import threading
import time
from collections.abc import Callable, Sequence
from contextlib import ExitStack, closing, suppress
from pathlib import Path
from typing import Any, Final

import apsw

from bleepstore import runtime
from bleepstore.domain.errors import ServiceUnavailable
from bleepstore.metadata.sql.mutation import Params, Read
from bleepstore.metadata.sql.verify import is_damage
from bleepstore.metadata.sqlite import snapshot
from bleepstore.metadata.sqlite.connections import OTHER_CACHE_KIB, open_reader, retry_while_busy
from bleepstore.metadata.sqlite.space import MIB, DiskSpace
from bleepstore.metadata.sqlite.wal_check import open_without_log
from bleepstore.util.sqlite_files import file_size

GROWTH_SHARE: Final = 0.25  # the rest of the log's room is for making the copy
WATCH_EVERY_S: Final = 0.02
RETRY_S: Final = 1.0  # lets the writers restart the log
COPY_PREFIX: Final = ".bleepstore-check-"
ABANDONED_AFTER_S: Final = 600  # nothing has written to such a copy for so long only if its process was killed

Check = Callable[[Read], list[str]]


def sparing_writers(check: Check, path: str, reserve_bytes: int | str) -> Check:
    """Return `check`, made to use connections of its own. It raises ServiceUnavailable if it cannot make a copy."""

    def run(_: Read) -> list[str]:
        with ExitStack() as stack:
            return check(_Reads(path, reserve_bytes, stack).read)

    return run


class _Reads:
    def __init__(self, path: str, reserve_bytes: int | str, stack: ExitStack) -> None:
        self._path, self._stack = path, stack
        self._bounds = DiskSpace(path, reserve_bytes).bounds
        self._directory = Path(os.environ.get("SQLITE_TMPDIR") or os.path.dirname(path))
        _remove_abandoned(self._directory)
        self._live = stack.enter_context(closing(open_reader(path, OTHER_CACHE_KIB)))
        self._copy: apsw.Connection | None = None
        self._log_max_bytes = self._bounds.wal_limit_bytes  # for the current statement
        self._is_done = threading.Event()
        watcher = threading.Thread(target=self._watch, daemon=True)
        watcher.start()
        stack.callback(watcher.join)
        stack.callback(self._is_done.set)

    def read(self, sql: str, params: Params) -> Sequence[Any]:
        if self._copy is None:
            log_bytes = self._log_bytes()
            self._log_max_bytes = log_bytes + int(max(self._bounds.wal_limit_bytes - log_bytes, 0) * GROWTH_SHARE)
            with suppress(apsw.InterruptError):
                return retry_while_busy(lambda: self._live.execute(sql, params).fetchall())
            self._is_done.set()
            self._copy = self._make_copy()
        return self._copy.execute(sql, params).fetchall()

    def _watch(self) -> None:
        while not self._is_done.wait(WATCH_EVERY_S):
            if self._log_bytes() > self._log_max_bytes:
                self._live.interrupt()

    def _log_bytes(self) -> int:
        return file_size(f"{self._path}-wal")

    def _make_copy(self) -> apsw.Connection:
        """Return a connection to a new copy. The file loses its name at once, so that a kill cannot leave it behind."""
        to = self._directory / f"{COPY_PREFIX}{secrets.token_hex(8)}"
        try:
            for _ in range(snapshot.TRIES_MAX):
                self._require_space(0)
                if snapshot.copy_pages(self._path, str(to), self._bounds.wal_limit_bytes, self._require_space):
                    return self._stack.enter_context(closing(open_without_log(str(to))))
                to.unlink()
                runtime.sleep(RETRY_S)
            reason = "it is written faster than it can be copied"
        except (apsw.Error, OSError) as error:
            if is_damage(error):
                raise  # the check reports damage
            reason = str(error)
        finally:
            with suppress(OSError):
                to.unlink()
        raise ServiceUnavailable(
            f"The metadata is too busy to be checked in place, and could not be copied to {self._directory}: {reason}. "
            "Try again under a lighter load, or set SQLITE_TMPDIR to a directory on another disk."
        )

    def _require_space(self, share_done: float) -> None:
        """Raise OSError unless the rest of the copy leaves the reserve free, and room for the log."""
        needed_bytes = int(file_size(self._path) * (1 - share_done)) + self._bounds.reserve_bytes
        needed_bytes += max(self._bounds.wal_limit_bytes - self._log_bytes(), 0)
        if shutil.disk_usage(self._directory).free < needed_bytes:
            raise OSError(f"that needs {needed_bytes // MIB + 1} MiB of free space")


def _remove_abandoned(directory: Path) -> None:
    for each in directory.glob(f"{COPY_PREFIX}*"):
        with suppress(OSError):
            if time.time() - each.stat().st_mtime > ABANDONED_AFTER_S:
                each.unlink()
