"""The files of the `local` metadata engine. They use JSON Lines, which is human-readable and needs no extra library.

    <root>/commits-<N>.jsonl            commits in order, with serial numbers of N or higher
    <root>/lock                         locked by the process that uses the directory

Each line holds a group of commits that were written together:

    [<CRC-32 of the rest>, [<serial number>, "<scope>", {"<key>": "<value>" | null, …}], …]

A scope is a partition of the key-value store, such as one bucket. A value of null deletes the key.

Scopes, keys and values are bytes, so each is encoded as a string whose first character marks the encoding:

    "=photos"       valid UTF-8, written as text
    ":/w=="         any other bytes, written as base64

A compacted file starts with the line `"compacted"`, and supersedes all older files.

Each line is appended and synced before its commits are acknowledged. After a crash, only the last line can be
incomplete. Its commits were never acknowledged, so the line is removed.
"""

from __future__ import annotations

import base64
import errno
import fcntl
import json
import os
from codecs import BOM_UTF8
from collections.abc import Iterable, Iterator, Sequence
from contextlib import suppress
from typing import Final
from zlib import crc32

from bleepstore.domain.errors import SlowDown
from bleepstore.metadata.base import MetadataUnavailable
from bleepstore.metadata.engines.group_commit import Commit
from bleepstore.util import file_modes, syscalls
from bleepstore.util.durable_files import replacing, sync_directory

_PREFIX: Final = "commits-"
_SUFFIX: Final = ".jsonl"
_UNFINISHED: Final = ".new"
_COMPACTED: Final = b'"compacted"'


def dump(commits: Iterable[Commit]) -> bytes:
    """Encode a group of commits as one line."""
    group = [
        [number, _text(scope), {_text(key): None if value is None else _text(value) for key, value in writes.items()}]
        for number, scope, writes in commits
    ]
    rest = json.dumps(group, separators=(",", ":"))[1:].encode()
    return b"[%d,%b\n" % (crc32(rest), rest)


def load(line: bytes) -> list[Commit]:
    """Decode a line into its commits. Raises: ValueError if the line is damaged."""
    checksum, _, rest = _bare(line)[1:].partition(b",")
    if not checksum.isdigit() or int(checksum) != crc32(rest):
        raise ValueError("its checksum is wrong")
    return [
        Commit(
            number,
            _bytes(scope),
            {_bytes(key): None if value is None else _bytes(value) for key, value in writes.items()},
        )
        for number, scope, writes in json.loads(b"[" + rest)
    ]


def _bare(line: bytes) -> bytes:
    """Return a line without its line ending, and without any byte order mark or whitespace that an editor added."""
    return line.removeprefix(BOM_UTF8).strip()


def _text(data: bytes) -> str:
    try:
        return f"={data.decode()}"
    except UnicodeDecodeError:
        return f":{base64.b64encode(data).decode()}"


def _bytes(text: str) -> bytes:
    return text[1:].encode() if text[0] == "=" else base64.b64decode(text[1:])


