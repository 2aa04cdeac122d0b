"""Encrypted bodies of MinIO's admin API, checked against the implementation in minio-py."""

from __future__ import annotations

import io
import mmap
import subprocess
import sys

import pytest

from bleepstore.auth import minio_messages as minio_sealing
from bleepstore.auth.minio_messages import CHUNK_BYTES, HEADER_BYTES, SALT_BYTES, TAG_BYTES, Unreadable
from bleepstore.util import sealed_chunks
from tests.support.components import require_python

SECRET = "sécret-key-1"


class Answer(io.BytesIO):
    def release_conn(self) -> None: ...


@pytest.mark.parametrize(
    "length",
    [
        CHUNK_BYTES + 1,
        *(pytest.param(n, marks=pytest.mark.full) for n in (1, CHUNK_BYTES - 1, CHUNK_BYTES, 2 * CHUNK_BYTES)),
    ],
)
def test_encryption_interoperates_with_minio_py_in_both_directions(length: int) -> None:
    crypto = require_python("minio.crypto")
    text = bytes(at % 251 for at in range(length))
    assert minio_sealing.unseal(crypto.encrypt(text, SECRET), SECRET) == text
    assert crypto.decrypt(Answer(minio_sealing.seal(text, SECRET)), SECRET) == text


def test_no_two_messages_share_a_key_and_a_nonce() -> None:
    first, second, other = (minio_sealing.seal(b"text", each) for each in (SECRET, SECRET, "another key"))
    assert first[:SALT_BYTES] == second[:SALT_BYTES] != other[:SALT_BYTES]
    assert first[:HEADER_BYTES] != second[:HEADER_BYTES]
    assert minio_sealing.unseal(second, SECRET) == minio_sealing.unseal(other, "another key") == b"text"


@pytest.mark.ci
def test_a_forked_process_does_not_repeat_the_nonces_of_its_parent() -> None:
    script = """
import os
from bleepstore.auth.minio_messages import HEADER_BYTES, seal
seal(b"", "secret")
os.fork()
print(seal(b"", "secret")[:HEADER_BYTES].hex())
"""
    said = subprocess.run([sys.executable, "-c", script], capture_output=True, text=True, check=True)
    assert len(set(said.stdout.split())) == 2


@pytest.mark.ci
def test_a_system_without_huge_pages_derives_the_same_key(monkeypatch: pytest.MonkeyPatch) -> None:
    sealed = minio_sealing.seal(b"text", SECRET)
    monkeypatch.delattr(mmap, "MADV_HUGEPAGE", raising=False)
    assert minio_sealing.unseal(sealed, SECRET) == b"text"


@pytest.mark.ci
def test_chacha20_body_is_decrypted() -> None:
    """Clients use ChaCha20 on machines without AES instructions."""
    body = bytearray(minio_sealing.seal(b"text", SECRET))
    header = bytes(body[: HEADER_BYTES - 9]) + b"\1" + bytes(body[HEADER_BYTES - 8 : HEADER_BYTES])
    sealed = header + sealed_chunks.seal(*minio_sealing._derive_cipher(header, SECRET), b"text")
    crypto = require_python("minio.crypto")
    assert crypto.decrypt(Answer(sealed), SECRET) == minio_sealing.unseal(sealed, SECRET) == b"text"


@pytest.mark.ci
def test_tampered_body_or_wrong_key_is_rejected() -> None:
    """Truncation at a chunk boundary is detected too, because the last chunk is marked as final."""
    sealed = minio_sealing.seal(b"x" * (CHUNK_BYTES + 1), SECRET)
    changed = [
        b"", sealed[:HEADER_BYTES], sealed[: HEADER_BYTES + CHUNK_BYTES + TAG_BYTES], sealed[:-1], sealed + b"x",
        sealed[: HEADER_BYTES - 9] + b"\7" + sealed[HEADER_BYTES - 8 :],
    ]  # fmt: skip
    for body in changed:
        with pytest.raises(Unreadable):
            minio_sealing.unseal(body, SECRET)
    with pytest.raises(Unreadable):
        minio_sealing.unseal(sealed, "another key")
