"""Starts, logs and stops the background tasks of a worker."""

from __future__ import annotations

from collections.abc import Callable
from contextlib import suppress
from logging import getLogger
from typing import Final

from bleepstore import runtime
from bleepstore.core.mode import Effect, Mode
from bleepstore.domain.errors import S3Error

MODE_POLL_S: Final = 1.0

_log = getLogger("bleepstore.server")


class TaskRunner:
    """Tasks end by themselves once the mode is retired. None is ever killed, because it may be in a commit."""

    def __init__(self, mode: Mode | None = None) -> None:
        self.on_announcement: dict[str, Callable[[], object]] = {}  # each is called once; see tasks.py
        self.on_exit: list[Callable[[], object]] = []  # they hand work over to other workers, within seconds
        self._mode = mode or Mode()

    def run(self, name: str, effect: Effect, work: Callable[[], object]) -> None:
        """Call `work` in a greenlet as soon as the mode admits `effect`. A task that goes on must ask again."""
        runtime.spawn(self._run, name, effect, work)

    def notice(self, name: str) -> None:
        """React to an announcement."""
        if (start := self.on_announcement.pop(name, None)) is not None:
            self.run(name, Effect.NONE, start)

    def retire(self) -> None:
        self._mode.retire()

    def leave(self) -> None:
        while self.on_exit:
            self.on_exit.pop()()

    def _run(self, name: str, effect: Effect, work: Callable[[], object]) -> None:
        while not self._is_admitted(effect):
            if self._mode.is_retired:
                return
            runtime.sleep(MODE_POLL_S)
        _log.debug("task.started", extra={"task": name})
        try:
            work()
        except Exception:
            _log.exception("task.failed", extra={"task": name})

    def _is_admitted(self, effect: Effect) -> bool:
        with suppress(S3Error):  # the metadata may be unavailable
            return not self._mode.refusal(effect)
        return False
