"""Helpers that several views share: the requested object, part numbers, and the parameters of listings."""

from __future__ import annotations

import base64
import re
from urllib.parse import quote

from bleepstore.core import lookup
from bleepstore.core.lifecycle import rules as lifecycle
from bleepstore.domain.config.lifecycle import DOCUMENT as LIFECYCLE_DOCUMENT
from bleepstore.domain.dates import http_date
from bleepstore.domain.errors import BlobMissing, InvalidArgument, MethodNotAllowed, NoSuchKey
from bleepstore.domain.multipart import PART_NUMBER_MAX
from bleepstore.domain.types import Tags, Upload, Version, Versioning
from bleepstore.s3.access.authorize import authorise, not_found
from bleepstore.s3.request import Headers, Query, S3Request

DELETE_MARKER = "x-amz-delete-marker"
VERSION_ID = "x-amz-version-id"

_NUMBER = re.compile(r"[0-9]{1,10}")
_INTEGER_MAX = 2_147_483_647


def require_object(request: S3Request) -> Version:
    """Return the object version that the request addresses, which is never a delete marker.

    This function only checks `request.version` and does no lookup, so the view's route must specify `Needs.VERSION` or
    `Needs.CONTENT`. Source: specs/versioning.md.

    Raises:
    * NoSuchKey if the key has no object. If the current version is a delete marker, the error includes its id.
    * NoSuchVersion if the requested version does not exist.
    * MethodNotAllowed if the requested version is a delete marker.
    """
    version = None if request.looked_up is None else request.looked_up.version
    if version is None:
        raise not_found(request)
    if not version.is_delete_marker:
        return version
    headers = ((DELETE_MARKER, "true"), (VERSION_ID, version.version_id))
    if request.version_id is None:
        raise NoSuchKey(headers=headers, Key=request.key)
    last_modified = ("Last-Modified", http_date(version.modified_ms))
    raise MethodNotAllowed(
        headers=(*headers, last_modified, ("Allow", "DELETE")), Method=request.method, ResourceType="DeleteMarker"
    )


def require_fresh_object(request: S3Request) -> Version:
    """Do what `require_object` does, and first let a followed origin confirm the version. Raises: ServiceUnavailable."""
    version = require_object(request)
    try:
        lookup.require_fresh(request.store, request.bucket, version)
    except BlobMissing:
        if (new := require_replacement(request)).sequence == version.sequence:
            raise  # this server may not update the row
        return new
    return version


def require_content(request: S3Request) -> Version:
    """Return the object for a view that reads it. Reading notices a change in the origin, unless there are no bytes."""
    version = require_object(request)
    return version if version.size_bytes else require_fresh_object(request)


def require_replacement(request: S3Request) -> Version:
    """Look up and authorise the object again after BlobMissing. Raises: as `authorise` and `require_object`.

    Since the first lookup, the object may have been replaced and swept (I4), or changed in the bucket's origin.
    """
    request.looked_up = lookup.version(
        request.store, request.bucket.name, request.key, request.version_id, with_bytes=True
    )
    authorise(request)  # its ACL and tags may differ
    return require_object(request)


def version_header(request: S3Request, version: Version) -> list[tuple[str, str]]:
    """Return the `x-amz-version-id` header for an existing version, or no header if the bucket is unversioned."""
    if request.bucket.versioning is Versioning.UNVERSIONED:
        return []
    return [(VERSION_ID, version.version_id)]


def expiration_header(request: S3Request, size_bytes: int, tags: Tags, modified_ms: int) -> list[tuple[str, str]]:
    """Return the `x-amz-expiration` header for a current object, or no header if no lifecycle rule will expire it."""
    if LIFECYCLE_DOCUMENT not in request.bucket.documents:
        return []
    verdict = lifecycle.expiration(request.store, request.bucket, request.key, size_bytes, tags, modified_ms)
    if verdict is None:
        return []
    return [("x-amz-expiration", f'expiry-date="{http_date(verdict.due_ms)}", rule-id="{quote(verdict.rule_id)}"')]


def abort_headers(request: S3Request, upload: Upload) -> dict[str, str]:
    """Return the headers that report when a lifecycle rule will abort the upload, and the id of that rule."""
    verdict = lifecycle.upload_expiration(request.store, request.bucket, upload)
    if verdict is None:
        return {}
    return {"x-amz-abort-date": http_date(verdict.due_ms), "x-amz-abort-rule-id": quote(verdict.rule_id)}


def limit_parameter(
    query: Query | Headers, name: str, maximum: int, *, minimum: int = 0, largest: int = _INTEGER_MAX
) -> int:
    """Return the page size that the query parameter `name` requests, or `maximum` if the parameter is absent or empty.

    A client may send any integer from `minimum` to `largest`, but the result is capped at `maximum`. For example,
    max-keys=5000 gives 1000 if `maximum` is 1000.

    Raises: InvalidArgument if the value is not an integer from `minimum` to `largest`.
    """
    text = query.get(name)
    if not text:
        return maximum
    if not _NUMBER.fullmatch(text) or not minimum <= int(text) <= largest:
        raise InvalidArgument.about(name, text, f"Argument {name} must be an integer between {minimum} and {largest}")
    return min(int(text), maximum)


def marker_parameter(query: Query | Headers, name: str) -> int:
    """Return the part number after which a page begins, which is 0 by default. Raises: InvalidArgument."""
    return limit_parameter(query, name, _INTEGER_MAX) if query.get(name) else 0


def part_number(text: str) -> int:
    """Parse a part number. Raises: InvalidArgument unless it is an integer from 1 to 10,000."""
    if text.isascii() and text.isdigit() and len(text) <= 6 and 1 <= int(text) <= PART_NUMBER_MAX:
        return int(text)
    raise InvalidArgument.about(
        "partNumber", text, f"Part number must be an integer between 1 and {PART_NUMBER_MAX}, inclusive"
    )


def encodes_urls(query: Query) -> bool:
    """Return whether the names in a listing must be percent-encoded. Raises: InvalidArgument."""
    encoding = query.get("encoding-type")
    if encoding is None:
        return False
    if encoding != "url":
        raise InvalidArgument.about("encoding-type", encoding, "Invalid Encoding Method specified in Request")
    return True


def skips_unreadable(query: Query) -> bool:
    """Return whether a request asks to skip the objects that the caller cannot read. Raises: InvalidArgument."""
    value = query.get("unreadable") or "fail"
    if value not in ("fail", "skip"):
        raise InvalidArgument.about("unreadable", value, "unreadable must be fail or skip.")
    return value == "skip"


def encode_token(kind: str, after: str) -> str:
    """Return a continuation token for a listing that resumes after the key or name `after`.

    `kind` names the type of listing, such as "objects" or "buckets". The token is the URL-safe base64 encoding of
    "kind:after". Clients treat it as opaque.
    """
    return base64.urlsafe_b64encode(f"{kind}:{after}".encode()).rstrip(b"=").decode()


def decode_token(kind: str, token: str) -> str:
    """Decode a continuation token, and return the key or name after which the listing resumes.

    For an empty token, return "", which starts the listing from the beginning.

    Raises: InvalidArgument if the token is malformed, or was issued for another `kind` of listing.
    """
    if not token:
        return ""
    try:
        # Without `validate`, invalid characters would be skipped, and different tokens would decode to one value.
        text = base64.b64decode(token + "=" * (-len(token) % 4), b"-_", validate=True).decode()
    except ValueError:
        text = ""
    prefix, colon, after = text.partition(":")
    if not colon or prefix != kind:
        raise InvalidArgument.about("continuation-token", token, "The continuation token provided is incorrect")
    return after
