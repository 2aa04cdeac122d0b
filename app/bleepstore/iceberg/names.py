"""Maps the names of namespaces, tables and views to keys, and Iceberg's locations to prefixes."""

from __future__ import annotations

import re
from typing import Final, NamedTuple
from urllib.parse import unquote

from bleepstore.core.lifecycle.spared import CATALOG
from bleepstore.domain.names import KEY_MAX_BYTES, shown
from bleepstore.iceberg.errors import BadRequestException

ROOT: Final = CATALOG
SEPARATOR: Final = "\x1f"  # between the levels of a namespace, in a URL
PATH_MAX_BYTES: Final = KEY_MAX_BYTES // 2  # of a name with its namespace. Clients need the rest for their files

Namespace = tuple[str, ...]

# Clients disagree on "%", "+", ":", "?" and "#" in a location, and policies give "*" and "$" a meaning.
# The ranges are spelt out, because keys must not depend on Python's version of Unicode.
_UNSAFE: Final = re.compile(r"^\.|[^A-Za-z0-9_.\xa1-\ufffd\U00010000-\U0010ffff-]")
_FORBIDDEN: Final = re.compile(r"\A\.{0,2}\Z|[\0\x1f\ud800-\udfff]")  # clients remove "." and ".." from a URL
_S3_URI: Final = re.compile(r"s3[an]?://([^/]+)/(.+)", re.DOTALL)


class Name(NamedTuple):
    """The name of a table or a view."""

    namespace: Namespace
    name: str

    def __str__(self) -> str:
        return dotted((*self.namespace, self.name))

    @property
    def key(self) -> str:
        """The key of the pointer."""
        return ROOT + path_of((*self.namespace, self.name))

    def default_location(self, bucket: str, uuid: str) -> str:
        """The suffix keeps a new table away from the files of a dropped or renamed one with the same name."""
        return f"s3://{bucket}/{path_of((*self.namespace, self.name))}-{uuid.replace('-', '')[-12:]}"


def dotted(levels: Namespace) -> str:
    return shown(".".join(levels), PATH_MAX_BYTES)


def folder_of(namespace: Namespace) -> str:
    """Return the prefix of everything in a namespace."""
    return f"{ROOT}{path_of(namespace)}/" if namespace else ROOT


def key_of(namespace: Namespace) -> str:
    """Return the key of a namespace's properties. It is not the folder's, which file systems and copying tools lose."""
    return f"{folder_of(namespace)}.namespace"


def path_of(levels: Namespace) -> str:
    """Raises: BadRequestException."""
    if any(map(_FORBIDDEN.search, levels)):
        raise BadRequestException('A name must be Unicode text without 0x00 and 0x1F, and not "", "." or "..".')
    if (
        sum(map(len, levels)) > PATH_MAX_BYTES
        or len((path := "/".join(map(_escaped, levels))).encode()) > PATH_MAX_BYTES
    ):
        raise BadRequestException(f"A name with its namespace can take at most {PATH_MAX_BYTES} bytes of a key.")
    return path


def name_in(segment: str) -> str | None:
    """Return the name that a part of a key stands for, or None if the catalogue would not have written that part."""
    name = unquote(segment.replace("~", "%"))
    return name if not _FORBIDDEN.search(name) and _escaped(name) == segment else None


def levels_in(path: str) -> list[str] | None:
    """Like `name_in`, for all parts of a path."""
    levels = [name_in(each) or "" for each in path.split("/")]
    return levels if all(levels) else None


def key_in(bucket: str, uri: str) -> str | None:
    """Return the key that a location has in this bucket, or None if it is elsewhere or may be read in several ways."""
    found = _S3_URI.fullmatch(uri.rstrip("/"))
    if found is None or found[1] != bucket or not {"", ".", ".."}.isdisjoint(found[2].split("/")):
        return None
    return found[2]


def check_location(bucket: str, location: str) -> str | None:
    """Like `key_in`, for a location that a client has chosen. Raises: BadRequestException."""
    key = key_in(bucket, location)
    if key is not None and is_reserved(key):
        raise BadRequestException(f"A location must not be below {ROOT}, which belongs to the catalogue.")
    return key


def bucket_of_original(key: str, location: str) -> str | None:
    """Return the location's bucket if `key` would be inside the location there. A file with that key is then a copy."""
    found = _S3_URI.fullmatch(location)
    return found[1] if found and key.startswith(f"{found[2]}/") else None


def could_be_default(namespace: Namespace, key: str) -> bool:
    """Return whether a key is the default location of some table in this namespace."""
    folder, _, last = key.rpartition("/")
    return folder == path_of(namespace) and re.fullmatch(r".+-[0-9a-f]{12}", last) is not None


def is_reserved(key: str) -> bool:
    return f"{key}/".startswith(ROOT)


def _escaped(name: str) -> str:
    """Write each unsafe byte as "~" and two hexadecimal digits."""
    return _UNSAFE.sub(lambda found: "".join(f"~{byte:02X}" for byte in found[0].encode()), name)
