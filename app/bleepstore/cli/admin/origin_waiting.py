"""Waits for the server's work on an attached bucket, and shows its progress."""

from __future__ import annotations

import sys
import time
from collections.abc import Callable
from typing import Any, Final

from bleepstore.cli.admin.client import AdminClient, AdminError
from bleepstore.cli.progress import Display
from bleepstore.cli.terminal import printable

POLL_EVERY_S: Final = (0.1, 1.0)  # the pause grows from the first value to the second, because each poll is logged
OUTAGE_MAX_S: Final = 900.0

Report = dict[str, Any]


def wait(client: AdminClient, report: Report, is_over: Callable[[Report], bool]) -> Report:
    """Return the first report that satisfies `is_over`, even if the server restarts. Raises: AdminError."""
    bucket, (pause_s, pause_max_s), answered_s = report["bucket"], POLL_EVERY_S, time.monotonic()
    try:
        with Display() as display:
            while not is_over(report):
                time.sleep(pause_s)
                pause_s = min(pause_s * 1.2, pause_max_s)
                try:
                    report, answered_s = client.request("GET", "buckets", bucket, "origin"), time.monotonic()
                except AdminError as error:
                    if 0 < error.status < 500:
                        raise
                    if time.monotonic() - answered_s > OUTAGE_MAX_S:
                        raise AdminError(f"{error}\n{goes_on(bucket)}") from None
                    _show(display, report | {"activity": "waiting for the server to respond", "done": 0, "total": 0})
                else:
                    if report["activity"] and not is_over(report):
                        _show(display, report)
    except KeyboardInterrupt:
        print(goes_on(bucket), file=sys.stderr)
        raise
    return report


def goes_on(bucket: str) -> str:
    return f"The work goes on in the server. To follow it, run: bleepstore admin origin status {bucket}"


def activity_of(report: Report) -> str:
    activity, done, total = printable(report["activity"] or ""), report["done"], report["total"]
    if total:
        return f"{activity}: {done / total:.0%}, {done:,} of {total:,} objects"
    return f"{activity}: {done:,} objects" if done else activity


def _show(display: Display, report: Report) -> None:
    share = report["done"] / report["total"] if report["total"] else 0.0
    display.show(report["activity"], share, lambda _: activity_of(report))
