"""Runs the storage contracts on the aws backend, against moto and against BleepStore itself, which is stricter."""

from __future__ import annotations

from collections.abc import Iterator
from pathlib import Path

import pytest

from bleepstore.storage.aws.backend import AwsStorage
from tests.contract.aws_suite import AwsThroughFaults, client_of, make_storage, patient_client
from tests.contract.storage_contract import LastingStorageContract
from tests.support.fault_proxy import ALWAYS, Fault, FaultProxy, answer
from tests.support.servers import RunningServer

__all__ = ["patient_client"]  # a fixture

FULL = b"<Error><Code>XMinioStorageFull</Code><Message>full</Message></Error>"


class AwsContract(LastingStorageContract):
    endpoint: str
    proxies: list[FaultProxy]

    @pytest.fixture(autouse=True)
    def service(self, url: str) -> Iterator[None]:
        self.endpoint, self.proxies = url, []
        client_of(url)
        yield
        for proxy in self.proxies:
            proxy.__exit__()

    def make(self, place: Path) -> AwsStorage:
        return make_storage(self.endpoint, place)

    def make_full(self, place: Path) -> AwsStorage:
        """Return a backend whose service rejects large bodies with the error that MinIO returns when it is full."""
        proxy = FaultProxy(self.endpoint)
        self.proxies.append(proxy)
        proxy.add(Fault(answer(507, FULL), "PUT", times=ALWAYS, least_bytes=1 << 20))
        storage = make_storage(proxy.url, place)
        storage.open()
        return storage


@pytest.mark.full
class TestAwsStorageOverMoto(AwsContract):
    @pytest.fixture
    def url(self, moto: str) -> str:
        return moto


@pytest.mark.ci
class TestAwsStorageOverBleepStore(AwsContract):
    @pytest.fixture
    def url(self, server: RunningServer) -> str:
        return server.endpoint


@pytest.mark.full
class TestAwsThroughFaultsToMoto(AwsThroughFaults):
    @pytest.fixture
    def endpoint(self, moto: str) -> str:
        return moto


@pytest.mark.ci
class TestAwsThroughFaultsToBleepStore(AwsThroughFaults):
    @pytest.fixture
    def endpoint(self, server: RunningServer) -> str:
        return server.endpoint
