"""Waits for work that the server does in the background, and shows its progress."""

from __future__ import annotations

import sys
import time
from collections.abc import Callable
from typing import Any, Final, NamedTuple

from bleepstore.cli.admin.client import AdminClient, AdminError
from bleepstore.cli.progress import Display
from bleepstore.observe.terminal import printable

POLL_EVERY_S: Final = (0.05, 1.0)  # the pause grows from the first value to the second, because each poll is logged
OUTAGE_MAX_S: Final = 900.0

Report = dict[str, Any]


class Activity(NamedTuple):
    name: str
    done: int = 0
    total: int | None = None
    unit: str = "objects"

    @property
    def share(self) -> float:
        return min(self.done / self.total, 1.0) if self.total else 0.0

    def __str__(self) -> str:
        name = printable(self.name)
        if self.total:
            return f"{name}: {self.share:.0%}, {self.done:,} of {self.total:,} {self.unit}"
        return f"{name}: {self.done:,} {self.unit}" if self.done else name


class Work(NamedTuple):
    path: tuple[str, ...]  # of its report in the API
    activity_of: Callable[[Report], Activity]
    goes_on: str  # what to tell a user who stops waiting


def wait(client: AdminClient, work: Work, report: Report, is_over: Callable[[Report], bool]) -> Report:
    """Return the first report that satisfies `is_over`, even if the server restarts. Raises: AdminError."""
    (pause_s, pause_max_s), answered_s = POLL_EVERY_S, time.monotonic()
    began_s, share_left = answered_s, 0.0
    try:
        with Display() as display:
            while not is_over(report):
                # Polls take time from the work, so they are rarer while its end is known to be far off.
                time.sleep(min(max(pause_s, (answered_s - began_s) * share_left / 3), pause_max_s))
                pause_s = min(pause_s * 1.02, pause_max_s)
                try:
                    report, answered_s = client.request("GET", *work.path), time.monotonic()
                except AdminError as error:
                    if 0 < error.status < 500:
                        raise
                    if time.monotonic() - answered_s > OUTAGE_MAX_S:
                        raise AdminError(f"{error}\n{work.goes_on}") from None
                    _show(display, Activity("waiting for the server to respond"))
                else:
                    if not is_over(report):
                        _show(display, activity := work.activity_of(report))
                        share_left = 1 - activity.share if activity.total else 0.0
    except KeyboardInterrupt:
        print(work.goes_on, file=sys.stderr)
        raise
    return report


def _show(display: Display, activity: Activity) -> None:
    if activity.name:
        display.show(activity.name, activity.share, lambda _: str(activity))
