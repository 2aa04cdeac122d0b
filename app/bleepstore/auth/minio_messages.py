"""The encrypted message format of MinIO's admin API. The encryption key is derived from the caller's secret key.

    | salt, 32 bytes | cipher, 1 byte | nonce, 8 bytes | the chunks of util/sealed_chunks.py |

Source: "Encrypted Message Format", minio/crypto.py of minio-py.
"""

from __future__ import annotations

import secrets
from typing import Final

from cryptography.hazmat.primitives.ciphers.aead import AESGCM, ChaCha20Poly1305

from bleepstore import runtime
from bleepstore.util import sealed_chunks
from bleepstore.util.sealed_chunks import CHUNK_BYTES, TAG_BYTES, Cipher, Unreadable

__all__ = ["CHUNK_BYTES", "HEADER_BYTES", "TAG_BYTES", "Unreadable", "seal", "unseal"]

SALT_BYTES: Final = 32
HEADER_BYTES: Final = SALT_BYTES + 1 + 8
KEY_MEMORY_KIB: Final = 64 << 10
KEY_WAIT_MAX_S: Final = 10.0
_CIPHERS: Final = (AESGCM, ChaCha20Poly1305)

# Deriving a key uses 64 MiB for about 50 ms, so each worker derives only one key at a time.
_KEYS = runtime.Threads(1, KEY_WAIT_MAX_S)


def unseal(body: bytes, secret_key: str) -> bytes:
    """Decrypt a body. Raises: Unreadable, or SlowDown if too many requests are waiting for key derivation."""
    header, sealed = body[:HEADER_BYTES], body[HEADER_BYTES:]
    if len(sealed) < TAG_BYTES or body[SALT_BYTES] >= len(_CIPHERS):
        raise Unreadable
    return _KEYS.offload(lambda: sealed_chunks.unseal(*_derive_cipher(header, secret_key), sealed))


def seal(text: bytes, secret_key: str) -> bytes:
    """Encrypt a body. Raises: SlowDown if too many requests are waiting for key derivation."""
    header = secrets.token_bytes(SALT_BYTES) + b"\0" + secrets.token_bytes(8)
    return header + _KEYS.offload(lambda: sealed_chunks.seal(*_derive_cipher(header, secret_key), text))


def _derive_cipher(header: bytes, secret_key: str) -> tuple[Cipher, bytes]:
    """Return a message's cipher, whose key comes from `secret_key` and the salt in `header`, and its nonce."""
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
    return _CIPHERS[header[SALT_BYTES]](key), header[SALT_BYTES + 1 :]
