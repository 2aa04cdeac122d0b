"""Reads the preconditions of writes and deletes, and checks that the caller may learn the values they reveal."""

from __future__ import annotations

from bleepstore.auth.authz import resource as access
from bleepstore.core import lookup
from bleepstore.domain import conditions
from bleepstore.domain.errors import AccessDenied
from bleepstore.domain.types import Condition
from bleepstore.s3.access.authorize import PolicyContext, may, may_compare
from bleepstore.s3.request import S3Request


def write_condition(request: S3Request) -> Condition | None:
    """Return the write's precondition. Raises: AccessDenied, and the errors of `conditions.write_condition`."""
    condition = conditions.write_condition(request.headers.get)
    _permit(request, condition)
    return condition


def delete_condition(request: S3Request) -> Condition | None:
    """Return the delete's precondition, which applies to the requested version or to the current one.

    Raises: AccessDenied, and the errors of `conditions.delete_condition`.
    """
    condition = conditions.delete_condition(request.headers.get)
    if condition is not None and condition.compares and request.version_id is not None:
        if not may_compare_version(request, request.key, request.version_id):
            raise AccessDenied
    else:
        _permit(request, condition)
    return condition


def require_comparable(request: S3Request, condition: Condition | None) -> None:
    """Raise AccessDenied if the precondition would reveal values of the object that the caller may not read."""
    if condition is not None and condition.compares and not may_compare(request, request.key):
        raise AccessDenied


def may_compare_version(request: S3Request, key: str, version_id: str) -> bool:
    """Return whether the caller may learn the ETag, size and date of a version, which a conditional delete reveals.

    The bucket owner is allowed unless the policy denies it, because listings show the same values.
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
    """Authorise If-None-Match with ETags, and If-Unmodified-Since. Raises: AccessDenied.

    The pipeline has already authorised If-Match, and the size and date preconditions of a delete.
    """
    if condition is None or not (condition.if_none_match or condition.if_unmodified_since_s is not None):
        return
    if not may_compare(request, request.key):
        raise AccessDenied
