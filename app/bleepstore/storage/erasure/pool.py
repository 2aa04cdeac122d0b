"""The pool: finds this machine's disks, keeps the newest layout, and knows which disks are worth calling.

Disks are recognised by their ids, so their paths and their order do not matter. Each directory is inspected in a
thread of its own, so a hung disk delays neither the caller nor the other disks. An idle pool runs no threads.
"""

from __future__ import annotations

import functools
import os
import secrets
import threading
import time
from collections.abc import Callable, Sequence
from contextlib import suppress
from logging import getLogger
from typing import TYPE_CHECKING, Final, Self

from bleepstore.config import Config
from bleepstore.config.kinds import chosen
from bleepstore.domain.errors import ServiceUnavailable, SlowDown
from bleepstore.runtime.may_hang import Job, run_all
from bleepstore.storage.buffers import Buffers
from bleepstore.storage.erasure import placement
from bleepstore.storage.erasure.assembly import Assembly, Finding, assemble, contradictions, overlaps, unlisted_paths
from bleepstore.storage.erasure.breaker import Breaker
from bleepstore.storage.erasure.disk import LAYOUT, Disk, MissingDisk, PoolRefused
from bleepstore.storage.erasure.disks import directory
from bleepstore.storage.erasure.disks.local import HUNG_S, LocalDisk
from bleepstore.storage.erasure.layout import LAYOUT_FILE, Layout, Member, UnreadableLayout
from bleepstore.storage.erasure.mount_point import MountPoint
from bleepstore.storage.peers.record_format import PACKS, RecordFormat

if TYPE_CHECKING:
    from bleepstore.storage.erasure.disks.remote import RemoteDisks

REFRESH_EVERY_S: Final = 1.0  # how often a busy pool looks at its directories and probes the disks that have failed
REFRESH_WAIT_MAX_S: Final = 2.0
WAIT_MAX_S: Final = 15.0  # how long `open`, `prepare` and `publish` wait for a disk

_log = getLogger("bleepstore.erasure")


class PoolMissing(ServiceUnavailable):
    """No disk has a layout: the pool has not been created, or none of its disks is mounted."""


