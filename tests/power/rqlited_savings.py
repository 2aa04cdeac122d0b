"""The checks for those patches of rqlited that save work. They count the work, and never time it."""

from __future__ import annotations

import json
from collections.abc import Callable
from typing import Any

from tests.power.lone_rqlited import Lone

REPEATS = 20


def statements_are_compiled_once(lone: Lone) -> None:
    def work() -> None:
        assert b"error" not in lone.call("/db/execute?transaction", ["INSERT INTO t0 VALUES (1)"])[1]
        assert b"error" not in lone.call("/db/query", ["SELECT count(*) FROM t0"])[1]

    lone.start().write()
    assert _growth(lambda: _counters(lone)["db"].get("compilations", 0), work) == 2, "compiled again"


def _growth(count: Callable[[], int], work: Callable[[], object]) -> int:
    before = count()
    for _ in range(REPEATS):
        work()
    return count() - before


def _counters(lone: Lone) -> Any:
    return json.loads(lone.call("/debug/vars")[1])
