"""Names each file on MinIO's drives that a copy leaves behind, exactly once (I18).

A file counts as copied if it is the xl.meta of a key whose versions are all copied, or a part of a copied version. No
directory is read more than twice, and only one key's parts are in memory.
"""

from __future__ import annotations

import os
import re
from collections import defaultdict
from collections.abc import Collection, Iterable, Iterator
from contextlib import suppress
from typing import Final

from bleepstore import runtime
from bleepstore.config.minio.data_dir import MINIO_DIRECTORY
from bleepstore.config.minio.options import NODE_DIRECTORY
from bleepstore.migration.minio.volume import xl_meta
from bleepstore.migration.minio.volume.drives import DEPTH_MAX, Stored, has_meta
from bleepstore.migration.report import Report

_NOT_COPIED: Final = "Not copied"
_IN_BUCKET: Final = f"{_NOT_COPIED}, because it is not part of a copied object"
_PARTLY: Final = f"{_NOT_COPIED} in full, because some of its versions are left out"
_OUTSIDE: Final = f"{_NOT_COPIED}, because it is not in a copied bucket"
_UPLOAD: Final = f"{_NOT_COPIED}, because it belongs to an unfinished upload"
_UNSEARCHED: Final = f"{_NOT_COPIED}, and the files in this folder are not listed"
_SYSTEM: Final = "MinIO's own folder, from which only identities and bucket settings are copied"

_PART: Final = re.compile(r"part\.[0-9]+")
_DATA_FOLDER: Final = re.compile(r"[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}")
# A file system's snapshots can show the volume hundreds of times, and an earlier store has no names worth listing.
_WHOLE_FOLDERS: Final = (".snapshot", ".snapshots", ".zfs", f"{NODE_DIRECTORY}-old")


class Leftovers:
    def __init__(self, roots: Collection[str], report: Report) -> None:
        self._roots, self._report = roots, report

    def in_bucket(self, file: os.DirEntry[str]) -> None:
        """Name a file that a walk has found, unless `of_key` decides about it."""
        if file.name == xl_meta.NAME:
            return
        key, _, folder = os.path.dirname(file.path).rpartition("/")
        if not (_PART.fullmatch(file.name) and _DATA_FOLDER.fullmatch(folder) and self._is_key(key)):
            self._name(_IN_BUCKET, file.path)

    def of_key(self, path: str, copied: Iterable[Stored], *, is_whole: bool) -> None:
        """Name the files of a key that the `copied` versions do not account for."""
        used: dict[str, set[str]] = defaultdict(set)  # by drive
        for version, holders in copied:
            for drive, inline in holders:
                parts = () if inline else version.parts
                used[drive.root].update(f"{version.directory}/part.{each.number}" for each in parts)
        for root in (each for each in self._roots if has_meta(f"{each}/{path}")):
            if root not in used or not is_whole:
                self._name(_PARTLY if root in used else _IN_BUCKET, f"{root}/{path}/{xl_meta.NAME}")
            for part in _parts(f"{root}/{path}"):
                if part not in used.get(root, ()):
                    self._name(_IN_BUCKET, f"{root}/{path}/{part}")

    def outside(self, buckets: Collection[str]) -> None:
        """Name everything beside the buckets' folders, apart from the store that takes the drive over."""
        known = {*buckets, MINIO_DIRECTORY, NODE_DIRECTORY}
        for root in self._roots:
            self._report.note(_SYSTEM, readable(f"{root}/{MINIO_DIRECTORY}/"))
            self._name_all(_OUTSIDE, _files(root, known))
            # Where a minority of the drives has a file instead of the bucket's folder, no walk finds it.
            self._name_all(_OUTSIDE, filter(os.path.isfile, (f"{root}/{each}" for each in buckets)))

    def uploads(self) -> None:
        for root in self._roots:
            self._name_all(_UPLOAD, _files(f"{root}/{MINIO_DIRECTORY}/multipart"))

    def is_empty(self, folder: str) -> bool:
        return not any(any(_files(f"{root}/{folder}")) for root in self._roots)

    def _is_key(self, folder: str) -> bool:
        return folder not in self._roots and has_meta(folder)

    def _name_all(self, text: str, paths: Iterator[str]) -> None:
        for path in runtime.paced(paths):
            self._name(_UNSEARCHED if path.endswith("/") else text, path)

    def _name(self, text: str, path: str) -> None:
        self._report.note(text, readable(path))


def count(reports: Iterable[Report]) -> int:
    """Return the number of files that were named. A folder that was not searched counts as one."""
    return sum(note.count for each in reports for text, note in each.notes.items() if text.startswith(_NOT_COPIED))


def readable(name: str) -> str:
    return name.encode(errors="surrogateescape").decode(errors="backslashreplace")


def _parts(key: str) -> Iterator[str]:
    """Yield each UUID/part.N in a key's folder. The bucket's walk reports what cannot be read."""
    for folder in _entries(key):
        if _DATA_FOLDER.fullmatch(folder.name) and folder.is_dir(follow_symlinks=False):
            for file in _entries(folder.path):
                if _PART.fullmatch(file.name) and not file.is_dir():
                    yield f"{folder.name}/{file.name}"


def _entries(folder: str) -> Iterator[os.DirEntry[str]]:
    with suppress(OSError), os.scandir(folder) as entries:
        yield from entries


def _files(folder: str, known: Collection[str] = (), depth: int = 0) -> Iterator[str]:
    """Yield each file and link below a folder, except below its `known` entries.

    A folder that is not searched, or cannot be, is yielded with a final slash.
    """
    try:
        with os.scandir(folder) as entries:
            for entry in (each for each in entries if each.name not in known):
                if not entry.is_dir(follow_symlinks=False):
                    yield entry.path
                elif entry.name in _WHOLE_FOLDERS or depth == DEPTH_MAX:
                    yield f"{entry.path}/"
                else:
                    yield from _files(entry.path, (), depth + 1)
    except FileNotFoundError, NotADirectoryError:
        return
    except OSError:
        yield f"{folder}/"
