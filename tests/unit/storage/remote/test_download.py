"""Interrupted downloads resume at the exact offset, with a bounded number of attempts."""

from __future__ import annotations

import os

import pytest

from bleepstore.domain.errors import BlobMissing, InternalError, ServiceUnavailable
from bleepstore.domain.types import BlobRef
from bleepstore.storage.base import CHUNK_MAX_BYTES
from bleepstore.storage.remote.download import CHUNK_TIMEOUT_S, RemoteBody
from bleepstore.storage.remote.retry import ATTEMPTS_MAX, Calls, Kind
from tests.contract.storage_contract import put, read_all
from tests.unit.storage.remote.service import Service, TestedStorage

LONG = os.urandom(3 * CHUNK_MAX_BYTES + 17)


def stored(service: Service, content: bytes = LONG) -> tuple[TestedStorage, BlobRef]:
    storage = TestedStorage(service)
    return storage, put(storage, content)


def open_body(storage: TestedStorage, ref: BlobRef) -> RemoteBody:
    """Open a blob as a stream. The blob must be too large for `read` to return it as bytes."""
    body = storage.read(ref)
    assert isinstance(body, RemoteBody)
    return body


@pytest.mark.parametrize("breaks", [[0], [5], [CHUNK_MAX_BYTES], [CHUNK_MAX_BYTES + 1, 3, 0], [len(LONG) - 1]])
def test_an_interrupted_download_resumes_at_the_same_offset(breaks: list[int]) -> None:
    service = Service()
    storage, ref = stored(service)
    service.breaks_after = list(breaks)
    assert read_all(storage.read(ref)) == LONG
    service.breaks_after = list(breaks)
    assert read_all(storage.read(ref, 11, len(LONG) - 20)) == LONG[11:-9]
    assert all(stream.is_closed for stream in service.streams)


def test_the_attempt_count_resets_after_every_complete_chunk() -> None:
    service = Service()
    storage, ref = stored(service)
    service.breaks_after = [CHUNK_MAX_BYTES // 2] * 7
    assert read_all(storage.read(ref)) == LONG


def test_a_download_without_progress_fails_after_bounded_attempts() -> None:
    service = Service()
    storage, ref = stored(service)
    service.breaks_after = [CHUNK_MAX_BYTES] + [0] * 50
    body = open_body(storage, ref)
    assert next(body) == LONG[:CHUNK_MAX_BYTES]
    with pytest.raises(InternalError):
        next(body)
    assert service.called.count("get") <= 1 + ATTEMPTS_MAX


def test_a_blob_deleted_during_a_download_is_reported_as_missing() -> None:
    service = Service()
    storage, ref = stored(service)
    service.breaks_after = [CHUNK_MAX_BYTES]
    body = open_body(storage, ref)
    next(body)
    service.objects.clear()
    with pytest.raises(BlobMissing):
        next(body)


def test_closing_a_download_early_closes_the_upstream_stream() -> None:
    service = Service()
    storage, ref = stored(service)
    body = open_body(storage, ref)
    next(body)
    body.close()
    assert service.streams[-1].is_closed
    assert list(body) == []


def test_an_unavailable_service_is_reported_before_the_first_byte() -> None:
    service = Service()
    storage, ref = stored(service)
    service.faults["get"] = [Kind.AWAY] * 99
    with pytest.raises(ServiceUnavailable):
        storage.read(ref)
    assert service.called.count("get") == ATTEMPTS_MAX


def test_a_download_that_is_too_slow_times_out() -> None:
    service = Service()
    _, ref = stored(service)
    now_s = [0.0]

    def drop_by_drop() -> float:
        now_s[0] += 0.6 * CHUNK_TIMEOUT_S
        return now_s[0]

    calls = Calls("tested", service.classify, sleep=lambda seconds: None, monotonic=drop_by_drop)
    body = RemoteBody(calls, lambda start, end: service.get(f"p/blobs/{ref[:2]}/{ref}", start, end), 0, len(LONG))
    with pytest.raises(ServiceUnavailable):
        next(body)
    assert service.streams[-1].is_closed
