"""Recognises the drives of one MinIO, walks their files, and decides what a majority of them says about a key.

Files are opened read-only, and no symbolic link is followed. A *path* is relative to a drive, such as BUCKET/KEY.
"""

from __future__ import annotations

import errno
import os
import stat
from collections import Counter
from collections.abc import Callable, Iterator, Sequence
from functools import partial
from io import FileIO
from typing import IO, Final, NamedTuple

from bleepstore.config import ConfigError
from bleepstore.config.minio.data_dir import MINIO_DIRECTORY, why_incomplete_volume
from bleepstore.migration.minio.volume import xl_meta
from bleepstore.migration.minio.volume.documents import from_json
from bleepstore.migration.minio.volume.obstacles import DAMAGED, UNKNOWN_FORMATS, Obstacle, parsing
from bleepstore.migration.minio.volume.shards import Shard, shard_bytes
from bleepstore.migration.minio.volume.xl_meta import Meta, Part, Span, Version

FORMAT_MAX_BYTES: Final = 1 << 20
DEPTH_MAX: Final = 513  # a key of 1,024 bytes has up to 512 levels, and its parts are in a directory below it
SINGLE: Final = "xl-single"

_XL_JSON: Final = "xl.json"  # what MinIO wrote instead of xl.meta until 2020
_FORMAT_FIELDS: Final = {"version", "format", "id", "xl", "this", "sets", "distributionAlgo"}
_ABSENT: Final = (errno.ENOENT, errno.ENOTDIR, errno.ENAMETOOLONG)

Visit = Callable[[os.DirEntry[str]], None]
Complain = Callable[[str, Obstacle], None]  # gets a path, and why it cannot be read


class Format(NamedTuple):
    """What .minio.sys/format.json says."""

    kind: str
    deployment_id: str
    drive_id: str
    sets: tuple[tuple[str, ...], ...]


class Drive(NamedTuple):
    root: str
    place: int  # in its set


class Stored(NamedTuple):
    """A version, and the drives that agree on it, with the place of its inline data in their xl.meta."""

    version: Version
    holders: list[tuple[Drive, Span | None]]


def parse_format(text: bytes) -> Format:
    """Raises: Obstacle."""
    with parsing("format.json"):
        if len(text) > FORMAT_MAX_BYTES:
            raise ValueError(f"it is larger than {FORMAT_MAX_BYTES >> 20} MiB")
        fields = from_json(text)
        if fields["format"] not in ("xl", SINGLE):
            raise Obstacle(f"format.json has the unknown format {fields['format']!r}")
        xl = fields["xl"]
        if unknown := {*fields, *xl} - _FORMAT_FIELDS:
            raise Obstacle(f"format.json has the unknown field {min(unknown)!r}")
        if (fields["version"], xl["version"]) != ("1", "3"):
            raise Obstacle("format.json has an unknown version")
        sets = tuple(tuple(map(str, each)) for each in xl["sets"])
        if sum(each.count(xl["this"]) for each in sets) != 1:
            raise ValueError("the drive is not in one of its sets")
        return Format(fields["format"], str(fields["id"]), xl["this"], sets)


