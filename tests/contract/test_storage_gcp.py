"""Runs the storage contracts on the gcp backend, against fake-gcs-server."""

from __future__ import annotations

import json
import os
from collections.abc import Iterator
from pathlib import Path

import pytest

from bleepstore import registry
from bleepstore.config import Config, Storage
from bleepstore.config.sections.storage import Gcp
from bleepstore.domain.errors import InternalError, ServiceUnavailable
from bleepstore.storage.base import ObjectStorage
from bleepstore.storage.remote import retry
from bleepstore.storage.remote.backend import RemoteStorage
from bleepstore.storage.remote.part_memory import PART_BYTES
from bleepstore.storage.remote.retry import CONNECT_TIMEOUT_S
from tests.contract.remote_contract import BOUND_S, LARGE, MIDDLE, SILENCE_S, WRITES, RemoteContract
from tests.contract.storage_contract import FAR_FUTURE_MS, LastingStorageContract, put, read_all
from tests.support import emulators
from tests.support.components import require_python
from tests.support.fault_proxy import ALWAYS, Fault, FaultProxy, answer, spoil_upload
from tests.support.resumable import UNIT_BYTES, ResumableProxy, resumable_proxy
from tests.support.waiting import NEVER_S, wait_until

pytestmark = pytest.mark.full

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


def _error(status: int, reason: str) -> bytes:
    return json.dumps({"error": {"code": status, "message": "a fault", "errors": [{"reason": reason}]}}).encode()


class TestGcpStorage(LastingStorageContract):
    @pytest.fixture(autouse=True)
    def _service(self, fake_gcs: str) -> Iterator[None]:
        self.endpoint = fake_gcs
        with FaultProxy(fake_gcs) as self.proxy:
            yield

    def make(self, place: Path) -> ObjectStorage:
        return make(self.endpoint, place)

    def make_full(self, place: Path) -> ObjectStorage:
        """Return a backend whose service rejects large bodies with Google's error for an exceeded quota."""
        full = answer(403, _error(403, "quotaExceeded"), "application/json")
        self.proxy.add(Fault(full, WRITES, times=ALWAYS, least_bytes=1 << 20))
        storage = make(self.proxy.url, place, self.endpoint)
        storage.open()
        return storage


def test_an_untrusted_certificate_is_rejected(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(retry, "FIRST_PAUSE_S", 0.01)
    with emulators.fake_gcs(scheme="https") as endpoint:
        settings = Gcp(bucket="blobs", endpoint_url=endpoint)
        storage = registry.object_storage("gcp", Config(storage=Storage(gcp=settings)))
        storage.open()
        with pytest.raises(ServiceUnavailable):
            put(storage, b"for nobody else")
        storage.close()


class TestGcpThroughFaults(RemoteContract):
    throttled = staticmethod(answer(429, _error(429, "rateLimitExceeded"), "application/json"))
    full = staticmethod(answer(403, _error(403, "quotaExceeded"), "application/json"))
    broken = staticmethod(answer(503, _error(503, "backendError"), "application/json"))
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


class TestGcpResumable:
    """Tests the rules for resumable uploads that fake-gcs-server does not enforce. See tests/support/resumable.py."""

    @pytest.fixture
    def proxy(self, fake_gcs: str) -> Iterator[ResumableProxy]:
        with resumable_proxy(fake_gcs) as running:
            yield running

    @pytest.fixture
    def storage(self, proxy: ResumableProxy, tmp_path: Path) -> Iterator[ObjectStorage]:
        made = make(proxy.endpoint, tmp_path)
        made.open()
        yield made
        made.close()

    @pytest.mark.parametrize("odd", [0, 1, UNIT_BYTES], ids=["two parts", "and a byte", "and a unit"])
    def test_a_chunked_upload_reads_back_as_one_object(self, storage: ObjectStorage, odd: int) -> None:
        content = os.urandom(2 * PART_BYTES + odd)
        assert read_all(storage.read(put(storage, content))) == content

    @pytest.mark.parametrize(
        ("chunk", "came"),
        [
            (0, PART_BYTES),
            (1, 0),
            (1, 1),
            (1, UNIT_BYTES),
            (1, PART_BYTES - 1),
            (1, PART_BYTES),
            (2, 0),
            (2, PART_BYTES),
        ],
    )
    def test_an_interrupted_chunk_is_resumed(
        self, proxy: ResumableProxy, storage: ObjectStorage, chunk: int, came: int
    ) -> None:
        """A chunk that arrived completely is not sent again. This is the case of a timeout after a successful write."""
        content = os.urandom(3 * PART_BYTES - 5)
        proxy.breaks[chunk] = came
        ref = put(storage, content)
        assert [each for each in proxy.requests if each.startswith("bytes */")] == [
            f"bytes */{len(content)}" if chunk == 2 else "bytes */*"
        ]
        assert proxy.chunks == (3 if came == PART_BYTES else 4)
        assert read_all(storage.read(ref)) == content

    def test_a_lost_upload_session_fails_the_commit_and_stores_nothing(
        self, proxy: ResumableProxy, storage: ObjectStorage
    ) -> None:
        with storage.create() as writer:
            writer.write(bytes(2 * PART_BYTES))
            proxy.sessions.clear()
            with pytest.raises(ServiceUnavailable):
                writer.commit()
        assert list(storage.scan(FAR_FUTURE_MS)) == []

    def test_closing_an_uncommitted_writer_cancels_its_upload(
        self, proxy: ResumableProxy, storage: ObjectStorage
    ) -> None:
        with storage.create() as writer:
            writer.write(bytes(2 * PART_BYTES))
        assert (proxy.aborted, proxy.sessions) == (1, {})

    def test_a_corrupted_upload_is_never_acknowledged(self, proxy: ResumableProxy, storage: ObjectStorage) -> None:
        with storage.create() as writer:
            writer.write(bytes(2 * PART_BYTES))
            (session,) = wait_until(lambda: [each for each in proxy.sessions.values() if each.content], "a chunk")
            session.content[1_000] ^= 1
            with pytest.raises(InternalError):
                writer.commit()
        assert list(storage.scan(FAR_FUTURE_MS)) == []
