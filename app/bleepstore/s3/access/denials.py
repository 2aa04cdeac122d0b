"""Makes an explicit Deny hold for the administrative actions that delete from a bucket, or lift its protection.

The admin action is the only Allow that these need. The functions raise AccessDenied.
"""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import replace
from typing import TYPE_CHECKING, cast

from bleepstore.auth.authz import resource as access
from bleepstore.core import iterate
from bleepstore.domain.types import Bucket, Lookup
from bleepstore.runtime import paced
from bleepstore.s3.access import messages
from bleepstore.s3.access.authorize import PolicyContext
from bleepstore.s3.request import S3Request

if TYPE_CHECKING:
    from bleepstore.auth.authz.identity import IamIdentity


def before_deleting_bucket(request: S3Request, bucket: Bucket) -> None:
    _require(request, bucket, "s3:DeleteBucket")
    before_deleting_objects(request, bucket)


def before_deleting_objects(request: S3Request, bucket: Bucket) -> None:
    """The job chooses its keys later, so none of the bucket's may be denied."""
    member = cast("IamIdentity | None", request.principal.member)
    policies = [access.bucket_policy(bucket), *(member.own_policies.all_policies() if member else ())]
    statements = (each for policy in policies if policy for each in policy.statements)
    if any(each.denies and each.actions.holds("s3:deleteobject") for each in paced(statements)):
        rows = iterate.versions_of(request.store.metadata, bucket.name)
        _require(request, bucket, "s3:DeleteObject", (each.key for each in paced(rows)))


def before_making_writable(request: S3Request, bucket: Bucket) -> None:
    """Unrestricted root is exempt, because it could remove the bucket's policy and put it back."""
    if not (request.principal.is_root and request.principal.member is None):
        _require(request, bucket, "s3:PutBucketPolicy")
        before_deleting_bucket(request, bucket)


def _require(request: S3Request, bucket: Bucket, action: str, keys: Iterable[str | None] = (None,)) -> None:
    context = PolicyContext(replace(request, looked_up=Lookup(bucket, None)))
    for key in keys if request.enforces_access else ():
        if access.denies(request.principal, action, bucket, key, context):
            error = messages.denied(request, action, bucket, key, None, context)
            raise error.saying(f"{request.principal.name} is not allowed to do {action} in the bucket {bucket.name}.")
