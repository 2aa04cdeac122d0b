"""Runs the storage contracts on the azure backend, against Azurite."""

from __future__ import annotations

from collections.abc import Iterator
from datetime import UTC, datetime, timedelta
from pathlib import Path

import pytest

from bleepstore import registry
from bleepstore.config import Config, Storage
from bleepstore.config.sections.storage import Azure
from bleepstore.domain.errors import ServiceUnavailable
from bleepstore.storage.base import ObjectStorage
from tests.contract.azure_suite import AzureThroughFaults, make, patient_client, sdk
from tests.contract.remote_contract import LARGE
from tests.contract.storage_contract import FAR_FUTURE_MS, SHORT, LastingStorageContract, put, read_all
from tests.support import emulators
from tests.support.emulators import AZURITE_ACCOUNT, AZURITE_KEY, azure_connection
from tests.support.fault_proxy import ALWAYS, Fault, FaultProxy, answer

__all__ = ["patient_client"]  # a fixture

pytestmark = pytest.mark.full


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


class TestAzureThroughFaults(AzureThroughFaults):
    pass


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
