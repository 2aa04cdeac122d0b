"""Runs the metadata contract on the engines for cloud databases: DynamoDB, Firestore and Cosmos DB."""

from __future__ import annotations

import sys
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing
from typing import Any

import pytest

from bleepstore.backup.export.file_reader import ImportRefused
from bleepstore.domain.errors import KeyTooLongError
from bleepstore.metadata.base import MetadataUnavailable
from bleepstore.metadata.engines.memory import MemoryStore
from bleepstore.metadata.kv.keyspace import Batch
from tests.contract.keyed import KeyedContract, Make, Reopening
from tests.contract.metadata.base import Contract
from tests.contract.metadata.durable import DurableContract
from tests.contract.metadata.exchange import RoundTripContract, export, load
from tests.contract.metadata.identities import IdentityContract
from tests.contract.metadata.notes import NotesContract
from tests.contract.metadata.scene import Scene
from tests.contract.patience import lift, set_default
from tests.support import emulators
from tests.support.components import require_python
from tests.support.fault_proxy import FaultProxy
from tests.support.waiting import NEVER_S

pytestmark = pytest.mark.full


@pytest.fixture(scope="session")
def dynamodb() -> Iterator[str]:
    with emulators.dynamodb() as endpoint:
        yield endpoint


class OnDynamodb(Contract):
    @pytest.fixture
    def make(self, dynamodb: str, monkeypatch: Any, request: Any) -> Make:
        from bleepstore.metadata.engines import dynamodb as engine
        from bleepstore.metadata.engines.dynamodb import INLINE_MAX_BYTES, DynamoKeyspace, DynamoStore

        lift(monkeypatch, engine, "REPLY_MAX_S", "CHECK_MAX_S")
        monkeypatch.setenv("AWS_ACCESS_KEY_ID", "any")
        monkeypatch.setenv("AWS_SECRET_ACCESS_KEY", "any")
        table = f"t{abs(hash(request.node.nodeid))}"
        return lambda: DynamoStore(DynamoKeyspace(table, "us-east-1", dynamodb), inline_max_bytes=INLINE_MAX_BYTES)


class TestDynamodbInShort(OnDynamodb, Reopening, NotesContract, IdentityContract, RoundTripContract, DurableContract):
    """A subset of the contract. The emulator takes tens of milliseconds per request, so the rest runs nightly."""

    def test_a_key_that_is_too_long_for_dynamodb_is_refused(self, scene: Scene) -> None:
        bucket = scene.bucket()
        scene.put(bucket, "k" * 970)
        with pytest.raises(KeyTooLongError, match="970 bytes"):
            scene.put(bucket, "k" * 1_024)
        assert scene.current(bucket, "k" * 1_024) is None

    def test_an_import_names_the_key_that_is_too_long(self, scene: Scene) -> None:
        source = Scene(MemoryStore())
        source.store.open()
        bucket = source.bucket(name="photos")
        for key in ("before", "é" * 512, "later"):
            source.put(bucket, key)
        with pytest.raises(ImportRefused, match=f"970 bytes. Rename photos/{'é' * 512} in the old store"):
            load(scene.store, export(source.store))
        source.delete(bucket, "é" * 512)
        load(scene.store, export(source.store))
        assert export(scene.store) == export(source.store)


@pytest.fixture(scope="session")
def firestore() -> Iterator[str]:
    with emulators.firestore() as endpoint:
        yield endpoint


class OnFirestore(Contract):
    @pytest.fixture
    def make(self, firestore: str, monkeypatch: Any, request: Any) -> Make:
        require_python("google.auth", "google-auth")
        from bleepstore.metadata.engines import firestore as engine
        from bleepstore.metadata.engines.firestore import INLINE_MAX_BYTES, FirestoreKeyspace, FirestoreStore

        lift(monkeypatch, engine, "CHECK_MAX_S")
        set_default(monkeypatch, FirestoreKeyspace._call, "wait_max_s", NEVER_S)
        name = f"c{abs(hash(request.node.nodeid))}"
        return lambda: FirestoreStore(
            FirestoreKeyspace(name, "project", endpoint_url=firestore), inline_max_bytes=INLINE_MAX_BYTES
        )


