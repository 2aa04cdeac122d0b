"""Looks up the bucket and version that a request names, and decides whether the request is permitted."""

from __future__ import annotations

from collections.abc import Callable
from typing import TYPE_CHECKING

from bleepstore.auth.authz import resource as access
from bleepstore.auth.authz.requirements import OWNER_ONLY
from bleepstore.core import lookup
from bleepstore.domain.config.names import ORIGIN_WRITES, READ_ONLY
from bleepstore.domain.errors import (
    AccessDenied,
    InvalidArgument,
    MethodNotAllowed,
    NoSuchKey,
    NoSuchVersion,
    S3Error,
)
from bleepstore.domain.names import ACCOUNT_ID, account_id_of, is_version_id
from bleepstore.domain.types import Bucket, Lookup, Version
from bleepstore.s3.parsing import copy_source
from bleepstore.s3.parsing.headers import is_form
from bleepstore.s3.request import S3Request
from bleepstore.s3.routing.rule import Needs
from bleepstore.util.lazy_import import LazyModule

if TYPE_CHECKING:
    from bleepstore.domain.policy.patterns import Values
    from bleepstore.s3.access import messages, policy_context
else:
    messages = LazyModule("bleepstore.s3.access.messages")
    policy_context = LazyModule("bleepstore.s3.access.policy_context")

# Operations whose headers can set the object's ACL and tags.
_WRITES = frozenset({"PutObject", "PostObject", "CopyObject", "CreateMultipartUpload", "RenameObject"})
# AWS rejects anonymous requests for these operations, even if a policy or an ACL allows them.
SIGNED_ONLY = frozenset({"CreateMultipartUpload", "CopyObject", "UploadPartCopy", "SelectObjectContent"})
# The user who started a multipart upload needs no other permission for these operations. The view checks whether the
# caller is that user.
_INITIATOR_OPERATIONS = frozenset({"AbortMultipartUpload", "ListParts"})
# The additional action that each group of Object Lock headers requires.
_LOCKING = (
    ("s3:PutObjectRetention", ("x-amz-object-lock-mode", "x-amz-object-lock-retain-until-date")),
    ("s3:PutObjectLegalHold", ("x-amz-object-lock-legal-hold",)),
)
_NEED_AN_ACTION = ("x-amz-tagging", "x-amz-object-lock-", "x-amz-acl", "x-amz-grant-")  # prefixes of a write's headers
_CHARGED = (("x-amz-request-charged", "requester"),)
_OWNER_ONLY_ACLS = (None, "private", "bucket-owner-read", "bucket-owner-full-control")
_NEEDS_VERSION = frozenset({Needs.VERSION, Needs.CONTENT})
_CONDITIONAL = frozenset({"PutObject", "CopyObject", "CompleteMultipartUpload", "DeleteObject"})
_MAY_NEED_MORE = _WRITES | _CONDITIONAL | {"CreateBucket"}  # the operations that `_check_extra_permissions` checks
_STATE_CONDITIONS = ("if-match", "x-amz-if-match-size", "x-amz-if-match-last-modified-time")


class PolicyContext:
    """Supplies the values of policy condition keys for one request.

    The `policy_context` module computes the values. It is imported only when a policy first needs a value.
    """

    __slots__ = ("_request",)

    def __init__(self, request: S3Request) -> None:
        self._request = request

    def policy_value(self, name: str, version: Version | None) -> tuple[str, ...] | None:
        return policy_context.value(self._request, name, version)

    def late_keys(self) -> tuple[str, ...]:
        return policy_context.late_keys(self._request)

    def bucket_name(self) -> str:
        return self._request.target.bucket or ""


def look_up_target(request: S3Request) -> Lookup | None:
    """Look up the bucket and object version that the request names.

    Only the records that the operation needs (`request.rule.needs`) are read. Return None if it needs neither.

    Raises: InvalidArgument (a malformed version id), NoSuchBucket.
    """
    needs, target = request.rule.needs, request.target
    version_id = request.query.get("versionId")
    if version_id is not None and target.key is not None and not is_version_id(version_id):
        raise InvalidArgument.about("versionId", version_id, "Invalid version id specified")
    if needs is Needs.NOTHING or target.bucket is None:
        return None
    if needs is Needs.BUCKET or target.key is None:
        return Lookup(lookup.bucket(request.store, target.bucket), None)
    with_bytes = needs is Needs.CONTENT
    return lookup.version(request.store, target.bucket, target.key, version_id, with_bytes=with_bytes)


