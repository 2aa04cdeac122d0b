"""Parses the request headers that set an object's attributes and ACL, and builds an object's response headers.

Header values are stored as received and returned later, so values that are invalid in a response header are rejected.
Source: PutObject and GetObject, AWS S3 API reference; specs/decisions/0003-sse-s3-header.md.
"""

from __future__ import annotations

import re
from collections.abc import Collection, Iterable, Sequence
from functools import lru_cache
from typing import Protocol

from bleepstore.domain import acl, replication_state
from bleepstore.domain.acl import GRANTS_MAX, Acl, Grant, GranteeType, Permission
from bleepstore.domain.dates import http_date
from bleepstore.domain.digests import is_supported
from bleepstore.domain.errors import (
    InvalidArgument,
    InvalidRequest,
    InvalidStorageClass,
    MetadataTooLarge,
    S3NotImplemented,
    UnresolvableGrantByEmailAddress,
)
from bleepstore.domain.header_text import in_ascii
from bleepstore.domain.types import Attributes, Restored, Version, Versioning
from bleepstore.s3.request import WRITE_OFFSET, Headers, Query

FORM_TYPE = "multipart/form-data"
UNPACK = "x-amz-meta-snowball-auto-extract"
FORCE_CREATE, FORCE_DELETE = "x-minio-force-create", "x-minio-force-delete"
RDMA_TOKEN = "x-amz-rdma-token"
USER_METADATA_MAX_BYTES = 2048  # names and values together
WEBSITE_REDIRECT_MAX = 2048
USUAL_ATTRIBUTES_MAX = 32  # cached pairs of Content-Type and Content-Encoding
DEFAULT_CONTENT_TYPE = "binary/octet-stream"
DEFAULT_STORAGE_CLASS = "STANDARD"
# The storage classes that S3 accepts for general purpose buckets. Classes that AWS offers only for other bucket types
# are left out. A storage class is only a label unless a backend is configured for it.
STORAGE_CLASSES = frozenset(
    {
        DEFAULT_STORAGE_CLASS,
        "REDUCED_REDUNDANCY",
        "STANDARD_IA",
        "ONEZONE_IA",
        "INTELLIGENT_TIERING",
        "GLACIER",
        "GLACIER_IR",
        "DEEP_ARCHIVE",
    }
)
# Sent with responses about an object, as AWS does, if the operator declares that the storage is encrypted.
ENCRYPTED_AT_REST = ("x-amz-server-side-encryption", "AES256")

_STORED = tuple(
    (name.lower(), name) for name in ("Cache-Control", "Content-Disposition", "Content-Language", "Expires")
)
# Prefixes that cover every header that `read_attributes` reads.
ATTRIBUTE_HEADERS = (
    "cache-control",
    "content-disposition",
    "content-encoding",
    "content-language",
    "content-type",
    "expires",
    "x-amz-meta-",
    "x-amz-storage-class",
    "x-amz-website-redirect-location",
)
_USUAL_HEADERS = frozenset({"content-type", "content-encoding"})
RESPONSE_OVERRIDES = {
    "response-cache-control": "Cache-Control",
    "response-content-disposition": "Content-Disposition",
    "response-content-encoding": "Content-Encoding",
    "response-content-language": "Content-Language",
    "response-content-type": "Content-Type",
    "response-expires": "Expires",
}
_UNSENDABLE = re.compile("[\x00-\x08\x0a-\x1f\x7f]|[^\x00-\xff]")


def read_attributes(headers: Headers, own_classes: Collection[str] = ()) -> Attributes:
    """Return the object attributes that a write's headers set, such as content type, user metadata and storage class.

    `own_classes` lists the storage classes that this server accepts in addition to the standard S3 ones.
    Raises: InvalidArgument (a value is not valid in a response header), MetadataTooLarge, InvalidStorageClass.
    """
    usual = _usual_attributes(headers.get("content-type", ""), headers.get("content-encoding", ""))
    if _USUAL_HEADERS.issuperset(headers.beginning_with(ATTRIBUTE_HEADERS)):
        return usual
    stored = list(usual.headers)
    for lower, name in _STORED:
        value = _sendable(headers, lower)
        if value:
            stored.append((name, value))
    storage_class = headers.get("x-amz-storage-class") or DEFAULT_STORAGE_CLASS
    if storage_class not in STORAGE_CLASSES and storage_class not in own_classes:
        raise InvalidStorageClass(StorageClassRequested=storage_class)
    return Attributes(tuple(stored), _user_metadata(headers), storage_class, _website_redirect(headers))


