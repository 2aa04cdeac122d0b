"""The metadata store for the sweep and fsck tests, parametrised over the embedded engines."""

from __future__ import annotations

from collections.abc import Iterator

import pytest

from bleepstore.metadata.base import MetadataStore
from bleepstore.metadata.engines.memory import MemoryStore
from bleepstore.metadata.sqlite.store import SqliteStore
from tests.support.erasure import arrays  # noqa: F401 - a fixture


@pytest.fixture(params=["memory", "sqlite"])
def metadata(request: pytest.FixtureRequest, tmp_path_factory: pytest.TempPathFactory) -> Iterator[MetadataStore]:
    """Yield an empty, open engine, and close it when the test ends."""
    if request.param == "memory":
        yield MemoryStore()
        return
    store = SqliteStore(str(tmp_path_factory.mktemp("metadata") / "metadata.db"), reserve_bytes=0)
    store.migrate()
    store.open()
    yield store
    store.close()
