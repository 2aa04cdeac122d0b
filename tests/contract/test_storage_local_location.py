"""Tests of the local backend's directories: vanishing disks, external clean-ups, foreign files and permissions."""

from __future__ import annotations

import errno
import fcntl
import os
import shutil
import stat
import subprocess
from collections.abc import Iterator
from contextlib import suppress
from pathlib import Path

import pytest

from bleepstore.domain.errors import BlobMissing, ServiceUnavailable
from bleepstore.storage.base import PlaceGone
from bleepstore.storage.local.backend import LocalStorage
from bleepstore.storage.local.temp_dir import LockedDirectory
from tests.contract.metadata.scene import race, task
from tests.contract.storage_contract import FAR_FUTURE_MS, LONG, SHORT, put, read_all
from tests.support.components import require, require_root
from tests.support.disks import unmount


@pytest.fixture
def root(tmp_path: Path) -> Path:
    return tmp_path / "objects"


@pytest.fixture
def local(root: Path) -> Iterator[LocalStorage]:
    storage = make(root)
    storage.open()
    yield storage
    storage.close()


def make(root: Path, clock: list[float] | None = None) -> LocalStorage:
    now_s = clock or [0.0]
    return LocalStorage(str(root), reserve_bytes=0, monotonic=lambda: now_s[0])


# -- a disk that disappears --------------------------------------------------------------------------------------


@pytest.mark.full
def test_an_unmounted_disk_is_unavailable_until_remounted(tmp_path: Path) -> None:
    require_root()
    disk, mount = tmp_path / "disk", tmp_path / "mount"
    disk.mkdir()
    mount.mkdir()
    bind = [require("mount"), "--bind", str(disk), str(mount)]
    if subprocess.run(bind, check=False).returncode:
        pytest.skip("component missing: bind mounts. Get it by: run where mount(2) is allowed")
    clock = [0.0]
    storage = make(mount, clock)
    storage.open()
    storage.write_mark(b"mine")
    ref = put(storage, SHORT)
    unmount(mount)
    for _ in range(2):
        clock[0] += 10
        health = storage.check()
        assert not health.ok
        assert "gone" in health.detail
        assert "mounted" in health.detail
        with pytest.raises(ServiceUnavailable):
            storage.read(ref)
        with pytest.raises(ServiceUnavailable):
            put(storage, LONG)
        assert storage.read_mark() is None
        assert list(mount.iterdir()) == []
        storage.close()  # reopening gives the same error
        with pytest.raises(ServiceUnavailable, match="mounted"):
            storage.open()
    subprocess.run(bind, check=True)
    try:
        storage.open()
        assert storage.check().ok
        assert read_all(storage.read(ref)) == SHORT
        assert [blob.ref for blob in storage.scan(FAR_FUTURE_MS)] == [ref]
        storage.close()
    finally:
        unmount(mount)


def test_a_replaced_root_directory_is_unavailable_until_reopened(local: LocalStorage, root: Path) -> None:
    ref = put(local, SHORT)
    root.rename(root.with_name("old"))
    shutil.copytree(root.with_name("old"), root)
    (root / "blobs" / ref[0] / ref[1] / ref).unlink()
    with pytest.raises(PlaceGone):
        local.read(ref)
    local.close()
    local.open()
    with pytest.raises(BlobMissing):
        local.read(ref)
    assert read_all(local.read(put(local, SHORT))) == SHORT


# -- external clean-ups ------------------------------------------------------------------------------------------


def test_removed_empty_directories_are_recreated(local: LocalStorage, root: Path) -> None:
    for _ in range(3):
        local.delete(put(local, SHORT))
        tidy_up(root / "blobs")
        assert list((root / "blobs").iterdir()) == []
        ref = put(local, LONG)
        assert read_all(local.read(ref)) == LONG
        local.delete(ref)


