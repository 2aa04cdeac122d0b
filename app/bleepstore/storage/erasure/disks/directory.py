"""The directory of a disk: how it gets its identity, and how the server recognises it.

    disk.json                   a sealed document (../sealed.py): {"checksum": "…", "format": 1, "id": "5be2…"}
    documents/layout            the layout, and other small documents
    fragments/4+2/4/f/4f0c…     a fragment (fragment.py); copies are in fragments/copies
    fragments/packs/7d/7d31…    a pack of small fragments, each of which has a link in place of its file (pack.py)
    fragments/packs/unsettled/  a file for each pack whose links are not yet durable
    fragments/packs/index/4f    where the settled packs have the fragments of a set (pack_index.py)
    fragments/packs/canary      a link that is missing if another program has dropped the links (packs.py)
    pending/4f/4f0c…            an empty file for each blob that needs healing
    tmp/812-9b1f…/              temporary files of one process (local/temp_dir.py)
    blobs/4/f/4f0c…             only if the directory belonged to the `local` backend: a copy without checksums
    .bleepstore/                only with `server URL…`: the node's own files (cluster/greetings/derived_secret.py)

An unmounted disk leaves an empty mount point. The top-level entries are therefore created only by `prepare`, or beside
a `disk.json` that has the expected id. All other writes go below those entries, and fail if they are missing.
"""

from __future__ import annotations

import fcntl
import os
import re
import secrets
import shlex
from collections.abc import Callable, Iterator
from contextlib import closing, contextmanager, suppress
from typing import Final

from bleepstore.config.minio.data_dir import why_incomplete_volume
from bleepstore.storage.base import MARK_NAME
from bleepstore.storage.erasure import sealed
from bleepstore.storage.erasure.disk import DOCUMENT_MAX_BYTES, LAYOUT, PoolRefused
from bleepstore.storage.erasure.layout import Layout, UnreadableLayout
from bleepstore.storage.local import files
from bleepstore.storage.local.temp_dir import LockedDirectory
from bleepstore.util import durable_files, file_modes

FORMAT: Final = 1
FORMAT_WITH_PACKS: Final = 2
IDENTITY: Final = "disk.json"
DOCUMENTS, FRAGMENTS, PENDING, TMP, BLOBS = "documents", "fragments", "pending", "tmp", "blobs"
PACKS: Final = f"{FRAGMENTS}/packs"

_TOP_LEVEL: Final = (DOCUMENTS, FRAGMENTS, PENDING, TMP)
# Entries that a file system or the server itself may put in a directory before it becomes a disk.
_HARMLESS: Final = re.compile(r"lost\+found|\.zfs|\.snapshots?|metadata\.db.*|raft|\.bleepstore|.*\.lock")
_TEMPORARY: Final = re.compile(r"[0-9]+-[0-9a-f]{16}")
_NAMES_SHOWN_MAX: Final = 3


class NewerDisk(PoolRefused):
    """A newer release prepared the disk."""


def read_id(root: str) -> str | None:
    """Return the id of the disk in a directory, or None if there is none. Raises: OSError, PoolRefused."""
    path = os.path.join(root, IDENTITY)
    text = read_small(path)
    if text is None:
        return None
    try:
        disk_id = sealed.load(text, FORMAT_WITH_PACKS).get("id")
    except sealed.NewerFormat as error:
        raise NewerDisk(f"{path} {error}") from error
    except ValueError:
        disk_id = None
    if not disk_id or not isinstance(disk_id, str):
        raise PoolRefused(f"{path} is damaged: {_renewal_advice(root)}")
    return disk_id


def format_of(root: str) -> int:
    """Return the format of a disk whose `disk.json` is intact, or else 0. Raises: OSError."""
    with suppress(ValueError):
        return int(sealed.load(read_small(os.path.join(root, IDENTITY)) or b"", FORMAT_WITH_PACKS)["format"])
    return 0


def identity(disk_id: str, number: int) -> bytes:
    """Return the content of `disk.json` in the format `number`."""
    return sealed.dump({"id": disk_id}, number)


def read_small(path: str) -> bytes | None:
    """Return the first DOCUMENT_MAX_BYTES of a file, or None if it does not exist. Raises: OSError."""
    try:
        fd = os.open(path, os.O_RDONLY | os.O_CLOEXEC)
    except FileNotFoundError, NotADirectoryError:
        return None
    try:
        return os.read(fd, DOCUMENT_MAX_BYTES)
    finally:
        os.close(fd)


def require_empty(root: str, *, adopts_blobs: bool = False) -> None:
    """Raise PoolRefused unless a directory without a `disk.json` may become a disk. May also raise OSError."""
    objection = _objection(root, adopts_blobs)
    if objection and not files.exists(os.path.join(root, IDENTITY)):  # another process may just have prepared it
        raise PoolRefused(f"{root} {objection}")