class Drives:
    """Some or all drives of one pool. Raises: ConfigError, unless at least half of each set is there."""

    def __init__(self, directories: Sequence[str]) -> None:
        formats = {os.path.realpath(each): _format_of(each) for each in directories}
        self.roots, first = list(formats), next(iter(formats.values()))
        self.id, self.is_single, self._width = first.deployment_id, first.kind == SINGLE, len(first.sets[0])
        roots: dict[str, str] = {}
        for root, found in formats.items():
            if (found.deployment_id, found.sets) != (self.id, first.sets):
                raise ConfigError(f"{root} belongs to another MinIO, or another pool, than {self.roots[0]}")
            if roots.setdefault(found.drive_id, root) != root:
                raise ConfigError(f"{root} and {roots[found.drive_id]} are copies of the same drive")
        self._sets = [[Drive(roots[id_], n) for n, id_ in enumerate(ids) if id_ in roots] for ids in first.sets]
        self.missing = sum(map(len, first.sets)) - len(roots)
        if any(2 * len(each) < self._width for each in self._sets):
            total = self.missing + len(roots)
            raise ConfigError(f"this MinIO had {total} drives, and {self.missing} are not named; that is too many")

    def folders(self) -> list[str]:
        """Return the sorted top-level directories that most drives have. Raises: Obstacle."""
        counts: Counter[str] = Counter()
        for root in self.roots:
            try:
                entries = [each for each in os.scandir(root) if each.name[0] != "." and each.name != "lost+found"]
            except OSError as error:
                raise _explained(root, error) from None
            for entry in entries:
                if entry.is_symlink():
                    raise _link(entry.path)
                counts[entry.name] += entry.is_dir()
        return sorted(name for name, count in counts.items() if count and 2 * count >= len(self.roots))

    def walk(self, top: str, complain: Complain, visit: Visit = lambda _: None) -> Iterator[str]:
        """Yield each path below `top` that has an xl.meta or an xl.json on any drive, once and in no order.

        `visit` gets every file.
        """
        for drives in self._sets:
            for index, drive in enumerate(drives):
                if os.path.realpath(start := f"{drive.root}/{top}") != start:
                    complain(top, _link(start))
                    continue
                for path in _walk(drive.root, top, complain, visit):
                    if not any(_is_key(f"{each.root}/{path}") for each in drives[:index]):
                        yield path

    def versions(self, path: str) -> list[Stored]:
        """Return the versions at a path, newest first. Raises: Obstacle."""
        if {"", ".", ".."} & set(path.split("/")) or "\0" in path:
            return []
        return [each for drives in self._sets for each in self._elected(drives, path)]

    def shards(self, path: str, stored: Stored, part: Part) -> dict[int, Shard]:
        """Return enough shards to read a part, by their index. Raises: Obstacle."""
        version, found, obstacle = stored.version, {}, None
        for drive, span in sorted(stored.holders, key=lambda each: version.distribution[each[0].place]):
            try:
                shard = _shard(f"{drive.root}/{path}", version, part, span)
            except Obstacle as error:
                obstacle = error
                continue
            found[version.distribution[drive.place] - 1] = shard
            if len(found) == version.data_shards:
                return found
        raise obstacle or Obstacle(f"only {len(found)} drives have it, and it needs {version.data_shards}", DAMAGED)

    def _elected(self, drives: list[Drive], path: str) -> list[Stored]:
        """Apply MinIO's rule that a write needs more than half of a set, counting absent drives for every side."""
        metas, obstacle = {}, None
        for drive in drives:
            try:
                metas[drive] = _meta(f"{drive.root}/{path}")
            except Obstacle as error:
                obstacle = error
        candidates: dict[str, list[Stored]] = {}
        for drive, meta in metas.items():
            for version in meta.versions:
                if not version.is_marker and len(version.distribution) != self._width:
                    raise Obstacle("it was written for another number of drives", DAMAGED)
                known = candidates.setdefault(version.id, [])
                if (same := next((each for each in known if _agree(each.version, version)), None)) is None:
                    if len(known) > 2 * self._width:  # each further one would be compared with all of them
                        raise Obstacle("many of its versions have the same id", DAMAGED)
                    known.append(same := Stored(version, []))
                same.holders.append((drive, meta.inline.get(version.id)))
        needed = self._width // 2 + 1 - (self._width - len(metas))
        if obstacle is not None and needed < 1:
            raise obstacle
        elected = []
        for known in candidates.values():
            winners = [each for each in known if len(each.holders) >= needed]
            may_be_absent = len(metas) - sum(len(each.holders) for each in known) >= needed
            if len(winners) + may_be_absent != 1:
                raise Obstacle("no majority of the drives agrees on it", DAMAGED)
            elected += winners
        return sorted(elected, key=lambda each: each.version.modified_ns, reverse=True)


