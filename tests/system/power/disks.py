"""Real file systems on loop devices, whose power can be cut."""

from __future__ import annotations

import ctypes
import enum
import fcntl
import os
import struct
import subprocess
from contextlib import suppress
from pathlib import Path
from random import Random

from tests.support.components import require, require_path, require_root
from tests.support.waiting import wait_until

FILE_SYSTEMS = ("ext4", "xfs")
SIZE_BYTES = 2 << 30  # the image is sparse
PAGE_BYTES = 4_096
WRITTEN_RANGES = 3

_FORMAT = {"ext4": ("-E", "lazy_itable_init=0,lazy_journal_init=0", "-J", "size=16"), "xfs": ()}
# These options keep ext4 from covering up a missing sync.
_MOUNT = {"ext4": "noauto_da_alloc,commit=600", "xfs": "nouuid"}
# ioctl_xfs_goingdown(2), which ext4 implements too.
_SHUT_DOWN, _WITH_JOURNAL, _WITHOUT_JOURNAL = 0x8004587D, 1, 2
_WRITE_AND_WAIT = 7  # sync_file_range(2)
_libc = ctypes.CDLL(None)


class Kept(enum.Enum):
    """What the kernel happened to have written by itself when the power failed."""

    NOTHING = enum.auto()
    NAMES = enum.auto()  # the journal, but no data: the worst case for a file that is renamed before it is synced
    SOME_PAGES = enum.auto()  # the journal, and random parts of the files


class PoweredDisk:
    """A new file system, mounted at `path` until `remove` is called."""

    def __init__(self, path: Path, file_system: str) -> None:
        require_root()
        require_path("/dev/loop-control", "run where loop devices are allowed")
        self.path, self._file_system = path, file_system
        self._image = path.with_name(f"{path.name}.img")
        path.mkdir(parents=True)
        with self._image.open("wb") as image:
            image.truncate(SIZE_BYTES)
        _run(f"mkfs.{file_system}", "-q", *_FORMAT[file_system], self._image)
        self._mount()

    def cut(self, kept: Kept, dice: Random) -> None:
        """Drop all that has not reached the device, and mount the file system again. Its users must have been killed."""
        if kept is Kept.SOME_PAGES:
            self._write_some_pages(dice)
        descriptor = os.open(self.path, os.O_RDONLY)
        try:
            flag = _WITHOUT_JOURNAL if kept is Kept.NOTHING else _WITH_JOURNAL
            fcntl.ioctl(descriptor, _SHUT_DOWN, struct.pack("I", flag))
        finally:
            os.close(descriptor)
        # If another mount namespace holds the dead file system, unmounting leaves committed metadata in the device's
        # cache. The kernel would write it later, over what the next mount has written to the image.
        _run("sync", self.device)
        wait_until(lambda: not subprocess.run(["umount", self.path], capture_output=True).returncode, "the unmount")
        self._mount()

    def remove(self) -> None:
        subprocess.run(["umount", "--lazy", self.path], check=False)
        self._image.unlink()

    def _mount(self) -> None:
        # Always take a new device. Another mount namespace may hold on to the old one, with its dead file system.
        device = self.device = _run("losetup", "--find", "--show", self._image)
        try:
            _run("mount", "-t", self._file_system, "-o", _MOUNT[self._file_system], device, self.path)
        finally:
            _run("losetup", "--detach", device)  # takes effect after the unmount

    def _write_some_pages(self, dice: Random) -> None:
        for path in sorted(each for each in self.path.rglob("*") if each.is_file()):
            with suppress(FileNotFoundError), path.open("rb") as file:
                pages = path.stat().st_size // PAGE_BYTES + 1
                for _ in range(dice.randint(0, WRITTEN_RANGES)):
                    start, count = dice.randrange(pages), dice.randint(1, pages // WRITTEN_RANGES + 1)
                    offsets = (ctypes.c_int64(each * PAGE_BYTES) for each in (start, count))
                    _libc.sync_file_range(file.fileno(), *offsets, _WRITE_AND_WAIT)


def _run(program: str, *arguments: object) -> str:
    done = subprocess.run([require(program), *map(str, arguments)], capture_output=True, text=True)
    assert done.returncode == 0, done.stderr
    return done.stdout.strip()
