"""Verifies blobs that are read from untrusted backends against their stored digests.

A blob's last chunk is returned only if the digest matches, so a client never receives a damaged blob in full.
"""

from __future__ import annotations

import base64
import re
from collections.abc import Iterator

from bleepstore.core.bodies import close_iterator
from bleepstore.domain import digests
from bleepstore.domain.errors import InternalError
from bleepstore.domain.types import BlobRef, Body, Checksum, FileSpan
from bleepstore.storage.base import CHUNK_MAX_BYTES, ObjectStorage

_MD5 = re.compile(r"[0-9a-f]{32}", re.ASCII)


def read_whole(storage: ObjectStorage, ref: BlobRef, length: int, etag: str, checksum: Checksum | None) -> Body:
    """Read a whole blob, and verify it against its stored digest if the backend sets `verifies_reads`.

    A blob that fits in one chunk is verified before this function returns. For a longer blob, the result is an iterator
    that verifies the digest before it yields the last chunk. A client therefore never receives a damaged blob in full.

    Both the call and the iteration block, so run them in a thread.

    Raises: InternalError if the bytes do not match, and any error of `storage.read`.
    """
    body = storage.read(ref, 0, length)
    return verifying(body, ref, length, etag, checksum) if storage.verifies_reads else body


def verifying(body: Body, ref: BlobRef, length: int, etag: str, checksum: Checksum | None) -> Body:
    """Verify the body of a whole blob, as `read_whole` describes."""
    expected = _comparable(etag, checksum)
    if expected is None or isinstance(body, FileSpan):
        return body
    verified = VerifyingReader(iter((body,)) if isinstance(body, bytes) else body, ref, expected)
    if length > CHUNK_MAX_BYTES:
        return verified
    try:
        return b"".join(verified)
    finally:
        verified.close()


class VerifyingReader:
    """An iterator that yields a body's chunks and verifies their digest before it yields the last chunk.

    If the digest is wrong, it raises InternalError instead of yielding that chunk.
    """

    def __init__(self, body: Iterator[bytes], ref: BlobRef, expected: Checksum) -> None:
        self._body = body
        self._ref = ref
        self._expected = expected
        self._digests = digests.Digests((expected.algorithm,))
        self._held: bytes | None = None
        # MD5 is by far the slowest digest, so it is computed only if no other checksum is available.
        self._update = self._digests.update_md5 if expected.algorithm == "MD5" else self._digests.update_others

    def __iter__(self) -> Iterator[bytes]:
        return self

    def __next__(self) -> bytes:
        for chunk in self._body:
            self._update(chunk)
            held, self._held = self._held, chunk
            if held is not None:
                return held
        held, self._held = self._held, None
        if held is None:
            raise StopIteration
        algorithm, value, _ = self._expected
        if self._digests.checksum(algorithm) != value:
            raise InternalError(f"The {algorithm} of blob {self._ref} does not match the stored value.")
        return held

    def close(self) -> None:
        close_iterator(self._body)


def _comparable(etag: str, checksum: Checksum | None) -> Checksum | None:
    """Return the digest against which a blob's bytes can be verified, or None if there is none.

    The full-object checksum is preferred. Without one, the ETag is used if it is an MD5 digest.
    """
    if checksum is not None and checksum.type == digests.FULL_OBJECT and digests.is_supported(checksum.algorithm):
        return checksum
    return Checksum("MD5", base64.b64encode(bytes.fromhex(etag)).decode()) if _MD5.fullmatch(etag) else None
