"""Shared set-up for this project's contract tests: suite marks, long timeouts, and an engine factory."""

from __future__ import annotations

import importlib
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest

from bleepstore.metadata.base import MetadataStore
from bleepstore.registry import METADATA_STORES
from tests.contract.patience import lift_common_timeouts
from tests.support.empty_database import write_empty_database
from tests.support.nowhere import NO_WAY_OUT

pytest.register_assert_rewrite("tests.contract.metadata")


def pytest_itemcollected(item: pytest.Item) -> None:
    """Give each test case the mark that its class's `suite_of` method returns (see suites.py)."""
    suite_of = getattr(getattr(item, "cls", None), "suite_of", None)
    if suite_of and (mark := suite_of(item)):
        item.add_marker(mark)


@pytest.fixture(scope="module", autouse=True)
def patient() -> Iterator[None]:
    with pytest.MonkeyPatch.context() as patch:
        lift_common_timeouts(patch)
        yield


@pytest.fixture(autouse=True)
def no_way_out(monkeypatch: pytest.MonkeyPatch) -> None:
    """Block requests to other hosts. Every service that these tests use runs on this machine."""
    for name, value in NO_WAY_OUT.items():
        monkeypatch.setenv(name, value)


class Engine:
    """Creates stores of one engine in one directory, and closes them when the test ends."""

    def __init__(self, name: str, directory: Path, **options: Any) -> None:
        """Select the engine by name. `options` are passed to the engine's `from_path`."""
        module, _, class_name = METADATA_STORES[name].target.partition(":")
        self._options = options
        self._made: Any = getattr(importlib.import_module(module), class_name)
        self._path = directory / "metadata"
        self._opened: list[MetadataStore] = []
        if name == "sqlite":
            write_empty_database(self._path)

    def open(self) -> MetadataStore:
        """Open a store on this directory's data, or an empty store if the engine does not persist data."""
        store = self._made.from_path(self._path, **self._options) if hasattr(self._made, "from_path") else self._made()
        if not self._path.exists():
            store.migrate()
            store.migrate()  # migrating twice must be harmless
        store.open()
        self._opened.append(store)
        return store

    def close(self) -> None:
        for store in self._opened:
            store.close()
