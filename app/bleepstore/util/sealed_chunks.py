"""The chunked encryption of MinIO's admin messages and of the documents on its drives.

Each chunk is 16 KiB of ciphertext followed by a 16-byte authentication tag. The last chunk may be shorter.

Chunks are numbered from 1. A chunk's nonce is the message's 8-byte nonce followed by the chunk's number as 4
little-endian bytes.

A chunk's associated data is one flag byte followed by the *header tag*. The flag is 0x80 for the last chunk and 0x00
for the others. The header tag is computed once per message, by encrypting an empty plaintext as chunk 0.

Source: "Encrypted Message Format", minio/crypto.py of minio-py.
"""

from __future__ import annotations

from collections.abc import Iterator
from typing import Final

from cryptography.exceptions import InvalidTag
from cryptography.hazmat.primitives.ciphers.aead import AESGCM, ChaCha20Poly1305

CHUNK_BYTES: Final = 16 << 10
TAG_BYTES: Final = 16

Cipher = AESGCM | ChaCha20Poly1305


class Unreadable(ValueError):
    """The message is damaged, or was encrypted with another key."""


def seal(cipher: Cipher, nonce: bytes, text: bytes) -> bytes:
    return b"".join(cipher.encrypt(*each) for each in _chunks(cipher, nonce, text, CHUNK_BYTES))


def unseal(cipher: Cipher, nonce: bytes, sealed: bytes) -> bytes:
    """Raises: Unreadable."""
    try:
        return b"".join(cipher.decrypt(*each) for each in _chunks(cipher, nonce, sealed, CHUNK_BYTES + TAG_BYTES))
    except InvalidTag:
        raise Unreadable("it fails authentication") from None


def _chunks(cipher: Cipher, nonce: bytes, data: bytes, size_bytes: int) -> Iterator[tuple[bytes, bytes, bytes]]:
    """Yield the nonce, the bytes and the associated data of each chunk."""
    header_tag, last = cipher.encrypt(nonce + bytes(4), b"", None), max(len(data) - 1, 0) // size_bytes
    for at in range(last + 1):
        flag = b"\x80" if at == last else b"\0"
        yield nonce + (at + 1).to_bytes(4, "little"), data[at * size_bytes : (at + 1) * size_bytes], flag + header_tag
