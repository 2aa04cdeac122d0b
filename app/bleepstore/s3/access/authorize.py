"""Decide whether a request is permitted, after the bucket and the version that it names have been looked up."""

from __future__ import annotations

from collections.abc import Callable
from typing import TYPE_CHECKING

from bleepstore.auth.authz import resource as access
from bleepstore.core import lookup
from bleepstore.domain.errors import (
    AccessDenied,
    InvalidArgument,
    InvalidRequest,
    MethodNotAllowed,
    NoSuchKey,
    NoSuchVersion,
    S3Error,
)
from bleepstore.domain.names import ACCOUNT_ID, is_version_id
from bleepstore.domain.types import Bucket, Lookup, Version
from bleepstore.s3.parsing import copy_source
from bleepstore.s3.parsing.headers import is_form
from bleepstore.s3.request import S3Request
from bleepstore.s3.routing.rule import Needs

if TYPE_CHECKING:
    from bleepstore.domain.policy.patterns import Values

# Operations whose headers may give the object an ACL and tags.
_WRITES = frozenset({"PutObject", "PostObject", "CopyObject", "CreateMultipartUpload", "RenameObject"})
# AWS refuses these to anonymous callers, whatever a policy or an ACL allows.
SIGNED_ONLY = frozenset({"CreateMultipartUpload", "CopyObject", "UploadPartCopy", "SelectObjectContent"})
# The caller who began an upload may do these without any other permission. The view finds out who began it.
_OF_INITIATOR = frozenset({"AbortMultipartUpload", "ListParts"})
# The headers that lock a new object, by the action that they need besides.
_LOCKING = (
    ("s3:PutObjectRetention", ("x-amz-object-lock-mode", "x-amz-object-lock-retain-until-date")),
    ("s3:PutObjectLegalHold", ("x-amz-object-lock-legal-hold",)),
)
_CHARGED = (("x-amz-request-charged", "requester"),)
_OF_OWNERS = (None, "private", "bucket-owner-read", "bucket-owner-full-control")
_NEEDS_VERSION = frozenset({Needs.VERSION, Needs.CONTENT})
_CONDITIONAL = frozenset({"PutObject", "CopyObject", "CompleteMultipartUpload", "DeleteObject"})
_ABOUT_STATE = ("if-match", "x-amz-if-match-size", "x-amz-if-match-last-modified-time")


class About:
    """The values of a request that a policy's conditions can test. `circumstances` is imported when one first asks."""

    __slots__ = ("_request",)

    def __init__(self, request: S3Request) -> None:
        self._request = request

    def policy_value(self, name: str, version: Version | None) -> tuple[str, ...] | None:
        from bleepstore.s3.access import policy_context

        return policy_context.value(self._request, name, version)

    def late_keys(self) -> tuple[str, ...]:
        from bleepstore.s3.access import policy_context

        return policy_context.late_keys(self._request)

    def bucket_name(self) -> str:
        return self._request.target.bucket or ""


def look_up_target(request: S3Request) -> Lookup | None:
    """Look up the bucket and version that the request's rule needs. Raises: InvalidArgument, NoSuchBucket."""
    needs, target = request.rule.needs, request.target
    version_id = request.version_id
    if target.key is not None and version_id is not None and not is_version_id(version_id):
        raise InvalidArgument("Invalid version id specified", ArgumentName="versionId", ArgumentValue=version_id)
    if needs is Needs.NOTHING or target.bucket is None:
        return None
    if needs is Needs.BUCKET or target.key is None:
        return Lookup(lookup.bucket(request.store, target.bucket), None)
    with_bytes = needs is Needs.CONTENT
    return lookup.version(request.store, target.bucket, target.key, version_id, with_bytes=with_bytes)


