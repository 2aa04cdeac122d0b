"""Base classes and helpers for running the metadata contract on key-value engines."""

from __future__ import annotations

import shutil
from collections.abc import Callable, Iterator
from itertools import count
from pathlib import Path

import pytest

from bleepstore.metadata.base import MetadataStore
from tests.contract.metadata.base import Contract
from tests.contract.metadata.durable import Reopen
from tests.contract.metadata_contract import DurableMetadataContract

Make = Callable[[], MetadataStore]


class Reopening(Contract):
    """Builds the `store` and `reopen` fixtures from a `make` fixture, which creates stores on the same data."""

    @pytest.fixture
    def opened(self) -> Iterator[list[MetadataStore]]:
        stores: list[MetadataStore] = []
        yield stores
        for store in stores:
            store.close()

    @pytest.fixture
    def store(self, reopen: Reopen) -> MetadataStore:
        return reopen()

    @pytest.fixture
    def reopen(self, make: Make, opened: list[MetadataStore]) -> Reopen:
        def again() -> MetadataStore:
            store = make()
            store.migrate()
            store.open()
            opened.append(store)
            return store

        return again


class KeyedContract(Reopening, DurableMetadataContract):
    """The complete metadata contract for a key-value engine."""


def copies(folder: Path, make: Callable[[Path], MetadataStore]) -> Make:
    """Return a store factory for an engine whose files only one process can use.

    The first call creates the original store. Each later call creates a store on a copy of the original's directory.
    """
    made = count()

    def again() -> MetadataStore:
        number = next(made)
        copy = folder.with_name(f"{folder.name}{number}")
        if number:
            shutil.copytree(folder.with_name(f"{folder.name}0"), copy)
        return make(copy)

    return again
