"""Disables the sweep's final check of garbage, so that it cannot hide the failure of another safeguard in a test.

A server or command that gets `FLAGS` and `ENVIRON` runs without the whole safety net (specs/crash-only.md). A `Store`
that a test builds has no quarantine unless its `Limits` enable one, and `install(monkeypatch.setattr)` disables the
rest.
"""

from collections.abc import Callable

FLAGS = ("--storage.orphan_grace_s", "1", "--storage.orphan_keep_s", "0")
ENVIRON = {"TEST_NO_SAFETY_NET": "1"}


def install(replace: Callable[[object, str, object], object] = setattr) -> None:
    from bleepstore.core.gc.garbage import GarbageCollector

    assert hasattr(GarbageCollector, "_recheck")
    replace(GarbageCollector, "_recheck", lambda self, row: None)
