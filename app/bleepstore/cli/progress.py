"""Shows the progress of a long command: as a bar on a terminal, as plain lines elsewhere."""

from __future__ import annotations

import shutil
import sys
import time
from collections.abc import Callable
from functools import partial
from typing import TYPE_CHECKING, Final, Self

from bleepstore.util.sizes import decimal_size

if TYPE_CHECKING:
    from bleepstore.backup.workers import BackupReport

DRAW_EVERY_S: Final = 0.2
LINE_EVERY_S: Final = 10.0
BAR_CELLS: Final = 24


class Display:
    """Displays the progress of a backup, restore, export, import or scrub.

    Call the instance with a progress report as often as you like. It limits how often it prints.
    """

    def __init__(self) -> None:
        self._is_terminal = sys.stderr.isatty()
        self._every_s = DRAW_EVERY_S if self._is_terminal else LINE_EVERY_S
        self._shown_s = self._began_s = time.monotonic()
        self._step = ""
        self._is_drawn = False

    def __call__(self, report: BackupReport) -> None:
        self.show(report.step, share_of(report), partial(_text, report))

    def show(self, step: str, share: float, describe: Callable[[float], str]) -> None:
        """Show that the fraction `share` of a step is done. `describe` gets the seconds since the step began."""
        now_s = time.monotonic()
        if now_s - self._shown_s < self._every_s and step == self._step:
            return
        if step != self._step:
            self._step, self._began_s = step, now_s
        self._shown_s = now_s
        text = describe(now_s - self._began_s)
        if self._is_terminal:
            width = max(shutil.get_terminal_size().columns - 1, 20)
            print(f"\r\x1b[K{_bar(share)} {text}"[: width + 4], end="", file=sys.stderr, flush=True)
            self._is_drawn = True
        else:
            print(f"… {text}", file=sys.stderr, flush=True)

    def end(self) -> None:
        """Remove the bar, so that the next output starts on an empty line."""
        if self._is_drawn:
            print("\r\x1b[K", end="", file=sys.stderr, flush=True)
            self._is_drawn = False

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.end()


def share_of(report: BackupReport) -> float:
    """Return the completed fraction of the current step of a long command, from 0 to 1.

    The result can be too low: a blob that several objects share is processed once, but the expected total counts it
    once per object.
    """
    if not report.blobs:
        return min(report.share, 1.0)
    by_bytes = report.size_bytes / report.total_bytes if report.total_bytes else 1.0
    by_count = report.blobs / max(report.blobs_total, 1)
    return min((by_bytes + by_count) / 2, 1.0)


def _text(report: BackupReport, seconds: float) -> str:
    text = f"{report.step}: {share_of(report):.0%}"
    if report.blobs:
        rate = report.copied_bytes / seconds if seconds > 1 else 0.0
        text += f", {report.blobs} of {report.blobs_total} blobs, {report.copied} copied"
        text += f", {decimal_size(report.copied_bytes)}"
        text += f", {decimal_size(int(rate))}/s" if rate else ""
    return text


def _bar(share: float) -> str:
    full = round(share * BAR_CELLS)
    return f"[{'#' * full}{'.' * (BAR_CELLS - full)}]"
