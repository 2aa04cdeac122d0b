"""The only ways in which a test may use the real clock. None of them can fail because the machine is slow or busy."""

from __future__ import annotations

import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager

# The timeout for something that takes a moment on an idle machine. It only ends a hanging test, and does not test
# speed.
PATIENCE_S = 60.0
LONG_PATIENCE_S = 240.0  # the same for hundreds of commits in a row, or for a killed worker's lease to expire
NEVER_S = 3_600  # a timeout that must not fire during a test
POLL_S = 0.02
POLL_MAX_S = 0.5
POLL_BACKOFF = 0.04  # of the time waited so far; rapid polling would take the CPU from the work that is awaited


def wait_until[T](condition: Callable[[], T | None], what: str, timeout_s: float = PATIENCE_S) -> T:
    """Return the first true value of `condition`. `what` completes the failure message "gave up waiting for …"."""
    for _ in attempts(timeout_s, backoff=POLL_BACKOFF):
        if found := condition():
            return found
    raise AssertionError(f"gave up waiting for {what}")


def eventually(condition: Callable[[], object], timeout_s: float = PATIENCE_S) -> bool:
    """Return whether the condition becomes true within the timeout. Use it in an `assert`."""
    return any(condition() for _ in attempts(timeout_s, backoff=POLL_BACKOFF))


def attempts(timeout_s: float = PATIENCE_S, pause_s: float = POLL_S, backoff: float = 0.0) -> Iterator[None]:
    """Pace a polling loop. The last attempt starts after the deadline, so a stalled test still checks once more."""
    began_s = time.monotonic()
    while True:
        waited_s = time.monotonic() - began_s
        yield
        if waited_s > timeout_s:
            return
        time.sleep(max(pause_s, min(waited_s * backoff, POLL_MAX_S)))


def let_pass(seconds: float) -> None:
    """Sleep for at least `seconds`, to let something expire or to pace a load.

    The test must still pass if the sleep takes a minute longer. Never use this to give another process time to do
    something.
    """
    time.sleep(seconds)


@contextmanager
def takes_at_least(seconds: float) -> Iterator[None]:
    """Assert that a timeout does not fire early. Start the timeout's timer inside the block."""
    began_s = time.monotonic()
    yield
    took_s = time.monotonic() - began_s
    assert took_s >= seconds, f"it ended after {took_s:.3f} s, before {seconds} s had passed"
