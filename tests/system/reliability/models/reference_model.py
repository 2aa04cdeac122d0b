"""An in-memory model of a bucket that follows the S3 documentation. R-01 compares the server with it."""

from __future__ import annotations

import hashlib
from collections.abc import Iterable, Mapping
from dataclasses import dataclass, field, replace

PART_BYTES_MIN = 5 << 20  # applies to every part except the last
NULL = "null"  # the id of a version that was written while versioning was not enabled


@dataclass(frozen=True)
class Version:
    """An object version, or a delete marker if `body` is None."""

    id: str
    body: bytes | None
    etag: str = ""
    metadata: Mapping[str, str] = field(default_factory=dict)
    tags: Mapping[str, str] = field(default_factory=dict)


@dataclass
class Upload:
    key: str
    metadata: Mapping[str, str]
    parts: dict[int, bytes] = field(default_factory=dict)


@dataclass
class Model:
    """The state of a bucket. `keys` maps each key to its versions, newest first, and contains no empty lists."""

    versioning: str = ""  # can become Enabled or Suspended, but never empty again
    keys: dict[str, list[Version]] = field(default_factory=dict)
    uploads: dict[str, Upload] = field(default_factory=dict)

    def current(self, key: str) -> Version | None:
        """Return the version that a GET without a version id would find, or None."""
        newest = self.keys.get(key, [None])[0]
        return None if newest is None or newest.body is None else newest

    def current_keys(self) -> list[str]:
        return sorted((key for key in self.keys if self.current(key)), key=str.encode)

    def put(self, key: str, new: Version) -> None:
        """Add a version with the id that the server returned. Unless versioning is enabled, it is the null version."""
        if self.versioning != "Enabled":
            new = replace(new, id=NULL)
            self.remove(key, NULL)
        self.keys.setdefault(key, []).insert(0, new)

    def delete(self, key: str, marker_id: str) -> None:
        """Delete without a version id."""
        if self.versioning:
            self.put(key, Version(marker_id, None))
        else:
            self.remove(key, NULL)

    def remove(self, key: str, version_id: str) -> None:
        """Delete one version permanently."""
        left = [version for version in self.keys.pop(key, []) if version.id != version_id]
        if left:
            self.keys[key] = left

    def tag(self, key: str, tags: Mapping[str, str]) -> None:
        newest, *older = self.keys[key]
        self.keys[key] = [replace(newest, tags=tags), *older]

    def listing(self, prefix: str, delimiter: str) -> tuple[list[str], list[str]]:
        """Return the keys and the common prefixes of a listing."""
        found = [key for key in self.current_keys() if key.startswith(prefix)]
        if not delimiter:
            return found, []
        cut = {key: key[len(prefix) :].partition(delimiter) for key in found}
        common = {f"{prefix}{head}{delimiter}": None for head, separator, _ in cut.values() if separator}
        return [key for key, (_, separator, _) in cut.items() if not separator], list(common)


def etag_of(body: bytes) -> str:
    return f'"{hashlib.md5(body).hexdigest()}"'


def completed(upload: Upload, numbers: Iterable[int]) -> tuple[bytes, str]:
    """Return the bytes and the ETag of the object assembled from these parts."""
    parts = [upload.parts[number] for number in numbers]
    digests = b"".join(hashlib.md5(part).digest() for part in parts)
    return b"".join(parts), f'"{hashlib.md5(digests).hexdigest()}-{len(parts)}"'
