"""Clean shutdown on Ctrl-C and SIGTERM. Signals can be delayed while a child process starts, so that none is leaked."""

from __future__ import annotations

import signal
import sys
from collections.abc import Iterator
from contextlib import contextmanager
from types import FrameType
from typing import NoReturn


class _State:
    """The process-wide state of signal handling."""

    holders = 0
    waiting: list[int] = []


def end_in_order() -> None:
    """Make SIGINT and SIGTERM raise SystemExit(128 + signal), so that every `finally` block runs."""
    for each in (signal.SIGINT, signal.SIGTERM):
        signal.signal(each, _handle)


@contextmanager
def held() -> Iterator[None]:
    """Delay signals until the end of the block."""
    _State.holders += 1
    try:
        yield
    finally:
        _State.holders -= 1
        if _State.waiting and not _State.holders:
            _end(_State.waiting[0])


def _handle(number: int, _frame: FrameType | None) -> None:
    if _State.holders:
        _State.waiting.append(number)
    else:
        _end(number)


def _end(number: int) -> NoReturn:
    for each in (signal.SIGINT, signal.SIGTERM):
        signal.signal(each, signal.SIG_IGN)  # a second signal would interrupt the cleanup
    sys.exit(128 + number)
