"""GetBucketAcl, PutBucketAcl."""

from __future__ import annotations

from bleepstore.auth.authz import resource as access
from bleepstore.core.buckets import crud as buckets, public_access
from bleepstore.s3 import xml
from bleepstore.s3.request import S3Request, S3Response, xml_response
from bleepstore.s3.routing.blueprint import S3Blueprint
from bleepstore.s3.views.acl import requested_acl

bp = S3Blueprint("bucket_acl")


@bp.get("/<bucket>", subresource="acl", action="s3:GetBucketAcl")
def get_bucket_acl(request: S3Request) -> S3Response:
    acl = access.applied_acl(request.bucket, buckets.effective_acl(request.bucket))
    return xml_response(xml.documents.access_control_policy(acl, request.store.directory))


@bp.put("/<bucket>", subresource="acl", action="s3:PutBucketAcl")
def put_bucket_acl(request: S3Request) -> S3Response:
    bucket = request.bucket
    buckets.refuse_acl_if_enforced(bucket)
    acl = requested_acl(request, bucket.owner_id)
    public_access.refuse_public_acl(bucket, acl)
    buckets.put_acl(request.store, bucket, acl)
    return S3Response(200)
