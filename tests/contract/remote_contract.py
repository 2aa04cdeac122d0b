"""Contract tests for remote backends under network and service failures, which a proxy injects.

To test a third-party backend, write a subclass. docs/connect/storage-backend.md has a full example.

    class TestMineThroughFaults(RemoteContract):
        def service_url(self) -> str: ...
        def make_through(self, url: str, place: Path) -> RemoteStorage: ...
"""

from __future__ import annotations

from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import AbstractContextManager, nullcontext
from pathlib import Path
from random import Random
from typing import Any

import pytest

from bleepstore.domain.errors import BlobMissing, InternalError, ServiceUnavailable, SlowDown
from bleepstore.domain.types import BlobRef
from bleepstore.storage import probe as remote_probe
from bleepstore.storage.base import CHUNK_MAX_BYTES, ObjectStorage
from bleepstore.storage.probe import WAIT_MAX_S
from bleepstore.storage.remote import retry as remote_calls
from bleepstore.storage.remote.backend import RemoteStorage
from bleepstore.storage.remote.part_memory import PART_BYTES
from bleepstore.storage.remote.retry import ATTEMPTS_MAX
from tests.contract.patience import set_default
from tests.contract.storage_contract import FAR_FUTURE_MS, SHORT, put, read_all
from tests.support import fault_proxy
from tests.support.fault_proxy import ALWAYS, Fault, FaultProxy, answer
from tests.support.waiting import PATIENCE_S, eventually, takes_at_least, wait_until

WRITES = "PUT|POST"
MIDDLE = Random(2).randbytes(3 * CHUNK_MAX_BYTES + 7)  # one request, several chunks
LARGE = Random(3).randbytes(1 << 20) * 17 + b"odd"  # parts: 8 MiB twice, and a little more than a MiB
BOUND_S = 8.0  # time limit for a call that keeps failing, including the pauses between retries
SILENCE_S = 0.5


class Count:
    """A `Watch` that records every request and retry."""

    def __init__(self) -> None:
        self.requests: list[tuple[str, str]] = []
        self.retries: list[str] = []

    def request(self, op: str, outcome: str, seconds: float) -> None:
        self.requests.append((op, outcome))

    def retry(self, op: str) -> None:
        self.retries.append(op)


