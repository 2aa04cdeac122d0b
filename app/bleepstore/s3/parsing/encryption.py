"""Parses the server-side encryption headers of requests, including SSE-C keys, and builds the response headers."""

from __future__ import annotations

import base64
import hashlib
import ipaddress
from typing import Final

from bleepstore.core.encryption import selection as encryption
from bleepstore.core.objects.write import NewObject
from bleepstore.domain.encryption import (
    BUCKET_KEY,
    DOCUMENT,
    KEY_BYTES,
    SSE_C,
    SSE_KMS,
    SSE_S3,
    DataKey,
    Encryption,
    EncryptionSpec,
    bucket_key_in,
    check_context,
)
from bleepstore.domain.errors import InvalidArgument, InvalidRequest, S3NotImplemented
from bleepstore.domain.types import Upload, Version
from bleepstore.s3.access.kms import DECRYPT, GENERATE, require_kms, require_kms_for_new
from bleepstore.s3.request import Headers, S3Request

PREFIX: Final = "x-amz-server-side-encryption"
KEY_ID, CONTEXT = f"{PREFIX}-aws-kms-key-id", f"{PREFIX}-context"
CUSTOMER: Final = f"{PREFIX}-customer-"
SOURCE_CUSTOMER: Final = "x-amz-copy-source-server-side-encryption-customer-"


def data_key_for(request: S3Request, source_key: bytes | None = None) -> DataKey | None:
    """Return the data key that will encrypt a new object or upload, or None if it is to be stored unencrypted.

    For a copy of an encrypted object, pass the source's data key as `source_key`. The copy then reuses that data key,
    and is encrypted whenever the server has a master key.

    Raises: the errors of `chosen_encryption` and `Keys.make`.
    """
    store, spec = request.store, chosen_encryption(request)
    if spec is None and source_key is not None:
        spec = encryption.for_copy_of_encrypted(store)
    if spec is None:
        return None
    made = store.keys.make(spec) if source_key is None else store.keys.wrap(source_key, spec)
    require_kms_for_new(request, made.encryption, request.key)  # checked last, once an alias or default key is resolved
    return made


def chosen_encryption(request: S3Request) -> EncryptionSpec | None:
    """Return the encryption that the request, its bucket or the server chooses for a new object, or None.

    Raises: InvalidArgument, InvalidRequest, AccessDenied, S3NotImplemented.
    """
    store, bucket = request.store, request.bucket
    is_asked = request.headers.beginning_with(PREFIX)
    if not (is_asked or store.keys.by_default or store.keys.implies_default or DOCUMENT in bucket.documents):
        return None
    return encryption.choose_encryption(store, bucket, _asked(request) if is_asked else None)


def with_bucket_key(request: S3Request, new: NewObject) -> NewObject:
    """Record in a new SSE-KMS object's stored headers that S3 Bucket Keys are enabled, and return the result.

    Return `new` unchanged if it does not use SSE-KMS or if Bucket Keys are disabled. The Bucket Key setting comes from
    the request's header or, if that header is absent, from the bucket's default encryption configuration.
    """
    if new.data_key is None or new.data_key.encryption.kind != SSE_KMS:
        return new
    asked, default = request.headers.get(BUCKET_KEY), encryption.configuration(request.bucket)
    is_enabled = asked.lower() == "true" if asked else default is not None and default.has_bucket_key
    if not is_enabled:
        return new
    return new._replace(attributes=new.attributes._replace(headers=(*new.attributes.headers, (BUCKET_KEY, "true"))))


def key_of(request: S3Request, stored: Version | Upload, prefix: str = CUSTOMER) -> bytes | None:
    """Return the data key of a stored object or upload, or None if it is not encrypted.

    `prefix` is the name prefix of the SSE-C headers: CUSTOMER, or SOURCE_CUSTOMER for the source of a copy.
    Raises: InvalidRequest (the SSE-C key is missing or not applicable), AccessDenied (the SSE-C key is wrong, or a
    policy denies use of the master key), and the errors of `Keys.unwrap`.
    """
    described = stored.encryption
    if described is None and prefix + "algorithm" not in request.headers.values:
        return None
    customer_key = _customer_key(request, prefix)
    if described is not None and described.kind == SSE_C:
        if customer_key is None:
            raise InvalidRequest(
                "The object was stored using a form of Server Side Encryption. The correct parameters must be provided "
                "to retrieve the object."
            )
        return request.store.keys.unwrap(described, customer_key)
    if customer_key is not None:
        raise InvalidRequest("The encryption parameters are not applicable to this object.")
    if described is None:
        return None
    require_kms(request, stored, DECRYPT)
    if request.method == "PUT" and prefix == CUSTOMER:  # the data key will encrypt a part, an append or an annotation
        require_kms(request, stored, GENERATE)
    return request.store.keys.unwrap(described)


def check_customer_key(request: S3Request, stored: Version | Upload) -> None:
    """Check that the request has the correct SSE-C key for the object or upload `stored`, if it needs one.

    This is for operations that return no object data, and so do not need the data key. Raises: the errors of
    `key_of()`.
    """
    if (stored.encryption is not None and stored.encryption.kind == SSE_C) or f"{CUSTOMER}algorithm" in request.headers:
        key_of(request, stored)


