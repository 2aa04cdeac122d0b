"""Parses the x-amz-copy-source header, which names the source object and version of CopyObject and UploadPartCopy."""

from __future__ import annotations

from typing import NamedTuple
from urllib.parse import unquote_to_bytes

from bleepstore.domain.errors import InvalidArgument
from bleepstore.domain.names import is_version_id
from bleepstore.s3.request import Headers, S3Request

HEADER = "x-amz-copy-source"


class CopySource(NamedTuple):
    bucket: str
    key: str
    version_id: str | None


def copies_tags(request: S3Request) -> bool:
    """Return whether the new object gets the source's tags instead of those in the request's headers."""
    directive = request.headers.get("x-amz-tagging-directive") or ""
    return request.rule.operation == "CopyObject" and directive.upper() != "REPLACE"


def is_ambiguous(request: S3Request) -> bool:
    """Return whether the request is a copy whose source has a bare "+", which may mean a space or a plus."""
    return request.rule.copies and request.rule.action == "s3:PutObject" and "+" in (request.headers.get(HEADER) or "")


def with_plus_as(headers: Headers, escape: str) -> Headers:
    """Return the headers with each bare "+" in the copy source replaced by `escape`."""
    return Headers((name, value.replace("+", escape) if name == HEADER else value) for name, value in headers)


def matches_two(headers: Headers, name: str) -> InvalidArgument:
    """Return the error for a source, in the header `name`, that names an object with either reading of its "+"."""
    return InvalidArgument.about(
        name,
        headers.get(name) or "",
        "The source matches two objects, because + can mean a space or a plus. Write a space as %20, and a plus as %2B.",
    )


def read(headers: Headers) -> CopySource:
    """Return the object and version that the x-amz-copy-source header names. Raises: InvalidArgument.

    For example, "photos/2024/a%20b.jpg?versionId=null" gives bucket "photos", key "2024/a b.jpg" and version "null".
    A bare "+" stays a plus.
    """
    raw = headers.get(HEADER) or ""
    # A key can itself contain "?versionId=", so split at the last occurrence, and do so before decoding.
    path, separator, version_id = raw.rpartition("?versionId=")
    if not separator:
        path, version_id = raw, ""
    try:
        # The name must be UTF-8 after decoding, even if only some bytes of a character are percent-encoded.
        name = unquote_to_bytes(path.encode("latin-1")).decode("utf-8")
    except UnicodeError:
        raise _bad_source(raw) from None
    # The first "/" ends the bucket name, even if it was percent-encoded. Any later "/" is part of the key.
    bucket, slash, key = name.removeprefix("/").partition("/")
    if not (bucket and slash and key):
        raise _bad_source(raw)
    if separator and not is_version_id(version_id):
        raise InvalidArgument.about(HEADER, version_id, "Invalid version id specified")
    return CopySource(bucket, key, version_id if separator else None)


def _bad_source(raw: str) -> InvalidArgument:
    return InvalidArgument.about(
        HEADER, raw, "Copy Source must mention the source bucket and key: sourcebucket/sourcekey"
    )
