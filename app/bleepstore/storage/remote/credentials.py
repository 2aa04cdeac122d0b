"""Credentials that a vendor's library obtains from a file, a program or a service.

Such a library raises more than its own exceptions: also errors of the files that it reads, and of answers that it does
not expect. None of them may look like a fault of BleepStore, or stop the server.
"""

from __future__ import annotations

import threading
import time
from collections.abc import Callable
from typing import Final, TypeVar

from bleepstore.storage.remote.retry import Kind, Trouble, UpstreamError, describe

AGAIN_S: Final = 5.0  # pause before a source is asked again after a failure that the operator has to fix

T = TypeVar("T")


class Source:
    """Obtains credentials in one thread at a time. Threads that wait for it share its failure.

    `explain` says what an exception means to an operator.
    """

    def __init__(
        self, explain: Callable[[Exception], Trouble], *, monotonic: Callable[[], float] = time.monotonic
    ) -> None:
        self._explain = explain
        self._monotonic = monotonic
        self._lock = threading.Lock()
        self._trouble: Trouble | None = None
        self._ask_from_s = 0.0  # calls that began before this time get the last failure as their answer

    def obtain(self, ask: Callable[[], T], spare: T | None = None) -> T:
        """Return the result of `ask`.

        If there is a `spare`, return that while another thread asks, or when the source fails.
        Raises: UpstreamError for every kind of failure.
        """
        began_s = self._monotonic()
        if not self._lock.acquire(blocking=spare is None):
            assert spare is not None, "else it blocks"
            return spare
        try:
            if self._trouble is None or began_s >= self._ask_from_s:
                try:
                    found = ask()
                    self._trouble = None
                    return found
                except Exception as error:
                    self._trouble = error.trouble if isinstance(error, UpstreamError) else self._explain(error)
                    pause_s = 0.0 if self._trouble.kind is Kind.AWAY else AGAIN_S
                    self._ask_from_s = self._monotonic() + pause_s
            if spare is None:
                raise UpstreamError(self._trouble)
            return spare
        finally:
            self._lock.release()


def cause(error: Exception) -> str:
    """Return an exception's name and, if it concerns a file, the name of that file."""
    file = error.filename if isinstance(error, OSError) else None
    return describe(error) if file is None else f"{describe(error)} {file}"