def authorise(request: S3Request) -> None:
    """Check that the caller is permitted to perform the request.

    Raises:
    * AccessDenied if the caller is not permitted.
    * NoSuchKey or NoSuchVersion if the object does not exist and the caller is allowed to know that.
    * MethodNotAllowed if a policy grants the caller an action that is reserved for the bucket owner.
    """
    rule, found, principal = request.rule, request.looked_up, request.principal
    if rule.authorises_itself:
        return
    bucket, version = (None, None) if found is None else (found.bucket, found.version or _late_version(request, found))
    expected = request.headers.get("x-amz-expected-bucket-owner")
    if expected is not None and bucket is not None and not is_owner(expected, bucket):
        raise messages.unexplained(request, "x-amz-expected-bucket-owner names another account than the bucket's owner")
    if not request.enforces_access:
        _require_version(request)
        return
    key = request.target.key
    if key is None and rule.operation == "PostObject" and is_form(request.headers.get("content-type")):
        return  # the form names the signer and the object key, so the view authorises after reading it
    if bucket is not None and access.REQUEST_PAYMENT_DOCUMENT in bucket.documents:
        require_payment(request, bucket)
    if rule.operation in SIGNED_ONLY and principal.is_anonymous:
        raise AccessDenied("Anonymous callers cannot do this. Sign the request.")
    context = PolicyContext(request)
    action = rule.action if request.query.is_plain and rule.listing is None else rule.action_for(request.query)
    if version is not None and version.is_delete_marker and bucket is not None:
        # Callers who may list the bucket may learn that the object is deleted. The view reports the delete marker.
        if access.may_list(principal, bucket, request.key, context):
            return
        raise denied(request, action, key, version)
    if access.permits(principal, action, bucket, version, key, context):
        if rule.operation in _MAY_NEED_MORE:
            _check_extra_permissions(request, bucket)
        is_allowed = version is not None or rule.needs not in _NEEDS_VERSION
    else:
        is_allowed = _is_left_to_view(request, action, bucket)
    if not is_allowed:
        raise _denial(request, action, bucket)


def _late_version(request: S3Request, found: Lookup) -> Version | None:
    """Apply `after_miss` to the request's own object."""
    rule, key = request.rule, request.target.key
    if key is None or rule.needs not in _NEEDS_VERSION:
        return None
    request.looked_up = after_miss(request, rule.action_for(request.query), found, key, request.version_id)
    return request.looked_up.version


def after_miss(request: S3Request, action: str, found: Lookup, key: str, version_id: str | None) -> Lookup:
    """Return a lookup, for which a writable origin has been asked if it had no version. Raises: ServiceUnavailable.

    A caller who would be denied either way causes no request to the origin.
    """
    bucket, principal = found.bucket, request.principal
    if found.version is not None or ORIGIN_WRITES not in bucket.documents:
        return found
    if request.enforces_access and not (
        access.might_permit(principal, action, bucket)
        or access.may_list(principal, bucket, key, PolicyContext(request))
    ):
        return found
    return lookup.ask_origin(request.store, found, key, version_id)


def is_owner(expected: str, bucket: Bucket) -> bool:
    """Return whether `expected`, the value of an expected-bucket-owner header, identifies the bucket's owner.

    The owner's canonical id and account number match. So does the store's number, which also names a tenant in its own
    buckets.
    """
    return expected in (bucket.owner_id, ACCOUNT_ID, account_id_of(bucket.owner_id))


def require_payment(request: S3Request, bucket: Bucket) -> None:
    """Enforce Requester Pays, and add x-amz-request-charged to the response. The bucket owner is exempt.

    Raises: AccessDenied if the caller has not agreed to pay.
    """
    if request.principal.id == bucket.owner_id:
        return
    if not access.agrees_to_pay(request.principal, PolicyContext(request)):
        raise AccessDenied(
            "This is a Requester Pays bucket. Sign the request, and send the header x-amz-request-payer: requester."
        )
    request.response_headers = _CHARGED


def _denial(request: S3Request, action: str, bucket: Bucket | None) -> S3Error:
    """Return the error for a caller who is not permitted to perform `action`."""
    if bucket is None:
        return denied(request, action)
    if request.target.key is None:
        # Only the bucket owner may read or change the bucket policy. If the policy grants this to another caller, that
        # caller gets MethodNotAllowed, as on AWS.
        if action in OWNER_ONLY and access.allows(request.principal, action, bucket, None, PolicyContext(request)):
            return MethodNotAllowed(Method=request.method, ResourceType="BUCKETPOLICY")
        return denied(request, action)
    is_absent = request.rule.needs in _NEEDS_VERSION and request.version is None
    if is_absent and access.may_list(request.principal, bucket, request.key, PolicyContext(request)):
        return not_found(request)
    if is_absent:
        require_indexed_for_reader(request, action, bucket, request.key)
    return denied(request, action, request.key, request.version)


