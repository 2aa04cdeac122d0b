"""The size and digests that stored bytes must have according to their metadata row."""

from __future__ import annotations

import base64
import re
from typing import NamedTuple

from bleepstore.domain import digests
from bleepstore.domain.annotations import Annotation
from bleepstore.domain.blocks import BlockHasher
from bleepstore.domain.encryption import CRC, Seal, sealed_bytes
from bleepstore.domain.errors import DamagedData
from bleepstore.domain.types import Checksum, Part, Version

is_md5_etag = re.compile(r"[0-9a-f]{32}", re.ASCII).fullmatch


class ExpectedContent(NamedTuple):
    """The size and digests of a blob or of inline data. `etag` counts only if it has the form of an MD5 digest."""

    size_bytes: int
    etag: str
    checksum: Checksum | None = None

    @property
    def digest(self) -> Checksum | None:
        """The one digest that a read verifies. The checksum is preferred, because it is usually faster than MD5."""
        if self.checksum is not None and is_comparable(self.checksum):
            return self.checksum
        return Checksum("MD5", base64.b64encode(bytes.fromhex(self.etag)).decode()) if is_md5_etag(self.etag) else None


def expected_of(row: Version | Part | Annotation) -> ExpectedContent:
    """Describe the stored bytes of a part, an annotation, or a version that has no parts.

    For encrypted data, the result describes the ciphertext, so no key is needed.
    """
    if (seal := seal_of(row)) is None:
        return ExpectedContent(row.size_bytes, row.etag, row.checksum)
    return ExpectedContent(sealed_bytes(row.size_bytes), "", Checksum(CRC, seal.crc))


def seal_of(row: Version | Part | Annotation) -> Seal | None:
    if isinstance(row, Version):
        return None if row.encryption is None else row.encryption.seal
    return row.seal


def is_comparable(checksum: Checksum) -> bool:
    return checksum.type == digests.FULL_OBJECT and digests.is_supported(checksum.algorithm)


def is_intact(data: digests.Chunk | None, row: Version | Part | Annotation) -> bool:
    """Return whether stored bytes match their row. None stands for missing bytes."""
    checksum, size_bytes = row.checksum, row.size_bytes
    if checksum is None or seal_of(row) is not None or not is_comparable(checksum):
        expected = expected_of(row)
        checksum, size_bytes = expected.digest, expected.size_bytes
    if data is None or len(data) != size_bytes:
        return False
    return checksum is None or digests.checksum_of(checksum.algorithm, data) == checksum.value


class Verifier:
    """Hashes a blob's chunks, and compares the result with the blob's row. It also feeds `blocks`."""

    def __init__(self, expected: ExpectedContent, blocks: BlockHasher | None = None) -> None:
        self.size_bytes = 0
        self._expected_bytes = expected.size_bytes
        self._digest = digest = expected.digest
        self._computed = None if digest is None else digests.new_digest(digest.algorithm)
        self._blocks = blocks
        if blocks is not None and digest is not None and digest.algorithm == "CRC32":
            self._computed, self._blocks = blocks, None  # one pass gives both

    def update(self, chunk: digests.Chunk) -> None:
        self.size_bytes += len(chunk)
        if self._computed is not None:
            self._computed.update(chunk)
        if self._blocks is not None:
            self._blocks.update(chunk)

    def finish(self) -> None:
        """Raises: DamagedData."""
        if self.size_bytes != self._expected_bytes:
            raise DamagedData(f"The stored data has {self.size_bytes} bytes instead of {self._expected_bytes}.")
        if self._digest and self._computed and base64.b64encode(self._computed.digest()).decode() != self._digest.value:
            raise DamagedData(f"The stored data does not match its {self._digest.algorithm}.")
