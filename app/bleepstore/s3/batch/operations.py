"""Translates a job's Operation into the S3 request that is made for each task.

The parts of the request go through the parsers that the views use, so a job with a wrong value is refused at once.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Iterator
from dataclasses import dataclass
from typing import Final
from urllib.parse import urlencode

from bleepstore.core.store import Store
from bleepstore.domain.batch import REPLICATE, BadJobRequest
from bleepstore.domain.dates import http_date
from bleepstore.domain.errors import MalformedXML
from bleepstore.domain.names import as_folder, shown
from bleepstore.domain.tags import validate_tags
from bleepstore.domain.xml_text import document, element
from bleepstore.s3 import xml
from bleepstore.s3.batch import elements
from bleepstore.s3.batch.elements import choice, flag, members, need, only, optional
from bleepstore.s3.parsing.headers import acl_from_headers, checksum_algorithm, read_attributes
from bleepstore.s3.parsing.lock_headers import lock_in_headers
from bleepstore.s3.request import Headers
from bleepstore.s3.xml import object_lock
from bleepstore.s3.xml.tree import Element

Header = tuple[str, str]

_SSE: Final = "x-amz-server-side-encryption"
_COPY_HEADERS: Final = {
    "CannedAccessControlList": "x-amz-acl",
    "RedirectLocation": "x-amz-website-redirect-location",
    "StorageClass": "x-amz-storage-class",
    "SSEAwsKmsKeyId": f"{_SSE}-aws-kms-key-id",
    "ObjectLockLegalHoldStatus": "x-amz-object-lock-legal-hold",
    "ObjectLockMode": "x-amz-object-lock-mode",
    "ObjectLockRetainUntilDate": "x-amz-object-lock-retain-until-date",
    "ChecksumAlgorithm": "x-amz-checksum-algorithm",
}
_COPY_DATES: Final = {
    "ModifiedSinceConstraint": "x-amz-copy-source-if-modified-since",
    "UnModifiedSinceConstraint": "x-amz-copy-source-if-unmodified-since",
}
_COPY_OTHERS: Final = (
    "TargetResource", "TargetKeyPrefix", "AccessControlGrants", "MetadataDirective", "NewObjectMetadata",
    "NewObjectTagging", "AnnotationDirective", "RequesterPays", "BucketKeyEnabled",
)  # fmt: skip
_METADATA_HEADERS: Final = {
    "CacheControl": "cache-control",
    "ContentDisposition": "content-disposition",
    "ContentEncoding": "content-encoding",
    "ContentLanguage": "content-language",
    "ContentType": "content-type",
}
_GRANTEE_ELEMENTS: Final = {"id": "ID", "uri": "URI", "emailAddress": "EmailAddress"}
_PERMISSIONS: Final = ("FULL_CONTROL", "READ", "WRITE", "READ_ACP", "WRITE_ACP")
_HEADER_NAME = re.compile(r"[!#$%&'*+.^_`|~0-9A-Za-z-]+")


@dataclass(frozen=True, slots=True)
class Template:
    """The request for a task, without the task's object. For a copy, that object is the source."""

    method: str
    subresource: str = ""
    headers: tuple[Header, ...] = ()
    body: bytes = b""
    target_bucket: str | None = None
    target_prefix: str = ""


def read(operation: Element, store: Store) -> tuple[str, Template]:
    """Return the name of the operation and its request. Raises: BadJobRequest, S3NotImplemented, and S3's errors."""
    if len(only(operation, *_READERS).children) != 1:
        raise BadJobRequest("Operation must contain exactly one operation.")
    given = next(iter(operation.children))
    try:
        return given.name, _READERS[given.name](given, store)
    except MalformedXML:
        raise BadJobRequest(f"{given.name} has a missing, repeated or invalid value.") from None


