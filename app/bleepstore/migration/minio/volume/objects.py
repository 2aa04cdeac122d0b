"""Turns a stored version into what an S3 client would get from MinIO: its headers and its plain bytes."""

from __future__ import annotations

import base64
import re
from collections.abc import Iterator, Sequence
from contextlib import suppress
from hashlib import md5
from typing import Final
from urllib.parse import parse_qsl

from bleepstore import runtime
from bleepstore.config.values.keys import MasterKey
from bleepstore.domain import digests
from bleepstore.domain.dates import http_date
from bleepstore.domain.errors import InvalidTag
from bleepstore.domain.tags import validate_tags
from bleepstore.migration.minio.volume import decryption, s2, shards
from bleepstore.migration.minio.volume.decryption import OVERHEAD_BYTES, PACKAGE_BYTES, PLAIN_BYTES, PREFIX, derived
from bleepstore.migration.minio.volume.drives import Drives, Stored
from bleepstore.migration.minio.volume.obstacles import DAMAGED, TIERED, UNKNOWN_FORMATS, Obstacle, parsing
from bleepstore.migration.minio.volume.streams import sliced, varint
from bleepstore.migration.minio.volume.xl_meta import Part
from bleepstore.migration.versions import METADATA, Listed, Properties, encoded_tags
from bleepstore.replication.headers import ENCRYPTION

FOLDER_SUFFIX: Final = "__XLDIR__"  # stands for a key's final slash
TAGS_MAX_BYTES: Final = 64 << 10  # ten of the longest, percent-encoded, take 46 kB

_S2: Final = b"klauspost/compress/s2"
_SEALED_ETAG_DIGITS: Final = 96
_PASSED: Final = (*METADATA, "x-amz-storage-class", "x-minio-meta-")
_LOCK: Final = "x-amz-object-lock-"
_REPLICATION_STATUS: Final = "x-amz-replication-status"
_HEADER_NAME: Final = re.compile(r"[\w!#$%&'*+.^`|~-]+", re.ASCII)
_LINE_BREAKS: Final = str.maketrans("\r\n", "  ")
_ALGORITHMS: Final = {2: "SHA256", 4: "SHA1", 8: "CRC32", 16: "CRC32C", 256: "CRC64NVME"}  # by their flags
_OF_PARTS, _OF_WHOLE = 64, 512


def path_of(bucket: str, key: str) -> str:
    return f"{bucket}/{key[:-1]}{FOLDER_SUFFIX}" if key.endswith("/") else f"{bucket}/{key}"


def key_of(bucket: str, path: str) -> str:
    key = path[len(bucket) + 1 :]
    return f"{key.removesuffix(FOLDER_SUFFIX)}/" if key.endswith(FOLDER_SUFFIX) else key


