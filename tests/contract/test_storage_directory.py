"""Runs the storage contract on the directory of a cold tier, and tests what a disk adds: it may be away, hung or full."""

from __future__ import annotations

import os
import stat
from collections.abc import Iterator
from functools import partial
from pathlib import Path

import pytest

from bleepstore.domain.errors import S3Error, ServiceUnavailable, SlowDown
from bleepstore.storage.directory.backend import DirectoryStorage
from bleepstore.storage.directory.upstream import ABANDONED_AFTER_S, PAGE_ENTRIES, Directory
from bleepstore.storage.remote.backend import RemoteStorage
from bleepstore.storage.remote.part_memory import PART_BYTES
from bleepstore.storage.remote.retry import Kind, UpstreamError
from tests.contract.storage_contract import FAR_FUTURE_MS, LONG, SHORT, StorageContract, move_away, put, read_all
from tests.support.disks import mount_tmpfs, unmount
from tests.support.waiting import NEVER_S, eventually

IN_PARTS = bytes(range(251)) * (2 * PART_BYTES // 251 + 1_000)


def started(path: Path) -> DirectoryStorage:
    storage = DirectoryStorage(str(path))
    storage.initialise()
    storage.open()
    return storage


@pytest.fixture
def small_disk(tmp_path: Path) -> Iterator[Path]:
    (path := tmp_path / "disk").mkdir()
    mount_tmpfs(path, "4m")
    yield path
    unmount(path)


@pytest.mark.full
class TestDirectoryStorage(StorageContract):
    def make(self, place: Path) -> DirectoryStorage:
        return started(place)

    def test_a_full_back_end_refuses_and_recovers(self, small_disk: Path) -> None:
        storage = started(small_disk)
        kept = put(storage, SHORT)
        for content in (bytes(5 << 20), IN_PARTS):
            with pytest.raises(SlowDown, match="is full") as raised:
                put(storage, content)
            assert "No space left on device" in raised.value.__notes__[0]
        assert not list(small_disk.glob("tmp/*"))
        assert [each.ref for each in storage.scan(FAR_FUTURE_MS)] == [kept]
        assert read_all(storage.read(put(storage, bytes(3 << 20)))) == bytes(3 << 20)

    def test_looking_before_it_is_opened_makes_nothing(self, tmp_path: Path) -> None:
        """Unlike a backend's new directory, one that is not a tier yet counts as away."""
        with pytest.raises(ServiceUnavailable):
            DirectoryStorage(str(tmp_path)).read_mark()
        assert list(tmp_path.iterdir()) == []

    def test_a_blob_of_several_parts_reads_back(self, storage: DirectoryStorage) -> None:
        assert read_all(storage.read(put(storage, IN_PARTS))) == IN_PARTS


@pytest.mark.parametrize("leaves_mount_point", [True, False])
def test_a_missing_disk_is_away_and_nothing_is_written_in_its_place(tmp_path: Path, leaves_mount_point: bool) -> None:
    (tmp_path / "mnt").mkdir()
    started(path := tmp_path / "mnt" / "cold")
    storage = RemoteStorage(lambda: Directory(str(path), NEVER_S), sleep=lambda _: None)
    storage.name, storage.keeps_mark = "directory", True
    storage.open()
    ref, upload = put(storage, SHORT), storage.upstream.begin("blobs/00/begun")
    upload.put_part(1, memoryview(SHORT), is_last=True)
    bring_back = move_away(path, leaves_mount_point=leaves_mount_point)
    for call in (
        storage.read_mark,
        lambda: storage.read(ref),
        lambda: storage.size(ref),
        lambda: storage.delete(ref),
        lambda: list(storage.scan(FAR_FUTURE_MS)),
        lambda: put(storage, SHORT),
        lambda: storage.write_mark(b"mine"),
        lambda: storage.calls.run("put_part", upload.put_part, 1, memoryview(SHORT), True),
        lambda: storage.calls.run("complete", upload.complete, len(SHORT)),
    ):
        with pytest.raises(ServiceUnavailable) as raised:
            call()
        assert "Is its disk mounted" in raised.value.__notes__[0]
    assert list(path.parent.rglob("*")) == ([path] if leaves_mount_point else [])
    bring_back()
    assert read_all(storage.read(ref)) == SHORT


def test_a_hung_call_is_given_up_and_none_overtakes_it(tmp_path: Path) -> None:
    started(tmp_path)
    os.mkfifo(pipe := tmp_path / "hangs")  # opening it blocks until there is a writer
    directory = Directory(str(tmp_path), call_max_s=0.05)
    for call in (lambda: directory.size("hangs"), lambda: directory.put("later", memoryview(b""))):
        with pytest.raises(TimeoutError, match=r"No answer for more than 0\.05 s") as raised:
            call()
        assert directory.classify(raised.value).kind is Kind.AWAY
    assert not (tmp_path / "tmp").exists()
    pipe.open("wb").close()

    def is_back() -> bool:
        try:
            return directory.call(lambda: True)
        except TimeoutError:
            return False

    eventually(is_back)


def test_a_listing_is_sorted_and_reads_a_folder_twice_however_many_pages_it_fills(tmp_path: Path) -> None:
    storage, reads = started(tmp_path), []
    names = [f"log/a/{number:05}" for number in range(2 * PAGE_ENTRIES)] + ["log/a0/x", "log/b", "log/c/d/e"]
    for name in names:
        (tmp_path / name).parent.mkdir(parents=True, exist_ok=True)
        (tmp_path / name).touch()
    scandir = os.scandir
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(os, "scandir", lambda fd: (reads.append(os.fstat(fd).st_ino), scandir(fd))[1])
        assert [each.name for each in storage.list_files("log/")] == names
    assert reads.count((tmp_path / "log/a").stat().st_ino) == 2
    assert list(storage.list_files("blobs/")) == []


def test_only_abandoned_temporary_files_and_empty_timelines_are_removed(tmp_path: Path) -> None:
    storage = started(tmp_path)
    kept, ended, others = (tmp_path / "log" / name for name in ("0000000002_0123abcd", "0000000001_0123abcd", "nginx"))
    storage.upstream.put(f"log/{kept.name}/file", memoryview(b""))
    ended.mkdir()
    others.mkdir()
    old, young, foreign = (
        tmp_path / "tmp" / name for name in (f"{'a' * 32}.bleepstore", f"{'b' * 32}.bleepstore", "c" * 32)
    )
    for path in (old, young, foreign):
        path.touch()
    for path in (old, foreign):
        os.utime(path, (0, young.stat().st_mtime - ABANDONED_AFTER_S - 1))
    assert storage.clean_up() == 1
    assert {*tmp_path.glob("*/*")} == {young, foreign, kept, others}


def test_nothing_is_written_or_deleted_in_another_programs_directory(tmp_path: Path) -> None:
    (tmp_path / "log/nginx").mkdir(parents=True)
    (theirs := tmp_path / "identity.json").touch()
    storage, before = DirectoryStorage(str(tmp_path)), set(tmp_path.glob("**"))
    storage.open()
    for change in (storage.initialise, partial(put, storage, SHORT), partial(storage.write_mark, b"{}")):
        with pytest.raises(S3Error):
            change()
    with pytest.raises(UpstreamError, match="has other files, such as log/nginx"):
        storage.upstream.delete(theirs.name)
    storage.clean_up()
    assert (set(tmp_path.glob("**")), theirs.read_bytes()) == (before, b"")


def test_an_upload_whose_temporary_file_was_removed_stores_nothing(tmp_path: Path) -> None:
    storage = started(tmp_path)
    upload = storage.upstream.begin("blobs/00/name")
    upload.put_part(1, memoryview(SHORT), is_last=False)
    next(tmp_path.glob("tmp/*")).unlink()
    for call in (lambda: upload.put_part(2, memoryview(SHORT), is_last=True), lambda: upload.complete(len(SHORT))):
        with pytest.raises(FileNotFoundError) as raised:
            call()
        assert storage.upstream.classify(raised.value).kind is Kind.AWAY
    assert not list(tmp_path.glob("blobs/*/*"))


def test_the_files_are_private(tmp_path: Path) -> None:
    storage = started(path := tmp_path / "cold")
    put(storage, LONG)
    storage.write_mark(b"mine")
    storage.upstream.begin("blobs/00/name").put_part(1, memoryview(SHORT), is_last=False)
    assert {stat.S_IMODE(each.stat().st_mode) for each in (path, *path.rglob("*"))} == {0o700, 0o600}


@pytest.mark.full
def test_only_an_empty_directory_on_a_mount_of_its_own_is_blank(tmp_path: Path, small_disk: Path) -> None:
    def is_blank(path: Path, store: Path = tmp_path / "store") -> bool:
        return DirectoryStorage(str(path), (str(store),)).is_blank()

    (plain := tmp_path / "plain").mkdir()
    assert is_blank(small_disk)
    assert not is_blank(plain)
    assert not is_blank(small_disk / "missing")
    assert not is_blank(small_disk, store=small_disk / "store")
    started(small_disk)
    assert not is_blank(small_disk)
    with pytest.raises(S3Error):
        started(tmp_path / "unmounted" / "cold")
