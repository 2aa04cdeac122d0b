"""Lets several backups use one place at once, so that none deletes files that another needs.

Each run writes a file below running/, and renews it. A run that wants to delete writes a second file, and then looks
for other runs. A run that begins writes its first file, and then looks for the second file of others. So if two runs
meet, at least one of them sees the other: a run does not delete while others are there, and a new run waits until a
deletion has ended. Files of killed runs are ignored after STALE_S.
"""

from __future__ import annotations

import re
import secrets
import time
from collections.abc import Callable
from typing import Final

from bleepstore.core.backup.repository import BackupError, Target

# The second value is for a run that deletes. Others wait for it, so it must be found dead sooner.
RENEW_EVERY_S: Final = (30.0, 10.0)
LAPSE_S: Final = (180.0, 60.0)  # less than STALE_S, so that a run gives up before others take it for dead
STALE_S: Final = (300.0, 90.0)
WAIT_EVERY_S: Final = 1.0
SUFFIX_DIGITS: Final = 4  # earlier releases overlook snapshots with longer ids, and would delete the files they need
DELETES: Final = ".deletes"

_FILE = re.compile(r"running/([0-9TZa-f-]+)(\.deletes)?", re.ASCII)


class Presence:
    """The presence of one run in a place. Use by one thread."""

    def __init__(
        self,
        target: Target,
        run: str,
        *,
        monotonic: Callable[[], float] = time.monotonic,
        wall_s: Callable[[], float] = time.time,
        sleep: Callable[[float], object] = time.sleep,
    ) -> None:
        self._target = target
        self._run = run
        self._monotonic = monotonic
        self._wall_s = wall_s
        self._sleep = sleep
        self._names = [f"running/{run}"]
        self._renewed = (monotonic(), wall_s())

    @property
    def suffix(self) -> str:
        """The end of the run's name. After `enter`, no other run in this place has the same."""
        return self._run[-SUFFIX_DIGITS:]

    def enter(self, waiting: Callable[[], object]) -> None:
        """Show this run to others, and wait until none of them deletes. `waiting` is called about every second."""
        self._put()
        while self._others(self.suffix):
            self.leave()
            self._run = self._run[:-SUFFIX_DIGITS] + secrets.token_hex(SUFFIX_DIGITS // 2)
            self._names = [f"running/{self._run}"]
            self._put()
        while self._others(DELETES):
            waiting()
            self._sleep(WAIT_EVERY_S)
            self.renew()

    def renew(self) -> None:
        """Renew this run's files if that is due. Call this often.

        Raises: BackupError if this process stood still for so long that others may take it for dead.
        """
        # The monotonic clock may stand still while the machine is suspended.
        since_s = max(self._monotonic() - self._renewed[0], self._wall_s() - self._renewed[1])
        is_deleting = len(self._names) > 1
        if since_s > LAPSE_S[is_deleting]:
            raise BackupError(
                f"This process was suspended for {since_s:.0f} s, so other backups may take it for dead. Run it again: it continues where it stopped."
            )
        if since_s >= RENEW_EVERY_S[is_deleting]:
            self._put()

    def may_delete(self) -> bool:
        """Announce a deletion, and return whether it may begin: only if no other run is here."""
        self._names.append(f"running/{self._run}{DELETES}")
        self._put()
        return not self._others("")

    def leave(self) -> None:
        for name in reversed(self._names):
            self._target.delete(name)

    def _put(self) -> None:
        now = self._monotonic(), self._wall_s()
        for name in self._names:
            self._target.put(name, [b"a backup is under way\n"], 22)
        self._renewed = now

    def _others(self, ending: str) -> list[str]:
        """Return the files of other living runs with this ending. Those of dead runs are removed.

        Ages are measured by the target's own clock.
        """
        entries = [entry for entry in self._target.list("running/") if _FILE.fullmatch(entry.name)]
        now_ms = max((entry.modified_ms for entry in entries if entry.name in self._names), default=0)
        others = []
        for entry in entries:
            if entry.name in self._names:
                continue
            if entry.modified_ms < now_ms - STALE_S[entry.name.endswith(DELETES)] * 1_000:
                self._target.delete(entry.name)
            elif entry.name.endswith(ending):
                others.append(entry.name)
        return others


__all__ = ["Presence"]
