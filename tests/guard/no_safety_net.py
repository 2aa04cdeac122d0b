"""Turns off the sweep's last check of garbage, so that a test of another guard cannot pass because of it.

A server or command runs without the whole safety net (specs/crash-only.md) if it gets `FLAGS` and `ENVIRON`. A `Store`
that a test builds has no quarantine unless its `Limits` ask for one; `install(monkeypatch.setattr)` does the rest.
"""

from collections.abc import Callable

FLAGS = ("--storage.orphan_grace_s", "1")  # by itself, this also turns the quarantine off
ENVIRON = {"TEST_NO_SAFETY_NET": "1"}


def install(replace: Callable[[object, str, object], object] = setattr) -> None:
    from bleepstore.core.gc.garbage import GarbageCollector

    assert hasattr(GarbageCollector, "_recheck")
    replace(GarbageCollector, "_recheck", lambda self, row: None)
