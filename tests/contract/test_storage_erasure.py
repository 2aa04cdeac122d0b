"""Runs the storage contract on the erasure backend: with copies and with two codes, and with a disk missing."""

from __future__ import annotations

from collections.abc import Callable, Iterator
from pathlib import Path

import pytest

from bleepstore.domain.errors import BlobMissing, ServiceUnavailable
from bleepstore.storage.base import ObjectStorage
from bleepstore.storage.erasure.backend import ErasureStorage
from bleepstore.storage.erasure.code import Code
from bleepstore.storage.erasure.pool import Pool
from tests.contract.storage_contract import FAR_FUTURE_MS, LONG, SHORT, LastingStorageContract, put, read_all
from tests.support.disks import mount_tmpfs, unmount
from tests.support.erasure import lift_timeouts


class ErasureContract(LastingStorageContract):
    code: Code

    @pytest.fixture(autouse=True)
    def _resources(self, monkeypatch: pytest.MonkeyPatch) -> Iterator[None]:
        lift_timeouts(monkeypatch)
        self.mounts: list[Path] = []
        yield
        for mount in self.mounts:
            unmount(mount)

    def paths(self, place: Path) -> list[Path]:
        return [place / f"disk{number}" for number in range(self.code.width)]

    def make(self, place: Path) -> ErasureStorage:
        paths = list(map(str, self.paths(place)))
        return ErasureStorage(Pool(paths, data=self.code.data, parity=self.code.parity, reserve_bytes=0))

    def take_away(self, place: Path) -> Callable[[], object]:
        away = place.with_name(f"{place.name} away")
        away.mkdir()
        for path in self.paths(place):
            path.rename(away / path.name)
            path.mkdir()
        return lambda: [(away / path.name).rename(path) for path in self.paths(place)]

    def make_full(self, place: Path) -> ObjectStorage:
        mount_tmpfs(place, "4m")
        self.mounts.append(place)
        storage = self.make(place)
        storage.open()
        return storage

    @pytest.mark.full  # only root may mount
    def test_a_full_back_end_refuses_and_recovers(self, tmp_path: Path) -> None:
        super().test_a_full_back_end_refuses_and_recovers(tmp_path)

    def test_a_reader_that_began_before_a_delete_gets_every_byte(self, storage: ObjectStorage) -> None:
        """This backend holds no file open, and has a long grace period instead. A late reader gets an error."""
        ref = put(storage, LONG)
        body = storage.read(ref)
        storage.delete(ref)
        with pytest.raises((BlobMissing, ServiceUnavailable)):
            read_all(body)
        assert storage.garbage_grace_s >= 3_600


class DegradedContract(ErasureContract):
    """One disk is missing from the start. It may have any blob, so the backend cannot say that a blob is missing."""

    @pytest.fixture
    def storage(self, tmp_path: Path) -> Iterator[ObjectStorage]:
        made = self.make(tmp_path)
        made.pool.create()
        last = self.paths(tmp_path)[-1]
        last.rename(tmp_path / "unplugged")
        last.mkdir()
        made.open()
        yield made
        made.close()
        assert not list(last.iterdir())

    def test_a_missing_blob_says_so_when_it_is_opened(self, storage: ObjectStorage) -> None:
        ref = put(storage, SHORT)
        storage.delete(ref)
        with pytest.raises(ServiceUnavailable):
            storage.read(ref)

    def test_a_place_tells_its_mark_and_blobs_to_who_has_not_opened_it(
        self, storage: ObjectStorage, tmp_path: Path
    ) -> None:
        storage.write_mark(b"the first")
        ref, other = put(storage, LONG), self.make(tmp_path)
        assert other.read_mark() == b"the first"
        assert [(blob.ref, blob.size_bytes) for blob in other.scan(FAR_FUTURE_MS)] == [(ref, len(LONG))]
        assert read_all(other.read(ref)) == LONG

    test_readers_racing_a_delete_get_all_or_nothing = None  # its readers run until they get BlobMissing


@pytest.mark.full
class TestCopies(ErasureContract):
    code = Code(1, 2)


@pytest.mark.ci
class TestTwoPlusOne(ErasureContract):
    code = Code(2, 1)


@pytest.mark.full
class TestFourPlusTwo(ErasureContract):
    code = Code(4, 2)


@pytest.mark.full
class TestCopiesDegraded(DegradedContract):
    code = Code(1, 2)


@pytest.mark.full
class TestTwoPlusOneDegraded(DegradedContract):
    code = Code(2, 1)


@pytest.mark.full
class TestFourPlusTwoDegraded(DegradedContract):
    code = Code(4, 2)