class RemoteContract:
    """The tests that a remote backend must pass when requests fail.

    Set `throttled`, `full` and `broken` to the error responses of your service. The defaults for `full` and `broken`
    may be kept.
    """

    throttled: fault_proxy.Action = staticmethod(answer(503, b"<Error><Code>SlowDown</Code></Error>"))
    full: fault_proxy.Action = staticmethod(answer(507))
    broken: fault_proxy.Action = staticmethod(answer(500))
    secrets: tuple[str, ...] = ()  # strings that must not appear in any log or error

    def service_url(self) -> str:
        """Return the URL of a running service, which must use plain HTTP on 127.0.0.1."""
        raise AssertionError("a contract test says where the service is")

    def make_through(self, url: str, place: Path) -> RemoteStorage:
        """Return an unopened backend that connects to `url`. Backends with the same `place` share their data."""
        raise AssertionError("a contract test says how its backend is made")

    def make_impatient(self, monkeypatch: pytest.MonkeyPatch) -> None:
        """Make backends created after this call time out after SILENCE_S instead of READ_TIMEOUT_S."""
        raise AssertionError("a contract test says where its time-out is")

    def timed(self, what: str, bound_s: float) -> AbstractContextManager[None]:
        """Mark a step that has a time limit. Only the benchmarks in tests/limits measure it."""
        return nullcontext()

    @pytest.fixture(autouse=True)
    def in_a_hurry(self, monkeypatch: pytest.MonkeyPatch) -> None:
        monkeypatch.setattr(remote_calls, "FIRST_PAUSE_S", 0.01)

    @pytest.fixture
    def proxy(self) -> Iterator[FaultProxy]:
        with FaultProxy(self.service_url()) as proxy:
            yield proxy

    @pytest.fixture
    def storage(self, proxy: FaultProxy, tmp_path: Path) -> Iterator[RemoteStorage]:
        storage = self.make_through(proxy.url, tmp_path)
        storage.watch = Count()
        storage.open()
        yield storage
        storage.close()

    @pytest.fixture
    def impatient(self, proxy: FaultProxy, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[RemoteStorage]:
        """Provide a backend like `storage` that times out after SILENCE_S without a response."""
        self.make_impatient(monkeypatch)
        storage = self.make_through(proxy.url, tmp_path)
        storage.open()
        yield storage
        storage.close()

    @pytest.fixture
    def persistent(self, impatient: RemoteStorage, monkeypatch: pytest.MonkeyPatch) -> RemoteStorage:
        """Provide the `impatient` backend with enough retries for a busy machine, where any response may be late."""
        monkeypatch.setattr(remote_calls, "PAUSE_FACTOR", 1)
        for function in (remote_calls.Calls.run, remote_calls.Attempts.__init__):
            set_default(monkeypatch, function, "attempts_max", int(PATIENCE_S / SILENCE_S))
        return impatient

    @pytest.fixture
    def direct(self, tmp_path: Path) -> Iterator[RemoteStorage]:
        """Provide a second backend on the same data, connected to the service without the proxy."""
        storage = self.make_through(self.service_url(), tmp_path)
        storage.open()
        yield storage
        storage.close()

    # -- an unavailable service ----------------------------------------------------------------------------------

    def test_a_service_that_is_away_is_told_so_and_comes_back(
        self, storage: RemoteStorage, proxy: FaultProxy, caplog: pytest.LogCaptureFixture
    ) -> None:
        ref = put(storage, SHORT)
        proxy.go_away()
        for call in every_call(storage, ref):
            with self.timed("giving up on a service that is away", BOUND_S), pytest.raises(ServiceUnavailable):
                call()
        self.assert_no_secrets(caplog)
        with self.timed("health check while the service is away", 1):
            assert not storage.check().ok
        proxy.come_back()
        assert read_all(storage.read(ref)) == SHORT
        assert read_all(storage.read(put(storage, MIDDLE))) == MIDDLE

    def test_a_start_does_not_wait_for_the_service(self, proxy: FaultProxy, tmp_path: Path) -> None:
        unused = self.make_through(proxy.url, tmp_path)
        unused.open()
        unused.close()
        assert proxy.seen == []
        proxy.go_away()
        storage = self.make_through(proxy.url, tmp_path)
        with self.timed("start while the service is away", 2):
            storage.open()
        proxy.come_back()
        assert read_all(storage.read(put(storage, SHORT))) == SHORT
        storage.close()

    def test_a_service_that_hangs_is_given_up(self, impatient: RemoteStorage, proxy: FaultProxy) -> None:
        proxy.add(Fault(fault_proxy.hang, times=ALWAYS))
        with (
            self.timed("giving up on a service that hangs", BOUND_S),
            takes_at_least(SILENCE_S),
            ThreadPoolExecutor(4) as pool,
        ):
            readers = [pool.submit(impatient.read, BlobRef("0" * 32)) for _ in range(4)]
        assert [type(reader.exception()) for reader in readers] == [ServiceUnavailable] * 4

    def test_nobody_else_waits_for_a_service_that_hangs(
        self, storage: RemoteStorage, proxy: FaultProxy, direct: RemoteStorage, monkeypatch: pytest.MonkeyPatch
    ) -> None:
        # Restore the real timeout, which conftest.py has lengthened.
        monkeypatch.setattr(remote_probe, "WAIT_MAX_S", WAIT_MAX_S)
        ref = put(storage, SHORT)
        hanging = proxy.add(Fault(fault_proxy.hang, times=ALWAYS))
        with ThreadPoolExecutor(4) as pool:
            readers = [pool.submit(storage.read, ref) for _ in range(4)]
            try:
                wait_until(lambda: hanging.met >= len(readers), "the readers to hang")
                with self.timed("health check while the service hangs", 1):
                    assert not storage.check().ok
                with self.timed("write, read and health check beside a service that hangs", 1):
                    assert read_all(direct.read(put(direct, SHORT))) == SHORT
                    assert eventually(lambda: direct.check().ok)
                assert not any(reader.done() for reader in readers)
            finally:
                proxy.clear()
                proxy.is_over.set()
        assert [read_all(reader.result()) for reader in readers] == [SHORT] * 4

    # -- temporary and permanent errors --------------------------------------------------------------------------

    @pytest.mark.parametrize("times", [1, ATTEMPTS_MAX - 1])
    def test_errors_that_pass_are_not_seen(self, storage: RemoteStorage, proxy: FaultProxy, times: int) -> None:
        for content in (SHORT, MIDDLE):
            proxy.add(Fault(self.broken, times=times))
            ref = put(storage, content)
            proxy.add(Fault(self.broken, times=times))
            assert read_all(storage.read(ref)) == content
        proxy.add(Fault(self.broken, times=times))
        assert {blob.ref for blob in storage.scan(FAR_FUTURE_MS)} >= {ref}
        proxy.add(Fault(self.broken, times=times))
        storage.delete(ref)
        with pytest.raises(BlobMissing):
            storage.read(ref)

    def test_an_error_at_any_request_of_a_large_blob_is_not_seen(
        self, storage: RemoteStorage, proxy: FaultProxy
    ) -> None:
        for ref in put_with_a_fault_at_each_request(storage, proxy, self.broken):
            assert read_all(storage.read(ref)) == LARGE

    def test_errors_that_stay_are_bounded_and_counted(self, storage: RemoteStorage, proxy: FaultProxy) -> None:
        ref = put(storage, SHORT)
        proxy.clear()
        count = storage.calls.watch = Count()
        proxy.add(Fault(self.broken, times=ALWAYS))
        with self.timed("giving up on a read that always fails", BOUND_S), pytest.raises(ServiceUnavailable):
            storage.read(ref)
        assert proxy.count() == ATTEMPTS_MAX
        assert [outcome for _, outcome in count.requests] == ["away"] * ATTEMPTS_MAX
        assert len(count.retries) == ATTEMPTS_MAX - 1
        for content in (SHORT, LARGE):
            with self.timed("giving up on a write that always fails", BOUND_S), pytest.raises(ServiceUnavailable):
                put(storage, content)

    def test_throttling_is_slow_down_when_it_stays(self, storage: RemoteStorage, proxy: FaultProxy) -> None:
        proxy.add(Fault(self.throttled))
        ref = put(storage, SHORT)
        proxy.add(Fault(self.throttled, times=ALWAYS))
        for call in every_call(storage, ref):
            with self.timed("giving up on a service that throttles", BOUND_S), pytest.raises(SlowDown):
                call()

    def test_a_full_service_is_slow_down_at_once(self, storage: RemoteStorage, proxy: FaultProxy) -> None:
        fault = proxy.add(Fault(self.full, WRITES, times=ALWAYS))
        with pytest.raises(SlowDown):
            put(storage, SHORT)
        assert fault.met == 1
        with pytest.raises(SlowDown):
            put(storage, LARGE)
        with self.timed("health check while the service is full", 1):
            assert not storage.check().ok

    # -- broken connections --------------------------------------------------------------------------------------

    @pytest.mark.parametrize("after_bytes", [0, 1, 200_000, 2 << 20])
    def test_an_upload_that_is_cut_off_is_repeated(
        self, storage: RemoteStorage, proxy: FaultProxy, after_bytes: int
    ) -> None:
        cut = fault_proxy.cut_upload(after_bytes)
        proxy.add(Fault(cut, WRITES, least_bytes=1 << 20))
        assert read_all(storage.read(put(storage, MIDDLE))) == MIDDLE
        proxy.add(Fault(cut, WRITES, least_bytes=1 << 20, times=2))
        assert read_all(storage.read(put(storage, LARGE))) == LARGE
        assert len(list(storage.scan(FAR_FUTURE_MS))) == 2

    @pytest.mark.parametrize("is_reset", [True, False], ids=["reset", "ended"])
    @pytest.mark.parametrize("after_bytes", [0, 1, CHUNK_MAX_BYTES, 2_500_000])
    def test_a_download_that_breaks_goes_on_exactly(
        self, storage: RemoteStorage, proxy: FaultProxy, after_bytes: int, is_reset: bool
    ) -> None:
        ref = put(storage, MIDDLE)
        cut = fault_proxy.cut_download(after_bytes, is_reset=is_reset)
        for start, end in ((0, len(MIDDLE)), (11, len(MIDDLE) - 11)):
            proxy.add(Fault(cut, "GET", times=2))
            assert read_all(storage.read(ref, start, end - start)) == MIDDLE[start:end]
        proxy.add(Fault(cut, "GET"))
        assert read_all(storage.read(ref)) == MIDDLE

    def test_a_download_that_always_breaks_is_an_error_and_never_a_body(
        self, storage: RemoteStorage, proxy: FaultProxy
    ) -> None:
        ref = put(storage, MIDDLE)
        proxy.clear()
        proxy.add(Fault(fault_proxy.cut_download(1_000, is_reset=False), "GET"))
        proxy.add(Fault(fault_proxy.cut_download(0, is_reset=False), "GET", times=ALWAYS))
        with (
            self.timed("giving up on a download that always breaks", BOUND_S),
            pytest.raises((InternalError, ServiceUnavailable)),
        ):
            read_all(storage.read(ref))
        assert proxy.count() <= 1 + ATTEMPTS_MAX

    def test_a_silent_download_is_gone_on_with(self, persistent: RemoteStorage, proxy: FaultProxy) -> None:
        ref = put(persistent, SHORT)
        proxy.add(Fault(fault_proxy.hang, "GET"))
        assert read_all(persistent.read(ref)) == SHORT

    # -- lost responses ------------------------------------------------------------------------------------------

    @pytest.mark.parametrize("swallow", [fault_proxy.swallow, fault_proxy.swallow_and_hang])
    def test_what_was_done_but_not_answered_is_done_once(
        self, persistent: RemoteStorage, proxy: FaultProxy, swallow: fault_proxy.Action
    ) -> None:
        proxy.add(Fault(swallow, WRITES))
        ref = put(persistent, SHORT)
        assert [blob.ref for blob in persistent.scan(FAR_FUTURE_MS)] == [ref]
        assert read_all(persistent.read(ref)) == SHORT
        proxy.add(Fault(swallow, "DELETE"))
        persistent.delete(ref)
        assert list(persistent.scan(FAR_FUTURE_MS)) == []

    def test_a_large_blob_bears_any_lost_answer(self, storage: RemoteStorage, proxy: FaultProxy) -> None:
        refs = put_with_a_fault_at_each_request(storage, proxy, fault_proxy.swallow)
        assert {(blob.ref, blob.size_bytes) for blob in storage.scan(FAR_FUTURE_MS)} == {
            (ref, len(LARGE)) for ref in refs
        }
        for ref in refs:
            assert read_all(storage.read(ref)) == LARGE

    # -- corrupted data ------------------------------------------------------------------------------------------

    def test_bytes_that_change_on_their_way_up_are_noticed(self, storage: RemoteStorage, proxy: FaultProxy) -> None:
        put(storage, SHORT)  # lets the backend learn how this service responds
        for content in (MIDDLE, LARGE):
            proxy.add(Fault(fault_proxy.spoil_upload, WRITES, least_bytes=1 << 20))
            assert read_all(storage.read(put(storage, content))) == content
        proxy.add(Fault(fault_proxy.spoil_upload, WRITES, least_bytes=1 << 20, times=ALWAYS))
        for content in (MIDDLE, LARGE):
            with self.timed("giving up on an upload that is always damaged", BOUND_S), pytest.raises(InternalError):
                put(storage, content)

    # -- naming --------------------------------------------------------------------------------------------------

    def test_references_hold_no_colon(self, storage: RemoteStorage) -> None:
        """In a reference, a colon marks the end of a backend's name."""
        assert ":" not in put(storage, SHORT)

    def test_a_reference_of_another_kind_is_a_missing_blob(self, storage: RemoteStorage, proxy: FaultProxy) -> None:
        for ref in ("", "x", "../" * 10 + "ab", "A" * 32, "0" * 31 + "/"):
            with pytest.raises(BlobMissing):
                storage.read(BlobRef(ref))
        assert proxy.seen == []

    def test_parts_go_up_as_parts(self, storage: RemoteStorage, proxy: FaultProxy) -> None:
        assert len(LARGE) > PART_BYTES
        put(storage, LARGE)
        large = [seen for seen in proxy.seen if seen[0] in WRITES]
        assert len(large) >= len(LARGE) // PART_BYTES

    def assert_no_secrets(self, caplog: pytest.LogCaptureFixture) -> None:
        texts = [f"{record.getMessage()} {vars(record)}" for record in caplog.records]
        assert texts
        for text in texts:
            assert not any(secret in text for secret in (*self.secrets, "Signature=", "sig="))


def every_call(storage: ObjectStorage, ref: BlobRef) -> list[Callable[[], Any]]:
    return [
        lambda: storage.read(ref),
        lambda: put(storage, SHORT),
        lambda: storage.delete(ref),
        lambda: list(storage.scan(FAR_FUTURE_MS)),
    ]


def put_with_a_fault_at_each_request(
    storage: ObjectStorage, proxy: FaultProxy, action: fault_proxy.Action
) -> list[BlobRef]:
    """Write a large blob repeatedly, injecting a fault into its first request, then its second, and so on.

    Stop when a write finishes without reaching the fault.
    """
    refs: list[BlobRef] = []
    while True:
        fault = proxy.add(Fault(action, WRITES, skip=len(refs)))
        refs.append(put(storage, LARGE))
        if not fault.met:
            assert len(refs) > 2, "it goes up in parts"
            proxy.clear()
            return refs