class Pool:
    """The disks of one `erasure` backend. Thread-safe. It can be read before `open`.

    `data` and `parity` are the settings, or None for `auto`. Without `remote`, the disks of other nodes count as
    missing. `layout_file` is a further source of the layout, which lets a node serve while its own disks are missing.
    """

    def __init__(
        self,
        paths: Sequence[str],
        *,
        node: str = "",
        data: int | None = None,
        parity: int | None = None,
        minio_parity: int | None = None,
        remote: RemoteDisks | None = None,
        layout_file: str | None = None,
        reserve_bytes: int | None = None,
        writes_directly: bool = True,
        may_pack: Callable[[], bool] = lambda: True,
        monotonic: Callable[[], float] = time.monotonic,
    ) -> None:
        self.node = node
        self.paths = tuple(os.path.abspath(path) for path in paths)
        self._remote = remote
        self._layout_file = layout_file
        self._data, self._parity, self._minio_parity = data, parity, minio_parity
        self._monotonic = monotonic
        self._make_disk = functools.partial(
            LocalDisk,
            reserve_bytes=reserve_bytes,
            writes_directly=writes_directly,
            may_pack=may_pack,
            buffers=Buffers(),
            monotonic=monotonic,
        )
        self._mounts = tuple(MountPoint(path, self._make_disk, self._seen, is_listed=True) for path in self.paths)
        self._file_look = Job(self._read_layout_file)
        self._from_file: Layout | None = None
        self._lock = threading.Lock()  # never held during I/O
        self._assembly = Assembly()
        self._is_open = False
        self._logged: list[str] = []
        self._second_look = Job(self._look_again)
        self._refreshed_s = monotonic()
        self._breaker = Breaker(self.probe, monotonic)

    @classmethod
    def from_config(cls, config: Config, *, local_only: bool = False) -> Self:
        storage, remote = config.storage, None
        if config.is_cluster and not local_only:
            from bleepstore.storage.erasure.disks.remote import RemoteDisks  # imported late: one machine needs no TLS

            remote = RemoteDisks(config)
        packs = RecordFormat(config.cluster.data_dir, PACKS)
        return cls(
            storage.erasure.disks,
            node=config.cluster.node_id if config.is_cluster else "",
            data=chosen(storage.erasure.data, None),
            parity=chosen(storage.erasure.parity, None),
            minio_parity=storage.erasure.minio_parity,
            remote=remote,
            layout_file=os.path.join(config.cluster.data_dir, LAYOUT_FILE) if config.is_cluster else None,
            reserve_bytes=chosen(storage.reserve_bytes, None),
            writes_directly=storage.local.direct_writes,
            may_pack=lambda: storage.erasure.packs and (not config.is_cluster or packs.is_shared()),
        )

    # -- opening and the layout ----------------------------------------------------------------------------------

    def open(self) -> None:
        """Find the local disks and log the warnings. The pool need not exist yet. Raises: PoolRefused for a mistake."""
        self._inspect(WAIT_MAX_S, is_strict=True)
        if not self._is_open:
            self._is_open = True
            self._log_new_warnings()

    def close(self) -> None:
        self._is_open = False
        if self._remote:
            self._remote.close()
        run_all([Job(mount.close) for mount in self._mounts], REFRESH_WAIT_MAX_S)

    @property
    def layout(self) -> Layout:
        """The newest layout known. Once there is one, this never blocks. Raises: PoolMissing, PoolRefused."""
        layout = self.known_layout()
        if layout is None:
            raise PoolMissing("No disk has the layout of the storage pool. Are the disks mounted?")
        return layout

    def known_layout(self) -> Layout | None:
        """Return the newest layout known, or None if no local disk has one. Raises: PoolRefused."""
        if self._assembly.layout is None:
            self._inspect(WAIT_MAX_S)
        else:
            self.refresh_soon()
        return self._assembly.layout

    def refresh(self) -> Layout:
        """Look at the local directories again. Only the first call waits for a hung disk. Raises: as `layout`."""
        if self._assembly.layout is not None:
            self._inspect(REFRESH_WAIT_MAX_S)
        return self.layout

    def refresh_soon(self) -> None:
        """Start a refresh, and probe the failed disks, unless that was done within REFRESH_EVERY_S. Never blocks."""
        now_s = self._monotonic()
        if now_s - self._refreshed_s >= REFRESH_EVERY_S:
            self._refreshed_s = now_s
            for job in (*self._looks(), *self._breaker.due_probes()):
                if not job.is_running:
                    job.request()

    def adopt(self, layout: Layout) -> None:
        """Use a layout from elsewhere if it is newer, without storing it. Raises: PoolRefused for another pool's."""
        self._require_same_pool(layout)
        self._settle(offered=layout)

    def publish(self, layout: Layout) -> int:
        """Write a layout to its disks, and return how many of them have it or a newer one. Raises: PoolRefused."""
        self._inspect(WAIT_MAX_S)
        self._require_same_pool(layout)
        content, stored = layout.dump(), set()

        def write(disk: Disk) -> None:
            if isinstance(disk, LocalDisk) and disk.waiting_s() > HUNG_S:
                return
            with suppress(ServiceUnavailable, SlowDown):
                disk.write_document(LAYOUT, content)
                stored.add(disk.id)

        disks = {member.id: self._disk(member, layout) for member in layout.disks}
        # A local disk that is being removed gets the layout too, so that it cannot pass for a member later.
        leaving = [disk for disk in self.local_disks() if disk.id not in disks]
        run_all([Job(functools.partial(write, disk)) for disk in (*disks.values(), *leaving)], WAIT_MAX_S)
        count = sum(disk_id in stored for disk_id in disks)
        if count:
            self._settle(offered=layout)
            self._inspect(REFRESH_WAIT_MAX_S)
        return count

    def warnings(self) -> list[str]:
        """Return what the operator should know about the local directories, as of the last refresh."""
        return (assembly := self._assembly).mistakes + assembly.warnings

    # -- disks ---------------------------------------------------------------------------------------------------

    def disk(self, member: Member) -> Disk:
        """Return a member's disk. If the disk is missing, the methods of the result raise DiskUnavailable."""
        return self._disk(member, self._assembly.layout or self.known_layout())

    def local_disks(self) -> list[LocalDisk]:
        """Return the usable disks of this machine, including those that are prepared but not yet in the layout."""
        self.known_layout()
        return [found.disk for found in self._assembly.usable.values() if found.disk]

    def local_disk(self, disk_id: str) -> Disk:
        """Return a disk of `local_disks` by its id, or a missing disk. Another process may just have prepared it."""
        self.refresh_soon()
        if disk_id not in self._assembly.usable:
            self._inspect(REFRESH_WAIT_MAX_S)
        return self._local(disk_id) or MissingDisk(disk_id)

    def path_of(self, member: Member) -> str:
        """Return where a disk is mounted on this machine, or else the path at which it was added. Never blocks."""
        return self._assembly.usable.get(member.id, member).path

    def is_up(self, member: Member) -> bool:
        """Return whether a disk is worth calling. Never blocks."""
        self.refresh_soon()
        if self._breaker.is_down(member.id):
            return False
        if member.node != self.node:
            return self._remote is not None
        disk = self._local(member.id)
        return disk is not None and disk.waiting_s() <= HUNG_S

    def is_writable(self, member: Member) -> bool:
        """Return whether a disk is up, and is not known to be full or read-only. Never blocks."""
        found = self._assembly.usable.get(member.id)
        is_full = (found and not found.is_writable) or self._breaker.is_full(member.id)
        return self.is_up(member) and not is_full

    def failed(self, member: Member, error: BaseException) -> None:
        """Record that a call to a disk failed or timed out. The disk counts as down until a probe succeeds.

        SlowDown only marks the disk as full, and an error that concerns one fragment is ignored.
        """
        self._breaker.failed(member, error)

    def probe(self, member: Member) -> bool:
        """Ask a disk whether it works, and update `is_up` accordingly. This blocks if the disk hangs."""
        disk = self.disk(member)
        try:
            disk.state()
        except (ServiceUnavailable, SlowDown) as error:
            self.failed(member, error)
            return False
        return self._recovered(disk)

    # -- new disks -----------------------------------------------------------------------------------------------

    def prepare(self, path: str, *, adopts_blobs: bool = False) -> Member:
        """Give an empty directory the id of a disk, and return it as a member for a layout. Repeating this is safe.

        Only the formation of a pool and operators' commands may call this, because an empty directory is otherwise an
        unmounted disk. If `adopts_blobs` is true, the directory may hold this store's blobs in the `local` backend.
        A disk that has left this pool is taken back with its fragments.

        Raises: PoolRefused.
        """
        path = os.path.abspath(path)
        self._inspect(WAIT_MAX_S, is_strict=True)
        if path not in self.paths:
            self._require_findable(path)
            self._watch({path})
        layout = self._assembly.layout
        try:
            disk_id = directory.prepare(path, adopts_blobs=adopts_blobs, pool=layout.pool if layout else None)
            status = os.statvfs(path)
        except OSError as error:
            raise directory.unusable(path, error) from error
        self._inspect(WAIT_MAX_S, is_strict=True)
        found = self._assembly.usable.get(disk_id) or self._former_disk(path)
        if found is None or (found.is_used and self._assembly.layout is None):
            raise PoolRefused(
                f"{path} holds a disk of another pool or node, or one whose layout is lost: check that it is the "
                "intended disk, or use an empty one"
            )
        return Member(disk_id, self.node, path, status.f_blocks * status.f_frsize)

    def create(self) -> Layout:
        """Form a pool of this machine's empty directories, unless one exists, and return its layout.

        Several processes may call this at once, and a call completes an earlier one that was interrupted.

        Raises: PoolRefused.
        """
        if layout := self.known_layout():
            return layout
        if len(self.paths) < 2:
            raise PoolRefused("the erasure backend needs at least two disks: list more, or use the local backend")
        parity = placement.first_parity(len(self.paths), self._parity, self._minio_parity)
        code = placement.default_code(len(self.paths), data=self._data, parity=parity)
        placement.require_enough_disks(code, len(self.paths))
        self._require_blank()
        first = self.prepare(min(self.paths)).path
        try:
            with directory.locked(os.path.join(first, directory.PENDING)):
                if layout := self.known_layout():
                    return layout
                members = [self.prepare(path) for path in self.paths]
                if self.publish(placement.first_layout(secrets.token_hex(16), code, members)) < len(members):
                    _log_warnings(["the new pool's layout could not be written to every disk"])
        except OSError as error:
            raise directory.unusable(first, error) from error
        return self.layout

    def log_other_parity(self) -> None:
        """Warn if the pool's code does not have the parity that MinIO's storage class asks for."""
        code, wanted = self.layout.code, self._minio_parity
        if wanted not in (None, code.parity):
            reason = (
                f"MINIO_STORAGE_CLASS_STANDARD is EC:{wanted}, but the pool has the code {code}, with a parity of "
                f"{code.parity}. A pool's code cannot be changed"
            )
            _log.warning("pool.parity_differs", extra={"reason": reason})

    def _former_disk(self, path: str) -> Finding | None:
        """Return what is at `path` if it is a disk of this pool that the layout no longer lists."""
        layout, found = self._assembly.layout, next(mount.finding for mount in self._mounts if mount.path == path)
        if not (layout and found.disk and found.layout and found.layout.pool == layout.pool):
            return None
        return None if any(member.id == found.disk.id for member in layout.disks) else found

    def _require_findable(self, path: str) -> None:
        """Raise PoolRefused unless other processes would find a disk at a path that the settings do not list."""
        layout = self._assembly.layout
        if not layout or not any(member.node == self.node and member.path in self.paths for member in layout.disks):
            raise PoolRefused(f"{path} is not listed in storage.erasure.disks: add it there, and restart the server")
        if mistakes := overlaps([Finding(each) for each in (*self.paths, path)]):
            raise PoolRefused(mistakes[0])

    def _require_blank(self) -> None:
        """Raise PoolRefused, before anything is written, unless each directory is empty or is an unused disk."""
        for found in (mount.finding for mount in self._mounts):
            if found.warning:
                raise PoolRefused(found.warning)
            if found.is_used and not self.known_layout():
                raise PoolRefused(f"{found.path} has been used, but no disk has the layout: mount the other disks")

    # -- internals -----------------------------------------------------------------------------------------------

    def _inspect(self, wait_max_s: float, *, is_strict: bool = False) -> None:
        """Look at all directories. Raises: PoolRefused for a mistake, if `is_strict` or no layout is in use yet."""
        watched = len(self._mounts)
        run_all(self._looks(), wait_max_s)
        self._settle(is_strict=is_strict)
        run_all([mount.look for mount in self._mounts[watched:]], wait_max_s)  # paths that the layout has revealed

    def _looks(self) -> list[Job]:
        return [mount.look for mount in self._mounts] + ([self._file_look] if self._layout_file else [])

    def _watch(self, paths: set[str]) -> None:
        with self._lock:
            new = sorted(paths.difference(mount.path for mount in self._mounts))
            self._mounts += tuple(MountPoint(path, self._make_disk, self._seen, is_listed=False) for path in new)

    def _read_layout_file(self) -> None:
        with suppress(OSError, UnreadableLayout):  # the disks have the layout too
            if self._layout_file and (content := directory.read_small(self._layout_file)):
                before, self._from_file = self._from_file, Layout.load(content)
                if before != self._from_file and self._assembly.layout is not None:
                    self._settle()

    def _seen(self, before: Finding, found: Finding) -> None:
        # The first layout is chosen by `_inspect`, which has seen all directories and can refuse a mixture.
        if found != before and self._assembly.layout is not None:
            self._settle()
        if found.disk and (found != before or not self._breaker.is_backing_off(found.disk.id)):
            self._recovered(found.disk)
        if found.disk and found.is_used and self._assembly.layout and found.disk.id not in self._assembly.usable:
            found.disk.close()  # it has left the pool, and open files would keep it from being unmounted

    def _settle(self, *, offered: Layout | None = None, is_strict: bool = False) -> None:
        with self._lock:
            previous = self._assembly
            findings = [mount.finding for mount in self._mounts]
            assembly = assemble(findings, self.node, previous, (self._from_file, offered))
            mistakes = assembly.mistakes + contradictions(assembly.layout, self._data, self._parity)
            if mistakes and (is_strict or previous.layout is None):
                raise PoolRefused(mistakes[0])
            self._assembly = assembly
            if self._is_open and assembly.lacks_new_disk(previous, self.node):
                self._second_look.request()  # the last look at the disk's directory may be older than the layout
        if assembly.layout:
            self._watch(unlisted_paths(assembly.layout, self.node, self.paths))
        if self._is_open and not self._second_look.is_running:
            self._log_new_warnings()

    def _look_again(self) -> None:
        self._inspect(REFRESH_WAIT_MAX_S)
        self._log_new_warnings()

    def _log_new_warnings(self) -> None:
        with self._lock:
            known, self._logged = self._logged, (current := self.warnings())
        _log_warnings([each for each in current if each not in known])

    def _require_same_pool(self, layout: Layout) -> None:
        known = self.known_layout()
        if known and known.pool != layout.pool:
            raise PoolRefused(f"the layout belongs to the pool {layout.pool}, but the disks to the pool {known.pool}")

    def _recovered(self, disk: Disk) -> bool:
        if isinstance(disk, LocalDisk) and disk.waiting_s() >= REFRESH_EVERY_S:
            return False  # the probe was answered from the kernel's cache, while another call is still stuck
        self._breaker.recovered(disk.id)
        return True

    def _local(self, disk_id: str) -> LocalDisk | None:
        found = self._assembly.usable.get(disk_id)
        return found.disk if found else None

    def _disk(self, member: Member, layout: Layout | None) -> Disk:
        if member.node == self.node:
            return self._local(member.id) or MissingDisk(member.id)
        if self._remote and layout and any(node.id == member.node for node in layout.nodes):
            return self._remote.disk(layout, member)
        return MissingDisk(member.id)


def _log_warnings(warnings: Sequence[str]) -> None:
    for warning in warnings:
        _log.warning("pool.warning", extra={"reason": warning})
