"""GetPublicAccessBlock, PutPublicAccessBlock, DeletePublicAccessBlock."""

from __future__ import annotations

from bleepstore.core.buckets import public_access
from bleepstore.s3 import xml
from bleepstore.s3.parsing.body import read_all
from bleepstore.s3.request import S3Request, S3Response, xml_response
from bleepstore.s3.routing.blueprint import S3Blueprint

bp = S3Blueprint("public_access")


@bp.get("/<bucket>", subresource="publicAccessBlock", action="s3:GetBucketPublicAccessBlock")
def get_public_access_block(request: S3Request) -> S3Response:
    return xml_response(xml.public_access.public_access_block(public_access.configuration(request.bucket)))


@bp.put("/<bucket>", subresource="publicAccessBlock", action="s3:PutBucketPublicAccessBlock")
def put_public_access_block(request: S3Request) -> S3Response:
    new = xml.public_access.read_public_access_block(read_all(request.payload, xml.CONFIGURATION_MAX_BYTES))
    public_access.put_configuration(request.store, request.bucket, new)
    return S3Response(200)


@bp.delete("/<bucket>", subresource="publicAccessBlock", action="s3:PutBucketPublicAccessBlock")
def delete_public_access_block(request: S3Request) -> S3Response:
    public_access.delete_configuration(request.store, request.bucket)
    return S3Response(204)
