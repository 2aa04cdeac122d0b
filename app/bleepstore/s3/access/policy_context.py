"""Computes the values of policy condition keys for a request.

This module is imported only when a policy needs a value. Condition keys that it does not list, such as those for VPCs,
never have a value. Every account has the store's number here; `domain/policy/accounts.py` derives those of tenants.
Source: specs/policies.md.
"""

from __future__ import annotations

import time
from collections.abc import Callable
from datetime import UTC, datetime
from functools import lru_cache

from bleepstore.auth.authz import admin_actions
from bleepstore.auth.authz.fingerprints import fingerprint
from bleepstore.auth.authz.identity import IamIdentity
from bleepstore.auth.credentials import read_timestamp
from bleepstore.domain.conditions import ANY, parse_etags
from bleepstore.domain.dates import iso_date
from bleepstore.domain.errors import S3Error
from bleepstore.domain.names import ACCOUNT_ID
from bleepstore.domain.object_lock import Lock
from bleepstore.domain.policy.condition_keys import CALLER, CALLER_ID, EXISTING_TAG, NEW_BUCKET_TAG, REQUEST_TAG
from bleepstore.domain.tags import parse_tagging_header
from bleepstore.domain.types import Tags, Version
from bleepstore.s3.parsing import copy_source
from bleepstore.s3.parsing.lock_headers import lock_in_headers
from bleepstore.s3.request import OBJECT_PROPERTY_PREFIXES, S3Request

ROOT_ARN = f"arn:aws:iam::{ACCOUNT_ID}:root"
USER_ARN = f"arn:aws:iam::{ACCOUNT_ID}:user/"

_LOCK = "s3:object-lock-"
_REQUEST_TAGS = (REQUEST_TAG, "s3:requestobjecttagkeys")
_INVENTORY_FIELDS = "s3:inventoryaccessibleoptionalfields"
_HEADER = "s3:x-amz-"
_PLAIN_HEADERS = {"aws:referer": "referer", "aws:useragent": "user-agent", "s3:if-match": "if-match"}

_OBJECT_KEYS = (*(f"s3:{name}" for name in OBJECT_PROPERTY_PREFIXES), *_REQUEST_TAGS, _LOCK)
# For each operation, the condition keys whose values `stored_headers` derives from the stored object or upload.
_STORED_KEYS = {
    "RenameObject": (*_OBJECT_KEYS, "s3:x-amz-copy-source"),
    **dict.fromkeys(("UploadPart", "UploadPartCopy", "CompleteMultipartUpload"), _OBJECT_KEYS),
}
_TAGGING_BUCKETS = frozenset(
    {"CreateBucket", "PutBucketTagging", "DeleteBucketTagging", "TagResource", "UntagResource"}
)


def may_administer(request: S3Request, action: str) -> bool:
    """Return whether the caller may perform an admin action, such as "admin:CreateUser".

    Apart from the root user, users who are defined in the server's configuration cannot perform admin actions.
    """
    caller, identity = request.principal, request.principal.member
    if not request.enforces_access or (caller.is_root and identity is None):
        return True
    return (
        isinstance(identity, IamIdentity)
        and identity.account.is_root
        and admin_actions.allow(identity.own_policies, action, lambda name: value(request, name, None))
    )


def value(request: S3Request, name: str, version: Version | None) -> tuple[str, ...] | None:
    """Return the request's values for the policy condition key `name`, or None if it has no value.

    `name` is case-insensitive, except for the tag name in a key such as "s3:ExistingObjectTag/Owner".
    """
    lower = name.lower()  # policy variables are not normalised to lower case beforehand
    principal = request.principal
    caller_values = principal.values if principal.member is None else principal.member.values
    if caller_values is not None and lower in caller_values:
        return caller_values[lower]
    if lower.startswith(EXISTING_TAG):
        return None if version is None else _tag(version.tags, name[len(EXISTING_TAG) :])
    if lower.startswith(REQUEST_TAG):
        return _tag(_request_tags(request), name[len(REQUEST_TAG) :])
    if lower.startswith(NEW_BUCKET_TAG):
        return _one((request.tag_changes or {}).get(name[len(NEW_BUCKET_TAG) :]))
    header = _PLAIN_HEADERS.get(lower)
    if header is not None:
        return _one(request.headers.get(header))
    read = _READERS.get(lower)
    if read is not None:
        return read(request)
    if lower.startswith(_HEADER):
        return _one(request.policy_headers.get(lower.removeprefix("s3:")))
    return None


def late_keys(request: S3Request) -> tuple[str, ...]:
    """Return the policy condition keys whose values are not known yet, because they depend on the body or stored data.

    The request handler authorises the request a second time when the values are known. See
    `bleepstore.auth.authz.resource.RequestContext`.
    """
    return (*_late_keys(request), "s3:x-amz-copy-source") if copy_source.is_ambiguous(request) else _late_keys(request)


