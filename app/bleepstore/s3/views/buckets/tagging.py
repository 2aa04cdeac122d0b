"""GetBucketTagging, PutBucketTagging, DeleteBucketTagging."""

from __future__ import annotations

from bleepstore.core.buckets import crud as buckets
from bleepstore.domain.tags import BUCKET_TAGS_MAX
from bleepstore.s3 import xml
from bleepstore.s3.access import bucket_tags
from bleepstore.s3.parsing.body import read_all
from bleepstore.s3.request import S3Request, S3Response, xml_response
from bleepstore.s3.routing.blueprint import S3Blueprint

bp = S3Blueprint("bucket_tagging")


@bp.get("/<bucket>", subresource="tagging", action="s3:GetBucketTagging")
def get_bucket_tagging(request: S3Request) -> S3Response:
    return xml_response(xml.documents.tagging(buckets.tags(request.bucket)))


@bp.put("/<bucket>", subresource="tagging", action="s3:PutBucketTagging")
def put_bucket_tagging(request: S3Request) -> S3Response:
    tags = xml.read.read_tagging(read_all(request.payload, xml.CONFIGURATION_MAX_BYTES), BUCKET_TAGS_MAX)
    bucket_tags.replace(request, tags)
    return S3Response(204)


@bp.delete("/<bucket>", subresource="tagging", action="s3:PutBucketTagging")
def delete_bucket_tagging(request: S3Request) -> S3Response:
    bucket_tags.replace(request, ())
    return S3Response(204)
