"""The names that are not served from an origin: the operator's patterns, and this product's own backups and exports."""

from __future__ import annotations

import re
import zlib
from contextlib import closing, suppress
from itertools import islice
from typing import Final

from bleepstore.core.objects.read import Chunks
from bleepstore.origins.sources.base import ObjectChanged, Source, Unreadable
from bleepstore.origins.sources.entry import Entry
from bleepstore.origins.sources.writing import OWN_FOLDER
from bleepstore.util.sized_cache import DOCUMENTS_MAX_BYTES, parsed_bytes, sized_cache

EXPORT_START: Final = b'{"kind":"metadata","format":'
START_BYTES: Final = 1_024  # enough for a gzip header, a table of codes, and EXPORT_START
REPOSITORY_DEPTHS_MAX: Final = 4  # the folders of one key that are examined
SNAPSHOTS_MAX: Final = 1_000  # the names in a folder "snapshots" that are examined

# The layout is that of backup/format.py. Snapshots match too, in case bleepstore-backup.json is missing.
_SNAPSHOT: Final = re.compile(r"[\d-]{10}T\d{6}Z-[0-9a-f]{4}")
_REPOSITORY_SIGN: Final = re.compile(
    rf"(.*/)?(bleepstore-backup\.json|snapshots/{_SNAPSHOT.pattern}/metadata\.txt)", re.DOTALL
)
_REPOSITORY_PARTS: Final = ("bleepstore-backup.json", "metadata/", "objects/", "running/", "snapshots/")
_REPOSITORY_FOLDER: Final = re.compile(r"(?:\A|(?<=/))(?:metadata|objects|running|snapshots)/")
_OWN_FOLDER: Final = re.compile(rf"(?:\A|/){re.escape(OWN_FOLDER)}(?:/|\Z)")
_WILDCARDS: Final = {"**/": "(?:.*/)?", "**": ".*", "*": "[^/]*", "?": "[^/]"}


class Exclusions:
    """Matches keys against the operator's patterns and the *own names*.

    Own names are those of BleepStore's own backups and exports in the origin: keys, or folders that end with a slash.
    """

    def __init__(self, patterns: tuple[str, ...], own_names: tuple[str, ...] = ()) -> None:
        self._regex = re.compile("|".join(map(_regex_of, patterns)), re.DOTALL) if patterns else None
        self._own_keys = frozenset(own_names)
        self._own_folders = tuple(each for each in own_names if each.endswith("/"))

    def matched(self, key: str) -> str:
        """Return the key, or its folder with the final slash, if a pattern or OWN_FOLDER matches it. Otherwise ""."""
        found = (self._regex and self._regex.search(key)) or (OWN_FOLDER in key and _OWN_FOLDER.search(key))
        return key[: found.end()] if found else ""

    def own(self, key: str) -> str:
        """Return the backup or export that the key belongs to, or ""."""
        if key.startswith(self._own_folders):
            return next(each for each in self._own_folders if key.startswith(each))
        return key if key in self._own_keys else ""

    def covering(self, key: str) -> str:
        return self.matched(key) or self.own(key)


def exclusions(patterns: tuple[str, ...], own_names: tuple[str, ...] = ()) -> Exclusions:
    return _compiled((patterns, own_names))


@sized_cache(DOCUMENTS_MAX_BYTES, lambda both: parsed_bytes("".join(both[0] + both[1])))
def _compiled(both: tuple[tuple[str, ...], tuple[str, ...]]) -> Exclusions:
    return Exclusions(*both)


def repository_names(key: str) -> list[str]:
    """If the key identifies a backup repository, return the names of its files and folders. Otherwise return []."""
    found = key.endswith(("backup.json", "metadata.txt")) and _REPOSITORY_SIGN.fullmatch(key)
    return [(found[1] or "") + each for each in _REPOSITORY_PARTS] if found else []


def is_in_repository(source: Source, key: str) -> bool:
    """Return whether a key would begin a backup repository, or is in one that the origin has."""
    for found in islice(_REPOSITORY_FOLDER.finditer(key), REPOSITORY_DEPTHS_MAX):
        with suppress(Unreadable):
            if source.describe(key[: found.start()] + _REPOSITORY_PARTS[0]):
                return True
    return bool(repository_names(key))


def may_be_in_repository(source: Source, key: str) -> bool:
    """Return whether only a scan can tell that an object belongs to no backup repository."""
    tops = [key[: found.start()] for found in _REPOSITORY_FOLDER.finditer(key)]
    if len(tops) > REPOSITORY_DEPTHS_MAX or is_in_repository(source, key):
        return True
    return any(_SNAPSHOT.fullmatch(name) for top in tops for name in source.names_in(f"{top}snapshots/", SNAPSHOTS_MAX))


def may_be_export(source: Source, entry: Entry) -> bool:
    is_wanted = source.settings.include_backups
    return not is_wanted and entry.size_bytes > len(EXPORT_START) and source.is_worth_examining(entry.key)


def is_export(source: Source, entry: Entry) -> bool:
    """Return whether an object begins like a metadata export.

    An object that has changed since it was listed counts as no export. That is safe, because its old token cannot read
    it.
    """
    with suppress(ObjectChanged, Unreadable, zlib.error):
        opened = source.read(entry.key, entry.token, 0, min(entry.size_bytes, START_BYTES))
        with closing(Chunks(opened, iter(()))) as chunks:
            start = b"".join(chunks)
        if start.startswith(b"\x1f\x8b"):
            start = zlib.decompressobj(16 + zlib.MAX_WBITS).decompress(start, len(EXPORT_START))
        return start.startswith(EXPORT_START)
    return False


def is_dot_file(key: str) -> bool:
    """Return whether a file manager would hide the key. Web sites publish `.well-known` on purpose."""
    return "/." in f"/{key}".replace("/.well-known/", "/")


def _regex_of(pattern: str) -> str:
    """Translate a pattern. As in .gitignore, a final slash means a folder, and any other anchors it at the root."""
    name = pattern.rstrip("/")
    start = r"\A" if "/" in name else r"(?:\A|/)"
    pieces = re.split(r"(\*\*/|\*\*|\*|\?)", name.removeprefix("./").lstrip("/"))
    end = "/" if pattern.endswith("/") else r"(?:/|\Z)"
    return start + r"(?!\Z)" + "".join(_WILDCARDS.get(each) or re.escape(each) for each in pieces) + end