@pytest.mark.ci
def test_writers_tolerate_concurrent_removal_of_empty_directories(local: LocalStorage, root: Path) -> None:
    """A writer gives up after ten attempts, so each race runs too few clean-ups to exhaust them."""
    kept: list[str] = []

    def write(keeps: bool) -> None:
        ref = put(local, SHORT)
        if keeps:
            kept.append(ref)
        else:
            local.delete(ref)

    for number in range(60):
        writer = task(write, number % 10 == 0)
        assert race([writer, writer, *[task(tidy_up, root / "blobs")] * 3]) == [None] * 5
    assert len(kept) == 12
    assert {blob.ref for blob in local.scan(FAR_FUTURE_MS)} == set(kept)


def test_a_directory_removed_just_before_the_rename_is_recreated(
    local: LocalStorage, root: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    rename, targets = os.rename, list[str]()

    def late(old: str, new: str) -> None:
        targets.append(new)
        if len(targets) <= 3:
            tidy_up(root / "blobs")
        rename(old, new)

    monkeypatch.setattr(os, "rename", late)
    assert read_all(local.read(put(local, SHORT))) == SHORT
    assert len(targets) == 4


def test_a_directory_removed_just_after_it_was_found_is_recreated(
    local: LocalStorage, monkeypatch: pytest.MonkeyPatch
) -> None:
    mkdir, found = os.mkdir, list[str]()

    def exists_once(path: str, *args: int) -> None:
        if not found and "/blobs/" in str(path):
            found.append(path)
            raise FileExistsError(path)
        mkdir(path, *args)

    monkeypatch.setattr(os, "mkdir", exists_once)
    assert read_all(local.read(put(local, SHORT))) == SHORT
    assert found


def test_a_removed_temporary_directory_is_recreated(local: LocalStorage, root: Path) -> None:
    with local.create() as writer:
        writer.write(LONG)
        for each in (root / "tmp").iterdir():
            shutil.rmtree(each)
        with pytest.raises(ServiceUnavailable, match="Another process removed"):
            writer.commit()
    assert read_all(local.read(put(local, LONG))) == LONG
    assert local.check().ok
    assert len(list((root / "tmp").iterdir())) == 1


def tidy_up(directory: Path) -> None:
    """Remove the empty directories below `directory`, as `find -type d -empty -delete` does."""
    for parent, names, _ in os.walk(directory, topdown=False):
        for name in names:
            with suppress(OSError):
                os.rmdir(os.path.join(parent, name))


# -- foreign files -----------------------------------------------------------------------------------------------


def test_clean_up_leaves_foreign_files_alone(root: Path, local: LocalStorage) -> None:
    dead = root / "tmp" / f"4711-{'0' * 16}"
    strange = [
        root / "tmp" / "trial" / "metadata.db",
        root / "tmp" / "trial" / ("a" * 32),
        root / "tmp" / "photos" / "1.jpg",
        root / "tmp" / f"4711-{'0' * 15}" / "file",
        root / "tmp" / f"job-{'0' * 16}" / "file",
        root / "tmp" / f"4712-{'0' * 16}",  # a file, not a directory
        dead / "notes.txt",
    ]
    ours = dead / ("b" * 32)
    for path in (*strange, ours):
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_text("x")
    before = {path: sorted(path.parent.iterdir()) for path in strange[:-2]}
    assert local.clean_up() == 1
    assert [path for path in strange if not path.exists()] == []
    assert not ours.exists()
    # No lock file was created in those directories either.
    assert {path: sorted(path.parent.iterdir()) for path in strange[:-2]} == before
    assert local.clean_up() == 0


# -- permissions -------------------------------------------------------------------------------------------------


@pytest.fixture
def open_umask() -> Iterator[None]:
    before = os.umask(0)
    yield
    os.umask(before)


@pytest.mark.usefixtures("open_umask")
@pytest.mark.parametrize(("around", "others"), [(0o755, 0o077), (0o2775, 0o007)], ids=["private", "of a group"])
def test_files_and_directories_are_private(tmp_path: Path, root: Path, around: int, others: int) -> None:
    tmp_path.chmod(around)
    storage = make(root)
    storage.write_mark(b"mine")
    storage.open()
    put(storage, SHORT)
    with storage.create() as writer:
        writer.write(LONG)
        made = [root, *root.rglob("*")]
        assert len(made) == 10
        assert {path: oct(path.stat().st_mode & others) for path in made} == dict.fromkeys(made, "0o0")
        wanted = ~others & 0o600
        assert {path: stat.S_IMODE(path.stat().st_mode) & 0o666 for path in made} == dict.fromkeys(
            made, wanted | (~others & 0o060)
        )
    storage.close()


def test_directories_of_an_older_version_become_private(root: Path) -> None:
    for name in ("blobs", "tmp"):
        (root / name).mkdir(parents=True)
        (root / name).chmod(0o750)
    root.chmod(0o755)
    storage = make(root)
    storage.open()
    assert {name: oct((root / name).stat().st_mode & 0o777) for name in ("blobs", "tmp")} == {
        "blobs": "0o700",
        "tmp": "0o700",
    }
    assert root.stat().st_mode & 0o777 == 0o755, (
        "an operator may have made it, and others may look for more than this in it"
    )
    storage.close()


# -- network file systems ----------------------------------------------------------------------------------------


def test_missing_file_lock_support_is_reported(root: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    def refuse(fd: int, operation: int) -> None:
        raise OSError(errno.ENOLCK, os.strerror(errno.ENOLCK))

    monkeypatch.setattr(fcntl, "flock", refuse)
    storage = make(root)
    storage.open()  # existing blobs can still be read
    with pytest.raises(ServiceUnavailable, match="no file locks"):
        storage.create()
    assert "no file locks" in storage.check().detail
    storage.close()


def test_a_rename_repeated_after_a_lost_nfs_reply_succeeds(
    local: LocalStorage, monkeypatch: pytest.MonkeyPatch
) -> None:
    """After a lost reply, an NFS client repeats the rename and gets "no such file"."""
    rename = os.rename

    def rename_twice(old: str, new: str) -> None:
        rename(old, new)
        rename(old, new)

    monkeypatch.setattr(os, "rename", rename_twice)
    assert read_all(local.read(put(local, SHORT))) == SHORT


def test_a_stale_nfs_handle_means_the_storage_location_is_gone(
    local: LocalStorage, root: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    ref = put(local, SHORT)

    def stale(path: str, *_: object, **__: object) -> int:
        raise OSError(errno.ESTALE, os.strerror(errno.ESTALE))

    monkeypatch.setattr(os, "open", stale)
    monkeypatch.setattr(os, "stat", stale)
    with pytest.raises(PlaceGone):
        local.read(ref)


def test_creating_a_temporary_directory_survives_concurrent_clean_ups(root: Path, local: LocalStorage) -> None:
    """Each start races with clean-ups. A start gives up after ten attempts, so the race has fewer clean-ups."""
    held: list[LockedDirectory] = []
    for _ in range(30):
        outcomes = race([lambda: held.append(LockedDirectory(str(root / "tmp"))), *[local.clean_up] * 4])
        assert outcomes == [None, 0, 0, 0, 0]
    assert all(Path(each.path, "lock").exists() for each in held)
    for each in held:
        each.close()
    assert len(list((root / "tmp").iterdir())) == 1


@pytest.mark.full
def test_directories_created_by_root_get_the_owner_of_the_blobs_directory(root: Path, local: LocalStorage) -> None:
    """Another thread has just created the parent directory as root, and has not yet changed its owner."""
    require_root()
    blobs = root / "blobs"
    os.chown(blobs, 12_345, 12_345)
    for digit in "0123456789abcdef":
        (blobs / digit).mkdir()
    ref = put(local, SHORT)
    made = (blobs / ref[0] / ref[1]).stat()
    assert (made.st_uid, made.st_gid) == (12_345, 12_345)
