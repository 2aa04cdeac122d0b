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

    @classmethod
    def from_digest(cls, size_bytes: int, digest: str) -> ExpectedContent:
        """Read a digest as backups and the cold tier store it: an MD5 in hexadecimal, "ALGORITHM:BASE64", or ""."""
        algorithm, _, value = digest.rpartition(":")
        return cls(size_bytes, "", Checksum(algorithm, value)) if algorithm else cls(size_bytes, value)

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


class Problem(NamedTuple):
    kind: str
    detail: str = ""


class Verifier:
    """Hashes a blob's chunks, and compares the result with the blob's row. It also feeds `blocks`.

    If the row has a checksum, the MD5 is computed only with `checks_both`.
    """

    def __init__(
        self, expected: ExpectedContent, blocks: BlockHasher | None = None, *, checks_both: bool = False
    ) -> None:
        self.size_bytes = 0
        self._expected_bytes, etag, checksum = expected
        self._checksum = checksum = checksum if checksum and is_comparable(checksum) else None
        self._etag = etag if (checks_both or checksum is None) and is_md5_etag(etag) else ""
        self._computed = {"MD5": digests.new_digest("MD5")} if self._etag else {}
        if blocks is not None:
            self._computed["CRC32"] = blocks  # one pass gives both
        if checksum is not None and checksum.algorithm not in self._computed:
            self._computed[checksum.algorithm] = digests.new_digest(checksum.algorithm)

    def update(self, chunk: digests.Chunk) -> None:
        self.size_bytes += len(chunk)
        for each in self._computed.values():
            each.update(chunk)

    def problems(self) -> list[Problem]:
        """Return the mismatches, for the operator. Call this after the last chunk."""
        if self.size_bytes != self._expected_bytes:
            return [Problem("length", f"it has {self.size_bytes} bytes, not {self._expected_bytes}")]
        problems = []
        if self._etag and (found := self._computed["MD5"].digest().hex()) != self._etag:
            problems.append(Problem("digest", f"its MD5 is {found}, not {self._etag}"))
        if checksum := self._checksum:
            found = base64.b64encode(self._computed[checksum.algorithm].digest()).decode()
            if found != checksum.value:
                problems.append(Problem("checksum", f"its {checksum.algorithm} is {found}, not {checksum.value}"))
        return problems

    def finish(self) -> None:
        """Raises: DamagedData, with a message for the client."""
        if self.size_bytes != self._expected_bytes:
            raise DamagedData(f"The stored data has {self.size_bytes} bytes instead of {self._expected_bytes}.")
        if self.problems():
            algorithm = self._checksum.algorithm if self._checksum else "MD5"
            raise DamagedData(f"The stored data does not match its {algorithm}.")
