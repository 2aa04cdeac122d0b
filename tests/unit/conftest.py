"""Keeps the engines' own deadlines from failing a test on a busy machine."""

from __future__ import annotations

from collections.abc import Iterator
from types import SimpleNamespace

import pytest

from bleepstore.metadata.kv import grouped
from bleepstore.metadata.sql import sqlite, writer
from bleepstore.runtime import SerialThread
from bleepstore.storage import remote_probe
from tests.waiting import PATIENCE_S


@pytest.fixture(scope="module", autouse=True)
def long_deadlines() -> Iterator[None]:
    """Let writes and health checks wait for long. A test of one of these deadlines shortens it again."""
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(SerialThread.submit, "__defaults__", (PATIENCE_S,))
        patch.setattr(SerialThread.submit_all, "__defaults__", (PATIENCE_S,))
        patch.setitem(sqlite.SqliteStore.__init__.__kwdefaults__, "wait_max_s", PATIENCE_S)
        patch.setattr(sqlite, "CHECK_WAIT_MAX_S", PATIENCE_S)
        patch.setattr(grouped, "CHECK_MAX_S", PATIENCE_S)
        patch.setattr(remote_probe, "WAIT_MAX_S", PATIENCE_S)
        yield


@pytest.fixture
def still_writer_clock(monkeypatch: pytest.MonkeyPatch) -> SimpleNamespace:
    """Stop the SQLite writer's clock, so that a slow turn neither splits a group nor makes the writer unhealthy."""
    clock = SimpleNamespace(monotonic=lambda: 0.0, perf_counter=lambda: 0.0)
    monkeypatch.setattr(writer, "time", clock)
    return clock