def encryption_headers(request: S3Request, described: Encryption | None) -> list[tuple[str, str]]:
    """Return the response headers that describe an object's encryption."""
    if described is None:
        return []
    if described.kind == SSE_C:
        digest = request.headers.get(f"{CUSTOMER}key-md5")
        return [(f"{CUSTOMER}algorithm", "AES256"), *([(f"{CUSTOMER}key-MD5", digest)] if digest else [])]
    headers = [(PREFIX, described.kind)]
    if described.kind == SSE_KMS:
        headers.append((KEY_ID, described.key_id))
    return headers


def written_headers(request: S3Request, stored: Version | Upload) -> list[tuple[str, str]]:
    """Return the encryption headers for the response to an append, UploadPart or similar write.

    The headers describe `stored`, the existing object or upload to which the request adds data.
    """
    return [*encryption_headers(request, stored.encryption), *bucket_key_in(stored.attributes.headers)]


def new_object_encryption_headers(request: S3Request, new: NewObject) -> list[tuple[str, str]]:
    """Return the encryption headers for the response to a write that creates an object or upload."""
    if new.data_key is None:
        return []
    described = new.data_key.encryption
    context = [(CONTEXT, described.context)] if described.context else []
    return [*encryption_headers(request, described), *context, *bucket_key_in(new.attributes.headers)]


def _asked(request: S3Request) -> EncryptionSpec | None:
    """Return the server-side encryption that the request's headers ask for, or None if they ask for none."""
    headers = request.headers
    kind, customer_key = headers.get(PREFIX), _customer_key(request, CUSTOMER)
    if customer_key is not None:
        if kind is not None:
            raise InvalidArgument.about(
                PREFIX,
                kind,
                "Server Side Encryption with Customer provided key is incompatible "
                "with the encryption method specified",
            )
        return EncryptionSpec(SSE_C, customer_key=customer_key)
    key_id, context = headers.get(KEY_ID) or "", headers.get(CONTEXT) or ""
    if kind == SSE_KMS:
        if context:
            check_context(context)
        return EncryptionSpec(SSE_KMS, key_id, context)
    if key_id or context:
        name = KEY_ID if key_id else CONTEXT
        raise InvalidArgument.about(name, key_id or context, f"{name} needs {PREFIX}: {SSE_KMS}.")
    if kind in (None, SSE_S3):
        return None if kind is None else _sse_s3(request)
    if kind in ("aws:kms:dsse", "aws:fsx", "aws:backup"):
        raise S3NotImplemented(f"Encryption by {kind} is not implemented.", Header=PREFIX)
    raise InvalidArgument.about(PREFIX, kind or "", "The encryption method specified is not supported")


def _sse_s3(request: S3Request) -> EncryptionSpec:
    store = request.store
    if not store.keys.has(SSE_S3) and not store.encrypted_at_rest:
        raise S3NotImplemented(
            "This server does not encrypt objects. "
            "The operator can give it master keys with encryption.keys, or declare "
            "with storage.encrypted_at_rest that the underlying storage is encrypted.",
            Header=PREFIX,
        )
    return EncryptionSpec(SSE_S3)


def _customer_key(request: S3Request, prefix: str) -> bytes | None:
    """Validate and return the request's SSE-C key, or None if it has none. Raises: InvalidArgument, InvalidRequest."""
    headers = request.headers
    algorithm, key = headers.get(f"{prefix}algorithm"), headers.get(f"{prefix}key")
    if algorithm is None and key is None:
        return None
    if not request.is_secure and not _is_local(request.remote_address):
        raise InvalidRequest(
            "Requests specifying Server Side Encryption with Customer provided keys must be made over "
            "a secure connection."
        )
    if algorithm != "AES256":
        raise _invalid(
            headers,
            f"{prefix}algorithm",
            "Requests specifying Server Side Encryption with Customer provided keys must "
            "provide a valid encryption algorithm.",
        )
    try:
        found = base64.b64decode(key or "", validate=True)
        digest = base64.b64decode(headers.get(f"{prefix}key-md5") or "", validate=True)
    except ValueError:
        found = digest = b""
    if len(found) != KEY_BYTES:
        raise InvalidArgument.about(f"{prefix}key", "null", "The secret key was invalid for the specified algorithm.")
    if hashlib.md5(found, usedforsecurity=False).digest() != digest:
        raise _invalid(
            headers, f"{prefix}key-md5", "The calculated MD5 hash of the key did not match the hash that was provided."
        )
    return found


def _is_local(address: str) -> bool:
    """Return whether the client has a loopback address, so that its traffic cannot be intercepted on a network."""
    try:
        return ipaddress.ip_address(address).is_loopback
    except ValueError:
        return False


def _invalid(headers: Headers, name: str, message: str) -> InvalidArgument:
    return InvalidArgument.about(name, headers.get(name) or "", message)