@lru_cache(USUAL_ATTRIBUTES_MAX)
def _usual_attributes(content_type: str, encoding: str) -> Attributes:
    _require_sendable("content-type", content_type)
    _require_sendable("content-encoding", encoding)
    stored = [("Content-Type", content_type or DEFAULT_CONTENT_TYPE)]
    if encoding := _without_framing(encoding):
        stored.append(("Content-Encoding", encoding))
    return Attributes(tuple(stored))


def _without_framing(encoding: str) -> str:
    """Return Content-Encoding without aws-chunked, which describes the transfer and not the object."""
    if "aws-chunked" not in encoding.lower():
        return encoding
    tokens = (token.strip() for token in encoding.split(","))
    return ",".join(token for token in tokens if token.lower() != "aws-chunked")


def _user_metadata(headers: Headers) -> tuple[tuple[str, str], ...]:
    metadata = tuple(headers.with_prefix("x-amz-meta-"))
    size_bytes = 0
    for name, value in metadata:
        if not name:
            raise InvalidArgument.about("x-amz-meta-", value, "User metadata needs a name.")
        _require_sendable("x-amz-meta-" + name, value)
        # Headers are decoded as latin-1, so the length in characters equals the length in bytes.
        size_bytes += len(name) + len(value)
    if size_bytes > USER_METADATA_MAX_BYTES:
        raise MetadataTooLarge(Size=str(size_bytes), MaxSizeAllowed=str(USER_METADATA_MAX_BYTES))
    return metadata


def _website_redirect(headers: Headers) -> str | None:
    name = "x-amz-website-redirect-location"
    location = _sendable(headers, name)
    if location is None:
        return None
    if not location.startswith(("/", "http://", "https://")) or len(location) > WEBSITE_REDIRECT_MAX:
        raise InvalidArgument.about(
            name, location, "The website redirect location must begin with '/', 'http://' or 'https://'."
        )
    return location


def _sendable(headers: Headers, name: str) -> str | None:
    value = headers.get(name)
    if value is not None:
        _require_sendable(name, value)
    return value


def _require_sendable(name: str, value: str) -> None:
    if _UNSENDABLE.search(value):
        raise InvalidArgument.about(name, value, "The value contains characters that are not allowed in a header.")


def is_form(content_type: str | None) -> bool:
    """Return whether the content type is multipart/form-data, as in a browser upload."""
    return (content_type or "").partition(";")[0].strip().lower() == FORM_TYPE


def requests_extraction(headers: Headers) -> bool:
    """Return whether a PutObject request asks the server to extract its body, an archive, into objects."""
    return is_true(headers, UNPACK)


def is_true(headers: Headers, name: str) -> bool:
    value = headers.get(name)
    return value is not None and value.lower() == "true"


def reject_write_offset(headers: Headers) -> None:
    """Raise S3NotImplemented if the request has x-amz-write-offset-bytes, which asks to append to an object.

    Call this for operations that cannot append. Only an ordinary PutObject can.
    """
    if WRITE_OFFSET in headers:
        raise S3NotImplemented(
            "A header you provided implies functionality that is not implemented", Header=WRITE_OFFSET
        )


_CHECKSUM_OPTIONS = frozenset({"algorithm", "type", "mode"})  # x-amz-checksum-* suffixes that are not algorithms


def checksum_algorithm(headers: Headers) -> str | None:
    """Return the checksum algorithm that a CopyObject or CreateMultipartUpload request asks for, or None.

    Raises: InvalidRequest.
    """
    if not headers.beginning_with("x-amz-checksum-"):
        return None
    for name, _ in headers.with_prefix("x-amz-checksum-"):
        if name not in _CHECKSUM_OPTIONS and not is_supported(name.upper()):
            raise InvalidRequest(f"The header x-amz-checksum-{name} names no checksum algorithm.")
    value = headers.get("x-amz-checksum-algorithm")
    if value is None:
        return None
    if not is_supported(value.upper()):
        raise InvalidRequest("Checksum algorithm provided is unsupported. Please try again with a valid one.")
    return value.upper()


class KnownUsers(Protocol):
    """The users to whom an ACL may grant permissions. Implemented by `bleepstore.core.store.KnownUsers`."""

    def exists(self, user_id: str) -> bool: ...


_GRANT_HEADERS = {
    "full-control": Permission.FULL_CONTROL,
    "read": Permission.READ,
    "read-acp": Permission.READ_ACP,
    "write": Permission.WRITE,
    "write-acp": Permission.WRITE_ACP,
}