class TestFirestoreInShort(OnFirestore, Reopening, NotesContract, IdentityContract, RoundTripContract, DurableContract):
    """A subset of the contract. The emulator is slow, so the rest runs nightly."""


@pytest.fixture(scope="session")
def cosmos() -> Iterator[str]:
    with emulators.cosmos() as connection_string:
        yield connection_string


class OnCosmos(Contract):
    @pytest.fixture(autouse=True)
    def patient_client(self, monkeypatch: Any) -> None:
        require_python("azure.cosmos", "azure-cosmos")
        from bleepstore.metadata.engines import cosmos as engine

        lift(monkeypatch, engine, "REPLY_MAX_S", "CHECK_MAX_S")

    @pytest.fixture
    def make(self, cosmos: str, request: Any) -> Make:
        from bleepstore.metadata.engines.cosmos import INLINE_MAX_BYTES, CosmosKeyspace, CosmosStore

        name = f"c{abs(hash(request.node.nodeid))}"
        return lambda: CosmosStore(
            CosmosKeyspace("database", name, connection_string=cosmos), inline_max_bytes=INLINE_MAX_BYTES
        )


class TestCosmosInShort(OnCosmos, Reopening, NotesContract, IdentityContract, RoundTripContract, DurableContract):
    """A subset of the contract. The emulator is slow, so the rest runs nightly."""

    def test_an_account_without_strong_consistency_is_rejected(self) -> None:
        from bleepstore.metadata.engines.cosmos import CosmosKeyspace

        with emulators.cosmos("Session") as weak, pytest.raises(MetadataUnavailable) as refused:
            CosmosKeyspace("database", "container", connection_string=weak).prepare()
        assert "Set it to Strong" in refused.value.advice

    def test_a_missing_container_is_unavailable_rather_than_empty(self, cosmos: str) -> None:
        from bleepstore.metadata.engines.cosmos import CosmosKeyspace

        with (
            closing(CosmosKeyspace("database", "gone", connection_string=cosmos)) as keyspace,
            pytest.raises(MetadataUnavailable),
        ):
            keyspace.get(b"scope", b"key")

    def test_only_the_first_start_creates_anything(self, cosmos: str) -> None:
        """A managed identity is not allowed to create databases, containers or stored procedures."""
        from bleepstore.metadata.engines.cosmos import CosmosKeyspace

        url = cosmos.partition("/;")[0].removeprefix("AccountEndpoint=")
        with FaultProxy(url) as proxy:
            for creates in (True, False):
                proxy.clear()
                with closing(
                    CosmosKeyspace("started", "twice", connection_string=cosmos.replace(url, proxy.url))
                ) as keyspace:
                    keyspace.prepare()
                posted = {target.strip("/").rpartition("/")[2] for method, target in proxy.seen if method == "POST"}
                assert bool(posted & {"dbs", "colls", "sprocs"}) == creates

    def test_concurrent_scans_return_complete_results(self, cosmos: str) -> None:
        """The client library mixes up the result pages of concurrent queries that share a client."""
        from bleepstore.metadata.engines.cosmos import CosmosKeyspace

        keyspace, keys = (
            CosmosKeyspace("database", "threads", connection_string=cosmos),
            [b"k%03d" % n for n in range(90)],
        )
        keyspace.prepare()
        for start in range(0, len(keys), 30):
            keyspace.commit(b"scope", Batch({}, dict.fromkeys(keys[start : start + 30], b"v")))

        def read(number: int) -> bool:
            if number % 2:
                return keyspace.get(b"scope", keys[0]) is not None
            return [key for key, _ in keyspace.scan(b"scope", b"k", b"l", 1_000)] == keys

        interval_s = sys.getswitchinterval()
        sys.setswitchinterval(1e-6)  # switch threads more often
        try:
            with ThreadPoolExecutor(8) as pool:
                assert all(pool.map(read, range(200)))
        finally:
            sys.setswitchinterval(interval_s)
        keyspace.close()


@pytest.mark.nightly
@pytest.mark.timeout(1_800)
class TestCosmos(OnCosmos, KeyedContract):
    pass


@pytest.mark.nightly
@pytest.mark.timeout(1_800)
class TestFirestore(OnFirestore, KeyedContract):
    pass


@pytest.mark.nightly
@pytest.mark.timeout(1_800)
class TestDynamodb(OnDynamodb, KeyedContract):
    pass
