"""Creates `gcp` backends on fake-gcs-server, and adapts the contract for remote backends to them."""

from __future__ import annotations

import json
from collections.abc import Iterator
from pathlib import Path

import pytest

from bleepstore import registry
from bleepstore.config import Config, Storage
from bleepstore.config.sections.storage import Gcp
from bleepstore.domain.errors import InternalError
from bleepstore.storage.base import ObjectStorage
from bleepstore.storage.remote.backend import RemoteStorage
from bleepstore.storage.remote.retry import CONNECT_TIMEOUT_S
from tests.contract.remote_contract import BOUND_S, LARGE, MIDDLE, SILENCE_S, WRITES, RemoteContract
from tests.contract.storage_contract import FAR_FUTURE_MS, put, read_all
from tests.support import emulators
from tests.support.components import require_python
from tests.support.fault_proxy import ALWAYS, Fault, FaultProxy, answer, spoil_upload
from tests.support.resumable import resumable_proxy
from tests.support.waiting import NEVER_S

TIMEOUTS = "bleepstore.storage.gcp.session._TIMEOUTS_S"


@pytest.fixture(autouse=True)
def patient_client(monkeypatch: pytest.MonkeyPatch) -> None:
    require_python("google.auth", "google-auth")
    monkeypatch.setattr(TIMEOUTS, (NEVER_S, NEVER_S))


def make(endpoint: str, place: Path, service: str | None = None) -> ObjectStorage:
    """Return a backend in the bucket that all tests share, with a separate prefix for each `place`.

    If `endpoint` is a proxy, `service` is the URL of the service behind it.
    """
    emulators.create_gcs_bucket(service or endpoint, "blobs")
    settings = Gcp(bucket="blobs", prefix=f"{place.name}/", endpoint_url=endpoint)
    return registry.object_storage("gcp", Config(storage=Storage(gcp=settings)))


def error_body(status: int, reason: str) -> bytes:
    return json.dumps({"error": {"code": status, "message": "a fault", "errors": [{"reason": reason}]}}).encode()


class GcpThroughFaults(RemoteContract):
    throttled = staticmethod(answer(429, error_body(429, "rateLimitExceeded"), "application/json"))
    full = staticmethod(answer(403, error_body(403, "quotaExceeded"), "application/json"))
    broken = staticmethod(answer(503, error_body(503, "backendError"), "application/json"))
    secrets = ("upload_id",)

    @pytest.fixture(autouse=True)
    def _service(self, fake_gcs: str) -> Iterator[None]:
        with resumable_proxy(fake_gcs) as running:
            self.endpoint = running.endpoint
            yield

    def service_url(self) -> str:
        return self.endpoint

    def make_through(self, url: str, place: Path) -> RemoteStorage:
        made = make(url, place, self.endpoint)
        assert isinstance(made, RemoteStorage)
        return made

    def make_impatient(self, monkeypatch: pytest.MonkeyPatch) -> None:
        monkeypatch.setattr(TIMEOUTS, (CONNECT_TIMEOUT_S, 2 * SILENCE_S))

    def test_bytes_that_change_on_their_way_up_are_noticed(self, storage: RemoteStorage, proxy: FaultProxy) -> None:
        """The service verifies a chunked upload only at its end, when the damaged chunks can no longer be resent."""
        proxy.add(Fault(spoil_upload, WRITES, least_bytes=1 << 20))
        assert read_all(storage.read(put(storage, MIDDLE))) == MIDDLE
        kept = [blob.ref for blob in storage.scan(FAR_FUTURE_MS)]
        proxy.add(Fault(spoil_upload, WRITES, least_bytes=1 << 20))
        with pytest.raises(InternalError):
            put(storage, LARGE)
        proxy.add(Fault(spoil_upload, WRITES, least_bytes=1 << 20, times=ALWAYS))
        with self.timed("giving up on an upload that is always damaged", BOUND_S), pytest.raises(InternalError):
            put(storage, MIDDLE)
        assert [blob.ref for blob in storage.scan(FAR_FUTURE_MS)] == kept
