"""Object annotations: named text payloads attached to an object version.

Clients can change an annotation without rewriting the object.
Source: "Annotating your objects", AWS S3 user guide; PutObjectAnnotation, AWS S3 API reference.
"""

from __future__ import annotations

import unicodedata
from typing import Final, NamedTuple

from bleepstore.domain.encryption import Seal
from bleepstore.domain.errors import S3Error
from bleepstore.domain.types import Checksum

NAME_MAX_BYTES: Final = 512
PAYLOAD_MAX_BYTES: Final = 1 << 20
COUNT_MAX: Final = 1_000  # per version

_PUNCTUATION: Final = frozenset("_.-")
_CATEGORIES: Final = frozenset("LMN")  # Unicode letters, combining marks and numbers
_RESERVED: Final = ("aws", "s3")


class AnnotationLimitExceeded(S3Error, status=400):
    default = f"The request would exceed the maximum number of annotations allowed per object: {COUNT_MAX}."


class AnnotationNameTooLong(S3Error, status=400):
    default = f"The annotation name exceeds {NAME_MAX_BYTES} bytes."


class InvalidAnnotationName(S3Error, status=400):
    default = "The annotation name you provided is invalid."


class InvalidPrefix(S3Error, status=400):
    default = "The annotation prefix you provided is invalid."


class UnsupportedMediaType(S3Error, status=415):
    default = "The annotation payload is not valid UTF-8 encoded text. Encode binary data, for example in Base64."


class Annotation(NamedTuple):
    """The metadata of an annotation. The payload is not included.

    The fields `size_bytes`, `etag` and `checksum` describe the payload as the client sent it, before any encryption.

    If the payload is stored encrypted, it uses the data key of the annotated object. The field `seal` then holds the
    encryption salt and the ciphertext's checksum.
    """

    name: str
    modified_ms: int
    size_bytes: int
    etag: str
    checksum: Checksum
    seal: Seal | None = None


def check_name(name: str) -> None:
    """Validate an annotation name. Raises: InvalidAnnotationName, AnnotationNameTooLong."""
    if len(name.encode()) > NAME_MAX_BYTES:
        raise AnnotationNameTooLong(MaxSizeAllowed=str(NAME_MAX_BYTES))
    if not name or not _has_allowed_characters(name):
        raise InvalidAnnotationName(
            "An annotation name must consist of one or more letters, digits, underscores, periods or hyphens."
        )
    if name.lower().startswith(_RESERVED):
        raise InvalidAnnotationName("An annotation name cannot start with aws or s3.")


def check_prefix(prefix: str) -> None:
    """Raise InvalidPrefix if no valid annotation name can start with `prefix`."""
    if len(prefix.encode()) > NAME_MAX_BYTES or not _has_allowed_characters(prefix):
        raise InvalidPrefix


def _has_allowed_characters(text: str) -> bool:
    return all(char in _PUNCTUATION or unicodedata.category(char)[0] in _CATEGORIES for char in text)
