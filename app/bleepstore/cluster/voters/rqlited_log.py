"""Passes the important lines of rqlited's log on to ours, and learns from them why the process has ended."""

from __future__ import annotations

import math
import re
import threading
import time
from logging import DEBUG, WARNING, getLogger
from typing import IO, Final

REPEAT_AFTER_S: Final = 60.0  # how often a warning is repeated if only its numbers differ
FINISH_MAX_S: Final = 10.0
LINE_MAX_BYTES: Final = 4_096
LINES_REMEMBERED_MAX: Final = 100

_TIME: Final = re.compile(r"\d{4}[-/]\d\d[-/]\d\d[T ][\d:.]+(?:Z|[-+]\d{4})? +")
_PROBLEM: Final = re.compile(r"\[ERROR\]|fail|error|panic|fatal|corrupt", re.IGNORECASE)
# Any outage of another node causes these lines, and the supervisor reports outages itself.
_ROUTINE: Final = re.compile(
    r"failed to (heartbeat|appendEntries|contact|make request|pipeline|start pipeline|decode incoming|flush response)"
    r"|failed to (join|read header|accept conn|transfer leadership)|failed heartbeat|TLS handshake error"
    r"|has been offline|failed to get previous log|nothing new to snapshot|no WAL data available"
    r"|(MRSW|CAS) conflict|failed to get log: .*log not found|cannot take snapshot now"  # during a join or a backup
)
_NO_SPACE: Final = re.compile(r"no space left|disk is full|quota exceeded")
_OWN_FILES: Final = re.compile(r"failed to open store|^panic:|^fatal error:")
# These failures come from the environment, so rebuilding the voter's files would not help.
_TRANSIENT: Final = re.compile(
    r"already in use|too many open files|permission denied|not permitted|read-only file|file too large"
    r"|cannot allocate|out of memory|temporarily unavailable|failed to create new OS thread"
)

_log = getLogger("bleepstore.cluster")


class LogRelay:
    """Logs rqlited's lines: unusual problems as warnings, and everything else at the level `debug`."""

    def __init__(self, directory: str) -> None:
        self.has_lacked_space = False
        self._has_transient_cause = False
        self._directory = directory
        self._thread: threading.Thread | None = None
        self._last_line = ""
        self._warned_s: dict[str, float] = {}

    @property
    def blames_files(self) -> bool:
        """Whether the log shows that the process ended because its own files are unusable."""
        return bool(_OWN_FILES.search(self._last_line)) and not (self._has_transient_cause or self.has_lacked_space)

    def follow(self, stream: IO[bytes]) -> None:
        self.has_lacked_space = self._has_transient_cause = False
        self._last_line = ""
        self._thread = threading.Thread(target=self._relay, args=(stream,), name="rqlited-log", daemon=True)
        self._thread.start()

    def finish(self) -> str:
        """Wait for the rest of an ended process's log, and return the line that explains its end."""
        if self._thread is not None:
            self._thread.join(FINISH_MAX_S)
        return self._last_line

    def _relay(self, stream: IO[bytes]) -> None:
        with stream:
            while raw := stream.readline(LINE_MAX_BYTES):
                line = _TIME.sub("", raw.decode(errors="replace").strip(), count=1)
                if not self._last_line.startswith(("panic:", "fatal error:")):  # stack traces follow these
                    self._last_line = line
                self.has_lacked_space |= bool(_NO_SPACE.search(line))
                self._has_transient_cause |= bool(_TRANSIENT.search(line))
                level = WARNING if self._deserves_warning(line) else DEBUG
                _log.log(level, "rqlited.log", extra={"directory": self._directory, "line": line})

    def _deserves_warning(self, line: str) -> bool:
        if not _PROBLEM.search(line) or _ROUTINE.search(line) or "launch command" in line:
            return False
        shape, now_s = re.sub(r"\d+", "", line), time.monotonic()
        if now_s - self._warned_s.get(shape, -math.inf) < REPEAT_AFTER_S:
            return False
        if len(self._warned_s) >= LINES_REMEMBERED_MAX:
            self._warned_s.clear()
        self._warned_s[shape] = now_s
        return True