def denied(request: S3Request, action: str, key: str | None = None, version: Version | None = None) -> AccessDenied:
    """Return the error for a caller whom `may` has refused with these arguments."""
    bucket = None if request.looked_up is None else request.looked_up.bucket
    return messages.denied(request, action, bucket, key, version, PolicyContext(request))


def require(request: S3Request, action: str, key: str | None = None, version: Version | None = None) -> None:
    """Raise AccessDenied unless `may` allows the action."""
    if not may(request, action, key, version):
        raise denied(request, action, key, version)


def require_indexed_for_reader(request: S3Request, action: str, bucket: Bucket, key: str) -> None:
    """A reader who may not list gets AccessDenied for a missing key, which is as wrong as NoSuchKey while indexing."""
    if READ_ONLY in bucket.documents and access.allows(request.principal, action, bucket, key, PolicyContext(request)):
        lookup.require_indexed(bucket)


def _is_left_to_view(request: S3Request, action: str, bucket: Bucket | None) -> bool:
    """Return whether a request that failed the general permission check should still reach its view.

    Some decisions need information that only the view has, such as the object keys in the request body or the initiator
    of a multipart upload. The view then authorises the request itself.
    """
    if bucket is None:
        return request.rule.operation == "ListBuckets" and request.principal.member is not None
    if request.rule.operation == "DeleteObjects":
        return any(access.might_permit(request.principal, each, bucket) for each in (action, f"{action}Version"))
    if request.rule.operation == "DownloadListedObjects":
        # The view checks each object key after reading the body. If the caller can neither list the bucket nor read any
        # object through a policy, reject the request here, so that the body is never read.
        return any(access.might_permit(request.principal, each, bucket) for each in (action, "s3:ListBucket"))
    if request.rule.operation in _INITIATOR_OPERATIONS and not request.principal.is_anonymous:
        return access.initiator_may(request.principal, action, bucket, request.key, PolicyContext(request))
    return False


def _check_extra_permissions(request: S3Request, bucket: Bucket | None) -> None:
    """Check the extra permissions needed to set tags, an ACL or a lock, or to test a precondition.

    Raises: AccessDenied.
    """
    if bucket is not None and access.policies_apply(request.principal, bucket):
        _check_object_headers(request, bucket)
    elif request.rule.operation == "CreateBucket" and request.principal.member is not None:
        _check_bucket_headers(request)
    if request.rule.operation in _CONDITIONAL and _has_state_condition(request):
        require_compare(request, request.key)