class CommitFiles:
    """The files in one directory that hold the `local` metadata engine's log of commits.

    Only one thread may append. A second thread may compact the log at the same time, by calling `replace()`.
    """

    def __init__(self, root: str) -> None:
        self.root = root
        self.compacted_bytes = 0  # the size of the compacted file
        self.log_bytes = 0  # the total size of the other files
        self._size_bytes = 0  # the size of the file that is being appended to
        self.newest = 0  # the highest number of any commit or file
        self._file = -1
        self._lock = -1

    def read(self) -> Iterator[Commit]:
        """Yield all stored commits, and then open the last file for appending.

        Raises: MetadataUnavailable if another process uses the directory or a file is damaged; OSError.
        """
        file_modes.make_directories(self.root)
        self._take_lock()
        names = self._clean()
        for name in names:
            self.newest = max(self.newest, _number(name))
            size_bytes = os.path.getsize(self._path(name))
            if self._is_compacted(name):
                self.compacted_bytes = size_bytes
            else:
                self.log_bytes += size_bytes
            for commit in self._commits(name, is_last=name == names[-1]):
                self.newest = max(self.newest, commit.number)
                yield commit
        if names and not self._is_compacted(names[-1]):
            self._append_to(names[-1])
        else:
            self.begin(self.newest + 1)

    def begin(self, number: int) -> None:
        """Switch to a new commit file, with `number` in its name. If this raises OSError, nothing has changed."""
        name = _name(number)
        os.close(file_modes.open_file(self._path(name), os.O_WRONLY))
        try:
            sync_directory(self.root)
            self._append_to(name)
        except OSError:
            with suppress(OSError):
                os.unlink(self._path(name))
            raise
        self.newest = max(self.newest, number)

    def append(self, commits: Sequence[Commit]) -> None:
        """Append commits to the current file, and sync it.

        Raises:
        * SlowDown if the disk is full. Nothing was stored.
        * MetadataUnavailable if the write failed for another reason. Nothing was stored.
        * OSError if it is unknown whether the commits were stored, for example because the sync failed.
        """
        data = dump(commits)
        try:
            written = os.write(self._file, data)
            while written < len(data):
                written += os.write(self._file, data[written:])
        except OSError as error:
            os.ftruncate(self._file, self._size_bytes)
            # Sync the truncation. Otherwise a line that lacks only its newline could count as valid after a power cut.
            syscalls.fdatasync(self._file)
            if error.errno in (errno.ENOSPC, errno.EDQUOT):
                raise SlowDown("The disk is full. Delete something or add space.") from error
            raise MetadataUnavailable(f"{self.root} cannot be written: {error.strerror}") from error
        syscalls.fdatasync(self._file)
        self._size_bytes += len(data)
        self.log_bytes += len(data)
        self.newest = commits[-1].number

    def replace(self, number: int, groups: Iterable[Sequence[Commit]]) -> None:
        """Compact the log: replace all files before the current one with a single file that contains `groups`.

        The current file is the one that receives new commits, and `number` is the number in its name.

        Raises: OSError.
        """
        name = _name(number - 1)  # files are read in numerical order, and this one must precede the current file
        path = self._path(name)
        with replacing(path, path + _UNFINISHED) as file:
            file.write(_COMPACTED + b"\n")
            file.writelines(map(dump, groups))
            size_bytes = file.tell()
        for other in self._names():
            if other < name:
                os.unlink(self._path(other))
        self.compacted_bytes, self.log_bytes = size_bytes, self._size_bytes

    def close(self) -> None:
        for descriptor in (self._file, self._lock):
            if descriptor >= 0:
                os.close(descriptor)
        self._file = self._lock = -1

    # -- the directory -------------------------------------------------------------------------------------------

    def _take_lock(self) -> None:
        self._lock = file_modes.open_file(self._path("lock"), os.O_RDWR)
        try:
            fcntl.flock(self._lock, fcntl.LOCK_EX | fcntl.LOCK_NB)
        except BlockingIOError:
            self.close()
            raise MetadataUnavailable(
                f"another process uses the metadata in {self.root}. Stop the server first."
            ) from None

    def _clean(self) -> list[str]:
        """Remove the files that a crash left behind, and return the names of the files to read."""
        for name in os.listdir(self.root):
            if name.startswith(_PREFIX) and name.endswith(_UNFINISHED):
                os.unlink(self._path(name))
        names = self._names()
        first = max((at for at, name in enumerate(names) if self._is_compacted(name)), default=0)
        for name in names[:first]:
            os.unlink(self._path(name))
        del names[:first]
        while len(names) > 1 and not os.path.getsize(self._path(names[-1])):
            # Remove empty files at the end, because only the last file is allowed to have an incomplete line.
            os.unlink(self._path(names.pop()))
        return names

    def _names(self) -> list[str]:
        return sorted(name for name in os.listdir(self.root) if name.startswith(_PREFIX) and name.endswith(_SUFFIX))

    def _path(self, name: str) -> str:
        return os.path.join(self.root, name)

    def _is_compacted(self, name: str) -> bool:
        with open(self._path(name), "rb") as file:
            return _bare(file.readline()) == _COMPACTED

    # -- one file ------------------------------------------------------------------------------------------------

    def _commits(self, name: str, *, is_last: bool) -> Iterator[Commit]:
        path, at = self._path(name), 0
        with open(path, "r+b") as file:
            for row, line in enumerate(file, start=1):
                if _bare(line) not in (b"", _COMPACTED):
                    try:
                        commits = load(line)
                    except ValueError as error:
                        if not is_last or file.read(1):
                            raise MetadataUnavailable(
                                f"{path}, line {row}, is damaged: {error}. Restore the directory from a backup."
                            ) from None
                        file.truncate(at)
                        syscalls.fsync(file.fileno())
                        return
                    yield from commits
                at += len(line)
                if not line.endswith(b"\n"):  # the checksum has shown that only the newline is missing
                    file.write(b"\n")

    def _append_to(self, name: str) -> None:
        file = os.open(self._path(name), os.O_WRONLY | os.O_APPEND | os.O_CLOEXEC)
        if self._file >= 0:
            os.close(self._file)
        self._file, self._size_bytes = file, os.fstat(file).st_size


def _name(number: int) -> str:
    return f"{_PREFIX}{number:020d}{_SUFFIX}"


def _number(name: str) -> int:
    digits = name.removeprefix(_PREFIX).removesuffix(_SUFFIX)
    return int(digits) if digits.isdigit() else 0
