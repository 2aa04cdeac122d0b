"""Runs the metadata contract on one real rqlite node, which uses the same Raft log as a cluster."""

from __future__ import annotations

from collections.abc import Iterator

import pytest

from bleepstore.metadata.base import MetadataStore
from bleepstore.metadata.rqlite import client as rqlite_client
from bleepstore.metadata.rqlite.client import RqliteClient
from bleepstore.metadata.rqlite.store import RqliteStore
from tests.contract.metadata.durable import Reopen
from tests.contract.metadata_contract import DurableMetadataContract
from tests.contract.patience import lift, set_default
from tests.contract.suites import CheapCasesInCi
from tests.support import databases
from tests.support.databases import drop_tables
from tests.support.waiting import NEVER_S


@pytest.fixture(scope="module")
def node(tmp_path_factory: pytest.TempPathFactory) -> Iterator[str]:
    with databases.Rqlite.running(tmp_path_factory.mktemp("rqlite")) as server:
        yield server.url


class TestRaft(CheapCasesInCi, DurableMetadataContract):
    remembers_ops = True

    @pytest.fixture
    def url(self, node: str, monkeypatch: pytest.MonkeyPatch) -> str:
        lift(monkeypatch, rqlite_client, "CHECK_MAX_S", "NEARBY_MAX_S", "DEADLINE_S")
        set_default(monkeypatch, RqliteClient._send, "wait_max_s", NEVER_S)
        client = RqliteClient([node])
        drop_tables(client)
        client.close()
        return node

    @pytest.fixture
    def store(self, url: str) -> Iterator[MetadataStore]:
        store = RqliteStore(RqliteClient([url]))
        store.migrate()
        store.migrate()
        store.open()
        yield store
        store.close()

    @pytest.fixture
    def reopen(self, url: str) -> Iterator[Reopen]:
        stores: list[MetadataStore] = []

        def again() -> MetadataStore:
            store = RqliteStore(RqliteClient([url]))
            store.open()
            stores.append(store)
            return store

        yield again
        for store in stores:
            store.close()