def _check_bucket_headers(request: S3Request) -> None:
    """Check that the caller may apply each setting in the headers of CreateBucket. Raises: AccessDenied.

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
    """Check that the caller may perform `action` on the bucket that they are creating. Raises: AccessDenied.

    The check applies only to IAM identities (users and roles). A caller who acts as the account itself, such as the
    root user, has every permission on a bucket that they create.
    """
    principal = request.principal
    if not request.enforces_access or principal.member is None:
        return
    if not access.permits(principal, action, None, None, None, PolicyContext(request)):
        raise denied(request, action)


def _has_state_condition(request: S3Request) -> bool:
    """Return whether a write has a precondition on the object's ETag, size or date.

    `If-Match: *` does not count, because it only tests whether the object exists, and any writer may do that.
    """
    headers = request.headers
    named = headers.beginning_with(_STATE_CONDITIONS)
    return bool(named) and any(name in _STATE_CONDITIONS and headers.get(name) != "*" for name in named)


def may_compare(request: S3Request, key: str) -> bool:
    """Return whether the caller may use a precondition on the ETag, size or date of the object at `key`.

    The result of a conditional write reveals these values, so the caller needs s3:GetObject. The bucket owner can see
    the same values in listings, and is therefore allowed unless the bucket policy denies s3:GetObject.
    Source: "Enforce conditional deletes on Amazon S3 buckets" and "Enforce conditional writes on Amazon S3 buckets",
    AWS S3 user guide.
    """
    if not request.enforces_access:
        return True
    principal, bucket = request.principal, request.bucket
    if access.owns(principal, bucket):
        return not (
            access.has_policy(bucket) and access.denies(principal, "s3:GetObject", bucket, key, PolicyContext(request))
        )
    version = lookup.version(request.store, bucket.name, key, None).version
    if version is None or version.is_delete_marker:
        return access.may_list(principal, bucket, key, PolicyContext(request)) or access.allows(
            principal, "s3:GetObject", bucket, key, PolicyContext(request)
        )
    return access.permits(principal, "s3:GetObject", bucket, version, key, PolicyContext(request))


def require_compare(request: S3Request, key: str) -> None:
    """Raise AccessDenied unless `may_compare` is true."""
    if not may_compare(request, key):
        raise denied(
            request, "s3:GetObject", key, lookup.version(request.store, request.bucket.name, key, None).version
        )


def may_use_any_upload(request: S3Request) -> bool:
    """Return whether the caller may perform the request's action on uploads that other users initiated.

    This requires bucket ownership or a policy that allows the action. An ACL cannot grant it.
    """
    principal, bucket = request.principal, request.bucket
    return (
        not request.enforces_access
        or access.owns(principal, bucket)
        or access.allows(principal, request.rule.action, bucket, request.key, PolicyContext(request))
    )


def _check_object_headers(request: S3Request, bucket: Bucket) -> None:
    """Check that policies let the caller set the tags, Object Lock settings and ACL given in the request's headers.

    Raises: AccessDenied.
    """
    if request.rule.operation not in _WRITES or request.rule.action == "s3:ReplicateObject":
        return  # a replica's headers are checked with its twin (replicas.py)
    principal, key, write = request.principal, request.key, request.rule.action
    headers = request.policy_headers
    if not request.late_tags and not headers.beginning_with(_NEED_AN_ACTION):
        return
    if _sets_tags(request) and not access.permits_with_write(
        principal, "s3:PutObjectTagging", write, bucket, key, PolicyContext(request)
    ):
        raise denied(request, "s3:PutObjectTagging", key)
    for action, names in _LOCKING:
        if any(name in headers for name in names) and not access.permits_with_write(
            principal, action, write, bucket, key, PolicyContext(request)
        ):
            raise denied(request, action, key)
    granted = headers.with_prefix("x-amz-grant-")
    if not granted and "x-amz-acl" not in headers:
        return
    if _grants_only_to_owners(headers.get("x-amz-acl"), granted, bucket.owner_id):
        may_set = not access.denies(principal, "s3:PutObjectAcl", bucket, key, PolicyContext(request))
    else:
        may_set = access.permits_with_write(principal, "s3:PutObjectAcl", write, bucket, key, PolicyContext(request))
    if not may_set:
        raise denied(request, "s3:PutObjectAcl", key)


def _sets_tags(request: S3Request) -> bool:
    if copy_source.copies_tags(request):
        return bool(request.late_tags)
    return "x-amz-tagging" in request.policy_headers


def _grants_only_to_owners(canned: str | None, granted: list[tuple[str, str]], owner_id: str) -> bool:
    """Return whether an ACL grants access only to the writer and the bucket owner.

    A write that sets such an ACL needs only s3:PutObject, not s3:PutObjectAcl.
    Source: "Policy examples for ACLs", AWS S3 user guide.
    """
    grantees = [text.strip() for _, value in granted for text in value.split(",")]
    return canned in _OWNER_ONLY_ACLS and all(text in (f"id={owner_id}", f'id="{owner_id}"') for text in grantees)


def _require_version(request: S3Request) -> None:
    if request.rule.needs in _NEEDS_VERSION and request.version is None:
        raise not_found(request)


def not_found(request: S3Request) -> S3Error:
    """Raises: ServiceUnavailable if the bucket's origin may have the object."""
    lookup.require_indexed(request.bucket)
    if request.version_id is not None:
        return NoSuchVersion(Key=request.key, VersionId=request.version_id)
    return NoSuchKey(Key=request.key)


def may(request: S3Request, action: str, key: str | None = None, version: Version | None = None) -> bool:
    """Return whether the caller may perform `action` on the request's bucket, or on the object `key` in that bucket.

    The pipeline has already authorised the request's main action. A view calls this function to check an additional
    permission. Pass `version` if the action is on an existing object.
    """
    return not request.enforces_access or access.permits(
        request.principal, action, request.bucket, version, key, PolicyContext(request)
    )


def may_on_keys(request: S3Request, action: str, late: tuple[str, ...] = ()) -> Callable[[str, Values], bool]:
    """Return a function that checks whether the caller may perform `action` on an object key in the request's bucket.

    For many objects this is faster than `may()`, because the parts of a policy that do not depend on the object are
    evaluated only once.

    Some policy condition keys, such as "s3:versionid", must be evaluated again for each object. Pass their names, or
    prefixes of their names, in `late`. See `access.permits_on_keys()`.
    """
    if not request.enforces_access:
        return lambda _key, _values: True
    return access.permits_on_keys(request.principal, action, request.bucket, PolicyContext(request), late)


def policies_apply(request: S3Request) -> bool:
    """Return whether a bucket policy or an identity policy applies to the request. The bucket must exist."""
    return request.enforces_access and access.policies_apply(request.principal, request.bucket)


def reauthorise(request: S3Request) -> None:
    """Authorise the request again after the view has supplied more values for policy conditions.

    For example, the new tags of an object are known only once the view has read the body.
    Raises: the errors of `authorise`.
    """
    if policies_apply(request):
        authorise(request)
