"""Runs the disk contract on `LocalDisk`, and tests the failures that are specific to file systems."""

from __future__ import annotations

import errno
import itertools
import os
import shutil
import stat
import subprocess
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from dataclasses import replace
from functools import partial
from pathlib import Path

import pytest

from bleepstore.domain.errors import SlowDown
from bleepstore.domain.types import BlobRef
from bleepstore.storage.erasure import codec
from bleepstore.storage.erasure.code import BLOCK_BYTES, COPY
from bleepstore.storage.erasure.disk import LAYOUT, Disk, DiskUnavailable, FragmentDamaged
from bleepstore.storage.erasure.disks import local
from tests.contract.disk_contract import CODE, CONTENT, OTHER, REF, SET, DiskContract, read_whole
from tests.support.components import require
from tests.support.disks import mount_tmpfs, unmount
from tests.support.pools import Disks, put_fragment


class TestLocalDiskWithPacks(DiskContract):
    """tests/unit/storage/erasure/test_packs.py has what is specific to packs."""

    @pytest.fixture
    def disk(self, disks: Disks) -> Disk:
        return disks.disk(0)


class TestLocalDisk(DiskContract):
    @pytest.fixture
    def disks(self, tmp_path: Path) -> Iterator[Disks]:
        with Disks(tmp_path, 2, may_pack=lambda: False) as created:
            yield created

    @pytest.fixture
    def disk(self, disks: Disks) -> Disk:
        return disks.disk(0)

    def test_a_page_ends_after_all_fragments_of_a_blob(self, disk: Disk, monkeypatch: pytest.MonkeyPatch) -> None:
        monkeypatch.setattr(local, "PAGE_MAX", 2)
        a, b, c, d = (BlobRef("4f" + digit * 30) for digit in "abcd")
        for ref, code in ((a, COPY), (b, CODE), (b, COPY), (c, CODE), (d, COPY)):
            put_fragment(disk, ref, b"x", code)
            disk.add_pending(ref)
        assert [each.ref for each in disk.fragments(SET)] == [a, b, b]
        assert [each.ref for each in disk.fragments(SET, after=b)] == [c, d]
        assert (disk.pending(), disk.pending(after=b)) == ([a, b], [c, d])

    def test_a_page_is_full_even_if_a_file_is_deleted_during_the_listing(
        self, disk: Disk, disks: Disks, monkeypatch: pytest.MonkeyPatch
    ) -> None:
        monkeypatch.setattr(local, "PAGE_MAX", 1)
        put_fragment(disk, OTHER, b"x")
        put_fragment(disk, REF, b"x")
        status = os.stat

        def delete_first(path: str, **options: bool) -> os.stat_result:
            if str(path).endswith(REF):
                Path(path).unlink(missing_ok=True)
            return status(path, **options)

        monkeypatch.setattr(os, "stat", delete_first)
        assert [each.ref for each in disk.fragments(SET)] == [OTHER]

    def test_a_newer_layout_is_not_overwritten_by_an_older_one_that_is_written_at_the_same_time(
        self, disk: Disk, disks: Disks
    ) -> None:
        layouts = [replace(disks.pool.layout, version=version).dump() for version in range(9, 1, -1)]
        with ThreadPoolExecutor(len(layouts)) as threads:
            list(threads.map(partial(disk.write_document, LAYOUT), layouts))
        assert disk.state().layout_version == 9

    def test_a_file_is_synced_before_it_is_visible_and_then_all_its_directories(
        self, disk: Disk, disks: Disks, monkeypatch: pytest.MonkeyPatch
    ) -> None:
        synced, fsync = [], os.fsync

        def record(fd: int) -> None:
            status = os.fstat(fd)
            assert stat.S_ISDIR(status.st_mode) == bool(disks.files(0, REF))
            synced.append(status.st_ino)
            fsync(fd)

        monkeypatch.setattr(os, "fsync", record)
        put_fragment(disk, REF, b"x", CODE)
        (file,) = disks.files(0, REF)
        assert {each.stat().st_ino for each in (file, *file.parents[:4])} <= set(synced)

    def test_a_fragment_in_a_known_directory_takes_two_syncs_and_two_writes_from_the_encoder_s_memory(
        self, disk: Disk, monkeypatch: pytest.MonkeyPatch
    ) -> None:
        put_fragment(disk, OTHER, b"x", CODE)
        piece = codec.encode(CODE, CONTENT[: 8 * BLOCK_BYTES])[0]
        synced, written, write = [], [], os.write
        monkeypatch.setattr(os, "fsync", synced.append)
        monkeypatch.setattr(os, "write", lambda fd, data: written.append(data.obj is piece.obj) or write(fd, data))
        put_fragment(disk, REF, piece, CODE)
        assert (len(synced), written) == (2, [True, False])
        assert read_whole(disk, REF, CODE) == piece

    def test_a_commit_reports_a_layout_that_changed_after_a_long_time(self, disks: Disks) -> None:
        disk = local.LocalDisk(str(disks.path(0)), disks.member(0).id, monotonic=itertools.count(0, 10).__next__)
        for version in (2, 3):
            disks.disk(0).write_document(LAYOUT, replace(disks.pool.layout, version=version).dump())
            assert [put_fragment(disk, REF, b"x") for _ in range(4)] == [version] * 4
        disk.close()

    def test_an_unreadable_sector_damages_one_fragment_and_a_failed_sync_fails_the_disk(
        self, disk: Disk, monkeypatch: pytest.MonkeyPatch
    ) -> None:
        def fail(*args: object) -> None:
            raise OSError(errno.EIO, os.strerror(errno.EIO))

        put_fragment(disk, REF, b"x")
        monkeypatch.setattr(os, "pread", fail)
        monkeypatch.setattr(os, "fsync", fail)
        with pytest.raises(FragmentDamaged, match="Input/output error"):
            disk.read(REF, COPY, 0, 1)
        with pytest.raises(DiskUnavailable, match="Input/output error"):
            put_fragment(disk, OTHER, b"x")
        assert [each.ref for each in disk.fragments(SET)] == [REF]

    def test_directories_that_a_clean_up_job_removed_are_recreated(self, disk: Disk, disks: Disks) -> None:
        put_fragment(disk, REF, b"x")
        for name in ("tmp", "pending", "fragments"):
            shutil.rmtree(disks.path(0) / name)
        disks.pool.refresh()
        put_fragment(disk, REF, b"y")
        disk.add_pending(REF)
        assert read_whole(disk, REF, COPY) == b"y"

    def test_nothing_is_created_in_the_mount_point_of_a_disk_that_vanishes_during_the_check(
        self, disks: Disks, monkeypatch: pytest.MonkeyPatch
    ) -> None:
        disk, is_directory = disks.pool.local_disks()[0], os.path.isdir

        def unmount_first(path: str) -> bool:
            if path == f"{disk.path}/tmp" and is_directory(path):
                os.rename(disk.path, disks.root / "unmounted")
                os.mkdir(disk.path)
            return is_directory(path)

        monkeypatch.setattr(os.path, "isdir", unmount_first)
        with pytest.raises(DiskUnavailable, match="Is it mounted"):
            disk.is_writable()
        assert os.listdir(disk.path) == []

    def test_clean_up_removes_only_the_files_of_dead_processes(self, disks: Disks) -> None:
        disk = disks.pool.local_disks()[0]
        dead = Path(disk.path) / "tmp/1-0123456789abcdef"
        dead.mkdir()
        (dead / REF).touch()
        writer = disk.create(REF, COPY, 0)
        assert (disk.clean_up(), dead.exists()) == (1, False)
        writer.finish(0)
        assert writer.commit() == 1

    def test_a_new_disk_refuses_a_layout_that_does_not_list_it(self, disks: Disks) -> None:
        member = disks.pool.prepare(str(disks.root / "new"))
        with pytest.raises(DiskUnavailable, match="does not list it"):
            disks.pool.disk(member).write_document(LAYOUT, disks.pool.layout.dump())


