"""Parses and authorises the preconditions of writes and deletes, such as If-Match.

The result of a precondition reveals the object's ETag, size or date, so the caller must be allowed to read those.
"""

from __future__ import annotations

from bleepstore.auth.authz import resource as access
from bleepstore.core import lookup
from bleepstore.domain import conditions
from bleepstore.domain.types import Condition
from bleepstore.s3.access.authorize import PolicyContext, denied, may, may_compare, require_compare
from bleepstore.s3.request import S3Request


def write_condition(request: S3Request) -> Condition | None:
    """Return the write's precondition. Raises: AccessDenied, and the errors of `conditions.write_condition`."""
    condition = conditions.write_condition(request.headers.get)
    _permit(request, condition)
    return condition


def delete_condition(request: S3Request) -> Condition | None:
    """Parse and authorise the precondition of a delete request, and return it.

    The precondition applies to the version that the request names, or to the current version if it names none.

    Raises: AccessDenied, and the errors of `conditions.delete_condition`.
    """
    condition = conditions.delete_condition(request.headers.get)
    if condition is not None and condition.compares and request.version_id is not None:
        if not may_compare_version(request, request.key, request.version_id):
            raise denied(request, "s3:GetObjectVersion", request.key)
    else:
        _permit(request, condition)
    return condition


def require_comparable(request: S3Request, condition: Condition | None) -> None:
    """Raise AccessDenied if the precondition tests the object's ETag, size or date and the caller may not read them."""
    if condition is not None and condition.compares:
        require_compare(request, request.key)


def may_compare_version(request: S3Request, key: str, version_id: str) -> bool:
    """Return whether the caller may use a precondition on the ETag, size or date of a specific version.

    The result of a conditional delete reveals these values, so the caller normally needs s3:GetObjectVersion. The
    bucket owner can see the same values in listings, and is therefore allowed unless the bucket policy denies
    s3:GetObjectVersion.
    """
    principal, bucket = request.principal, request.bucket
    if not request.enforces_access:
        return True
    if access.owns(principal, bucket):
        return not (
            access.has_policy(bucket)
            and access.denies(principal, "s3:GetObjectVersion", bucket, key, PolicyContext(request))
        )
    version = lookup.version(request.store, bucket.name, key, version_id).version
    if version is None or version.is_delete_marker:
        return may_compare(request, key)
    return may(request, "s3:GetObjectVersion", key, version)


def _permit(request: S3Request, condition: Condition | None) -> None:
    """Raise AccessDenied if a precondition would reveal an ETag or date that the caller may not read.

    Only two headers are checked here: an If-None-Match that lists ETags, and If-Unmodified-Since.
    """
    # A delete's size and date preconditions, and any If-Match, were checked when the request itself was authorised.
    if condition is None or not (condition.if_none_match or condition.if_unmodified_since_s is not None):
        return
    require_compare(request, request.key)
