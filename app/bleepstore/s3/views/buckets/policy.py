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
    from bleepstore.s3 import minio_bucket_policy
else:
    bucket_policy = LazyModule("bleepstore.core.buckets.policy")
    minio_bucket_policy = LazyModule("bleepstore.s3.minio_bucket_policy")

KEEP_PRINCIPALS = "x-bleepstore-keep-principals"  # for a client that edits some statements and sends the others back
MINIO_CLIENT = "MinIO ("  # begins the User-Agent of mc and of each of MinIO's SDKs

bp = S3Blueprint("bucket_policy")


@bp.get("/<bucket>", subresource="policy", action="s3:GetBucketPolicy")
def get_bucket_policy(request: S3Request) -> S3Response:
    is_minio = request.user_agent.startswith(MINIO_CLIENT)
    text = minio_bucket_policy.as_sent(request.bucket) if is_minio else bucket_policy.policy_text(request.bucket)
    return S3Response(200, [("Content-Type", "application/json")], text.encode())


@bp.put("/<bucket>", subresource="policy", action="s3:PutBucketPolicy")
def put_bucket_policy(request: S3Request) -> S3Response:
    document = read_all(request.payload, xml.CONFIGURATION_MAX_BYTES)
    if request.user_agent.startswith(MINIO_CLIENT):
        minio_bucket_policy.put_policy(request.store, request.bucket, document, request.user_agent)
    else:
        keeps_principals = request.headers.get(KEEP_PRINCIPALS) == "true"
        bucket_policy.put_policy(request.store, request.bucket, document, keeps_principals=keeps_principals)
    return S3Response(204)


@bp.delete("/<bucket>", subresource="policy", action="s3:DeleteBucketPolicy")
def delete_bucket_policy(request: S3Request) -> S3Response:
    bucket_policy.delete_policy(request.store, request.bucket)
    return S3Response(204)


@bp.get("/<bucket>", subresource="policyStatus", action="s3:GetBucketPolicyStatus")
def get_bucket_policy_status(request: S3Request) -> S3Response:
    return xml_response(xml.documents.policy_status(is_public=bucket_policy.is_public(request.bucket)))
