"""Runs the storage contract on named backends, and tests the guarantees of several backends combined."""

from __future__ import annotations

from collections.abc import Callable, Iterator
from pathlib import Path

import pytest

from bleepstore.config.kinds import ConfigError
from bleepstore.domain.errors import BlobMissing, InternalError, ServiceUnavailable
from bleepstore.domain.types import BlobRef, Health
from bleepstore.storage.base import MAIN, BlobInfo, ObjectStorage, name_in
from bleepstore.storage.local.backend import LocalStorage
from bleepstore.storage.memory.backend import MemoryStorage
from bleepstore.storage.metrics import Measured
from bleepstore.storage.multi import OPEN_RETRY_S, MultiBackend, NamedBackend, is_name
from bleepstore.storage.remote.retry import NoWatch
from tests.contract.embedded_checks import places_in
from tests.contract.storage_contract import (
    FAR_FUTURE_MS,
    SHORT,
    LastingStorageContract,
    StorageContract,
    move_away,
    put,
    read_all,
)


def small() -> MemoryStorage:
    return MemoryStorage(size_max_bytes=4 << 20)


def opened(storage: ObjectStorage) -> ObjectStorage:
    storage.open()
    return storage


@pytest.mark.ci
class TestNamedStorage(LastingStorageContract):
    is_named = True

    def make(self, place: Path) -> ObjectStorage:
        return NamedBackend("cold", LocalStorage(str(place / "objects"), reserve_bytes=0))

    def take_away(self, place: Path) -> Callable[[], object]:
        return move_away(place / "objects")

    def make_full(self, place: Path) -> ObjectStorage:
        return opened(NamedBackend("cold", small()))


class TestNamedMemoryStorage(StorageContract):
    is_named = True

    def make(self, place: Path) -> ObjectStorage:
        return NamedBackend("cold", MemoryStorage())

    def make_full(self, place: Path) -> ObjectStorage:
        return opened(NamedBackend("cold", small()))


@pytest.mark.ci
class TestMeasuredStorage(LastingStorageContract):
    """Checks that the wrapper that counts requests does not change a backend's behaviour."""

    def make(self, place: Path) -> ObjectStorage:
        return Measured(LocalStorage(str(place / "objects"), reserve_bytes=0), NoWatch())

    def take_away(self, place: Path) -> Callable[[], object]:
        return move_away(place / "objects")

    def make_full(self, place: Path) -> ObjectStorage:
        return opened(Measured(small(), NoWatch()))


@pytest.mark.ci
class TestPlaces(LastingStorageContract):
    """Calls that name no backend go to the main backend, whose references have no name prefix."""

    def make(self, place: Path) -> ObjectStorage:
        return places_in(place)

    def make_full(self, place: Path) -> ObjectStorage:
        return opened(MultiBackend(small(), {"cold": MemoryStorage()}))


class AwayStorage(MemoryStorage):
    """A backend whose service does not respond while `is_away` is true."""

    is_away = True
    opened = 0

    def open(self) -> None:
        self.opened += 1
        if self.is_away:
            raise ServiceUnavailable("nobody answers")

    def scan(self, before_ms: int) -> Iterator[BlobInfo]:
        if self.is_away:
            raise ServiceUnavailable("nobody answers")
        return super().scan(before_ms)

    def check(self) -> Health:
        return Health(ok=not self.is_away, detail="nobody answers" if self.is_away else "")


@pytest.fixture
def places(tmp_path: Path) -> Iterator[MultiBackend]:
    made = places_in(tmp_path)
    made.open()
    yield made
    made.close()


def test_a_reference_identifies_its_backend(places: MultiBackend) -> None:
    refs = {name: put(storage, name.encode()) for name, storage in places.members().items()}
    assert list(refs) == [MAIN, "cold", "warm"]
    assert ":" not in refs[MAIN]
    for name, ref in refs.items():
        assert name_in(ref) == name
        assert places.holder(ref) is places.members()[name]
        assert read_all(places.read(ref)) == name.encode()
        body = places.read_at_once(ref)
        assert body is None or read_all(body) == name.encode()
    assert {blob.ref for blob in places.scan(FAR_FUTURE_MS)} == set(refs.values())
    for ref in refs.values():
        places.delete(ref)
        with pytest.raises(BlobMissing):
            places.read(ref)
    assert list(places.scan(FAR_FUTURE_MS)) == []


