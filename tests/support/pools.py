"""Builds a pool of the `erasure` backend in a temporary directory, and breaks its disks.

    disks = Disks(tmp_path, 6)          # the code is 4+2, unless `data` or `parity` is given
    disks.pool                          # an open pool
    disks.unplug(2); disks.plug(2); disks.wipe(3); disks.corrupt(0, ref)

A disk is named by its number or by its `Member`. The pools get a clock that stands still, so they look at their disks
only when they are refreshed. `unplug`, `plug` and `wipe` refresh them, unless `is_noticed` is false.
"""

from __future__ import annotations

import shutil
from contextlib import suppress
from pathlib import Path
from typing import Any, Self

import pytest

from bleepstore.domain.types import BlobRef
from bleepstore.storage.erasure.code import COPY, Code
from bleepstore.storage.erasure.disk import Disk
from bleepstore.storage.erasure.disks import packs
from bleepstore.storage.erasure.layout import Member
from bleepstore.storage.erasure.pool import Pool, PoolMissing
from bleepstore.util import mounts
from tests.support.damage import flip


class Disks:
    """The directories `disk0`, `disk1` and so on under `root`. `options` go to the constructor of `Pool`."""

    def __init__(self, root: Path, count: int, *, is_created: bool = True, **options: Any) -> None:
        self.root = root
        self.paths = [root / f"disk{number}" for number in range(count)]
        self.now_s = 0.0
        self._options = {"reserve_bytes": 0, "monotonic": lambda: self.now_s} | options
        self._pools: list[Pool] = []
        for path in self.paths:
            path.mkdir(parents=True, exist_ok=True)
        self.pool = self.another_pool()
        self.pool.open()
        if is_created:
            self.pool.create()

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *error: object) -> None:
        self.close()

    def close(self) -> None:
        for pool in self._pools:
            pool.close()

    def another_pool(self, paths: list[Path] | None = None, **options: Any) -> Pool:
        """Return a pool that is not yet open, as another process would have."""
        pool = Pool([str(path) for path in paths or self.paths], **self._options | options)
        self._pools.append(pool)
        return pool

    def path(self, disk: int | Member) -> Path:
        return self.paths[disk] if isinstance(disk, int) else Path(disk.path)

    def member(self, number: int) -> Member:
        """Return the member that was last added at a disk's path."""
        return [each for each in self.pool.layout.disks if each.path == str(self.paths[number])][-1]

    def disk(self, number: int) -> Disk:
        return self.pool.disk(self.member(number))

    def unplug(self, disk: int | Member, *, is_noticed: bool = True) -> None:
        """Unmount a disk, which leaves an empty mount point."""
        path = self.path(disk)
        path.rename(path.with_suffix(".unplugged"))
        path.mkdir()
        self._notice(is_noticed)

    def plug(self, disk: int | Member, *, is_noticed: bool = True) -> None:
        """Mount an unplugged disk again. This fails if anything was written under the empty mount point."""
        path = self.path(disk)
        assert not list(path.iterdir()), f"something was written under the empty mount point {path}"
        path.with_suffix(".unplugged").rename(path)
        self._notice(is_noticed)

    def wipe(self, disk: int | Member, *, is_noticed: bool = True) -> None:
        path = self.path(disk)
        shutil.rmtree(path)
        path.mkdir()
        self._notice(is_noticed)

    def files(self, disk: int | Member, ref: str) -> list[Path]:
        """Return the files of a blob's fragments on a disk."""
        return sorted(self.path(disk).glob(f"fragments/*/{ref[0]}/{ref[1]}/{ref}"))

    def corrupt(self, disk: int | Member, ref: str, offset: int = 0) -> None:
        """Flip one bit in a disk's fragment of a blob. A negative offset counts from the end of the footer."""
        (file,) = self.files(disk, ref)
        flip(file, offset)

    def _notice(self, is_noticed: bool) -> None:
        for pool in self._pools if is_noticed else ():
            with suppress(PoolMissing):
                pool.refresh()


def require_packs(path: Path) -> None:
    if mounts.mount_of(mounts.mounts(), path.resolve()).kind not in packs.FILE_SYSTEMS:
        pytest.skip("packs need ext4 or XFS: set TMPDIR to a directory on one")


def snapshot(root: Path) -> dict[Path, bytes | None]:
    """Return everything under a directory, with the content of each file, to show that nothing has changed."""
    return {path: path.read_bytes() if path.is_file() else None for path in root.rglob("*")}


def put_fragment(
    disk: Disk, ref: str, content: bytes, code: Code = COPY, position: int = 0, blob_bytes: int | None = None
) -> int:
    """Store a fragment, and return the version of the disk's layout."""
    writer = disk.create(BlobRef(ref), code, position, len(content))
    try:
        writer.write(content)
        writer.finish(len(content) * code.data if blob_bytes is None else blob_bytes)
        return writer.commit()
    finally:
        writer.discard()