def _copy(given: Element, store: Store) -> Template:
    only(given, *_COPY_HEADERS, *_COPY_DATES, *_COPY_OTHERS)
    items = [(header, value) for name, header in _COPY_HEADERS.items() if (value := given.word(name))]
    items += [*_copy_options(given), *_new_metadata(given), *_encryption(given)]
    for kind, grantee, permission in _grants(given, "AccessControlGrants"):
        items.append((f"x-amz-grant-{permission.lower().replace('_', '-')}", f'{kind}="{grantee}"'))
    # A header's value has one character for each byte.
    headers = Headers((name, value.encode().decode("latin-1")) for name, value in items)
    read_attributes(headers, store.own_classes)
    acl_from_headers(headers, "", "", store.directory)
    lock_in_headers(headers)
    checksum_algorithm(headers)
    prefix = as_folder(elements.text(given, "TargetKeyPrefix", 1_024))
    return Template(
        method="PUT", subresource="", headers=tuple(headers), body=b"",
        target_bucket=elements.bucket_of(need(given, "TargetResource")), target_prefix=prefix,
    )  # fmt: skip


def _copy_options(given: Element) -> Iterator[Header]:
    for name, header in _COPY_DATES.items():
        if (moment_s := elements.date_s(given, name)) is not None:
            yield header, http_date(moment_s * 1000)
    if given.child("NewObjectTagging") is not None:
        yield "x-amz-tagging-directive", "REPLACE"
        if tags := validate_tags(elements.tags(given, "NewObjectTagging")):
            yield "x-amz-tagging", urlencode(tags)
    if (directive := given.child("AnnotationDirective")) is not None:
        yield "x-amz-object-annotation-directive", choice(directive, ("COPY", "EXCLUDE"))
    if flag(given, "RequesterPays"):
        yield "x-amz-request-payer", "requester"


def _new_metadata(copy: Element) -> list[Header]:
    given = optional(copy, "NewObjectMetadata")
    only(given, *_METADATA_HEADERS, "HttpExpiresDate", "UserMetadata", "SSEAlgorithm", "RequesterCharged")
    if flag(given, "RequesterCharged"):
        raise BadJobRequest("RequesterCharged is obsolete. Use RequesterPays.")
    headers = [(header, value) for name, header in _METADATA_HEADERS.items() if (value := given.word(name))]
    if (expires_s := elements.date_s(given, "HttpExpiresDate")) is not None:
        headers.append(("expires", http_date(expires_s * 1000)))
    for entry in only(optional(given, "UserMetadata"), "entry").all("entry"):
        name = need(only(entry, "key", "value"), "key").text
        if not _HEADER_NAME.fullmatch(name):
            raise BadJobRequest(f'"{shown(name)}" in UserMetadata is not valid as the name of a header.')
        headers.append((f"x-amz-meta-{name}", need(entry, "value").text))
    is_empty = copy.child("NewObjectMetadata") is not None and not given.children
    directive = "REPLACE" if headers or is_empty else "COPY"
    if (named := copy.child("MetadataDirective")) is not None:
        directive = choice(named, ("COPY", "REPLACE"))
    if headers and directive == "COPY":
        raise BadJobRequest("NewObjectMetadata needs the MetadataDirective REPLACE.")
    return [*headers, ("x-amz-metadata-directive", directive)]


def _encryption(copy: Element) -> Iterator[Header]:
    named = optional(copy, "NewObjectMetadata").child("SSEAlgorithm")
    algorithm = None if named is None else choice(named, ("AES256", "KMS"))
    if copy.word("SSEAwsKmsKeyId") and algorithm == "AES256":
        raise BadJobRequest("SSEAwsKmsKeyId needs the SSEAlgorithm KMS.")
    if algorithm or copy.word("SSEAwsKmsKeyId"):
        yield _SSE, "AES256" if algorithm == "AES256" else "aws:kms"
    if flag(copy, "BucketKeyEnabled"):
        yield f"{_SSE}-bucket-key-enabled", "true"