def authorise(request: S3Request) -> None:
    """Check that the caller may do what the request asks for.

    Raises: AccessDenied; NoSuchKey or NoSuchVersion if the object is absent and the caller may know that;
    MethodNotAllowed if a policy allows the caller what only the bucket's owner may do.
    """
    if request.rule.judges:
        return
    bucket = None if request.looked_up is None else request.looked_up.bucket
    expected = request.headers.get("x-amz-expected-bucket-owner")
    if expected is not None and bucket is not None and not _is_owner(expected, bucket):
        raise AccessDenied
    if not request.enforces_access:
        _require_version(request)
        return
    operation = request.rule.operation
    if operation == "PostObject" and request.target.key is None and is_form(request.headers.get("content-type")):
        return  # the signer and the key are in the form: the view authorises the request when it has read them
    if bucket is not None and access.REQUEST_PAYMENT_DOCUMENT in bucket.documents:
        _require_payment(request, bucket)
    if operation in SIGNED_ONLY and request.principal.is_anonymous:
        raise AccessDenied("Anonymous callers cannot do this. Sign the request.")
    version = request.version
    if version is not None and version.is_delete_marker and bucket is not None:
        # Callers who may list the bucket may know that the object is deleted. The view raises the error for markers.
        if access.may_list(request.principal, bucket, request.key, About(request)):
            return
        raise AccessDenied
    action = request.rule.action_for(request.query)
    if access.permits(request.principal, action, bucket, version, request.target.key, About(request)):
        _refuse_beside(request, bucket)
        if version is not None or request.rule.needs not in _NEEDS_VERSION:
            return
    elif _is_left_to_view(request, action, bucket):
        return
    raise _refusal(request, action, bucket)


def _is_owner(expected: str, bucket: Bucket) -> bool:
    """Return whether a client names the bucket's owner: by canonical id, or by the account id that STS tells everybody."""
    return expected in (bucket.owner_id, ACCOUNT_ID)


def _require_payment(request: S3Request, bucket: Bucket) -> None:
    """Let the answer say that the caller pays, unless they own the bucket. Requesters pay for it.

    Raises: AccessDenied if the caller has not agreed to that.
    """
    if request.principal.id == bucket.owner_id:
        return
    if not access.agrees_to_pay(request.principal, About(request)):
        raise AccessDenied(
            "Requesters pay for this bucket. Sign the request, and send the header x-amz-request-payer: requester."
        )
    request.answer_headers = _CHARGED


def _refusal(request: S3Request, action: str, bucket: Bucket | None) -> S3Error:
    """Return the error for a caller who may not do `action`."""
    if bucket is None:
        return AccessDenied()
    if request.target.key is None:
        # Only the bucket's owner may read or change its policy, whatever the policy says. Callers to whom the policy
        # allows it get another error, as at AWS.
        if action in access.OWNER_ONLY and access.allows(request.principal, action, bucket, None, About(request)):
            return MethodNotAllowed(Method=request.method, ResourceType="BUCKETPOLICY")
        return AccessDenied()
    is_absent = request.rule.needs in _NEEDS_VERSION and request.version is None
    if is_absent and access.may_list(request.principal, bucket, request.key, About(request)):
        return _absent(request)
    return AccessDenied()


def _is_left_to_view(request: S3Request, action: str, bucket: Bucket | None) -> bool:
    """Return whether the view must decide, because only it learns which keys the body names or who began the upload."""
    if bucket is None:
        return request.rule.operation == "ListBuckets" and request.principal.member is not None
    if request.rule.operation == "DeleteObjects":
        return any(access.might_permit(request.principal, each, bucket) for each in (action, f"{action}Version"))
    if request.rule.operation == "DownloadListedObjects":
        # Each key is checked when the body is read. Nobody is asked for it who may neither list nor read by policy.
        return any(access.might_permit(request.principal, each, bucket) for each in (action, "s3:ListBucket"))
    if request.rule.operation in _OF_INITIATOR and not request.principal.is_anonymous:
        return access.initiator_may(request.principal, action, bucket, request.key, About(request))
    return False


def _refuse_beside(request: S3Request, bucket: Bucket | None) -> None:
    """Check what a permitted request does besides: set tags or an ACL, or compare the object. Raises: AccessDenied."""
    if bucket is not None and access.is_judged(request.principal, bucket):
        _refuse_headers(request, bucket)
    elif request.rule.operation == "CreateBucket" and request.principal.member is not None:
        _refuse_settings(request)
    if request.rule.operation in _CONDITIONAL and _asks_about_state(request) and not may_compare(request, request.key):
        raise AccessDenied


