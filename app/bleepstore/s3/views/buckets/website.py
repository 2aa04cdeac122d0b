"""GetBucketWebsite, PutBucketWebsite, DeleteBucketWebsite. Websites are served by s3/web/website.py."""

from __future__ import annotations

from bleepstore.core.buckets import website
from bleepstore.domain.errors import NoSuchWebsiteConfiguration
from bleepstore.s3 import xml
from bleepstore.s3.parsing.body import read_all
from bleepstore.s3.request import S3Request, S3Response, xml_response
from bleepstore.s3.routing.blueprint import S3Blueprint

bp = S3Blueprint("website")


@bp.get("/<bucket>", subresource="website", action="s3:GetBucketWebsite")
def get_bucket_website(request: S3Request) -> S3Response:
    configuration = website.configuration(request.bucket)
    if configuration is None:
        raise NoSuchWebsiteConfiguration(BucketName=request.bucket.name)
    return xml_response(xml.website.website_configuration(configuration))


@bp.put("/<bucket>", subresource="website", action="s3:PutBucketWebsite")
def put_bucket_website(request: S3Request) -> S3Response:
    new = xml.website.read_website(read_all(request.payload, xml.CONFIGURATION_MAX_BYTES))
    website.put_configuration(request.store, request.bucket, new)
    return S3Response(200)


@bp.delete("/<bucket>", subresource="website", action="s3:DeleteBucketWebsite")
def delete_bucket_website(request: S3Request) -> S3Response:
    website.delete_configuration(request.store, request.bucket)
    return S3Response(204)
