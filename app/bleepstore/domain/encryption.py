"""Data types for server-side encryption: the settings that a client requests, and the state stored with an object.

There are three levels of keys:

* A *master key* wraps (encrypts) data keys.
* Each object or upload has a *data key*, which is stored in its row in wrapped form.
* Each blob is encrypted with a *blob key*, which is derived from the data key and a salt.

A master key can therefore be rotated without rewriting objects. When an object is copied, the source's data key is
wrapped again and reused for the new object.

A blob consists of frames of FRAME_BYTES, each followed by an authentication tag, so a range read decrypts only the
frames that it covers. Source: specs/encryption.md.
"""

from __future__ import annotations

import base64
import json
from collections.abc import Iterable
from json.encoder import encode_basestring_ascii
from typing import Final, NamedTuple

from bleepstore.domain.errors import InvalidArgument

DOCUMENT: Final = "encryption"  # key in `Bucket.documents`; the value is written by `dump_configuration`
FRAME_BYTES: Final = 65_536
TAG_BYTES: Final = 16
KEY_BYTES: Final = 32
CRC: Final = "CRC64NVME"  # the checksum algorithm for ciphertext

SSE_S3: Final = "AES256"
SSE_KMS: Final = "aws:kms"
SSE_C: Final = "SSE-C"

# S3's bucket key flag does not affect encryption here, and is only echoed to clients. It is stored among the object's
# headers, which every engine and every earlier release preserves. A new field in `Encryption` would be unreadable for
# earlier releases.
BUCKET_KEY: Final = "x-amz-server-side-encryption-bucket-key-enabled"


class Seal(NamedTuple):
    """The salt and checksum of one encrypted blob, or of encrypted inline content. Both are base64.

    `crc` is computed over the ciphertext, so the data can be verified without a key.
    """

    salt: str
    crc: str


class Encryption(NamedTuple):
    """The encryption state that is stored in the metadata of a version or a multipart upload.

    `wrapped_key` is the encrypted data key. Its format determines which key provider unwraps it (see
    `MasterKeys.recognises`). `key_id` names the master key, and is empty for a customer-provided key. `context` is the
    encryption context for the key management service, as a base64-encoded JSON object.

    `seal` holds the salt and checksum of the version's blob or inline content. The parts of a multipart object each
    have their own seal, which is stored with the part.
    """

    kind: str
    wrapped_key: str
    key_id: str = ""
    context: str = ""
    seal: Seal | None = None


class EncryptionSpec(NamedTuple):
    """The encryption settings for a new object, taken from the request or from the bucket's default.

    An empty `key_id` selects the default master key.
    """

    kind: str
    key_id: str = ""
    context: str = ""
    customer_key: bytes = b""


class DataKey(NamedTuple):
    """An object's encryption key in plaintext, which must never be stored or logged.

    It is paired with the `Encryption` record that holds the same key in encrypted form.
    """

    key: bytes
    encryption: Encryption

    def __repr__(self) -> str:
        return f"DataKey({self.encryption.kind})"


class Configuration(NamedTuple):
    """A bucket's encryption configuration, which sets the default encryption for new objects.

    The field `blocked` lists the kinds of encryption that the bucket rejects.
    """

    kind: str = SSE_S3
    key_id: str = ""
    has_bucket_key: bool | None = None
    blocked: tuple[str, ...] = ()


def sealed_bytes(size_bytes: int) -> int:
    """Return the ciphertext size for a plaintext of `size_bytes`."""
    return size_bytes + TAG_BYTES * -(-size_bytes // FRAME_BYTES)


def plain_bytes(sealed: int) -> int:
    """Return the plaintext size for a ciphertext of `sealed` bytes."""
    return sealed - TAG_BYTES * -(-sealed // (FRAME_BYTES + TAG_BYTES))


def check_context(context: str) -> None:
    """Raise InvalidArgument unless `context` is a base64-encoded JSON object with string values."""
    try:
        pairs = json.loads(base64.b64decode(context, validate=True))
        is_valid = isinstance(pairs, dict) and all(isinstance(value, str) for value in pairs.values())
    except ValueError, RecursionError:
        is_valid = False
    if not is_valid:
        raise InvalidArgument(
            "The header 'x-amz-server-side-encryption-context' shall be Base64-encoded UTF-8 string holding JSON which "
            "represents a string-string map",
            ArgumentName="x-amz-server-side-encryption-context",
        )


def context_pairs(context: str) -> dict[str, str]:
    """Decode an encryption context that has passed `check_context`."""
    pairs: dict[str, str] = json.loads(base64.b64decode(context)) if context else {}
    return pairs


def bucket_key_in(headers: Iterable[tuple[str, str]]) -> tuple[tuple[str, str], ...]:
    """Filter an object's stored headers down to x-amz-server-side-encryption-bucket-key-enabled.

    The result is a tuple that contains that header's (name, value) pair, or is empty if the object lacks the header.
    """
    return tuple(header for header in headers if header[0] == BUCKET_KEY)


# -- Serialisation -------------------------------------------------------------------------------------------------


def dump(encryption: Encryption | None) -> str | None:
    """Return the fields as a JSON array. `json.dumps` gives the same text, but builds an encoder for every call."""
    if encryption is None:
        return None
    return f"[{','.join(map(encode_basestring_ascii, encryption[:4]))},{dump_seal(encryption.seal) or 'null'}]"


def load(text: str | None) -> Encryption | None:
    if text is None:
        return None
    kind, wrapped_key, key_id, context, seal = json.loads(text)
    return Encryption(kind, wrapped_key, key_id, context, None if seal is None else Seal(*seal))


def dump_seal(seal: Seal | None) -> str | None:
    return None if seal is None else f"[{','.join(map(encode_basestring_ascii, seal))}]"


def load_seal(text: str | None) -> Seal | None:
    return None if text is None else Seal(*json.loads(text))


def dump_configuration(configuration: Configuration) -> str:
    return json.dumps(configuration, separators=(",", ":"))


def load_configuration(text: str) -> Configuration:
    """Parse the output of `dump_configuration`. Raises: ValueError or TypeError for any other input."""
    kind, key_id, has_bucket_key, blocked = json.loads(text)
    return Configuration(kind, key_id, has_bucket_key, tuple(blocked))
