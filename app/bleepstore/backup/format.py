"""The layout of a backup repository. specs/backup.md describes it for users.

bleepstore-backup.json              the store that owns the backups
objects/main/4f/4f0c…               a blob, named by its backend and reference; shared by all snapshots
metadata/ab/ab12…                   a chunk of the metadata, named by its SHA-256; also shared
snapshots/2026-12-18T163000Z-1a2b/
    metadata.txt                    the chunks of the metadata, in order
    objects.txt.gz                  every blob that the snapshot needs: name, size, digest
    manifest.json                   written last; the snapshot exists only once this file does
running/…                           the repository locks of running commands
"""

from __future__ import annotations

import gzip
import hashlib
import io
import json
import re
from collections.abc import Iterable, Iterator
from dataclasses import asdict, dataclass, fields
from datetime import UTC, datetime
from typing import Any, Final, NamedTuple, Self
from urllib.parse import quote, unquote

from bleepstore.backup.repository import BackupError, FileMissing, Repository, RepositoryError
from bleepstore.domain.types import BlobRef
from bleepstore.storage.base import MAIN, name_in

FORMAT: Final = 1
OWNER: Final = "bleepstore-backup.json"
CHUNK_BYTES: Final = 1 << 20
METADATA_LIST: Final = "metadata.txt"
OBJECT_LIST: Final = "objects.txt.gz"
MANIFEST: Final = "manifest.json"
SMALL_MAX_BYTES: Final = 64 << 20  # the limit for a file that is read into memory whole

_SNAPSHOT = re.compile(r"snapshots/(\d{4}-\d\d-\d\dT\d{6}Z-[0-9a-f]{4})/([a-z.]+)", re.ASCII)
_CHUNK = re.compile(r"metadata/([0-9a-f]{2})/(\1[0-9a-f]{62})", re.ASCII)
_OBJECT = re.compile(r"objects/([a-z][a-z0-9-]{0,31})/([^/]{1,6})/([^/]+)", re.ASCII)
_ID_TIME = "%Y-%m-%dT%H%M%SZ"
# The fields that a manifest may lack.
_OPTIONAL: Final[dict[str, Any]] = {"run": "", "uncopied": 0, "uncopied_bytes": 0, "is_scheduled": False}


class RequiredBlob(NamedTuple):
    """A blob that a snapshot needs. `name` is its file name in the repository.

    `digest` is the blob's MD5 in hexadecimal, or a checksum such as `CRC64NVME:` and its base64, or empty if unknown.
    """

    name: str
    size_bytes: int
    digest: str


@dataclass(frozen=True, slots=True)
class Manifest:
    """The manifest of a snapshot, which describes its contents.

    The `*_sha256` fields are digests of the stored bytes of two files: the snapshot's list of metadata chunks, and its
    list of blobs. The field `has_objects` is False for a metadata-only snapshot.
    """

    id: str
    store: str
    version: str  # the BleepStore release that wrote the snapshot
    engine: str
    metadata_bytes: int
    metadata_sha256: str  # of METADATA_LIST
    blobs: int
    blobs_bytes: int
    blobs_sha256: str  # of OBJECT_LIST
    backends: tuple[str, ...]
    has_objects: bool = True
    damaged: int = 0  # objects that were left out because they could not be read
    format: int = FORMAT
    run: str = ""  # see lineage.py; empty in the snapshots of releases before 0.13
    uncopied: int = 0  # objects whose bytes only an origin has; the file omits this and the next if there are none
    uncopied_bytes: int = 0
    is_scheduled: bool = False  # a server's schedule made the snapshot, and so may remove it

    def dump(self) -> bytes:
        written = {name: value for name, value in asdict(self).items() if value or not name.startswith("uncopied")}
        return json.dumps(written, indent=1).encode() + b"\n"

    @classmethod
    def load(cls, text: bytes, source: str) -> Self:
        """Parse a manifest. `source` names the file in error messages. Raises: BackupError."""
        try:
            found: dict[str, Any] = json.loads(text)
            if found["format"] > FORMAT:
                raise BackupError(f"{source} was written by a newer version of BleepStore ({found.get('version')}).")
            known = {each.name: (_OPTIONAL | found)[each.name] for each in fields(cls)}
            known["backends"] = tuple(known["backends"])
            return cls(**known)
        except (ValueError, KeyError, TypeError) as error:
            raise BackupError(f"{source} is damaged: {type(error).__name__} {error}") from error


