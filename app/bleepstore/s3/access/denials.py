"""Makes an explicit Deny hold for the administrative actions that delete from a bucket, lift its protection or list
its trash.

The admin action is the only Allow that these need, except for listing. The functions raise AccessDenied.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping
from contextlib import suppress
from dataclasses import replace
from typing import TYPE_CHECKING, cast

from bleepstore.auth.authz import resource as access
from bleepstore.core import iterate
from bleepstore.domain.errors import NoSuchBucket
from bleepstore.domain.trash import trash_name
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
    _require_for_all(request, bucket, "s3:DeleteObject", _keys(request, bucket.name))


def before_emptying_trash(request: S3Request, bucket: Bucket, keys: Iterable[str] | None = None) -> None:
    """Without `keys`, all of the trash's count. Unrestricted root is exempt, because nobody else may be able to."""
    if not request.principal.is_unrestricted_root:
        chosen = None if keys is None else list(keys)
        for action in ("s3:DeleteObject", "s3:DeleteObjectVersion"):
            _require_for_all(
                request, bucket, action, _keys(request, trash_name(bucket.name)) if chosen is None else chosen
            )


def before_listing_trash(request: S3Request, bucket: Bucket, prefix: str) -> None:
    """The caller must be allowed to list the bucket. Unrestricted root is exempt: it can list the trash through S3."""
    if not request.principal.is_unrestricted_root:
        values = {"s3:prefix": (prefix,), "s3:delimiter": None, "s3:max-keys": None}
        _require(request, bucket, "s3:ListBucket", values=values, needs_allow=True)
        _require(request, bucket, "s3:ListBucketVersions", values=values)


def before_making_writable(request: S3Request, bucket: Bucket) -> None:
    """Unrestricted root is exempt, because it could remove the bucket's policy and put it back."""
    if not request.principal.is_unrestricted_root:
        _require(request, bucket, "s3:PutBucketPolicy")
        before_deleting_bucket(request, bucket)


def _keys(request: S3Request, name: str) -> Iterator[str]:
    with suppress(NoSuchBucket):
        yield from (each.key for each in iterate.versions_of(request.store.metadata, name))


def _require_for_all(request: S3Request, bucket: Bucket, action: str, keys: Iterable[str]) -> None:
    """Read `keys` only if a statement denies the action anywhere."""
    member = cast("IamIdentity | None", request.principal.member)
    policies = [access.bucket_policy(bucket), *(member.own_policies.all_policies() if member else ())]
    statements = (each for policy in policies if policy for each in policy.statements)
    if any(each.denies and each.actions.holds(action.lower()) for each in paced(statements)):
        _require(request, bucket, action, paced(keys))


def _require(
    request: S3Request,
    bucket: Bucket,
    action: str,
    keys: Iterable[str | None] = (None,),
    values: Mapping[str, tuple[str] | None] | None = None,
    needs_allow: bool = False,
) -> None:
    context = access.ContextOverride(PolicyContext(replace(request, looked_up=Lookup(bucket, None))), values or {})
    for key in keys if request.enforces_access else ():
        if access.denies(request.principal, action, bucket, key, context) or (
            needs_allow and not access.permits(request.principal, action, bucket, None, key, context)
        ):
            error = messages.denied(request, action, bucket, key, None, context)
            raise error.saying(f"{request.principal.name} is not allowed to do {action} in the bucket {bucket.name}.")