def is_used(root: str) -> bool:
    """Return whether a disk has ever stored a document or a fragment. Raises: OSError."""
    return any(files.names(os.path.join(root, name)) for name in (DOCUMENTS, FRAGMENTS))


def prepare(root: str, *, adopts_blobs: bool = False, pool: str | None = None) -> str:
    """Make an empty or missing directory a disk, unless it is one, and return its id. Raises: OSError, PoolRefused.

    If `adopts_blobs` is true, the directory may hold the blobs of the `local` backend. A disk of the pool with the id
    `pool` that has lost its identity gets a new one, and keeps its fragments.
    """
    file_modes.make_directories(root)
    with locked(root):
        try:
            if disk_id := read_id(root):
                return disk_id
            require_empty(root, adopts_blobs=adopts_blobs)
        except PoolRefused as error:
            if isinstance(error, NewerDisk) or pool is None or _pool_of(root) != pool:
                raise
        make_top_level(root)
        disk_id = secrets.token_hex(16)
        with closing(LockedDirectory(os.path.join(root, TMP))) as own:
            content = identity(disk_id, FORMAT_WITH_PACKS if files.exists(os.path.join(root, PACKS)) else FORMAT)
            durable_files.replace(os.path.join(root, IDENTITY), content, os.path.join(own.path, disk_id))
        return disk_id


def unusable(root: str, error: OSError) -> PoolRefused:
    """Return the refusal for a directory that could not be prepared."""
    return PoolRefused(f"{root} cannot become a disk: {file_modes.with_user_advice(error.strerror or str(error))}")


@contextmanager
def locked(directory: str) -> Iterator[None]:
    """Exclude other threads and processes that lock the same directory. The lock needs no file. Raises: OSError."""
    fd = os.open(directory, os.O_RDONLY | os.O_DIRECTORY | os.O_CLOEXEC)
    try:
        fcntl.flock(fd, fcntl.LOCK_EX)
        yield
    finally:
        os.close(fd)


def make_top_level(root: str, require: Callable[[], None] = lambda: None) -> None:
    """Create the missing top-level directories, unless `require` raises. Raises: OSError.

    `require` runs after the search, because the directories are also missing if the disk has just been unmounted.
    """
    missing = [path for name in _TOP_LEVEL if not os.path.isdir(path := os.path.join(root, name))]
    require()
    for path in missing:
        try:
            file_modes.make_directory(path)
        except FileExistsError:
            if not os.path.isdir(path):  # otherwise another process has just created it
                raise
    if missing:
        durable_files.sync_directory(root)


def _pool_of(root: str) -> str | None:
    """Return the id of the pool whose layout a directory holds, if it holds one."""
    with suppress(UnreadableLayout):
        return Layout.load(read_small(os.path.join(root, DOCUMENTS, LAYOUT)) or b"").pool
    return None


def _renewal_advice(root: str) -> str:
    if _pool_of(root) is None:
        return "restore that file, or use another disk"
    return f"if the disk belongs to this pool, `bleepstore disk replace {shlex.quote(root)}` keeps its fragments"


def _objection(root: str, adopts_blobs: bool) -> str | None:
    names = {name for name in files.names(root) if not _HARMLESS.fullmatch(name)}
    if ".minio.sys" in names:
        return "holds MinIO's data: use an empty directory, and copy MinIO's drives with `bleepstore migrate DIR…`"
    if FRAGMENTS in names and is_used(root):
        return f"has the files of a disk but no {IDENTITY}: {_renewal_advice(root)}"
    if adopts_blobs:
        names -= {BLOBS, MARK_NAME}
    elif BLOBS in names and TMP in names:
        return "holds the objects of a store with the `local` backend: use an empty directory"
    # An interrupted `prepare` leaves the top-level directories behind.
    foreign = sorted(name for name in names if name not in _TOP_LEVEL or not _is_left_over(os.path.join(root, name)))
    if foreign and (reason := why_incomplete_volume(root)):
        return (
            f"{reason}. BleepStore needs empty drives of its own; `bleepstore migrate DIR…` reads MinIO's whole drives"
        )
    shown = ", ".join(foreign[:_NAMES_SHOWN_MAX]) + (", …" if len(foreign) > _NAMES_SHOWN_MAX else "")
    return f"contains other files ({shown}): use an empty directory" if foreign else None


def _is_left_over(directory: str) -> bool:
    return os.path.isdir(directory) and all(_TEMPORARY.fullmatch(name) for name in files.names(directory))