def _refuse_settings(request: S3Request) -> None:
    """Refuse a new bucket whose headers set more than the caller may set. Raises: AccessDenied.

    Source: "Permissions" of CreateBucket, AWS S3 API reference.
    """
    headers = request.headers
    if headers.with_prefix("x-amz-grant-") or headers.get("x-amz-acl") not in (None, "private"):
        require_for_new_bucket(request, "s3:PutBucketAcl")
    if "x-amz-object-ownership" in headers:
        require_for_new_bucket(request, "s3:PutBucketOwnershipControls")
    if (headers.get("x-amz-bucket-object-lock-enabled") or "").lower() == "true":
        require_for_new_bucket(request, "s3:PutBucketObjectLockConfiguration")
        require_for_new_bucket(request, "s3:PutBucketVersioning")


def require_for_new_bucket(request: S3Request, action: str) -> None:
    """Check that the caller may do an action to a bucket that he creates. Its owner's account may do all.

    Raises: AccessDenied.
    """
    principal = request.principal
    if not request.enforces_access or principal.member is None:
        return
    if not access.permits(principal, action, None, None, None, About(request)):
        raise AccessDenied


def _asks_about_state(request: S3Request) -> bool:
    """Return whether a write depends on the object's ETag, size or date.

    "*" only asks whether the object exists, which every writer may.
    """
    headers = request.headers
    named = headers.beginning_with(_ABOUT_STATE)
    return any(name in _ABOUT_STATE and headers.get(name) != "*" for name in named)


def may_compare(request: S3Request, key: str) -> bool:
    """Return whether the caller may learn the object's ETag, size and date, which conditional writes reveal.

    This needs s3:GetObject. The bucket's owner may unless the policy denies it, because listings show the same values.
    Source: "Enforce conditional deletes on Amazon S3 buckets" and "Enforce conditional writes on Amazon S3 buckets",
    AWS S3 user guide.
    """
    if not request.enforces_access:
        return True
    principal, bucket = request.principal, request.bucket
    if access.owns(principal, bucket):
        return not (access.has_policy(bucket) and access.denies(principal, "s3:GetObject", bucket, key, About(request)))
    version = lookup.version(request.store, bucket.name, key, None).version
    if version is None or version.is_delete_marker:
        return access.may_list(principal, bucket, key, About(request)) or access.allows(
            principal, "s3:GetObject", bucket, key, About(request)
        )
    return access.permits(principal, "s3:GetObject", bucket, version, key, About(request))


def may_use_any_upload(request: S3Request) -> bool:
    """Return whether the caller may do the request's action to uploads that others began.

    The bucket's owner may, and callers to whom the bucket's policy allows the action. An ACL cannot allow it.
    """
    principal, bucket = request.principal, request.bucket
    return (
        not request.enforces_access
        or access.owns(principal, bucket)
        or access.allows(principal, request.rule.action, bucket, request.key, About(request))
    )


def _refuse_headers(request: S3Request, bucket: Bucket) -> None:
    """Refuse a write whose headers set tags, a lock or an ACL if the policy does not permit that.

    Raises: AccessDenied.
    """
    if request.rule.operation not in _WRITES:
        return
    principal, key, write = request.principal, request.key, request.rule.action
    headers = request.judged_headers
    if _sets_tags(request) and not access.permits_beside(
        principal, "s3:PutObjectTagging", write, bucket, key, About(request)
    ):
        raise AccessDenied
    for action, names in _LOCKING:
        if any(name in headers for name in names) and not access.permits_beside(
            principal, action, write, bucket, key, About(request)
        ):
            raise AccessDenied
    granted = headers.with_prefix("x-amz-grant-")
    if not granted and "x-amz-acl" not in headers:
        return
    if _is_for_owners(headers.get("x-amz-acl"), granted, bucket.owner_id):
        may_set = not access.denies(principal, "s3:PutObjectAcl", bucket, key, About(request))
    else:
        may_set = access.permits_beside(principal, "s3:PutObjectAcl", write, bucket, key, About(request))
    if not may_set:
        raise AccessDenied


def _sets_tags(request: S3Request) -> bool:
    if copy_source.copies_tags(request):
        return bool(request.late_tags)
    return "x-amz-tagging" in request.judged_headers