def _grants(parent: Element, name: str) -> Iterator[tuple[str, str, str]]:
    """Yield the type of grantee, the grantee and the permission of each grant."""
    for grant in members(parent, name):
        grantee = need(only(grant, "Grantee", "Permission"), "Grantee")
        only(grantee, "TypeIdentifier", "Identifier", "DisplayName")
        kind = choice(need(grantee, "TypeIdentifier"), _GRANTEE_ELEMENTS)
        yield kind, need(grantee, "Identifier").text, choice(need(grant, "Permission"), _PERMISSIONS)


def _put_acl(given: Element, store: Store) -> Template:
    policy = need(only(given, "AccessControlPolicy"), "AccessControlPolicy")
    if len(only(policy, "AccessControlList", "CannedAccessControlList").children) != 1:
        raise BadJobRequest("AccessControlPolicy needs either AccessControlList or CannedAccessControlList.")
    if (canned := policy.word("CannedAccessControlList")) is not None:
        acl_from_headers(Headers([("x-amz-acl", canned)]), "", "", store.directory)
        return Template("PUT", "acl", (("x-amz-acl", canned),))
    listed = only(need(policy, "AccessControlList"), "Owner", "Grants")
    owner_id = need(only(need(listed, "Owner"), "ID", "DisplayName"), "ID").text
    grants = "".join(
        f"<Grant><Grantee>{element(_GRANTEE_ELEMENTS[kind], grantee)}</Grantee>{element('Permission', right)}</Grant>"
        for kind, grantee, right in _grants(listed, "Grants")
    )
    owner = f"<Owner>{element('ID', owner_id)}</Owner>"
    body = document("AccessControlPolicy", owner, f"<AccessControlList>{grants}</AccessControlList>")
    xml.read.read_acl(body)
    return Template("PUT", "acl", body=body)


def _put_tags(given: Element, _: Store) -> Template:
    return Template(
        "PUT", "tagging", body=xml.documents.tagging(validate_tags(elements.tags(only(given, "TagSet"), "TagSet")))
    )


def _delete_tags(given: Element, _: Store) -> Template:
    only(given)
    return Template("DELETE", "tagging")


def _restore(given: Element, _: Store) -> Template:
    days = need(only(given, "ExpirationInDays", "GlacierJobTier"), "ExpirationInDays").text
    if (tier := given.child("GlacierJobTier")) is not None:
        choice(tier, ("BULK", "STANDARD"))  # as in RestoreObject, all tiers are equally fast
    body = document("RestoreRequest", element("Days", days))
    xml.read.read_restore(body)
    return Template("POST", "restore", body=body)


def _put_legal_hold(given: Element, _: Store) -> Template:
    hold = only(need(only(given, "LegalHold"), "LegalHold"), "Status")
    is_on = choice(need(hold, "Status"), ("ON", "OFF")) == "ON"
    return Template("PUT", "legal-hold", body=object_lock.legal_hold(is_on=is_on))


def _put_retention(given: Element, _: Store) -> Template:
    retention = need(only(given, "Retention", "BypassGovernanceRetention"), "Retention")
    body = elements.rendered(only(retention, "Mode", "RetainUntilDate")).encode()
    elements.date_s(retention, "RetainUntilDate")
    object_lock.read_retention(body)
    bypass = (("x-amz-bypass-governance-retention", "true"),) if flag(given, "BypassGovernanceRetention") else ()
    return Template("PUT", "retention", bypass, body)


def _replicate(given: Element, _: Store) -> Template:
    only(given)
    return Template("POST")


_READERS: Final[dict[str, Callable[[Element, Store], Template]]] = {
    "S3PutObjectCopy": _copy,
    "S3PutObjectAcl": _put_acl,
    "S3PutObjectTagging": _put_tags,
    "S3DeleteObjectTagging": _delete_tags,
    "S3InitiateRestoreObject": _restore,
    "S3PutObjectLegalHold": _put_legal_hold,
    "S3PutObjectRetention": _put_retention,
    REPLICATE: _replicate,
}
