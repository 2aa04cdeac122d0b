"""The embedded engines for unit tests, with deadlines that cannot fail a test on a busy machine."""

from __future__ import annotations

from collections.abc import Iterator
from types import SimpleNamespace

import pytest

from bleepstore.metadata.base import MetadataStore
from bleepstore.metadata.engines.memory import MemoryStore
from bleepstore.metadata.sqlite import write_connection, writer
from bleepstore.metadata.sqlite.store import SqliteStore
from tests.contract.patience import lift_common_timeouts
from tests.support.empty_database import write_empty_database


@pytest.fixture(scope="module", autouse=True)
def long_deadlines() -> Iterator[None]:
    """Lengthen the deadlines of writes and health checks. A test of one of these deadlines shortens it again."""
    with pytest.MonkeyPatch.context() as patch:
        lift_common_timeouts(patch)
        yield


@pytest.fixture
def still_writer_clock(monkeypatch: pytest.MonkeyPatch) -> SimpleNamespace:
    """Stop the SQLite writer's clock, so that a slow transaction neither splits a group nor fails the health check."""
    clock = SimpleNamespace(monotonic=lambda: 0.0, perf_counter=lambda: 0.0)
    monkeypatch.setattr(writer, "time", clock)
    monkeypatch.setattr(write_connection, "time", clock)
    return clock


@pytest.fixture(params=["memory", pytest.param("sqlite", marks=pytest.mark.ci)])
def metadata(request: pytest.FixtureRequest, tmp_path_factory: pytest.TempPathFactory) -> Iterator[MetadataStore]:
    """Yield an empty, open engine, and close it when the test ends."""
    if request.param == "memory":
        yield MemoryStore()
        return
    path = tmp_path_factory.mktemp("metadata") / "metadata.db"
    write_empty_database(path)
    store = SqliteStore(str(path), reserve_bytes=0)
    store.open()
    yield store
    store.close()