class Object:
    """A version that is not a delete marker. The constructor and all methods raise Obstacle."""

    def __init__(
        self,
        drives: Drives,
        bucket: str,
        key: str,
        stored: Stored,
        masters: Sequence[MasterKey],
        *,
        can_be_locked: bool,
    ) -> None:
        self._drives, self._path, self._stored = drives, path_of(bucket, key), stored
        self._key, self._version, self._system = key, stored.version, stored.version.system
        if self._system.get("transition-status"):
            raise Obstacle("MinIO has moved it to a remote tier; copy it from the running MinIO", TIERED)
        self._is_compressed = "compression" in self._system
        if self._is_compressed and self._system["compression"] != _S2:
            raise Obstacle("it is compressed in an unknown format", UNKNOWN_FORMATS)
        self.scheme = decryption.scheme_of(self._system)
        self._secret = decryption.object_key(self._system, bucket, key, masters) if self.scheme else b""
        with parsing("its description"):
            self.part_sizes = [self._plain_bytes(each) for each in self._version.parts]
            self.size_bytes, self.etag = sum(self.part_sizes), self._etag()
        text = self._version.user.get("x-amz-tagging", "").encode("latin-1").decode(errors="replace")
        if len(text) > TAGS_MAX_BYTES:
            raise Obstacle(f"its tags are larger than {TAGS_MAX_BYTES >> 10} KiB", DAMAGED)
        given = parse_qsl(text, keep_blank_values=True) if text else []
        self.refused_tags = [name for name, value in given if not _is_tag((name, value))]
        tags = encoded_tags([each for each in given if each[0] not in self.refused_tags]) if given else ""
        stored_properties = Properties.of(self._version.user, tags)
        self._properties = stored_properties if can_be_locked else Properties(tags)
        # Early releases let a copy take its lock into a bucket without Object Lock, where it has no effect.
        self.has_idle_lock = self._properties != stored_properties
        self._passed = (*_PASSED, _LOCK) if can_be_locked else _PASSED

    def listed(self, *, is_latest: bool) -> Listed:
        version, encryption = self._version, self._encryption_headers().get(ENCRYPTION, "")
        content = version.modified_ns // 1_000_000, self.etag, self.size_bytes
        return Listed(self._key, version.id, *content, False, is_latest, self._properties, encryption)

    def headers(self) -> dict[str, str]:
        version = self._version
        given = {name: text for name, text in version.user.items() if name.startswith(self._passed)}
        found = {name: text.translate(_LINE_BREAKS) for name, text in given.items() if _HEADER_NAME.fullmatch(name)}
        if len(found) < len(given):
            found["x-amz-missing-meta"] = str(len(given) - len(found))
        own = {
            "etag": f'"{self.etag}"',
            "content-length": str(self.size_bytes),
            "last-modified": http_date(version.modified_ns // 1_000_000),
            "x-amz-version-id": version.id,
        }
        if self._system.get("replica-status") == b"REPLICA" or version.user.get(_REPLICATION_STATUS) == "REPLICA":
            own[_REPLICATION_STATUS] = "REPLICA"
        return found | own | self._encryption_headers() | self._checksum_headers()

    def read(self, start: int, size_bytes: int) -> Iterator[bytes]:
        """Yield the plain bytes [start, start + size_bytes)."""
        with parsing("its data"):
            for part, part_bytes in zip(self._version.parts, self.part_sizes, strict=True):
                if start < part_bytes and size_bytes:
                    wanted = min(size_bytes, part_bytes - start)
                    yield from self._read_part(part, start, wanted)
                    size_bytes -= wanted
                start = max(start - part_bytes, 0)

    def matches_etag(self) -> bool:
        """Read all bytes, and return whether they are the original ones. Encryption proves that by itself."""
        hashes = []
        for part, size_bytes in zip(self._version.parts, self.part_sizes, strict=True):
            hashed = md5(usedforsecurity=False)
            with parsing("its data"):
                for chunk in runtime.paced(self._read_part(part, 0, size_bytes) if size_bytes else ()):
                    hashed.update(chunk)
            hashes.append(hashed.hexdigest())
        return bool(self.scheme) or [self.etag] == hashes or self.etag == digests.multipart_etag(hashes)

    def _read_part(self, part: Part, start: int, size_bytes: int) -> Iterator[bytes]:
        """Begin at the latest point before `start` from which the encodings can be undone."""
        found = self._drives.shards(self._path, self._stored, part)
        if not (self.scheme or self._is_compressed):
            return sliced(shards.joined(self._version, part.stored_bytes, found, start), 0, size_bytes)
        package = 0 if self._is_compressed else start // PLAIN_BYTES
        chunks = shards.joined(self._version, part.stored_bytes, found, package * PACKAGE_BYTES)
        if self.scheme:
            has_own_key = "encrypted-multipart" in self._system
            secret = derived(self._secret, part.number.to_bytes(4, "little")) if has_own_key else self._secret
            chunks = decryption.decrypted(chunks, secret, package)
        chunks = s2.decompressed(chunks) if self._is_compressed else chunks
        return sliced(chunks, start - package * PLAIN_BYTES, size_bytes)

    def _plain_bytes(self, part: Part) -> int:
        size_bytes = part.stored_bytes
        if self._is_compressed:
            size_bytes = int(self._system["actual-size"]) if part.plain_bytes < 0 else part.plain_bytes
        elif self.scheme:
            size_bytes -= -(-size_bytes // PACKAGE_BYTES) * OVERHEAD_BYTES
        if size_bytes < 0:
            raise ValueError("a part has a negative size")
        return size_bytes

    def _etag(self) -> str:
        etag = self._version.user["etag"].strip('"').lower().translate(_LINE_BREAKS)
        if len(etag) != _SEALED_ETAG_DIGITS:
            return etag
        if self.scheme == "SSE-S3":
            return decryption.opened(bytes.fromhex(etag), derived(self._secret, b"SSE-etag")).hex()
        return etag[-32:]

    def _encryption_headers(self) -> dict[str, str]:
        if self.scheme != "SSE-KMS":
            return {ENCRYPTION: "AES256"} if self.scheme else {}
        name, context = (
            self._system.get(PREFIX + each, b"").decode("latin-1").translate(_LINE_BREAKS)
            for each in ("s3-kms-key-id", "context")
        )
        found = {
            ENCRYPTION: "aws:kms",
            f"{ENCRYPTION}-aws-kms-key-id": f"arn:aws:kms:{name.removeprefix('arn:aws:kms:')}",
        }
        return found | ({f"{ENCRYPTION}-context": context} if context else {})

    def _checksum_headers(self) -> dict[str, str]:
        """Ignore a checksum that a copy has inherited from an object with other parts or another key."""
        if not (stored := self._system.get("crc")):
            return {}
        with suppress(Obstacle, ValueError, StopIteration):
            if self.scheme:
                stored = decryption.opened(stored, derived(self._secret, b"object-checksum"))
            flags, at = varint(stored, 0)
            algorithm = next(name for flag, name in _ALGORITHMS.items() if flags & flag)
            end = at + digests.DIGEST_BYTES[algorithm]
            value = base64.b64encode(stored[at:end]).decode()
            count = varint(stored, end)[0] if flags & _OF_PARTS else 0
            is_whole = not count or bool(flags & _OF_WHOLE) or algorithm == "CRC64NVME"
            if len(stored) >= end and self.etag.partition("-")[2] == str(count or ""):
                return {
                    digests.header_name(algorithm): value if is_whole else f"{value}-{count}",
                    "x-amz-checksum-type": digests.FULL_OBJECT if is_whole else digests.COMPOSITE,
                }
        return {}


def _is_tag(tag: tuple[str, str]) -> bool:
    try:
        validate_tags((tag,))
    except InvalidTag:
        return False
    return True
