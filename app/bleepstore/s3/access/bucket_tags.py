"""Authorises and applies changes to a bucket's tags.

The S3 API and the S3 Control API both use this module, so they enforce the same rules. Source: specs/tagging.md.
"""

from __future__ import annotations

from collections.abc import Mapping

from bleepstore.auth.authz import resource as access
from bleepstore.core.buckets import crud as buckets
from bleepstore.domain.types import Tags
from bleepstore.s3.access.authorize import PolicyContext, denied, policies_apply, reauthorise
from bleepstore.s3.request import S3Request


def replace(request: S3Request, new: Tags) -> None:
    """Replace all of the bucket's tags with `new`.

    The authorisation check tests policy conditions only against the tags that are added, changed or removed. It ignores
    tags that stay the same.

    Raises: the same errors as the function `change`.
    """

    def edit(old: Tags) -> Tags:
        removed = dict.fromkeys(dict(old).keys() - dict(new).keys())
        _permit(request, {**removed, **{key: value for key, value in new if (key, value) not in old}})
        return new

    if policies_apply(request):
        buckets.edit_tags(request.store, request.bucket, edit)
    else:
        buckets.put_tags(request.store, request.bucket, new)


def change(request: S3Request, changes: Mapping[str, str | None]) -> None:
    """Set the given tags, remove those whose value is None, and keep the rest.

    Raises: AccessDenied, and the errors of `buckets.edit_tags`.
    """
    _permit(request, changes)

    def edit(old: Tags) -> Tags:
        return tuple((key, value) for key, value in {**dict(old), **changes}.items() if value is not None)

    buckets.edit_tags(request.store, request.bucket, edit)


def reject_if_denied(request: S3Request, action: str) -> None:
    """Raise AccessDenied if a policy explicitly denies `action` on the bucket.

    A bucket's tags can be read and changed through both S3 and S3 Control, under different action names. Call this with
    the other API's action, so that a client cannot evade a Deny by switching APIs.
    """
    if policies_apply(request) and access.denies(
        request.principal, action, request.bucket, None, PolicyContext(request)
    ):
        raise denied(request, action)


def _permit(request: S3Request, changes: Mapping[str, str | None]) -> None:
    request.tag_changes = changes
    reauthorise(request)
    reject_if_denied(request, "s3:PutBucketTagging")
    for action, is_removal in (("s3:TagResource", False), ("s3:UntagResource", True)):
        request.tag_changes = {key: value for key, value in changes.items() if (value is None) == is_removal}
        if request.tag_changes:
            reject_if_denied(request, action)