def _late_keys(request: S3Request) -> tuple[str, ...]:
    if request.described is None and request.rule.operation in _STORED_KEYS:
        return _STORED_KEYS[request.rule.operation]
    if request.tag_changes is None and request.rule.operation in _TAGGING_BUCKETS:
        return (NEW_BUCKET_TAG, "aws:tagkeys")
    if request.late_lock is None and request.rule.operation in ("PutObjectRetention", "PutObjectLegalHold"):
        return (_LOCK,)
    if request.late_fields is None and request.rule.operation == "PutBucketInventoryConfiguration":
        return (_INVENTORY_FIELDS,)
    if request.late_tags is None and (request.rule.operation == "PutObjectTagging" or copy_source.copies_tags(request)):
        return _REQUEST_TAGS
    return ()


def _one(text: str | None) -> tuple[str, ...] | None:
    return None if text is None else (text,)


def _tag(tags: Tags, key: str) -> tuple[str, ...] | None:
    return next(((value,) for name, value in tags if name == key), None)


def _request_tags(request: S3Request) -> Tags:
    late: Tags | None = request.late_tags
    if late is not None:
        return late
    header = request.policy_headers.get("x-amz-tagging")
    return () if header is None else _tags_of_header(header)


@lru_cache(maxsize=16)  # a policy may test several tags, one at a time
def _tags_of_header(header: str) -> Tags:
    try:
        return parse_tagging_header(header)
    except S3Error:
        return ()  # the view will reject the invalid header


def _lock(request: S3Request) -> Lock:
    """Return the Object Lock settings (retention and legal hold) that the request asks to apply to an object."""
    try:
        return request.late_lock or lock_in_headers(request.policy_headers) or Lock()
    except S3Error:
        return Lock()  # the view will reject the invalid headers


def _retained_until(request: S3Request) -> tuple[str, ...] | None:
    until_ms = _lock(request).until_ms
    return None if until_ms is None else (iso_date(until_ms),)