def _is_for_owners(canned: str | None, granted: list[tuple[str, str]], owner_id: str) -> bool:
    """Return whether an ACL grants permissions only to the writer and the bucket's owner. That needs only s3:PutObject.

    Source: "Policy examples for ACLs", AWS S3 user guide.
    """
    grantees = [text.strip() for _, value in granted for text in value.split(",")]
    return canned in _OF_OWNERS and all(text in (f"id={owner_id}", f'id="{owner_id}"') for text in grantees)


def _require_version(request: S3Request) -> None:
    if request.rule.needs in _NEEDS_VERSION and request.version is None:
        raise _absent(request)


def _absent(request: S3Request) -> S3Error:
    if request.version_id is not None:
        return NoSuchVersion(Key=request.key, VersionId=request.version_id)
    return NoSuchKey(Key=request.key)


def look_up_source(request: S3Request, bucket: str, key: str, version_id: str | None) -> Lookup:
    """Look up the source of a copy, with its bytes if they are inline, and check that the caller may read it.

    Raises: NoSuchBucket, NoSuchKey, NoSuchVersion, AccessDenied, InvalidArgument (a delete marker named by its id).
    """
    found = lookup.version(request.store, bucket, key, version_id, with_bytes=True)
    expected = request.headers.get("x-amz-source-expected-bucket-owner")
    if expected is not None and not _is_owner(expected, found.bucket):
        raise AccessDenied
    if request.enforces_access and access.REQUEST_PAYMENT_DOCUMENT in found.bucket.documents:
        _require_payment(request, found.bucket)
    version = found.version
    if version is None or (version.is_delete_marker and version_id is None):
        if request.enforces_access and not access.may_list(request.principal, found.bucket, key, About(request)):
            raise AccessDenied
        raise (NoSuchKey if version_id is None else NoSuchVersion)(Key=key)
    if version.is_delete_marker:
        if request.enforces_access and not access.may_list(request.principal, found.bucket, key, About(request)):
            raise AccessDenied
        raise InvalidRequest(
            "The source of a copy request may not specifically refer to a delete marker by version id."
        )
    if request.enforces_access and not _may_read(request, "s3:GetObject", found.bucket, version, version_id):
        raise AccessDenied
    return found


def require_tags_of_source(request: S3Request, bucket: Bucket, source: Version) -> None:
    """Check that the caller may read the tags of a copy's source and set them on the new object.

    Raises: AccessDenied.
    """
    request.late_tags = source.tags
    if not request.enforces_access:
        return
    if source.tags:
        version_id = copy_source.read(request.headers).version_id
        if not _may_read(request, "s3:GetObjectTagging", bucket, source, version_id):
            raise AccessDenied
    reauthorise(request)


def _may_read(request: S3Request, action: str, bucket: Bucket, source: Version, version_id: str | None) -> bool:
    """Return whether the caller may do `action` to a copy's source. `version_id` is None if the request names none."""
    if version_id is not None:
        action = action.replace("Object", "ObjectVersion")
    about = access.With(About(request), {"s3:versionid": None if version_id is None else (version_id,)})
    return access.permits(request.principal, action, bucket, source, source.key, about)


def may(request: S3Request, action: str, key: str | None = None, version: Version | None = None) -> bool:
    """Return whether the caller may do an action other than the rule's, on the request's bucket or on `key` in it.

    Actions on existing objects need the `version`.
    """
    return not request.enforces_access or access.permits(
        request.principal, action, request.bucket, version, key, About(request)
    )


def may_on_keys(request: S3Request, action: str, late: tuple[str, ...] = ()) -> Callable[[str, Values], bool]:
    """Return a check like `may` for many keys of the request's bucket. See `access.permits_on_keys`."""
    if not request.enforces_access:
        return lambda _key, _values: True
    return access.permits_on_keys(request.principal, action, request.bucket, About(request), late)


def is_judged(request: S3Request) -> bool:
    """Return whether a policy has a say in a request to a bucket that exists."""
    return request.enforces_access and access.is_judged(request.principal, request.bucket)


def reauthorise(request: S3Request) -> None:
    """Authorise the request again when the late values are known that a policy may test. Raises: as `authorise`."""
    if is_judged(request):
        authorise(request)
