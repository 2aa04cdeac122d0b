"""Runs the storage contracts on the azure backend, against Azurite."""

from __future__ import annotations

from collections.abc import Iterator
from datetime import UTC, datetime, timedelta
from pathlib import Path
from types import ModuleType

import pytest

from bleepstore import registry
from bleepstore.config import Config, Storage
from bleepstore.config.sections.storage import Azure
from bleepstore.domain.errors import ServiceUnavailable
from bleepstore.storage.base import ObjectStorage
from bleepstore.storage.remote.backend import RemoteStorage
from tests.contract.patience import lift
from tests.contract.remote_contract import LARGE, SILENCE_S, RemoteContract
from tests.contract.storage_contract import FAR_FUTURE_MS, SHORT, LastingStorageContract, put, read_all
from tests.support import emulators
from tests.support.components import require_python
from tests.support.emulators import AZURITE_ACCOUNT, AZURITE_KEY, azure_connection
from tests.support.fault_proxy import ALWAYS, Fault, FaultProxy, answer, late

pytestmark = pytest.mark.full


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


class TestAzureStorage(LastingStorageContract):
    @pytest.fixture(autouse=True)
    def _service(self, azurite: str) -> Iterator[None]:
        self.endpoint = azurite
        with FaultProxy(azurite) as self.proxy:
            yield

    def make(self, place: Path) -> ObjectStorage:
        return make(self.endpoint, place)

    def make_full(self, place: Path) -> ObjectStorage:
        """Return a backend whose service rejects large bodies with 507.

        Azure itself has no error for a full store, but a compatible service may return this one.
        """
        self.proxy.add(Fault(answer(507), "PUT", times=ALWAYS, least_bytes=1 << 20))
        storage = make(self.proxy.url, place, self.endpoint)
        storage.open()
        return storage


class TestAzureThroughFaults(RemoteContract):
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


def test_a_shared_access_signature_works_and_is_never_logged(
    azurite: str, tmp_path: Path, caplog: pytest.LogCaptureFixture
) -> None:
    emulators.create_azure_container(azurite, "blobs")
    signature = sdk().generate_container_sas(
        AZURITE_ACCOUNT, "blobs", AZURITE_KEY, permission="rcwdl", expiry=datetime.now(UTC) + timedelta(days=1)
    )
    with FaultProxy(azurite) as proxy:
        connection = f"BlobEndpoint={proxy.url};SharedAccessSignature={signature}"
        settings = Azure(container="blobs", prefix=f"{tmp_path.name}/", connection_string=connection)
        storage = registry.object_storage("azure", Config(storage=Storage(azure=settings)))
        storage.open()
        ref = put(storage, LARGE)
        assert read_all(storage.read(ref)) == LARGE
        assert [blob.ref for blob in storage.scan(FAR_FUTURE_MS)] == [ref]
        storage.delete(ref)
        proxy.add(Fault(answer(403), times=ALWAYS))
        with pytest.raises(ServiceUnavailable):
            put(storage, LARGE)
        assert "403" in storage.check().detail
        storage.close()
    assert caplog.records
    told = storage.check().detail + "".join(str(vars(record)) for record in caplog.records)
    assert signature not in told
    assert "sig=" not in told


def test_an_aborted_write_leaves_no_uncommitted_blocks(azurite: str, tmp_path: Path) -> None:
    with FaultProxy(azurite) as proxy:
        storage = make(proxy.url, tmp_path, azurite)
        storage.open()
        with storage.create() as writer:
            writer.write(LARGE)
        storage.close()
        assert proxy.count("PUT", "comp=block") >= 1
    with sdk().ContainerClient.from_connection_string(azure_connection(azurite), "blobs") as client:
        left = client.list_blobs(name_starts_with=f"{tmp_path.name}/", include=["uncommittedblobs"])
        assert [blob.name for blob in left] == []


def test_a_blob_that_has_snapshots_is_deleted(azurite: str, tmp_path: Path) -> None:
    storage = make(azurite, tmp_path)
    storage.open()
    ref = put(storage, SHORT)
    with sdk().ContainerClient.from_connection_string(azure_connection(azurite), "blobs") as client:
        (blob,) = client.list_blobs(name_starts_with=f"{tmp_path.name}/")
        client.get_blob_client(blob).create_snapshot()
        storage.delete(ref)
        assert list(client.list_blobs(name_starts_with=f"{tmp_path.name}/", include=["snapshots"])) == []
    storage.close()
