"""The `bleepstore` command, instrumented to die or pause at a chosen call, or to run without background work.

Run it as `python -m tests.system.reliability.instrumented …`, with the environment variables that this module provides.
"""

from __future__ import annotations

import itertools
import os
import pkgutil
import signal
import subprocess
import sys
import threading
from collections.abc import Callable, Iterable
from typing import Any

INSTRUMENTED = "tests.system.reliability.instrumented"
NO_BACKGROUND = {"TEST_NO_BACKGROUND": "1"}  # only requests write to the disk

BACKGROUND = (
    "bleepstore.core.background.Background.run_forever",
    "bleepstore.core.last_use.UseRecorder.run_forever",
    "bleepstore.core.ownership.monitor.OwnershipMonitor.watch_forever",
)


def killed_at(function: str, call: int) -> dict[str, str]:
    """Return variables that trigger SIGKILL just before call number `call` (from 1) of `function`, a dotted name."""
    return {"TEST_KILL_AT": f"{function} {call}"}


def paused_at(function: str, calls: Iterable[int]) -> dict[str, str]:
    """Return variables that pause the command just before each of these calls. Its stdin and stdout must be pipes."""
    return {"TEST_PAUSE_AT": " ".join((function, *map(str, calls)))}


def wait_for_pause(process: subprocess.Popen[str]) -> None:
    assert process.stdout is not None
    assert process.stdout.readline() == "paused\n"


def resume(process: subprocess.Popen[str]) -> None:
    assert process.stdin is not None
    process.stdin.write("\n")
    process.stdin.flush()


def main() -> int:
    for name in BACKGROUND if NO_BACKGROUND.keys() <= os.environ.keys() else ():
        _replace(name, lambda _: lambda *_: None)
    for variable, action in (("TEST_KILL_AT", _die), ("TEST_PAUSE_AT", _pause)):
        if variable in os.environ:
            name, *calls = os.environ[variable].split()
            _interrupt(name, set(map(int, calls)), action)
    from bleepstore import cli

    return cli.main(sys.argv[1:])


def _interrupt(name: str, calls: set[int], action: Callable[[], None]) -> None:
    numbers, lock = itertools.count(1), threading.Lock()

    def wrap(function: Callable[..., Any]) -> Callable[..., Any]:
        def interrupted(*args: Any, **named: Any) -> Any:
            with lock:  # calls by other threads wait too
                if next(numbers) in calls:
                    action()
            return function(*args, **named)

        return interrupted

    _replace(name, wrap)


def _replace(name: str, by: Callable[[Any], object]) -> None:
    """Replace the attribute with this dotted name by `by(attribute)`. Raises: AttributeError if it does not exist."""
    path, _, attribute = name.rpartition(".")
    owner = pkgutil.resolve_name(path)
    setattr(owner, attribute, by(getattr(owner, attribute)))


def _die() -> None:
    os.kill(os.getpid(), signal.SIGKILL)


def _pause() -> None:
    print("paused", flush=True)
    sys.stdin.readline()


if __name__ == "__main__":
    sys.exit(main())
