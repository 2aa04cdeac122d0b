"""PutObject with x-amz-write-offset-bytes, which appends to an object."""

from __future__ import annotations

from dataclasses import replace

from bleepstore.core import lookup
from bleepstore.core.buckets import public_access
from bleepstore.core.encryption import selection as encryption
from bleepstore.core.objects import appends, write as objects
from bleepstore.core.objects.write import Stored
from bleepstore.domain.encryption import EncryptionSpec
from bleepstore.domain.errors import (
    EncryptionTypeMismatch,
    InvalidArgument,
    InvalidRequest,
    InvalidWriteOffset,
    PreconditionFailed,
)
from bleepstore.domain.types import Condition, Version
from bleepstore.s3.access import stored_headers
from bleepstore.s3.access.authorize import policies_apply, require, require_compare
from bleepstore.s3.access.conditional import write_condition
from bleepstore.s3.parsing.encryption import PREFIX, key_of, new_object_encryption_headers, written_headers
from bleepstore.s3.request import WRITE_OFFSET, S3Request, S3Response
from bleepstore.s3.views.objects.writing import checksum_headers, new_object, version_id_header

_OFFSET_DIGITS_MAX = 18
# Prefixes of the headers that set the properties of a new object. An append cannot change these properties.
_PROPERTY_HEADERS = (
    "x-amz-acl",
    "x-amz-grant-",
    "x-amz-meta-",
    "x-amz-object-lock-",
    "x-amz-tagging",
    "x-amz-website-",
)


def append_object(request: S3Request) -> S3Response:
    """Append the request body to the object.

    The write offset must equal the object's current size. If the object does not exist, an offset of 0 creates it.
    Raises: InvalidWriteOffset, InvalidArgument, InvalidRequest, AccessDenied, and the errors of
    `appends.append_object`.
    """
    offset = _offset(request)
    condition = write_condition(request)
    version = lookup.version(request.store, request.bucket.name, request.key, None, with_bytes=True).version
    if not offset and (version is None or version.is_delete_marker):
        return _create(request, condition)
    # Success or failure reveals the object's size, or that there is none, so the caller must be allowed to know it.
    require_compare(request, request.key)
    if version is None or version.is_delete_marker or offset != version.size_bytes:
        raise InvalidWriteOffset
    if condition is not None and not condition.holds_for(version):
        raise PreconditionFailed
    _reject_changes(request, version)
    _authorise_append(request, version)
    stored = appends.append_object(
        request.store,
        request.bucket,
        version,
        request.payload,
        condition,
        key_of(request, version),
        request.principal.writer_id,
    )
    return _response(request, stored, written_headers(request, version))


def _create(request: S3Request, condition: Condition | None) -> S3Response:
    new = new_object(request)
    absent = replace(condition or Condition(), if_none_match_any=True)
    try:
        stored = objects.put_object(request.store, new, request.payload, absent)
    except PreconditionFailed:
        if condition is not None and condition.if_none_match_any:
            raise
        raise InvalidWriteOffset from None  # another request created the object in the meantime
    return _response(request, stored, new_object_encryption_headers(request, new))


def _response(request: S3Request, stored: Stored, encryption_headers: list[tuple[str, str]]) -> S3Response:
    request.object_bytes = stored.size_bytes
    headers = [
        ("ETag", f'"{stored.etag}"'),
        ("x-amz-object-size", str(stored.size_bytes)),
        *checksum_headers(stored.checksum),
        *version_id_header(stored.published),
        *encryption_headers,
    ]
    return S3Response(200, headers)


def _authorise_append(request: S3Request, version: Version) -> None:
    """Check that the caller would be allowed to write this object with PutObject. Raises: AccessDenied.

    The caller needs no separate permission for the object's existing properties, such as its tags or ACL, because an
    append does not change them.
    """
    if policies_apply(request):
        stored_headers.require(request, version, _require_put)
    public_access.refuse_public_object(request.bucket, version)
    if version.encryption is not None:
        # Called only as a check: the bucket may block this type of encryption.
        encryption.choose_encryption(request.store, request.bucket, EncryptionSpec(version.encryption.kind))


def _require_put(request: S3Request) -> None:
    require(request, "s3:PutObject", request.key)


def _offset(request: S3Request) -> int:
    text = request.headers.get(WRITE_OFFSET) or ""
    if text.isascii() and text.isdigit() and len(text) <= _OFFSET_DIGITS_MAX:
        return int(text)
    raise InvalidArgument.about(WRITE_OFFSET, text, "The write offset must be a whole number.")


def _reject_changes(request: S3Request, version: Version) -> None:
    """Reject an append request whose headers would change the existing object's properties.

    Raises: InvalidRequest, EncryptionTypeMismatch.
    """
    describing = request.headers.beginning_with(_PROPERTY_HEADERS)
    if describing:
        raise InvalidRequest(f"An append cannot change the object, but the request has the header {describing[0]}.")
    kind = request.headers.get(PREFIX)
    if kind is not None and (version.encryption is None or version.encryption.kind != kind):
        raise EncryptionTypeMismatch
