"""Parses XML request bodies into plain values. The readers raise MalformedXML if a document violates its schema.

Elements are matched by local name, regardless of namespace. Unknown elements are ignored. The text of a Key element is
never stripped.
"""

from __future__ import annotations

from collections.abc import Container

from bleepstore.domain import acl
from bleepstore.domain.acl import GRANTS_MAX, Acl, Grant, GranteeType, Permission
from bleepstore.domain.conditions import parse_etags
from bleepstore.domain.config.names import MINIO_VERSIONING_ELEMENTS
from bleepstore.domain.dates import parse_date
from bleepstore.domain.digests import CHECKSUM_ALGORITHMS
from bleepstore.domain.errors import (
    IllegalVersioningConfigurationException,
    InvalidArgument,
    MalformedACLError,
    MalformedXML,
    S3NotImplemented,
    UnresolvableGrantByEmailAddress,
)
from bleepstore.domain.multipart import PART_NUMBER_MAX
from bleepstore.domain.tags import BUCKET_TAGS_MAX, validate_tags
from bleepstore.domain.types import Tags, Versioning
from bleepstore.runtime import paced
from bleepstore.s3.xml.tree import Element, parse
from bleepstore.util.frozen import frozen_dataclass

DELETE_MAX_BYTES = 8 << 20  # enough for 1,000 keys of 1,024 bytes, with each byte written as a numeric reference
COMPLETE_MAX_BYTES = 4 << 20  # enough for 10,000 parts with number, ETag and a long checksum each
DELETE_KEYS_MAX = 1000
# Enough for every key with its version id and all conditions, plus the same number of unknown elements.
DELETE_ELEMENTS_MAX = 12_000
COMPLETE_ELEMENTS_MAX = 60_000  # Enough XML elements for every part with its number, ETag and one checksum, plus 50%.

RESTORE_DAYS_MAX = 36_500

OBJECT_OWNERSHIPS = ("BucketOwnerPreferred", "ObjectWriter", "BucketOwnerEnforced")


@frozen_dataclass
class BucketConfiguration:
    """The parsed body of CreateBucket. `location` is None if the body or its LocationConstraint is missing."""

    location: str | None = None
    tags: Tags = ()


@frozen_dataclass
class DeleteItem:
    """One object in a DeleteObjects request. The version id and the preconditions are None if the client omitted them.

    `etag` has no quotes. `modified_s` is in whole seconds.
    """

    key: str
    version_id: str | None = None
    etag: str | None = None
    size_bytes: int | None = None
    modified_s: int | None = None


@frozen_dataclass
class DeleteRequest:
    items: tuple[DeleteItem, ...]
    quiet: bool = False


@frozen_dataclass
class CompletePart:
    """One part in a CompleteMultipartUpload request. `etag` has no quotes. `checksums` are (algorithm, value) pairs."""

    number: int
    etag: str
    checksums: tuple[tuple[str, str], ...] = ()


def read_create_bucket(document: bytes) -> BucketConfiguration:
    """Read CreateBucketConfiguration. An empty body gives an empty configuration.

    Raises: BadRequest or InvalidTag for invalid tags, S3NotImplemented for directory buckets.
    """
    if not document.strip():
        return BucketConfiguration()
    root = parse(document, "CreateBucketConfiguration")
    if root.child("Location") is not None or root.child("Bucket") is not None:
        raise S3NotImplemented("Directory buckets are not implemented.")
    tags = root.child("Tags")
    return BucketConfiguration(
        root.word("LocationConstraint"), () if tags is None else read_tags(tags, BUCKET_TAGS_MAX)
    )


def read_tagging(document: bytes, max_count: int) -> Tags:
    """Read and validate Tagging. The tags keep their order. Raises: BadRequest (more than `max_count`), InvalidTag."""
    return read_tags(parse(document, "Tagging").require("TagSet"), max_count)


def read_tags(tag_set: Element, max_count: int) -> Tags:
    pairs = tuple((tag.require("Key").text, tag.require("Value").text) for tag in tag_set.all("Tag"))
    return validate_tags(pairs, max_count)


def read_versioning(document: bytes) -> Versioning:
    """Read VersioningConfiguration and return ENABLED or SUSPENDED.

    Raises: IllegalVersioningConfigurationException if there is no Status, S3NotImplemented for MFA Delete and for
    MinIO's exceptions to versioning.
    """
    root = parse(document, "VersioningConfiguration")
    status, mfa_delete = root.word("Status"), root.word("MfaDelete") or root.word("MFADelete")
    if status not in (None, "Enabled", "Suspended") or mfa_delete not in (None, "", "Enabled", "Disabled"):
        raise MalformedXML
    if mfa_delete == "Enabled":
        raise S3NotImplemented("MFA Delete is not implemented.")
    for child in root.children:
        if child.name in MINIO_VERSIONING_ELEMENTS and _is_set(child):
            raise S3NotImplemented(
                f"{child.name} is not implemented: versioning applies to the whole bucket. "
                "A lifecycle rule can expire the noncurrent versions under a prefix."
            )
    if status is None:
        raise IllegalVersioningConfigurationException
    return Versioning(status)


def _is_set(element: Element) -> bool:
    """Return whether an element has a value, and not the empty default that some clients always send."""
    return element.text.strip() not in ("", "false") or any(each.text or each.children for each in element.children)


