"""Error handling for credentials that a vendor's library obtains from a file, a program or a service.

Besides their own exception classes, these libraries let other exceptions escape, for example if a file is unreadable or
a response is unexpected. This module catches them all, so that none stops the server or looks like a bug in BleepStore.
"""

from __future__ import annotations

import threading
import time
from collections.abc import Callable
from typing import Final

from bleepstore.storage.remote.retry import Kind, Trouble, UpstreamError, describe

RETRY_DELAY_S: Final = 5.0  # delay before retrying a source after a failure that the operator must fix


class Source:
    """Lets only one thread at a time obtain credentials. If that thread fails, the waiting threads get the same error.

    The function `explain` converts an exception to a `Trouble`, which describes the failure for the operator.
    """

    def __init__(self, explain: Callable[[Exception], Trouble]) -> None:
        self._explain = explain
        self._lock = threading.Lock()
        self._trouble: Trouble | None = None
        self._ask_from_s = 0.0  # calls that began before this time reuse the last failure

    def obtain[T](self, ask: Callable[[], T], spare: T | None = None) -> T:
        """Call the function `ask` to obtain credentials, and return them.

        `spare` is an optional fallback, such as earlier credentials that are still valid. If it is given, it is
        returned whenever another thread is already obtaining credentials or the attempt fails.

        Raises: UpstreamError for every kind of failure, unless there is a fallback.
        """
        began_s = time.monotonic()
        if not self._lock.acquire(blocking=spare is None):
            assert spare is not None, "acquire blocks if there is no spare"
            return spare
        try:
            if self._trouble is None or began_s >= self._ask_from_s:
                try:
                    found = ask()
                    self._trouble = None
                    return found
                except Exception as error:
                    self._trouble = error.trouble if isinstance(error, UpstreamError) else self._explain(error)
                    pause_s = 0.0 if self._trouble.kind is Kind.AWAY else RETRY_DELAY_S
                    self._ask_from_s = time.monotonic() + pause_s
            if spare is None:
                raise UpstreamError(self._trouble)
            return spare
        finally:
            self._lock.release()


def cause(error: Exception) -> str:
    """Return an exception's class name, followed by the file name if the error concerns a file."""
    file = error.filename if isinstance(error, OSError) else None
    return describe(error) if file is None else f"{describe(error)} {file}"
