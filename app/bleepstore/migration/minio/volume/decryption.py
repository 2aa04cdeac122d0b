"""Decrypts what MinIO has encrypted under the master key MINIO_KMS_SECRET_KEY. See specs/minio-volume.md.

The master key opens a data key, which opens the object's key. That key, or one derived from it, opens *packages*:

    | 0x20 | cipher | length - 1, LE16 | nonce, 12 bytes | ciphertext, up to 64 KiB | tag, 16 bytes |

Source: the specification of DARE 2.0.
"""

from __future__ import annotations

import base64
import hmac
import json
from collections.abc import Iterable, Iterator, Mapping, Sequence
from contextlib import suppress
from itertools import count
from typing import Final

from cryptography.exceptions import InvalidTag
from cryptography.hazmat.primitives.ciphers.aead import AESGCM

from bleepstore.config.values.keys import MasterKey
from bleepstore.migration.minio.volume.documents import from_json
from bleepstore.migration.minio.volume.obstacles import DAMAGED, SSE_C, UNDECRYPTABLE, Obstacle, parsing
from bleepstore.migration.minio.volume.streams import Reader
from bleepstore.util import sealed_chunks

PREFIX: Final = "server-side-encryption-"
PLAIN_BYTES: Final = 64 << 10
OVERHEAD_BYTES: Final = 32
PACKAGE_BYTES: Final = PLAIN_BYTES + OVERHEAD_BYTES

_DARE_2, _AES_GCM = 0x20, 0
_SEALED_KEYS: Final = {"s3-sealed-key": "SSE-S3", "kms-sealed-key": "SSE-KMS", "sealed-key": "SSE-C"}
_GO_ESCAPES: Final = {ord(each): f"\\u{ord(each):04x}" for each in "<>&\u2028\u2029"}
_CHACHA: Final = "it is encrypted with ChaCha20, which MinIO uses on processors without AES"


def scheme_of(system: Mapping[str, bytes]) -> str:
    """Return "SSE-S3", "SSE-KMS" or "SSE-C" for a version's system metadata, or "" if it is not encrypted."""
    return next((scheme for name, scheme in _SEALED_KEYS.items() if PREFIX + name in system), "")


def object_key(system: Mapping[str, bytes], bucket: str, key: str, masters: Sequence[MasterKey]) -> bytes:
    """Return the key of an encrypted version. Raises: Obstacle."""
    scheme, path = scheme_of(system), f"{bucket}/{key}".rstrip("/")
    if scheme == "SSE-C":
        raise Obstacle("it is encrypted with a client's key (SSE-C), so only that client can copy it", SSE_C)

    def field(name: str) -> bytes:
        return base64.b64decode(system[PREFIX + name])

    with parsing("its key"):
        context = {bucket: path} | (from_json(field("context")) if PREFIX + "context" in system else {})
        name = system[PREFIX + "s3-kms-key-id"].decode(errors="replace")
        data_key = _data_key(field("s3-kms-sealed-key"), context, name, masters)
        sealing_key = derived(
            data_key, field("iv") + scheme.encode() + system[PREFIX + "seal-algorithm"] + path.encode()
        )
        return opened(field("s3-sealed-key" if scheme == "SSE-S3" else "kms-sealed-key"), sealing_key)


def derived(key: bytes, purpose: bytes) -> bytes:
    return hmac.digest(key, purpose, "sha256")


def opened(sealed: bytes, key: bytes) -> bytes:
    return b"".join(decrypted([sealed], key))


def decrypted(chunks: Iterable[bytes], key: bytes, first_number: int = 0) -> Iterator[bytes]:
    """Yield the verified plaintext of each package. The stream may begin at any package. Raises: Obstacle."""
    stream, cipher = Reader(chunks), AESGCM(key)
    with parsing("its encrypted data"):
        for number in count(first_number):
            head = stream.take(16)
            if head[0] != _DARE_2:
                raise ValueError("a package has an unknown format")
            if head[1] != _AES_GCM:
                raise Obstacle(_CHACHA, UNDECRYPTABLE)
            sealed = stream.take(int.from_bytes(head[2:4], "little") + 1 + 16)
            nonce = head[4:12] + (int.from_bytes(head[12:], "little") ^ number).to_bytes(4, "little")
            try:
                plain = cipher.decrypt(nonce, sealed, head[:4])
            except InvalidTag:
                raise Obstacle("its encrypted data fails authentication", DAMAGED) from None
            yield plain
            if head[4] & 0x80:  # the last package
                return


def system_document(stored: bytes, bucket: str, key: str, masters: Sequence[MasterKey]) -> bytes:
    """Return one of MinIO's own JSON documents, which it encrypts if it has a master key. Raises: Obstacle.

    An encrypted one is the byte 1, the length of a JSON head as LE32, that head, and sealed chunks.
    """
    if not stored.startswith(b"\1"):
        return stored
    with parsing("it"):
        end = 5 + int.from_bytes(stored[1:5], "little")
        head = from_json(stored[5:end])
        if head["algorithm"] != "AES-256-GCM":
            raise Obstacle(_CHACHA, UNDECRYPTABLE)
        data_key = _data_key(base64.b64decode(head["kmskey"]), {bucket: f"{bucket}/{key}"}, head["keyid"], masters)
        return sealed_chunks.unseal(AESGCM(data_key), base64.b64decode(head["nonce"]), stored[end:])


def _data_key(sealed: bytes, context: Mapping[str, str], name: str, masters: Sequence[MasterKey]) -> bytes:
    ciphertext, iv, nonce = sealed[:-28], sealed[-28:-12], sealed[-12:]
    with suppress(ValueError, LookupError, TypeError):  # earlier releases wrote JSON
        fields = from_json(sealed)
        if "ChaCha" in fields["aead"]:
            raise Obstacle(_CHACHA, UNDECRYPTABLE)
        ciphertext, iv, nonce = (base64.b64decode(fields[each]) for each in ("bytes", "iv", "nonce"))
    associated = json.dumps(context, ensure_ascii=False, separators=(",", ":"), sort_keys=True).translate(_GO_ESCAPES)
    for master in masters:
        with suppress(InvalidTag):
            return AESGCM(derived(master.key, iv)).decrypt(nonce, ciphertext, associated.encode())
    found = "none of the master keys here opens it" if masters else "there is no master key here"
    advice = "Set MINIO_KMS_SECRET_KEY as it was for MinIO. Keys from KES cannot be used"
    raise Obstacle(f"it is encrypted with the master key {name}, and {found}. {advice}", UNDECRYPTABLE)
