"""Adds each object's metadata and tags to a listing, for MinIO's parameter `metadata=true`. See specs/listing.md.

Values that the caller may not read are left out, as in MinIO. Failing by default would stop backups unnoticed:
`mc mirror --preserve` sends the same request, and exits with 0 after a failed listing. A client that selects objects by
these values cannot tell a withheld tag from a missing one, so it can ask for the failure.
"""

from __future__ import annotations

import re
from collections.abc import Callable
from dataclasses import replace
from typing import Final, cast
from urllib.parse import quote, urlencode

from bleepstore.auth.authz import resource as access
from bleepstore.domain.dates import iso_date
from bleepstore.domain.errors import AccessDenied, InvalidArgument
from bleepstore.domain.header_text import text_of
from bleepstore.domain.names import capitalised
from bleepstore.domain.types import Listed, Page, Version
from bleepstore.domain.xml_text import element
from bleepstore.runtime import paced
from bleepstore.s3.access.authorize import PolicyContext
from bleepstore.s3.parsing.encryption import encryption_headers
from bleepstore.s3.parsing.headers import DEFAULT_STORAGE_CLASS
from bleepstore.s3.parsing.lock_headers import HOLD, MODE, UNTIL
from bleepstore.s3.request import S3Request

PAGE_MAX_CHARS: Final = 1 << 20  # a page ends early once its metadata and tags are this long
DENIED_METADATA: Final = "x-bleepstore-denied-metadata"

_VERSION_ACTIONS: Final = {"s3:GetObject": "s3:GetObjectVersion", "s3:GetObjectTagging": "s3:GetObjectVersionTagging"}
_NOT_IN_XML_NAMES: Final = re.compile(r"[^A-Za-z0-9_.-]")
_NOT_IN_XML: Final = re.compile("[\ufffe\uffff]")


def describe[Entry: Listed](request: S3Request, page: Page[Entry]) -> tuple[Page[Entry], list[str]]:
    """Return the page, which may be shortened, and the XML to add to each entry. The entries must be `Version`s.

    Raises: AccessDenied, InvalidArgument.
    """
    if "AWSAccessKeyId" in request.query:  # anyone who holds the URL could have added the parameter
        raise AccessDenied("Signature Version 2 does not cover metadata=true. Presign the URL with Version 4.")
    if request.headers.get(DENIED_METADATA, "fail") != "fail":
        raise InvalidArgument(f'The only value of {DENIED_METADATA} is "fail".')
    rendered: list[str] = []
    chars = 0
    for version in paced(cast("tuple[Version, ...]", page.entries)):
        rendered.append(_elements(request, version))
        chars += len(rendered[-1])
        if chars >= PAGE_MAX_CHARS and len(rendered) < len(page.entries):
            prefixes = tuple(each for each in page.common_prefixes if each < version.key)
            page = replace(page, entries=page.entries[: len(rendered)], common_prefixes=prefixes)
            return replace(page, is_truncated=True, last=version.key, last_id=version.version_id), rendered
    return page, rendered


def reader_check(request: S3Request, *, lists_versions: bool) -> Callable[[str, Version], bool]:
    """Return a function that tells whether the caller could read a version with a request of its own.

    That request is for the given action. It names the key or, if the caller lists versions, the version's id.
    """
    if not request.enforces_access:
        return lambda _action, _version: True
    principal, bucket, context = request.principal, request.bucket, PolicyContext(request)
    by_key = access.ContextOverride(context, {"s3:versionid": None})

    def may(action: str, version: Version) -> bool:
        if version.is_current and access.permits(principal, action, bucket, version, version.key, by_key):
            return True
        if not lists_versions:
            return False
        by_id = access.ContextOverride(context, {"s3:versionid": (version.version_id,)})
        return access.permits(principal, _VERSION_ACTIONS.get(action, action), bucket, version, version.key, by_id)

    return may


def action_for(action: str, version: Version) -> str:
    """Return the action to name in an error, if the caller may not perform `action` on a listed version."""
    return action if version.is_current else _VERSION_ACTIONS.get(action, action)


def _elements(request: S3Request, version: Version) -> str:
    if version.is_delete_marker or not _shows(request, "s3:GetObject", version):
        return ""
    fields = "".join(element(_xml_name(name), _text(value)) for name, value in _fields(request, version))
    # An object without tags needs no further permission, because HeadObject reports the number of tags.
    shows_tags = version.tags and _shows(request, "s3:GetObjectTagging", version)
    tags = element("UserTags", urlencode(version.tags, quote_via=quote)) if shows_tags else ""
    return f"<UserMetadata>{fields}</UserMetadata>{tags}"


def _shows(request: S3Request, action: str, version: Version) -> bool:
    """Return whether to list the values that `action` reads. Raises: AccessDenied if the caller refuses gaps."""
    if _may(request, action, version):
        return True
    if DENIED_METADATA not in request.headers:
        return False
    needed = action_for(action, version)
    raise AccessDenied(f"A complete listing with metadata=true needs {needed} for its objects.", Key=version.key)


def _may(request: S3Request, action: str, version: Version) -> bool:
    return reader_check(request, lists_versions=request.rule.subresource == "versions")(action, version)


def _fields(request: S3Request, version: Version) -> list[tuple[str, str]]:
    """Return a version's headers. The names have MinIO's capitalisation, because clients compare them exactly."""
    attributes, lock = version.attributes, version.lock
    fields = [(name.lower(), value) for name, value in attributes.headers]
    fields += [(capitalised(f"x-amz-meta-{name}"), value) for name, value in attributes.user_metadata]
    fields += [(capitalised(name), value) for name, value in encryption_headers(request, version.encryption)]
    if attributes.storage_class != DEFAULT_STORAGE_CLASS:
        fields.append(("x-amz-storage-class", attributes.storage_class))
    if attributes.replication:
        fields.append(("X-Amz-Replication-Status", attributes.replication_status))
    if lock is not None:
        if lock.mode is not None and lock.until_ms is not None and _may(request, "s3:GetObjectRetention", version):
            fields += [(MODE, lock.mode), (UNTIL, iso_date(lock.until_ms))]
        if lock.legal_hold is not None and _may(request, "s3:GetObjectLegalHold", version):
            fields.append((HOLD, "ON" if lock.legal_hold else "OFF"))
    return fields


def _xml_name(name: str) -> str:
    return _NOT_IN_XML_NAMES.sub(lambda found: f"_x{ord(found[0]):04X}_", name)


def _text(value: str) -> str:
    return _NOT_IN_XML.sub("\ufffd", text_of(value))
