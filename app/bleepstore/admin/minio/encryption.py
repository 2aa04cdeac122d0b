"""The encrypted message format of MinIO's admin API. The encryption key is derived from the caller's secret key.

    | salt, 32 bytes | cipher, 1 byte | nonce, 8 bytes | chunk | chunk | … | last chunk |

Each chunk is 16 KiB of ciphertext followed by a 16-byte authentication tag. The last chunk may be shorter.

Chunks are numbered from 1. A chunk's nonce is the message nonce followed by the chunk's number as 4 little-endian
bytes.

A chunk's associated data is one flag byte followed by the *header tag*. The flag is 0x80 for the last chunk and 0x00
for the others. The header tag is computed once per message, by encrypting an empty plaintext as chunk 0.

Source: "Encrypted Message Format", minio/crypto.py of minio-py.
"""

from __future__ import annotations

import secrets
import struct
from typing import Final

from cryptography.exceptions import InvalidTag
from cryptography.hazmat.primitives.ciphers.aead import AESGCM, ChaCha20Poly1305

from bleepstore import runtime

SALT_BYTES: Final = 32
HEADER_BYTES: Final = SALT_BYTES + 1 + 8
CHUNK_BYTES: Final = 16 << 10
TAG_BYTES: Final = 16
KEY_MEMORY_KIB: Final = 64 << 10
KEY_WAIT_MAX_S: Final = 10.0
_CIPHERS: Final = (AESGCM, ChaCha20Poly1305)

# Deriving a key uses 64 MiB for about 50 ms, so each worker derives only one key at a time.
_KEYS = runtime.Threads(1, KEY_WAIT_MAX_S)


class Unreadable(ValueError):
    """The body is damaged, or was encrypted with another secret key."""


def unseal(body: bytes, secret_key: str) -> bytes:
    """Decrypt a body. Raises: Unreadable, or SlowDown if too many requests are waiting for key derivation."""
    sealed = body[HEADER_BYTES:]
    if len(sealed) < TAG_BYTES or body[SALT_BYTES] >= len(_CIPHERS):
        raise Unreadable
    return _KEYS.offload(_unseal, body[:HEADER_BYTES], sealed, secret_key)


def seal(text: bytes, secret_key: str) -> bytes:
    """Encrypt a body. Raises: SlowDown if too many requests are waiting for key derivation."""
    header = secrets.token_bytes(SALT_BYTES) + b"\0" + secrets.token_bytes(8)
    return _KEYS.offload(_seal, header, text, secret_key)


def _unseal(header: bytes, sealed: bytes, secret_key: str) -> bytes:
    cipher, nonce, header_tag = _derive_cipher(header, secret_key)
    size = CHUNK_BYTES + TAG_BYTES
    last = (len(sealed) - 1) // size
    try:
        return b"".join(
            cipher.decrypt(
                _chunk_nonce(nonce, at + 1),
                sealed[at * size : (at + 1) * size],
                _associated_data(header_tag, at == last),
            )
            for at in range(last + 1)
        )
    except InvalidTag:
        raise Unreadable from None


def _seal(header: bytes, text: bytes, secret_key: str) -> bytes:
    cipher, nonce, header_tag = _derive_cipher(header, secret_key)
    last = max(len(text) - 1, 0) // CHUNK_BYTES
    chunks = (
        cipher.encrypt(
            _chunk_nonce(nonce, at + 1),
            text[at * CHUNK_BYTES : (at + 1) * CHUNK_BYTES],
            _associated_data(header_tag, at == last),
        )
        for at in range(last + 1)
    )
    return header + b"".join(chunks)


def _derive_cipher(header: bytes, secret_key: str) -> tuple[AESGCM | ChaCha20Poly1305, bytes, bytes]:
    """Derive a message's encryption key from `secret_key` and the salt in the message's `header`.

    Return a tuple of three values, which the module's docstring explains:

    * a cipher that uses the derived key
    * the message's nonce
    * the header tag, which is part of every chunk's associated data
    """
    from argon2.low_level import Type, hash_secret_raw

    key = hash_secret_raw(
        secret=secret_key.encode(),
        salt=header[:SALT_BYTES],
        time_cost=1,
        memory_cost=KEY_MEMORY_KIB,
        parallelism=4,
        hash_len=32,
        type=Type.ID,
    )
    cipher, nonce = _CIPHERS[header[SALT_BYTES]](key), header[SALT_BYTES + 1 :]
    return cipher, nonce, cipher.encrypt(_chunk_nonce(nonce, 0), b"", None)


def _chunk_nonce(nonce: bytes, number: int) -> bytes:
    return nonce + struct.pack("<I", number)


def _associated_data(header_tag: bytes, is_last: bool) -> bytes:
    return (b"\x80" if is_last else b"\0") + header_tag
