"""The encrypted message format of MinIO's admin API. The encryption key is derived from the caller's secret key.

    | salt, 32 bytes | cipher, 1 byte | nonce, 8 bytes | the chunks of util/sealed_chunks.py |

Source: "Encrypted Message Format", minio/crypto.py of minio-py.
"""

from __future__ import annotations

import itertools
import os
import secrets
from collections.abc import Iterator
from functools import lru_cache
from typing import Final

from cryptography.hazmat.primitives.ciphers.aead import AESGCM, ChaCha20Poly1305

from bleepstore import runtime
from bleepstore.util import argon2id, sealed_chunks
from bleepstore.util.sealed_chunks import CHUNK_BYTES, TAG_BYTES, Cipher, Unreadable

__all__ = ["CHUNK_BYTES", "HEADER_BYTES", "TAG_BYTES", "Unreadable", "seal", "unseal"]

SALT_BYTES: Final = 32
NONCE_BYTES: Final = 8
HEADER_BYTES: Final = SALT_BYTES + 1 + NONCE_BYTES
OWN_KEYS_MAX: Final = 64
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
    return _KEYS.offload(_seal, text, secret_key)


def _seal(text: bytes, secret_key: str) -> bytes:
    start, cipher, numbers = _own_cipher(secret_key)
    nonce = next(numbers).to_bytes(NONCE_BYTES)
    return start + nonce + sealed_chunks.seal(cipher, nonce, text)


@lru_cache(maxsize=OWN_KEYS_MAX)
def _own_cipher(secret_key: str) -> tuple[bytes, Cipher, Iterator[int]]:
    """Return the header up to the nonce, the cipher, and the numbers of the messages that we encrypt for one secret.

    The messages share a random salt, and so a key. A message's number is its nonce, which therefore never repeats.
    """
    start = secrets.token_bytes(SALT_BYTES) + b"\0"
    return start, _derive_cipher(start, secret_key)[0], itertools.count()


os.register_at_fork(after_in_child=_own_cipher.cache_clear)  # or two processes would use the same nonces


def _derive_cipher(header: bytes, secret_key: str) -> tuple[Cipher, bytes]:
    """Return a message's cipher, whose key comes from `secret_key` and the salt in `header`, and its nonce."""
    key = argon2id.derive(secret_key.encode(), header[:SALT_BYTES], passes=1, memory_kib=KEY_MEMORY_KIB, lanes=4)
    return _CIPHERS[header[SALT_BYTES]](key), header[SALT_BYTES + 1 :]
