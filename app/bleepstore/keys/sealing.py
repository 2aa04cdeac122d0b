"""Encrypts short secrets with AES-256-GCM and a 32-byte key. The output is the nonce and ciphertext in base64.

The key ring, SSE-C, stored secret keys and session tokens all use this format, so it must not change.
"""

from __future__ import annotations

import base64
import binascii
import secrets
from typing import Final

from cryptography.exceptions import InvalidTag
from cryptography.hazmat.primitives.ciphers.aead import AESGCM

NONCE_BYTES: Final = 12


class WrongKey(ValueError):
    """Decryption failed: the key or the associated data is wrong, or the ciphertext is damaged."""


class Sealer:
    """A key that is prepared once for any number of secrets. It is thread-safe."""

    def __init__(self, key: bytes) -> None:
        self._aead = AESGCM(key)

    def seal(self, secret: bytes, bound: bytes | None) -> str:
        nonce = secrets.token_bytes(NONCE_BYTES)
        return base64.b64encode(nonce + self._aead.encrypt(nonce, secret, bound)).decode()

    def unseal(self, sealed: str, bound: bytes | None) -> bytes:
        """Raises: WrongKey."""
        try:
            text = binascii.a2b_base64(sealed, strict_mode=True)
            return self._aead.decrypt(text[:NONCE_BYTES], text[NONCE_BYTES:], bound)
        except InvalidTag, ValueError:
            raise WrongKey from None


def seal(key: bytes, secret: bytes, bound: bytes | None = None) -> str:
    """Encrypt a secret with AES-256-GCM.

    `bound` is associated data that states the secret's purpose. The same value must be passed to `unseal`.
    """
    return Sealer(key).seal(secret, bound)


def unseal(key: bytes, sealed: str, bound: bytes | None = None) -> bytes:
    """Decrypt the output of `seal`. Raises: WrongKey."""
    try:
        return Sealer(key).unseal(sealed, bound)
    except ValueError:  # also for a key of the wrong length
        raise WrongKey from None
