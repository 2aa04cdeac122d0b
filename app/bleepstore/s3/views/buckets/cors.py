"""GetBucketCors, PutBucketCors, DeleteBucketCors."""

from __future__ import annotations

from bleepstore.core.buckets import cors
from bleepstore.domain.errors import NoSuchCORSConfiguration
from bleepstore.s3 import xml
from bleepstore.s3.parsing.body import read_all
from bleepstore.s3.request import S3Request, S3Response, xml_response
from bleepstore.s3.routing.blueprint import S3Blueprint

bp = S3Blueprint("cors")


@bp.get("/<bucket>", subresource="cors", action="s3:GetBucketCORS")
def get_bucket_cors(request: S3Request) -> S3Response:
    rules = cors.rules(request.bucket)
    if not rules:
        raise NoSuchCORSConfiguration(BucketName=request.bucket.name)
    return xml_response(xml.cors.cors_configuration(rules))


@bp.put("/<bucket>", subresource="cors", action="s3:PutBucketCORS")
def put_bucket_cors(request: S3Request) -> S3Response:
    new = xml.cors.read_cors(read_all(request.payload, xml.CONFIGURATION_MAX_BYTES))
    cors.put_rules(request.store, request.bucket, new)
    return S3Response(200)


@bp.delete("/<bucket>", subresource="cors", action="s3:PutBucketCORS")
def delete_bucket_cors(request: S3Request) -> S3Response:
    cors.delete_rules(request.store, request.bucket)
    return S3Response(204)