@pytest.mark.full
class TestOnItsOwnFileSystem:
    @pytest.fixture
    def disks(self, tmp_path: Path) -> Iterator[Disks]:
        (tmp_path / "disk0").mkdir()
        mount_tmpfs(tmp_path / "disk0", "1m")
        try:
            with Disks(tmp_path, 2) as disks:
                put_fragment(disks.disk(0), REF, b"kept")
                yield disks
        finally:
            unmount(tmp_path / "disk0")

    def test_a_disk_that_fills_up_during_a_write_keeps_nothing_of_it(self, disks: Disks) -> None:
        disk = disks.disk(0)
        writer = disk.create(OTHER, COPY, 0)
        with pytest.raises(SlowDown, match="full"):
            writer.write(CONTENT)
        writer.discard()
        put_fragment(disk, OTHER, b"small")
        assert (read_whole(disk, REF, COPY), disks.pool.warnings()) == (b"kept", [])

    def test_a_read_only_disk_is_read_but_not_written(self, disks: Disks) -> None:
        disks.close()
        subprocess.run([require("mount"), "-o", "remount,ro", disks.path(0)], check=True)
        pool, member = disks.another_pool(), disks.member(0)
        pool.open()
        disk = pool.disk(member)
        with pytest.raises(SlowDown, match="read-only"):
            put_fragment(disk, OTHER, b"x")
        assert (pool.is_up(member), pool.is_writable(member), disk.state().is_writable) == (True, False, False)
        assert read_whole(disk, REF, COPY) == b"kept"