def read_ownership_controls(document: bytes) -> str:
    """Read OwnershipControls, which has exactly one rule, and return its value, one of OBJECT_OWNERSHIPS."""
    rules = parse(document, "OwnershipControls").all("Rule")
    ownership = rules[0].word("ObjectOwnership") if len(rules) == 1 else None
    if ownership not in OBJECT_OWNERSHIPS:
        raise MalformedXML
    return ownership


def read_restore(document: bytes) -> int:
    """Read RestoreRequest and return the number of days. Raises: S3NotImplemented for a SELECT request."""
    root = parse(document, "RestoreRequest")
    for name in ("Type", "SelectParameters", "OutputLocation"):
        if root.child(name) is not None:
            raise S3NotImplemented(f"{name} belongs to Select requests on archives, which are not implemented.")
    days = _number(root.word("Days") or "")
    if not 1 <= days <= RESTORE_DAYS_MAX:
        raise MalformedXML
    return days


def read_delete(document: bytes) -> DeleteRequest:
    """Read Delete, which must have 1 to DELETE_KEYS_MAX keys."""
    root = parse(document, "Delete", DELETE_MAX_BYTES, DELETE_ELEMENTS_MAX)
    objects = root.all("Object")
    if not 1 <= len(objects) <= DELETE_KEYS_MAX:
        raise MalformedXML
    return DeleteRequest(tuple(map(_delete_item, paced(objects))), read_boolean(root.word("Quiet")))


def _delete_item(entry: Element) -> DeleteItem:
    key = entry.require("Key").text
    if not key:
        raise MalformedXML
    etag, size, modified = entry.word("ETag"), entry.word("Size"), entry.word("LastModifiedTime")
    modified_s = None if modified is None else parse_date(modified)
    if modified is not None and modified_s is None:
        raise MalformedXML
    return DeleteItem(
        key=key,
        version_id=entry.word("VersionId"),
        etag=None if etag is None else parse_etags(etag)[0],
        size_bytes=None if size is None else _number(size),
        modified_s=modified_s,
    )


def read_complete_multipart_upload(document: bytes) -> tuple[CompletePart, ...]:
    """Read CompleteMultipartUpload, which must have 1 to 10,000 parts, and return them in the client's order.

    Raises: InvalidArgument (part number).
    """
    root = parse(document, "CompleteMultipartUpload", COMPLETE_MAX_BYTES, COMPLETE_ELEMENTS_MAX)
    parts = root.all("Part")
    if not 1 <= len(parts) <= PART_NUMBER_MAX:
        raise MalformedXML
    return tuple(map(_complete_part, paced(parts)))


_CHECKSUM_ELEMENTS = {f"Checksum{algorithm}": algorithm for algorithm in CHECKSUM_ALGORITHMS}


def _complete_part(part: Element) -> CompletePart:
    number = _number(part.word("PartNumber") or "")
    if not 1 <= number <= PART_NUMBER_MAX:
        raise InvalidArgument.about(
            "partNumber", str(number), f"Part number must be an integer between 1 and {PART_NUMBER_MAX}, inclusive"
        )
    etag = part.require("ETag").text.strip().strip('"')
    checksums = [
        (_CHECKSUM_ELEMENTS[child.name], child.text.strip())
        for child in part.children
        if child.name in _CHECKSUM_ELEMENTS
    ]
    return CompletePart(number, etag, tuple(checksums))


def read_acl(document: bytes) -> Acl:
    """Read AccessControlPolicy. The caller must check that its canonical ids belong to known users.

    Raises: MalformedACLError, InvalidArgument (an unknown group), UnresolvableGrantByEmailAddress.
    """
    try:
        root = parse(document, "AccessControlPolicy")
        owner_id = root.require("Owner").require("ID").text.strip()
        grants = root.require("AccessControlList").all("Grant")
        if not owner_id or len(grants) > GRANTS_MAX:
            raise MalformedXML
        return Acl(owner_id, tuple(map(_grant, grants)))
    except MalformedXML:
        raise MalformedACLError from None


def _grant(grant: Element) -> Grant:
    permission = grant.word("Permission") or ""
    if permission not in _PERMISSIONS:
        raise MalformedXML
    return Grant(*read_grantee(grant.require("Grantee")), Permission(permission))


_PERMISSIONS: Container[str] = frozenset(Permission)


def read_grantee(grantee: Element) -> tuple[GranteeType, str]:
    """Return a grantee's type and id. Without an xsi:type attribute, the type is inferred from the child elements."""
    user_id, uri, email = grantee.word("ID"), grantee.word("URI"), grantee.word("EmailAddress")
    if email is not None and grantee.type in ("", "AmazonCustomerByEmail"):
        raise UnresolvableGrantByEmailAddress
    if user_id and grantee.type in ("", "CanonicalUser"):
        return GranteeType.CANONICAL_USER, user_id
    if uri and grantee.type in ("", "Group"):
        if uri not in acl.GROUPS:
            raise InvalidArgument.about("URI", uri, "Invalid group uri")
        return GranteeType.GROUP, uri
    raise MalformedXML


def _number(text: str) -> int:
    if text.isascii() and text.isdigit() and len(text) <= 18:
        return int(text)
    raise MalformedXML


def read_boolean(text: str | None) -> bool:
    if text is None or text.lower() == "false":
        return False
    if text.lower() == "true":
        return True
    raise MalformedXML
