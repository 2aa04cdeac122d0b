"""Lists a directory tree depth first. Only the folders of the current path are open, which bounds the memory."""

from __future__ import annotations

import os
import re
import stat
from collections.abc import Generator, Iterator
from typing import Final

from bleepstore.origins.exclusions import Exclusions
from bleepstore.origins.sources.base import OriginUnavailable
from bleepstore.origins.sources.directory.root import ABSENT, Root
from bleepstore.origins.sources.entry import Entry

DEPTH_MAX: Final = 64  # each level holds two descriptors
FORBIDDEN: Final = "the server has no permission to read it"


def token_of(status: os.stat_result) -> str:
    """Return a file's token, made of its size and mtime. Rows store this text, so its format must not change."""
    return f"{status.st_size:x}-{status.st_mtime_ns:x}"


def size_in(token: str) -> int:
    """Return the size in a file's token, or 0 if the token is from a time when the origin was a service."""
    found = re.match("([0-9a-f]+)-", token)
    return int(found[1], 16) if found else 0


def has_token(status: os.stat_result, token: str) -> bool:
    """Return whether a file matches a token, even if its mtime was truncated to seconds, as by tar or scp."""
    return (own := token_of(status)) == token or own == in_seconds(token)


def in_seconds(token: str) -> str:
    """Return a token with its time truncated to seconds."""
    found = re.fullmatch("([0-9a-f]+)-([0-9a-f]+)", token)
    return f"{found[1]}-{int(found[2], 16) // 10**9 * 10**9:x}" if found else token


def entry_of(key: str, status: os.stat_result) -> Entry:
    if stat.S_ISREG(status.st_mode):
        return Entry(key, status.st_size, status.st_mtime_ns // 1_000_000, token_of(status))
    return Entry(key, obstacle="it is a symbolic link" if stat.S_ISLNK(status.st_mode) else "it is not a regular file")


def walk(root: Root, excluded: Exclusions) -> Generator[Entry | None]:
    """Yield the entries, and None for each folder, so that every step is short. Raises: OSError, OriginUnavailable."""
    fd = root.open(checks_again=True)
    try:
        yield from _entries(root, excluded, fd, "")
        root.require_in_place(fd)
    finally:
        os.close(fd)


def _entries(root: Root, excluded: Exclusions, fd: int, prefix: str) -> Iterator[Entry | None]:
    with os.scandir(fd) as children:
        for child in children:
            name = child.name  # decoded by the locale, which must not affect the key
            key = prefix + (name if name.isascii() else os.fsencode(name).decode("utf-8", "surrogateescape"))
            try:
                status = child.stat(follow_symlinks=False)
                if stat.S_ISDIR(status.st_mode):
                    key += "/"
                    if excluded.matched(key):
                        yield None
                    else:
                        yield from _folder(root, excluded, fd, name, key)
                else:
                    root.require_foreign(status)
                    yield entry_of(key, status)
            except PermissionError:
                yield Entry(key, obstacle=FORBIDDEN)
            except OSError as error:
                if error.errno not in ABSENT:
                    raise OriginUnavailable(f"{key!r} in {root.path} cannot be listed: {error.strerror}") from None


def _folder(root: Root, excluded: Exclusions, parent_fd: int, name: str, prefix: str) -> Iterator[Entry | None]:
    if prefix.count("/") > DEPTH_MAX:
        yield Entry(prefix, obstacle=f"it is more than {DEPTH_MAX} directories deep")
        return
    fd = root.open_folder(parent_fd, name)
    try:
        yield None
        yield from _entries(root, excluded, fd, prefix)
    finally:
        os.close(fd)