# -- Names -------------------------------------------------------------------------------------------------------


def new_id(now_ms: int, others: Iterable[str], suffix: str) -> str:
    """Return a new snapshot id, which consists of a timestamp and `suffix`.

    The id sorts after all existing ids (`others`), even if the system clock has been set back.
    """
    latest_s = max(
        (int(datetime.strptime(each[:18], _ID_TIME).replace(tzinfo=UTC).timestamp()) for each in others), default=0
    )
    return datetime.fromtimestamp(max(now_ms // 1_000, latest_s + 1), UTC).strftime(_ID_TIME) + f"-{suffix}"


def in_snapshot(snapshot: str, file: str) -> str:
    return f"snapshots/{snapshot}/{file}"


def name_of_object(ref: BlobRef) -> str:
    bare = ref.rpartition(":")[2]
    return f"objects/{name_in(ref)}/{quote(bare[:2], safe='')}/{quote(bare, safe='')}"


def in_order(backends: Iterable[str]) -> list[tuple[str, str | None]]:
    """Return the backup repository's blob directories, one per storage backend, as sorted (directory, backend) pairs.

    The main backend is always included, with None in place of its name, as `MetadataCopy.blobs` expects. For example,
    `["cold"]` gives `[("objects/cold/", "cold"), ("objects/main/", None)]`.
    """
    names: list[tuple[str, str | None]] = [(MAIN, None), *((name, name) for name in backends)]
    return sorted(((f"objects/{name}/", backend) for name, backend in names), key=lambda each: each[0])


def ref_of(name: str) -> BlobRef:
    """Return the blob reference for a file name in the repository. Raises: BackupError if the file is not a blob."""
    found = _OBJECT.fullmatch(name)
    if found is None:
        raise BackupError(f"{name!r} is not the name of an object's bytes")
    backend, _, bare = found.groups()
    return BlobRef(unquote(bare) if backend == MAIN else f"{backend}:{unquote(bare)}")


def name_of_chunk(sha256: str) -> str:
    return f"metadata/{sha256[:2]}/{sha256}"


def is_object(name: str) -> bool:
    return _OBJECT.fullmatch(name) is not None and name_of_object(ref_of(name)) == name


def is_large(name: str) -> bool:
    """Return whether `name` is a kind of repository file that can be large enough to need a multipart upload."""
    return is_object(name) or _SNAPSHOT.fullmatch(name) is not None


def is_chunk(name: str) -> bool:
    return _CHUNK.fullmatch(name) is not None


def snapshot_files(repository: Repository) -> dict[str, set[str]]:
    """Return the names of each snapshot's files, keyed by snapshot id in ascending order.

    The result includes incomplete snapshots, which have no MANIFEST.
    """
    found: dict[str, set[str]] = {}
    for entry in repository.list("snapshots/"):
        match = _SNAPSHOT.fullmatch(entry.name)
        if match is not None and match[2] in (METADATA_LIST, OBJECT_LIST, MANIFEST):
            found.setdefault(match[1], set()).add(match[2])
    return dict(sorted(found.items()))


def complete(files: dict[str, set[str]]) -> list[str]:
    return [snapshot for snapshot, names in files.items() if MANIFEST in names]


# -- Files -------------------------------------------------------------------------------------------------------


def read_small(repository: Repository, name: str) -> bytes:
    """Return the contents of a file of up to SMALL_MAX_BYTES. Raises: FileMissing, RepositoryError, BackupError."""
    data = bytearray()
    for chunk in repository.get(name):
        data += chunk
        if len(data) > SMALL_MAX_BYTES:
            raise BackupError(f"{name} in {repository.location} is larger than any such file that BleepStore writes")
    return bytes(data)


def read_manifest(repository: Repository, snapshot: str) -> Manifest:
    """Return a snapshot's manifest. Raises: BackupError."""
    name = in_snapshot(snapshot, MANIFEST)
    manifest = Manifest.load(read_small(repository, name), f"{name} in {repository.location}")
    if manifest.id != snapshot:
        raise BackupError(f"{name} in {repository.location} is the manifest of another snapshot, {manifest.id}")
    return manifest


def newest_manifest(repository: Repository) -> Manifest | None:
    """Return the newest intact manifest. Raises: RepositoryError."""
    for snapshot in reversed(complete(snapshot_files(repository))):
        try:
            return read_manifest(repository, snapshot)
        except BackupError as error:  # a damaged snapshot must not prevent the backup that replaces it
            if isinstance(error, RepositoryError) and not isinstance(error, FileMissing):
                raise
    return None


def size_of(repository: Repository, name: str) -> int | None:
    """Measure a file by reading it, for when a listing may have left it out (I16). Return None if it is missing."""
    try:
        return sum(map(len, repository.get(name)))
    except FileMissing:
        return None


def read_chunk_list(repository: Repository, manifest: Manifest) -> list[str]:
    """Return the SHA-256 of each chunk of a snapshot's metadata, in order. Raises: BackupError."""
    name = in_snapshot(manifest.id, METADATA_LIST)
    text = read_small(repository, name)
    if hashlib.sha256(text).hexdigest() != manifest.metadata_sha256:
        raise BackupError(f"{name} in {repository.location} is damaged")
    return text.decode().split()


def read_required_blobs(repository: Repository, manifest: Manifest) -> Iterator[RequiredBlob]:
    """Yield the blobs that a snapshot needs, in ascending order of name.

    Raises: BackupError if the snapshot's blob list is damaged. The list's digest is checked at the end, so the error
    may be raised after all entries have been yielded.
    """
    name = in_snapshot(manifest.id, OBJECT_LIST)
    damaged = BackupError(f"{name} in {repository.location} is damaged")
    stream = _Hashed(repository.get(name))
    try:
        with gzip.open(io.BufferedReader(stream, 1 << 16)) as lines:
            for line in lines:
                blob, size_bytes, digest = line.decode().rstrip("\n").split("\t")
                yield RequiredBlob(blob, int(size_bytes), digest)
        while stream.readinto(memoryview(bytearray(1 << 16))):
            pass
    except (ValueError, EOFError, gzip.BadGzipFile, gzip.zlib.error) as error:  # type: ignore[attr-defined]
        raise damaged from error
    if stream.digest.hexdigest() != manifest.blobs_sha256:
        raise damaged


class _Hashed(io.RawIOBase):
    """Presents an iterator of chunks as a file, and updates `digest` as the file is read."""

    def __init__(self, chunks: Iterator[bytes]) -> None:
        self.digest = hashlib.sha256()
        self._chunks = chunks
        self._rest = memoryview(b"")

    def readable(self) -> bool:
        return True

    def readinto(self, buffer: Any) -> int:
        while not self._rest:
            chunk = next(self._chunks, None)
            if chunk is None:
                return 0
            self.digest.update(chunk)
            self._rest = memoryview(chunk)
        count = min(len(buffer), len(self._rest))
        buffer[:count] = self._rest[:count]
        self._rest = self._rest[count:]
        return count


# -- The owner ---------------------------------------------------------------------------------------------------


def claim(repository: Repository, store: str) -> None:
    """Reserve the backup repository for the store whose id is `store`.

    Raises: BackupError if the repository belongs to another store.
    """
    owner = owner_of(repository)
    known = owner
    if owner is None and (newest := newest_manifest(repository)) is not None:  # someone has deleted the file OWNER
        known = newest.store
    if known not in (None, store):
        raise BackupError(
            f"{repository.location} has the backups of another store ({known}). Use a different directory or prefix "
            "for this store."
        )
    if owner is None:
        text = json.dumps({"format": FORMAT, "store": store}, indent=1).encode() + b"\n"
        repository.put(OWNER, [text], len(text))


def owner_of(repository: Repository) -> str | None:
    """Return the id of the store that owns the repository, or None if the repository is new. Raises: BackupError."""
    try:
        found = json.loads(read_small(repository, OWNER))
        if found["format"] > FORMAT:
            raise BackupError(f"{repository.location} is used by a newer version of BleepStore")
        return str(found["store"])
    except FileMissing:
        return None
    except (ValueError, KeyError, TypeError) as error:
        raise BackupError(f"{OWNER} in {repository.location} is damaged") from error