def _remaining_days(request: S3Request) -> tuple[str, ...] | None:
    """Return the number of days, rounded up, from now until the retention date that the request sets."""
    until_ms = _lock(request).until_ms
    return None if until_ms is None else (str(-(-(until_ms - request.store.now_ms()) // 86_400_000)),)


def _legal_hold(request: S3Request) -> tuple[str, ...] | None:
    hold = _lock(request).legal_hold
    return None if hold is None else ("ON" if hold else "OFF",)


def _principal_type(request: S3Request) -> tuple[str, ...]:
    principal = request.principal
    return ("Anonymous" if principal.is_anonymous else "Account" if principal.is_root else "User",)


def _principal_arn(request: S3Request) -> tuple[str, ...] | None:
    principal = request.principal
    if principal.is_anonymous:
        return None
    if principal.member is not None:
        return (principal.member.arn,)
    return (ROOT_ARN if principal.is_root else f"{USER_ARN}{principal.name}",)


def _region(request: S3Request) -> tuple[str, ...] | None:
    """Return the value of the condition key aws:RequestedRegion.

    The value is the server's region if one is configured, and otherwise the bucket's region.
    """
    return _one(request.store.region or (None if request.looked_up is None else request.bucket.region))


def _if_none_match(request: S3Request) -> tuple[str, ...] | None:
    """Return the value of the condition key s3:if-none-match: "*" if the header is "*", otherwise None.

    Policies use this key to prevent overwrites. Only "*" counts, because a write that sends an ETag in If-None-Match
    can still overwrite an object.
    """
    return ANY if parse_etags(request.headers.get("if-none-match") or "") == ANY else None


def _auth_type(request: S3Request) -> tuple[str, ...] | None:
    if not request.is_signed:
        return None
    if request.rule.operation == "PostObject":
        return ("POST",)
    return ("REST-HEADER" if "authorization" in request.headers else "REST-QUERY-STRING",)


def _signature_version(request: S3Request) -> tuple[str, ...] | None:
    if not request.is_signed:
        return None
    declared = request.headers.get("authorization") or request.query.get("X-Amz-Algorithm") or "AWS"
    return ("AWS" if declared.partition(" ")[0] == "AWS" else "AWS4-HMAC-SHA256",)


def _signature_age(request: S3Request) -> tuple[str, ...] | None:
    """Return the value of the condition key s3:signatureAge: the milliseconds since a presigned URL was signed."""
    date = request.query.get("X-Amz-Date")
    moment = None if date is None else read_timestamp(date)
    return None if moment is None else (str(max(0, int((time.time() - moment) * 1000))),)


def _copy_source(request: S3Request) -> tuple[str, ...] | None:
    """Return the value of the condition key s3:x-amz-copy-source, as a decoded "bucket/key".

    Any leading slash or version id in the header is removed.
    """
    if not (request.rule.copies or request.rule.operation == "RenameObject"):
        return None  # other operations ignore the header
    try:
        source = copy_source.read(request.policy_headers)
    except S3Error:
        return None  # the view will reject the invalid header
    return (f"{source.bucket}/{source.key}",)


def _metadata_directive(request: S3Request) -> tuple[str, ...] | None:
    """Return the x-amz-metadata-directive header in upper case, for use in policy conditions.

    The request handler treats "copy" and "COPY" alike, so a policy must do the same.
    """
    directive = request.headers.get("x-amz-metadata-directive")
    return None if directive is None else (directive.upper(),)


def _master_key(request: S3Request) -> tuple[str, ...] | None:
    """Return the KMS key id that the headers of a write request specify, for use in policy conditions.

    An empty header counts as absent, because the view that handles the request also ignores it.
    """
    return _one(request.policy_headers.get("x-amz-server-side-encryption-aws-kms-key-id") or None)


def _parameter(*names: str) -> Callable[[S3Request], tuple[str, ...] | None]:
    """Return a function that reads the value of a policy condition key from a request's query string.

    The function tries the query parameters `names` in order, and returns the first value that it finds.

    Only parameters that the request's S3 operation supports are considered. GET and HEAD requests silently ignore other
    parameters, so a client could otherwise satisfy a policy condition by adding a parameter that has no effect.
    """

    def read(request: S3Request) -> tuple[str, ...] | None:
        taken = request.rule.parameters
        return next((_one(request.query.get(name)) for name in names if name in request.query and name in taken), None)

    return read


# CreateMultipartUpload, UploadPart and UploadPartCopy also need s3:PutObject, but they create no object.
# Source: "Enforce conditional writes on Amazon S3 buckets", AWS S3 user guide.
_CREATIONS = frozenset({"PutObject", "PostObject", "CopyObject", "CompleteMultipartUpload", "RenameObject"})

_READERS: dict[str, Callable[[S3Request], tuple[str, ...] | None]] = {
    "aws:currenttime": lambda _: (datetime.now(UTC).strftime("%Y-%m-%dT%H:%M:%SZ"),),
    "aws:epochtime": lambda _: (str(int(time.time())),),
    "aws:securetransport": lambda request: ("true" if request.is_secure else "false",),
    "aws:sourceip": lambda request: _one(request.remote_address or None),
    "aws:username": lambda request: None if request.principal.is_anonymous else (request.principal.name,),
    "aws:userid": lambda request: ("anonymous" if request.principal.is_anonymous else request.principal.id,),
    CALLER.lower(): lambda request: (fingerprint(request.principal),),
    CALLER_ID: lambda request: (request.principal.id,),
    "aws:principaltype": _principal_type,
    "aws:principalarn": _principal_arn,
    "aws:principalaccount": lambda request: ("anonymous" if request.principal.is_anonymous else ACCOUNT_ID,),
    "aws:principalisawsservice": lambda request: None if request.principal.is_anonymous else ("false",),
    "aws:viaawsservice": lambda _: ("false",),
    "aws:requestedregion": _region,
    "aws:resourceaccount": lambda _: (ACCOUNT_ID,),
    "aws:tagkeys": lambda request: tuple(request.tag_changes or ()) or None,
    "s3:if-none-match": _if_none_match,
    "s3:resourceaccount": lambda _: (ACCOUNT_ID,),
    "s3:objectcreationoperation": lambda request: ("true" if request.rule.operation in _CREATIONS else "false",),
    "s3:authtype": _auth_type,
    "s3:signatureversion": _signature_version,
    "s3:signatureage": _signature_age,
    "s3:tlsversion": lambda request: _one(request.protocols.client_tls),
    "s3:x-amz-copy-source": _copy_source,
    "s3:x-amz-metadata-directive": _metadata_directive,
    "s3:x-amz-server-side-encryption-aws-kms-key-id": _master_key,
    _INVENTORY_FIELDS: lambda request: request.late_fields or None,
    "s3:prefix": _parameter("prefix"),
    "s3:delimiter": _parameter("delimiter"),
    "s3:max-keys": _parameter("max-keys", "max-uploads"),
    "s3:versionid": _parameter("versionId"),
    "s3:requestobjecttagkeys": lambda request: tuple(name for name, _ in _request_tags(request)) or None,
    "s3:object-lock-mode": lambda request: _one(_lock(request).mode),
    "s3:object-lock-retain-until-date": _retained_until,
    "s3:object-lock-remaining-retention-days": _remaining_days,
    "s3:object-lock-legal-hold": _legal_hold,
}
