"""Files that are not yet in their place, and what a killed write leaves of them in the mark's folder.

Before a swap, the new file is named OLD+NEW+RANDOM+KEY there, where OLD and NEW are tokens. Afterwards, that is the name
of the file which it has displaced. A file there is deleted only if it has one of the two tokens.
"""

from __future__ import annotations

import os
import secrets
import stat
import time
from collections.abc import Iterator
from contextlib import suppress
from typing import Final
from urllib.parse import quote

from bleepstore.origins.sources.directory.walk import token_of
from bleepstore.runtime.server_directory import try_lock
from bleepstore.util import syscalls

NEW_FILE_MODE: Final = 0o666  # before the umask
KEY_MAX_CHARS: Final = 150  # of a key's end, in a name

_DRAFT: Final = b"draft-"


class Draft:
    """A new file, which is locked for as long as its writer lives. All methods block, and raise OSError."""

    def __init__(self, folder_fd: int, mark_fd: int) -> None:
        """Without a name, the file vanishes with its writer, and inherits the group and the ACL of `folder_fd`."""
        self.name = b""  # in the mark's folder
        if (fd := syscalls.open_unnamed(folder_fd, NEW_FILE_MODE)) is None:
            self.name = draft_name()
            fd = os.open(self.name, os.O_WRONLY | os.O_CREAT | os.O_EXCL, NEW_FILE_MODE, dir_fd=mark_fd)
        self.fd = fd
        self._is_locked = bool(self.name) and try_lock(fd)

    def write(self, data: bytes) -> None:
        left = memoryview(data)
        while left:
            left = left[os.write(self.fd, left) :]
        syscalls.start_writeback(self.fd)  # while the other files of its batch are being written

    def succeed(self, folder_fd: int, name: bytes, old: os.stat_result) -> None:
        """Take over a file's owner and permissions, as far as we may, without giving anybody new access."""
        mode = old.st_mode & 0o777
        own = os.fstat(self.fd)
        if (own.st_uid, own.st_gid) != (old.st_uid, old.st_gid):
            with suppress(OSError):
                os.fchown(self.fd, -1, old.st_gid)
                os.fchown(self.fd, old.st_uid, -1)
            if os.fstat(self.fd).st_gid != old.st_gid:
                mode &= ~stat.S_IRWXG | (mode & stat.S_IRWXO) << 3
        if mode & stat.S_IRWXG:  # with an ACL, these bits are only its mask
            syscalls.copy_acl(folder_fd, name, self.fd)
        with suppress(PermissionError):  # some file systems have one mode for all files
            os.fchmod(self.fd, mode)

    def stamp(self) -> os.stat_result:
        """Give the file a time that makes its token unique. The kernel's would be too coarse."""
        now_ns = time.time_ns() // 1_000 * 1_000
        os.utime(self.fd, ns=(now_ns, now_ns))
        return os.fstat(self.fd)

    def sync(self) -> None:
        """Make the file durable. It needs a name first, or a file system without a journal would store it as deleted."""
        assert self.name
        syscalls.fsync(self.fd)

    def link(self, mark_fd: int, folder_fd: int, name: bytes) -> None:
        """Add a name, unless it is taken."""
        os.link(self.name, name, src_dir_fd=mark_fd, dst_dir_fd=folder_fd)

    def rename(self, mark_fd: int, name: bytes) -> None:
        """Give the file this name in the mark's folder."""
        self._is_locked = self._is_locked or try_lock(self.fd)
        if self.name:
            os.rename(self.name, name, src_dir_fd=mark_fd, dst_dir_fd=mark_fd)
        else:
            syscalls.link_unnamed(self.fd, mark_fd, name)
        self.name = name

    def close(self, mark_fd: int | None) -> None:
        os.close(self.fd)
        if self.name and mark_fd is not None:
            with suppress(OSError):  # a scan removes it
                os.unlink(self.name, dir_fd=mark_fd)


def draft_name() -> bytes:
    return _DRAFT + secrets.token_hex(8).encode()


def swap_name(old_token: str, new_token: str, key: str) -> bytes:
    return f"{old_token}+{new_token}+{secrets.token_hex(4)}+{quote(key, safe='')[-KEY_MAX_CHARS:]}".encode()


def has_token(mark_fd: int, name: bytes, token: str) -> bool:
    """Return whether a displaced file has the token. One that `clear` has just removed had it."""
    try:
        status = os.lstat(name, dir_fd=mark_fd)
    except FileNotFoundError:
        return True
    return stat.S_ISREG(status.st_mode) and token_of(status) == token


def clear(mark_fd: int) -> Iterator[str]:
    """Remove the leftovers from a mark's folder, and yield the names of the files that must stay."""
    for name in map(os.fsencode, os.listdir(mark_fd)):
        old_token, new_token, *_ = *os.fsdecode(name).split("+"), ""
        try:
            if has_token(mark_fd, name, old_token):
                os.unlink(name, dir_fd=mark_fd)
            elif name.startswith(_DRAFT) or has_token(mark_fd, name, new_token):
                _remove_if_abandoned(mark_fd, name)
            else:
                yield name.decode(errors="replace")
        except FileNotFoundError:
            pass  # its writer has just ended
        except PermissionError:  # a read-only draft cannot be locked, and must not hide the other files
            yield name.decode(errors="replace")


def _remove_if_abandoned(mark_fd: int, name: bytes) -> None:
    fd = os.open(name, os.O_RDWR | os.O_NOFOLLOW | os.O_NONBLOCK, dir_fd=mark_fd)
    try:
        status = os.fstat(fd)
        is_ours = name.startswith(_DRAFT) or token_of(status).encode() == name.split(b"+")[1]
        # The writer may have swapped the file, and ended, since it was opened here.
        if is_ours and try_lock(fd) and os.path.samestat(status, os.lstat(name, dir_fd=mark_fd)):
            os.unlink(name, dir_fd=mark_fd)
    finally:
        os.close(fd)
