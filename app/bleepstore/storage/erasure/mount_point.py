"""Watches one directory, in which a disk may appear, disappear or be exchanged at any time."""

from __future__ import annotations

import os
from collections.abc import Callable
from contextlib import suppress
from dataclasses import replace

from bleepstore.domain.errors import ServiceUnavailable, SlowDown
from bleepstore.runtime.may_hang import Job
from bleepstore.storage.erasure.assembly import Finding
from bleepstore.storage.erasure.disk import DiskUnavailable, PoolRefused
from bleepstore.storage.erasure.disks import directory
from bleepstore.storage.erasure.disks.local import LocalDisk
from bleepstore.storage.erasure.layout import NewerLayout, UnreadableLayout
from bleepstore.storage.local import files


class MountPoint:
    """A directory that may hold a disk.

    Each run of the job `look` updates `finding`, and then calls `report` with the old and the new finding. `make_disk`
    takes the path and the disk's id.
    """

    def __init__(
        self,
        path: str,
        make_disk: Callable[[str, str], LocalDisk],
        report: Callable[[Finding, Finding], None],
        *,
        is_listed: bool,
    ) -> None:
        self.path = path
        self.finding = Finding(path, warning=f"{path} does not respond", is_listed=is_listed)
        self.look = Job(self._look)
        self._make_disk = make_disk
        self._report = report
        self._disk: LocalDisk | None = None

    def close(self) -> None:
        if self._disk:
            self._disk.close()

    def _look(self) -> None:
        before = self.finding
        try:
            with files.as_s3_errors():
                found = self._inspect()
        except SlowDown:
            return  # the process is short of descriptors or memory, which says nothing about the disk
        except directory.NewerDisk as error:
            found = Finding(self.path, mistake=error.message)
        except PoolRefused as error:
            found = Finding(self.path, warning=error.message)
        except ServiceUnavailable as error:
            cause = error.__cause__
            reason = cause.strerror if isinstance(cause, OSError) else error.message
            found = Finding(self.path, warning=f"{self.path} cannot be read: {reason}")
        self.finding = replace(found, is_listed=before.is_listed)
        self._report(before, self.finding)

    def _inspect(self) -> Finding:
        inode = None
        with suppress(FileNotFoundError):
            status = os.stat(self.path)
            inode = status.st_dev, status.st_ino
        disk_id = directory.read_id(self.path)
        if self._disk and self._disk.id != disk_id:
            self._disk.close()
            self._disk = None
        if disk_id is None:
            directory.require_empty(self.path)
            return Finding(self.path, inode=inode)
        disk = self._disk = self._disk or self._make_disk(self.path, disk_id)
        layout, warning = None, ""
        try:
            layout = disk.layout()
        except NewerLayout as error:
            return Finding(self.path, inode=inode, mistake=f"{self.path}: {error}")
        except UnreadableLayout as error:
            warning = f"{self.path}: {error}"
        try:
            is_writable = disk.is_writable()
        except DiskUnavailable:
            is_writable = False
        is_used = layout is not None or directory.is_used(self.path)
        return Finding(
            path=self.path, disk=disk, layout=layout, inode=inode, is_writable=is_writable, is_used=is_used,
            warning=warning,
        )  # fmt: skip
