"""Decides when a voter is checked for damage, and runs damage_scan.py. voter_reports.py explains the rounds."""

from __future__ import annotations

import json
import os
import subprocess
import sys
import time
from collections.abc import Sequence
from contextlib import suppress
from logging import getLogger
from typing import Final

from bleepstore.cluster.voters import rqlite_files, voter_reports
from bleepstore.cluster.voters.voter_reports import OBJECT, UNCHECKED, Report
from bleepstore.runtime.lifetime import bound_to_caller
from bleepstore.util import voter_flags

EVERY_S: Final = 24 * 3_600.0
FIRST_AFTER_S: Final = 60.0  # the earliest periodic check after a start, or after a check that has failed
PAUSE_FACTOR: Final = 4  # periodic checks and successive rounds pause this many times as long as they have worked
ROUND_PAUSE_MIN_S: Final = 5.0  # lets a repair begin before more reads of the damaged data start another round
SCAN_MAX_S: Final = 12 * 3_600.0

_log = getLogger("bleepstore.cluster")


class DamageCheck:
    """Checks one voter, in the supervisor's `step` thread. `live` and `snapshot` hold the latest findings."""

    def __init__(self, directory: str, data_dir: str) -> None:
        self.round = self.checked = 0  # round 0 means that no voter has asked for a check
        self.live: frozenset[str] = frozenset()
        self.snapshot: frozenset[str] = frozenset()
        self._directory = directory
        self._data_dir = data_dir
        self._scan: subprocess.Popen[bytes] | None = None
        self._scan_round = 0
        self._began_s = self._took_s = self._round_due_s = 0.0
        wait_s = 0.0
        with suppress(OSError):
            wait_s = os.path.getmtime(os.path.join(directory, rqlite_files.CHECKED)) + EVERY_S - time.time()
        self._due_s = time.monotonic() + min(max(wait_s, FIRST_AFTER_S), EVERY_S)

    @property
    def damage(self) -> frozenset[str]:
        return self.live | self.snapshot

    @property
    def is_at_work(self) -> bool:
        return self._scan is not None or self.checked < self.round

    @property
    def summary(self) -> str:
        """The damage in words, or ""."""
        objects = {each for each in self.damage if each.startswith(OBJECT)}
        count = [f"{len(objects)} small object{'s' * (len(objects) > 1)}"] if objects else []
        return ", ".join([*count, *sorted(self.damage - objects - {UNCHECKED})])

    def step(self, reports: Sequence[Report], *, can_scan: bool) -> None:
        """Follow the newest round, and start or finish a scan. `reports` are those of all voters. Raises: OSError."""
        now_s = time.monotonic()
        self.round = max(self.round, *(each.round for each in reports))
        if not voter_reports.is_settled(reports):
            self._round_due_s = now_s + max(ROUND_PAUSE_MIN_S, PAUSE_FACTOR * self._took_s)
        elif now_s >= self._round_due_s and voter_flags.is_set(self._data_dir, voter_flags.SUSPECT):
            voter_flags.put(self._data_dir, voter_flags.SUSPECT, value=False)
            self.round += 1
        if self._scan is None:
            if can_scan and (self.checked < self.round or now_s >= self._due_s):
                self._start()
        elif self._scan_round < self.round:
            self.stop()
        elif self._scan.poll() is not None:
            self._finish(self._scan)
        elif now_s - self._began_s > SCAN_MAX_S:
            self._scan.kill()

    def stop(self) -> None:
        """End any scan. No other voter copies this one's database until it has been checked again."""
        scan, self._scan, self.checked = self._scan, None, 0
        if scan is not None and scan.stdout is not None:
            scan.kill()
            scan.stdout.close()
            with suppress(subprocess.TimeoutExpired):  # its disk may hang
                scan.wait(1)

    def _start(self) -> None:
        pause_factor = PAUSE_FACTOR if self.checked == self.round else 0
        module = "bleepstore.cluster.voters.damage_scan"
        command = [sys.executable, "-P", "-m", module, self._directory, str(pause_factor)]
        self._scan = subprocess.Popen(
            bound_to_caller(command), env=os.environ | {"PYTHONPATH": os.pathsep.join(sys.path)},
            stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, process_group=0,
        )  # fmt: skip
        self._scan_round, self._began_s = self.round, time.monotonic()

    def _finish(self, scan: subprocess.Popen[bytes]) -> None:
        self._scan, now_s = None, time.monotonic()
        last_line = scan.communicate()[0].decode(errors="replace").strip().rpartition("\n")[2]
        fields = {"directory": self._directory, "duration_s": round(now_s - self._began_s)}
        try:
            self.live, self.snapshot = map(frozenset, json.loads(last_line))
        except ValueError:
            self.snapshot |= {UNCHECKED}
            self._due_s = now_s + max(FIRST_AFTER_S, PAUSE_FACTOR * (now_s - self._began_s))
            _log.warning("rqlited.check_failed", extra=fields | {"reason": last_line})
        else:
            self._due_s = now_s + EVERY_S
            if self.damage:
                _log.error("rqlited.damaged", extra=fields | {"damage": self.summary})
            else:
                _log.info("rqlited.checked", extra=fields)
        if self.checked < self.round:
            self.checked, self._took_s = self.round, now_s - self._began_s
        elif self.summary:
            self.round += 1