def test_combined_backends_use_the_most_conservative_sharing_and_grace_period(places: MultiBackend) -> None:
    assert not places.shared
    assert places.garbage_grace_s == 600


def test_blobs_on_an_unconfigured_backend_are_unavailable_and_not_deleted(places: MultiBackend) -> None:
    lost = BlobRef("gone:0123456789abcdef0123456789abcdef")
    with pytest.raises(ServiceUnavailable, match="gone.*not configured"):
        places.read(lost)
    assert places.read_at_once(lost) is None
    places.delete(lost)
    health = places.holder(lost).check()
    assert not health.ok
    assert "gone" in health.detail


def test_a_single_backend_treats_blobs_of_other_backends_as_unavailable() -> None:
    lost = BlobRef("gone:0123456789abcdef0123456789abcdef")
    holder = MemoryStorage().holder(lost)
    assert holder.name == "gone"
    holder.delete(lost)
    with pytest.raises(ServiceUnavailable, match=r"gone.*not configured"):
        holder.read(lost)


def test_a_reference_is_not_valid_on_another_backend(places: MultiBackend) -> None:
    ref = put(places, SHORT)
    for name in ("cold", "warm"):
        with pytest.raises(InternalError):
            places.read(BlobRef(f"{name}:{ref}"))


def test_an_unavailable_backend_does_not_block_the_others() -> None:
    away, now_s = AwayStorage(), [0.0]
    main, cold = MemoryStorage(), NamedBackend("cold", away, monotonic=lambda: now_s[0])
    places = MultiBackend(main, {"cold": away, "warm": MemoryStorage()})
    places.open()
    kept = {put(places, SHORT), put(places.members()["warm"], SHORT)}
    seen = []
    scan = places.scan(FAR_FUTURE_MS)
    with pytest.raises(ServiceUnavailable):  # noqa: PT012  # what comes before the error counts
        while True:
            seen.append(next(scan).ref)
    assert set(seen) == kept
    with pytest.raises(ServiceUnavailable):
        places.clean_up()
    assert not places.check().ok
    assert "cold" in places.check().detail

    cold.open()
    opened = away.opened
    with pytest.raises(ServiceUnavailable, match="cold.*nobody answers"):
        put(cold, SHORT)
    assert away.opened == opened  # opening is not retried for every request
    away.is_away = False
    now_s[0] += OPEN_RETRY_S
    assert read_all(cold.read(put(cold, SHORT))) == SHORT
    assert cold.check().ok


class MisconfiguredStorage(MemoryStorage):
    is_right = False

    def open(self) -> None:
        if not self.is_right:
            raise ConfigError("storage.cold.credentials_file: no such file: /run/secrets/key")


def test_a_misconfigured_backend_does_not_block_the_others(caplog: pytest.LogCaptureFixture) -> None:
    wrong, now_s = MisconfiguredStorage(), [0.0]
    places = MultiBackend(MemoryStorage(), {"cold": wrong})
    places.open()
    assert read_all(places.read(put(places, SHORT))) == SHORT
    (record,) = caplog.records
    assert "/run/secrets/key" in vars(record)["reason"]

    cold = NamedBackend("cold", wrong, monotonic=lambda: now_s[0])
    cold.open()
    with pytest.raises(ServiceUnavailable, match="cold") as raised:
        put(cold, SHORT)
    assert "/run/secrets" not in raised.value.message
    wrong.is_right = True
    now_s[0] += OPEN_RETRY_S
    assert read_all(cold.read(put(cold, SHORT))) == SHORT


@pytest.mark.parametrize("name", ["a", "cold", "cold-2", "a" * 32])
def test_valid_backend_names_are_accepted(name: str) -> None:
    assert is_name(name)


@pytest.mark.parametrize("name", ["", "Cold", "2cold", "-cold", "co:ld", "co_ld", "cöld", "a" * 33, "cold\n"])
def test_invalid_backend_names_are_rejected(name: str) -> None:
    assert not is_name(name)
