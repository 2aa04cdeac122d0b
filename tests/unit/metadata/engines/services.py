"""Opens the keyspaces of DynamoDB, Firestore and Cosmos DB on emulators, behind a fault proxy."""

from __future__ import annotations

from collections.abc import Iterator

import pytest

from bleepstore.metadata.kv.keyspace import Keyspace
from tests.support import emulators
from tests.support.components import require_python
from tests.support.fault_proxy import FaultProxy

S = b"scope"


def firestore(url: str) -> Keyspace:
    require_python("google.auth", "google-auth")
    from bleepstore.metadata.engines.firestore import FirestoreKeyspace

    return FirestoreKeyspace("metadata", "project", endpoint_url=url)


def cosmos(url: str) -> Keyspace:
    require_python("azure.cosmos", "azure-cosmos")
    from bleepstore.metadata.engines.cosmos import CosmosKeyspace

    return CosmosKeyspace("database", "container", connection_string=f"AccountEndpoint={url}/;AccountKey=a2V5;")


def dynamodb(url: str) -> Keyspace:
    from bleepstore.metadata.engines.dynamodb import DynamoKeyspace

    with pytest.MonkeyPatch.context() as patch:
        patch.setenv("AWS_ACCESS_KEY_ID", "any")
        patch.setenv("AWS_SECRET_ACCESS_KEY", "any")
        return DynamoKeyspace("metadata", "us-east-1", url)


ENGINES = {"dynamodb": dynamodb, "firestore": firestore, "cosmos": cosmos}


@pytest.fixture(scope="module", params=[pytest.param(name, marks=pytest.mark.full) for name in ENGINES])
def service(request: pytest.FixtureRequest) -> Iterator[tuple[str, str]]:
    """Yield the name of an engine and the URL of its emulator."""
    with getattr(emulators, request.param)() as place:
        yield request.param, place.partition(";")[0].removeprefix("AccountEndpoint=").rstrip("/")


@pytest.fixture
def behind(service: tuple[str, str]) -> Iterator[tuple[Keyspace, FaultProxy]]:
    """Yield an engine and the proxy between it and its service."""
    name, url = service
    with FaultProxy(url) as proxy:
        keyspace = ENGINES[name](proxy.url)
        keyspace.prepare()
        yield keyspace, proxy
        keyspace.close()
