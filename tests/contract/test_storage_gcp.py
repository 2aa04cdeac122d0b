"""Runs the storage contracts on the gcp backend, against fake-gcs-server."""

from __future__ import annotations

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
from bleepstore.storage.remote.part_memory import PART_BYTES
from tests.contract.gcp_suite import GcpThroughFaults, error_body, make, patient_client
from tests.contract.remote_contract import WRITES
from tests.contract.storage_contract import FAR_FUTURE_MS, LastingStorageContract, put, read_all
from tests.support import emulators
from tests.support.fault_proxy import ALWAYS, Fault, FaultProxy, answer
from tests.support.resumable import UNIT_BYTES, ResumableProxy, resumable_proxy
from tests.support.waiting import wait_until

__all__ = ["patient_client"]  # a fixture

pytestmark = pytest.mark.full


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
        full = answer(403, error_body(403, "quotaExceeded"), "application/json")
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


class TestGcpThroughFaults(GcpThroughFaults):
    pass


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