def read_file[T](path: str, read: Callable[[IO[bytes]], T]) -> T:
    """Apply `read` to a regular file. Raises: Obstacle."""
    try:
        fd = os.open(path, os.O_RDONLY | os.O_NOFOLLOW | os.O_NONBLOCK)
        try:
            if stat.S_ISREG(mode := os.fstat(fd).st_mode):
                return read(FileIO(fd, closefd=False))
        finally:
            os.close(fd)
    except OSError as error:
        raise _explained(path, error) from None
    raise _Absent(f"{path} is missing", DAMAGED) if stat.S_ISDIR(mode) else Obstacle(f"{path} is not a regular file")


def has_meta(folder: str) -> bool:
    return os.path.isfile(f"{folder}/{xl_meta.NAME}")


class _Absent(Obstacle):
    pass


def _explained(path: str, error: OSError) -> Obstacle:
    if error.errno in _ABSENT:
        return _Absent(f"{path} is missing", DAMAGED)
    if error.errno == errno.ELOOP:
        return _link(path)
    advice = f" for user {os.geteuid()}" if error.errno == errno.EACCES else ""
    return Obstacle(f"{path} cannot be read: {error.strerror}{advice}")


def _link(path: str) -> Obstacle:
    return Obstacle(f"{path} is a symbolic link, which is not followed")


def _format_of(directory: str) -> Format:
    try:
        return parse_format(_read(os.path.join(directory, MINIO_DIRECTORY, "format.json"), 0, FORMAT_MAX_BYTES + 1))
    except Obstacle as error:
        if reason := why_incomplete_volume(directory):
            raise ConfigError(f"{directory} {reason}") from None
        raise ConfigError(f"{directory} is not a drive of MinIO that BleepStore can read: {error}") from None


def _walk(root: str, path: str, complain: Complain, visit: Visit) -> Iterator[str]:
    """Keep one directory open for each level, so that memory does not grow with a directory's entries."""
    if path.count("/") > DEPTH_MAX:
        complain(path, Obstacle(f"{root}/{path} has more than {DEPTH_MAX} levels"))
        return
    try:
        with os.scandir(f"{root}/{path}") as entries:
            for entry in entries:
                if entry.is_symlink():
                    complain(path, _link(entry.path))
                elif entry.is_dir():
                    yield from _walk(root, f"{path}/{entry.name}", complain, visit)
                else:
                    visit(entry)
                    if entry.name == xl_meta.NAME or (entry.name == _XL_JSON and not has_meta(f"{root}/{path}")):
                        yield path
    except OSError as error:
        if error.errno not in _ABSENT:
            complain(path, _explained(f"{root}/{path}", error))


def _is_key(folder: str) -> bool:
    return has_meta(folder) or os.path.isfile(f"{folder}/{_XL_JSON}")


def _meta(folder: str) -> Meta:
    try:
        return read_file(f"{folder}/{xl_meta.NAME}", xl_meta.parse)
    except _Absent:
        if os.path.isfile(f"{folder}/{_XL_JSON}"):
            raise Obstacle(f"{_XL_JSON} has the format that MinIO used until 2020", UNKNOWN_FORMATS) from None
        return Meta([], {})


def _agree(one: Version, other: Version) -> bool:
    return one._replace(system={}) == other._replace(system={}) and one.is_deleted == other.is_deleted


def _shard(folder: str, version: Version, part: Part, span: Span | None) -> Shard:
    path = f"{folder}/{xl_meta.NAME}" if span else f"{folder}/{version.directory}/part.{part.number}"
    if span and len(version.parts) == 1:
        data = xl_meta.inline_data(_read(path, *span))
        shard, size_bytes = partial(_slice, data), len(data)
    else:
        if os.path.realpath(path) != path:
            raise _link(path)
        shard, size_bytes = partial(_read, path), read_file(path, lambda file: file.seek(0, os.SEEK_END))
    if size_bytes != shard_bytes(version, part.stored_bytes):
        raise Obstacle(f"{path} has the wrong size", DAMAGED)
    return shard


def _slice(data: bytes, offset: int, size_bytes: int) -> bytes:
    return data[offset : offset + size_bytes]


def _read(path: str, offset: int, size_bytes: int) -> bytes:
    """Open the file for each read, because all transfers together could otherwise run out of descriptors."""
    return read_file(path, lambda file: os.pread(file.fileno(), size_bytes, offset))
