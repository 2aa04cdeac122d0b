"""ListBuckets."""

from __future__ import annotations

from dataclasses import replace

from bleepstore import runtime
from bleepstore.auth.authz import resource as access
from bleepstore.core import lookup
from bleepstore.core.buckets import crud as buckets
from bleepstore.domain.errors import NoSuchBucket
from bleepstore.domain.types import Bucket, BucketQuery
from bleepstore.s3 import xml
from bleepstore.s3.access.authorize import PolicyContext, denied
from bleepstore.s3.request import S3Request, S3Response, xml_response
from bleepstore.s3.routing.blueprint import S3Blueprint
from bleepstore.s3.views.common import decode_token, encode_token, limit_parameter

bp = S3Blueprint("list_buckets")

BUCKETS_MAX = 10_000
_TOKEN = "buckets"
_VISIBILITY_ACTIONS = ("s3:ListBucket", "s3:GetBucketLocation")


@bp.get(
    "/",
    action="s3:ListAllMyBuckets",
    parameters=("max-buckets", "continuation-token", "prefix", "bucket-region"),
)
def list_buckets(request: S3Request) -> S3Response:
    """List the buckets that the caller owns. Buckets that are only shared with the caller are not included.

    As with MinIO, an IAM identity without s3:ListAllMyBuckets sees the buckets for which it has s3:ListBucket or
    s3:GetBucketLocation. Raises: AccessDenied if there are no such buckets.
    """
    query, prefix = request.query, request.query.get("prefix") or ""
    page = buckets.list_buckets(
        request.store,
        BucketQuery(
            owner_id=request.principal.id,
            prefix=prefix,
            after=decode_token(_TOKEN, query.get("continuation-token") or ""),
            limit=limit_parameter(query, "max-buckets", BUCKETS_MAX, minimum=1, largest=BUCKETS_MAX),
            region=query.get("bucket-region") or None,
        ),
    )
    identity = request.principal.member
    if request.enforces_access and identity is not None and not _may(request, "s3:ListAllMyBuckets", None):
        visible = tuple(each for each in runtime.paced(page.entries) if _is_visible(request, each.name))
        if not visible and not page.is_truncated:
            raise denied(request, "s3:ListAllMyBuckets")
        page = replace(page, entries=visible)
    store_id = lookup.store_id(request.store)
    return xml_response(
        xml.listings.list_all_my_buckets_result(
            page,
            request.principal.id,
            request.store.directory,
            prefix=prefix,
            next_token=encode_token(_TOKEN, page.last) if page.is_truncated else None,
            pause=runtime.Yielder().pause,
        ),
        headers={"x-bleepstore-store": store_id} if store_id else None,
    )


def _is_visible(request: S3Request, name: str) -> bool:
    """Return whether the caller has s3:ListBucket or s3:GetBucketLocation on a bucket.

    The bucket is looked up again, because listing entries do not include the bucket policy.
    """
    try:
        bucket = lookup.bucket(request.store, name)
    except NoSuchBucket:
        return False  # deleted since it was listed
    return any(_may(request, action, bucket) for action in _VISIBILITY_ACTIONS)


def _may(request: S3Request, action: str, bucket: Bucket | None) -> bool:
    return access.permits(request.principal, action, bucket, None, None, PolicyContext(request))
