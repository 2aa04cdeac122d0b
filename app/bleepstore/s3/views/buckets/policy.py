"""GetBucketPolicy, PutBucketPolicy, DeleteBucketPolicy, GetBucketPolicyStatus."""

from __future__ import annotations

from typing import TYPE_CHECKING

from bleepstore.s3 import xml
from bleepstore.s3.parsing.body import read_all
from bleepstore.s3.request import S3Request, S3Response, xml_response
from bleepstore.s3.routing.blueprint import S3Blueprint
from bleepstore.util.lazy_import import LazyModule

if TYPE_CHECKING:
    from bleepstore.core.buckets import policy as bucket_policy
else:
    bucket_policy = LazyModule("bleepstore.core.buckets.policy")

KEEP_PRINCIPALS = "x-bleepstore-keep-principals"  # for a client that edits some statements and sends the others back

bp = S3Blueprint("bucket_policy")


@bp.get("/<bucket>", subresource="policy", action="s3:GetBucketPolicy")
def get_bucket_policy(request: S3Request) -> S3Response:
    text = bucket_policy.policy_text(request.bucket)
    return S3Response(200, [("Content-Type", "application/json")], text.encode())


@bp.put("/<bucket>", subresource="policy", action="s3:PutBucketPolicy")
def put_bucket_policy(request: S3Request) -> S3Response:
    document = read_all(request.payload, xml.CONFIGURATION_MAX_BYTES)
    wanted: bytes | None = document
    if "minio-go" in request.user_agent:
        from bleepstore.core.buckets.version_grants import without_leftovers

        wanted = without_leftovers(request.bucket.documents.get("policy"), document)
    if wanted is None:
        bucket_policy.delete_policy(request.store, request.bucket)
    else:
        keeps_principals = request.headers.get(KEEP_PRINCIPALS) == "true"
        bucket_policy.put_policy(request.store, request.bucket, wanted, keeps_principals=keeps_principals)
    return S3Response(204)


@bp.delete("/<bucket>", subresource="policy", action="s3:DeleteBucketPolicy")
def delete_bucket_policy(request: S3Request) -> S3Response:
    bucket_policy.delete_policy(request.store, request.bucket)
    return S3Response(204)


@bp.get("/<bucket>", subresource="policyStatus", action="s3:GetBucketPolicyStatus")
def get_bucket_policy_status(request: S3Request) -> S3Response:
    return xml_response(xml.documents.policy_status(is_public=bucket_policy.is_public(request.bucket)))
