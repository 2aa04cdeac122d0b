"""A store that has become read-only leaves the ownership markers alone (I13)."""

from __future__ import annotations

import json

import pytest

from bleepstore.metadata.engines.memory import MemoryStore
from bleepstore.storage.base import MAIN
from tests.support.faulty import Crash
from tests.unit.core.ownership.servers import Server


@pytest.fixture
def running(tmp_path):
    server = Server(MemoryStore(), tmp_path)
    assert server.start() is None
    server.storage.write_mark(json.dumps(server.mark() | {"seen": "long ago"}).encode())  # a heartbeat would renew this
    return server


def test_a_heartbeat_skips_a_read_only_location(running):
    before = running.mark()
    running.monitor.add(MAIN, running.storage, str(running.folder), lambda: "fenced")
    running.later()
    assert running.mark() == before


def test_a_read_only_store_runs_no_heartbeat(running, monkeypatch):
    def stop(_):
        raise Crash

    before = running.mark()
    monkeypatch.setattr(running.monitor, "_sleep", stop)
    running.monitor.why_read_only = lambda: "fenced"
    running.now_s += 3_600
    with pytest.raises(Crash):
        running.monitor.watch_forever("holder")
    assert running.mark() == before