def acl_from_headers(headers: Headers, owner_id: str, bucket_owner_id: str, users: KnownUsers) -> Acl | None:
    """Return the ACL from x-amz-acl or the x-amz-grant-* headers, or None if the request has neither.

    With x-amz-grant-*, the ACL contains only the listed grants, and the owner gets no implicit grant.
    Raises: InvalidRequest (both kinds of header, or too many grants), InvalidArgument (an unknown name, group or user),
    UnresolvableGrantByEmailAddress.
    """
    canned = headers.get("x-amz-acl")
    granted = headers.with_prefix("x-amz-grant-")
    if canned is not None and granted:
        raise InvalidRequest("Specifying both Canned ACLs and Header Grants is not allowed")
    if canned is not None:
        named = acl.canned(canned, owner_id, bucket_owner_id)
        if named is None:
            raise InvalidArgument.about("x-amz-acl", canned, "The canned ACL you provided is not valid")
        return named
    if not granted:
        return None
    grants: list[Grant] = []
    for suffix, value in granted:
        permission = _GRANT_HEADERS.get(suffix)
        if permission is None:
            raise InvalidArgument.about("x-amz-grant-" + suffix, value, "There is no such permission to grant.")
        grants += (Grant(*_grantee(text, "x-amz-grant-" + suffix, users), permission) for text in value.split(","))
    if len(grants) > GRANTS_MAX:
        raise InvalidRequest(f"An ACL cannot hold more than {GRANTS_MAX} grants.")
    return Acl(owner_id, tuple(grants))


def _grantee(text: str, header: str, users: KnownUsers) -> tuple[GranteeType, str]:
    """Parse one grantee of a grant header: id="…", uri="…" or emailAddress="…", with or without quotes."""
    kind, equals, value = text.strip().partition("=")
    kind, value = kind.strip().lower(), value.strip().strip('"')
    if equals and kind == "id":
        if not users.exists(value):
            raise InvalidArgument.about(header, value, "Invalid id")
        return GranteeType.CANONICAL_USER, value
    if equals and kind == "uri":
        if value not in acl.GROUPS:
            raise InvalidArgument.about(header, value, "Invalid group uri")
        return GranteeType.GROUP, value
    if equals and kind == "emailaddress":
        raise UnresolvableGrantByEmailAddress(EmailAddress=value)
    raise InvalidArgument.about(header, text, "Argument format not recognized")


def response_overrides(query: Query, *, is_signed: bool) -> list[tuple[str, str]]:
    """Return the response headers that the client sets with query parameters such as response-content-type.

    Pass the result to `object_headers`.
    Raises: InvalidRequest (anonymous caller), InvalidArgument (a value is not valid in a header).
    """
    overrides: list[tuple[str, str]] = []
    if query.is_plain:
        return overrides
    for name, header in RESPONSE_OVERRIDES.items():
        value = query.get(name)
        if value is None:
            continue
        if not is_signed:
            raise InvalidRequest("Request specific response headers cannot be used for anonymous GET requests.")
        _require_sendable(name, value)
        overrides.append((header, value))
    return overrides


def object_headers(
    version: Version, versioning: Versioning, overrides: Sequence[tuple[str, str]] = ()
) -> list[tuple[str, str]]:
    """Return a version's response headers for GET and HEAD, except those for length, range and checksum.

    Each header in `overrides` replaces the stored header of the same name. `versioning` is the bucket's versioning
    state. The version id is omitted if versioning was never configured.
    """
    attributes = version.attributes
    headers = [
        ("Last-Modified", http_date(version.modified_ms)),
        ("ETag", f'"{version.etag}"'),
        ("Accept-Ranges", "bytes"),
        *(_replaced(attributes.headers, overrides) if overrides else attributes.headers),
    ]
    headers += [("x-amz-meta-" + name, in_ascii(value)) for name, value in attributes.user_metadata]
    if versioning is not Versioning.UNVERSIONED:
        headers.append(("x-amz-version-id", version.version_id))
    if attributes.storage_class != DEFAULT_STORAGE_CLASS:
        headers.append(("x-amz-storage-class", attributes.storage_class))
    if attributes.restored is not None:
        headers.append(("x-amz-restore", _restore_state(attributes.restored)))
    if attributes.replication:
        headers.append(("x-amz-replication-status", attributes.replication_status))
        if attributes.replication_status == "REPLICA" and replication_state.State.of(version).is_migrated:
            headers.append((replication_state.MIGRATED_HEADER, "true"))
    if attributes.website_redirect is not None:
        headers.append(("x-amz-website-redirect-location", attributes.website_redirect))
    if version.tags:
        headers.append(("x-amz-tagging-count", str(len(version.tags))))
    return headers


def _restore_state(restored: Restored) -> str:
    if not restored.is_done:
        return 'ongoing-request="true"'
    return f'ongoing-request="false", expiry-date="{http_date(restored.until_ms)}"'


def _replaced(stored: Iterable[tuple[str, str]], overrides: Sequence[tuple[str, str]]) -> list[tuple[str, str]]:
    replaced = {name for name, _ in overrides}
    return [*(item for item in stored if item[0] not in replaced), *overrides]
