"""Measures how soon the storage backends respond or give up, and the memory that a large blob needs in SQLite."""

from __future__ import annotations

import time
import tracemalloc
from collections.abc import Callable, Iterator
from contextlib import closing, contextmanager
from pathlib import Path

import pytest

from bleepstore.storage.base import ObjectStorage
from bleepstore.storage.local.backend import LocalStorage
from bleepstore.storage.memory.backend import MemoryStorage
from bleepstore.storage.sqlite.backend import SqliteStorage
from bleepstore.storage.sqlite.database import CHUNK_BYTES
from tests.contract.aws_suite import AwsThroughFaults
from tests.contract.azure_suite import AzureThroughFaults
from tests.contract.conftest import no_way_out  # noqa: F401 - an autouse fixture
from tests.contract.embedded_checks import places_in, write_and_read_a_long_blob
from tests.contract.gcp_suite import GcpThroughFaults
from tests.limits.conftest import Figure
from tests.support.servers import RunningServer

EMBEDDED: dict[str, Callable[[Path], ObjectStorage]] = {
    "memory": lambda place: MemoryStorage(),
    "local": lambda place: LocalStorage(str(place / "objects")),
    "sqlite": lambda place: SqliteStorage(str(place / "objects.db"), reserve_bytes=0),
    "several named": places_in,
}


@pytest.mark.parametrize("name", EMBEDDED)
def test_health_check_takes_at_most_a_second(name: str, tmp_path: Path, figure: Figure) -> None:
    with closing(EMBEDDED[name](tmp_path)) as storage:
        storage.open()
        began_s = time.monotonic()
        assert storage.check().ok
        figure(f"{name} storage: health check", time.monotonic() - began_s, "s", at_most=1)


def test_sqlite_backend_streams_a_large_blob_with_bounded_memory(tmp_path: Path, figure: Figure) -> None:
    with closing(EMBEDDED["sqlite"](tmp_path)) as storage:
        storage.open()
        tracemalloc.start()
        try:
            write_and_read_a_long_blob(storage, 64)
            _, peak_bytes = tracemalloc.get_traced_memory()
        finally:
            tracemalloc.stop()
    figure("sqlite storage: memory for an object of 64 MiB", peak_bytes / 2**20, "MiB", at_most=6 * CHUNK_BYTES / 2**20)


class Timed:
    """Runs only the RemoteContract tests that have `timed` steps, and reports the slowest step of each kind."""

    name: str

    def __init_subclass__(cls) -> None:
        for name in dir(cls):
            if name.startswith("test_") and "timed" not in getattr(cls, name).__code__.co_names:
                setattr(cls, name, None)

    @pytest.fixture(autouse=True)
    def report(self, figure: Figure) -> Iterator[None]:
        self.slowest: dict[tuple[str, float], float] = {}
        yield
        for (what, bound_s), took_s in self.slowest.items():
            figure(f"{self.name} storage: {what}", took_s, "s", at_most=bound_s)

    @contextmanager
    def timed(self, what: str, bound_s: float) -> Iterator[None]:
        began_s = time.monotonic()
        yield
        self.slowest[what, bound_s] = max(self.slowest.get((what, bound_s), 0), time.monotonic() - began_s)


class TestAws(Timed, AwsThroughFaults):
    name = "aws"

    @pytest.fixture
    def endpoint(self, server: RunningServer) -> str:
        return server.endpoint


class TestGcp(Timed, GcpThroughFaults):
    name = "gcp"


class TestAzure(Timed, AzureThroughFaults):
    name = "azure"
