"""Creates `azure` backends on Azurite, and adapts the contract for remote backends to them."""

from __future__ import annotations

from pathlib import Path
from types import ModuleType

import pytest

from bleepstore import registry
from bleepstore.config import Config, Storage
from bleepstore.config.sections.storage import Azure
from bleepstore.storage.base import ObjectStorage
from bleepstore.storage.remote.backend import RemoteStorage
from tests.contract.patience import lift
from tests.contract.remote_contract import LARGE, SILENCE_S, RemoteContract
from tests.contract.storage_contract import put, read_all
from tests.support import emulators
from tests.support.components import require_python
from tests.support.emulators import AZURITE_KEY, azure_connection
from tests.support.fault_proxy import ALWAYS, Fault, FaultProxy, answer, late


def sdk() -> ModuleType:
    return require_python("azure.storage.blob", "azure-storage-blob")


@pytest.fixture(autouse=True)
def patient_client(monkeypatch: pytest.MonkeyPatch) -> None:
    sdk()
    from bleepstore.storage.azure import backend as azure, identity as azure_identity

    for module in (azure, azure_identity):
        lift(monkeypatch, module, "CONNECT_TIMEOUT_S", "READ_TIMEOUT_S")


def make(endpoint: str, place: Path, service: str | None = None) -> ObjectStorage:
    """Return a backend in the container that all tests share, with a separate prefix for each `place`.

    If `endpoint` is a proxy, `service` is the URL of the service behind it.
    """
    emulators.create_azure_container(service or endpoint, "blobs")
    settings = Azure(container="blobs", prefix=f"{place.name}/", connection_string=azure_connection(endpoint))
    return registry.object_storage("azure", Config(storage=Storage(azure=settings)))


class AzureThroughFaults(RemoteContract):
    throttled = staticmethod(
        answer(503, b"<?xml version='1.0'?><Error><Code>ServerBusy</Code><Message>busy</Message></Error>")
    )
    broken = staticmethod(
        answer(502, b"<html><body>no gateway</body></html>", "text/html")
    )  # an error page from a proxy, not from the service
    secrets = (AZURITE_KEY, "SharedKey")

    @pytest.fixture(autouse=True)
    def _service(self, azurite: str) -> None:
        self.endpoint = azurite

    def service_url(self) -> str:
        return self.endpoint

    def make_through(self, url: str, place: Path) -> RemoteStorage:
        made = make(url, place, self.endpoint)
        assert isinstance(made, RemoteStorage)
        return made

    def make_impatient(self, monkeypatch: pytest.MonkeyPatch) -> None:
        monkeypatch.setattr("bleepstore.storage.azure.backend.READ_TIMEOUT_S", 2 * SILENCE_S)  # the emulator is slow

    def test_a_slow_put_block_list_is_not_retried(self, persistent: RemoteStorage, proxy: FaultProxy) -> None:
        proxy.add(Fault(late(4 * SILENCE_S), "PUT", ("comp=blocklist",), times=ALWAYS))
        assert read_all(persistent.read(put(persistent, LARGE))) == LARGE
        assert proxy.count("PUT", "comp=blocklist") == 1
