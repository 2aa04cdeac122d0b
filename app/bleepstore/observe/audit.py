"""The audit log: one JSON line for every request to S3 and the other APIs, including rejected requests.

    {"time": "…", "request_id": "…", "remote_address": "…", "principal": "ann", "access_key": "…", "method": "PUT",
     "operation": "PutObject", "bucket": "b", "key": "a.txt", "status": 200, "bytes_in": 5, "bytes_out": 0, "ms": 1.2}

A request that changes IAM data adds a second line, which has an `event` field (identity_log.py).

All workers append whole lines to one file. To rotate the log, move or truncate the file. If it is moved, the workers
create a new file with the original name within a second.

The log contains names from the request, such as the bucket and the object key, but never headers or query strings.
"""

from __future__ import annotations

import json
import logging
import os
import time
from collections.abc import Callable
from functools import partial

from bleepstore.observe.logging import FinishedRequest, Lines, RequestLog, timestamp

CHECK_INTERVAL_S = 1.0
ERROR_LOG_INTERVAL_S = 60.0
FILE_MODE = 0o640  # before the umask

_encode = json.JSONEncoder(ensure_ascii=True, separators=(", ", ": ")).encode
_log = logging.getLogger("bleepstore.observe")


class AuditFile:
    """Appends whole lines to the audit log file.

    A failed write does not fail the request. Lost lines are counted and reported in the server log.
    """

    def __init__(self, path: str, monotonic: Callable[[], float] = time.monotonic) -> None:
        self._path = path
        self._monotonic = monotonic
        self._fd = -1
        self._checked_s: float | None = None
        self._error_logged_s: float | None = None
        self.lost = 0
        self.write = Lines(self._append)

    def _append(self, lines: bytes) -> None:
        try:
            self._ensure_open()
            written = os.write(self._fd, lines)
            if written < len(lines):
                os.write(self._fd, lines[written:])
        except OSError as error:
            self.lost += lines.count(b"\n")
            self._log_error(error)

    def _ensure_open(self) -> None:
        """Open the file, or reopen it if it was moved or deleted. Checks at most once per CHECK_INTERVAL_S."""
        now_s = self._monotonic()
        if self._fd >= 0 and self._checked_s is not None and now_s - self._checked_s < CHECK_INTERVAL_S:
            return
        self._checked_s = now_s
        if self._fd >= 0 and not self._is_same_file():
            os.close(self._fd)
            self._fd = -1
        if self._fd < 0:
            self._fd = os.open(self._path, os.O_WRONLY | os.O_APPEND | os.O_CREAT | os.O_CLOEXEC, FILE_MODE)

    def _is_same_file(self) -> bool:
        try:
            return os.path.samestat(os.stat(self._path), os.fstat(self._fd))
        except FileNotFoundError:
            return False

    def _log_error(self, error: OSError) -> None:
        now_s = self._monotonic()
        if self._error_logged_s is None or now_s - self._error_logged_s >= ERROR_LOG_INTERVAL_S:
            self._error_logged_s = now_s
            _log.error("audit.failed", extra={"path": self._path, "reason": error.strerror or "", "lost": self.lost})


def audit_log(path: str) -> RequestLog:
    """Return a function that writes one finished request to the audit log at `path`."""
    return partial(_record, AuditFile(path).write)


def event_log(path: str) -> Callable[..., None]:
    """Return a function that adds an event to the audit log at `path`. Use it for events that are not requests.

    The keyword arguments of that function become the fields of the JSON line.
    """
    return partial(_event, AuditFile(path).write)


def _event(write: Callable[[bytes], None], **fields: str) -> None:
    named = {name: value for name, value in fields.items() if value}
    write(_encode({"time": timestamp(), **named}).encode() + b"\n")


def _record(write: Callable[[bytes], None], request: FinishedRequest, seconds: float) -> None:
    fields = {
        "time": timestamp(),
        "request_id": request.request_id,
        "remote_address": request.remote_address,
        "principal": request.principal.name,
        "access_key": request.principal.access_key,
        "method": request.method,
        "operation": request.operation,
        "bucket": request.bucket,
        "key": request.key,
        "status": request.status,
        "code": request.code,
        "bytes_in": request.bytes_in,
        "bytes_out": request.bytes_out,
        "ms": round(seconds * 1_000, 3),
        "broken_by": request.broken_by,
    }
    write(_encode({name: value for name, value in fields.items() if value != ""}).encode() + b"\n")
