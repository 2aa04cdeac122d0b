"""The S3 Control operations ListTagsForResource, TagResource and UntagResource, for buckets.

`s3/routing/control.py` routes them. They use the same tag set as PutBucketTagging, but TagResource keeps existing tags
that the request does not mention.
"""

from __future__ import annotations

from bleepstore.core.buckets import crud as buckets
from bleepstore.domain.errors import NoSuchTagSet
from bleepstore.s3.access import bucket_tags
from bleepstore.s3.parsing.body import read_all
from bleepstore.s3.request import S3Request, S3Response, xml_response
from bleepstore.s3.routing.blueprint import S3Blueprint
from bleepstore.s3.routing.target import query_items
from bleepstore.s3.xml import control as xml

bp = S3Blueprint("resource_tags")

_PATH = "/v20180820/tags/<bucket>"


@bp.get(_PATH, action="s3:ListTagsForResource")
def list_tags_for_resource(request: S3Request) -> S3Response:
    bucket_tags.reject_if_denied(request, "s3:GetBucketTagging")
    try:
        tags = buckets.tags(request.bucket)
    except NoSuchTagSet:
        tags = ()
    return xml_response(xml.list_tags_for_resource_result(tags))


@bp.post(_PATH, action="s3:TagResource")
def tag_resource(request: S3Request) -> S3Response:
    bucket_tags.change(request, dict(xml.read_tag_resource(read_all(request.payload, xml.TAGS_MAX_BYTES))))
    return S3Response(204)


@bp.delete(_PATH, action="s3:UntagResource", parameters=("tagKeys",))
def untag_resource(request: S3Request) -> S3Response:
    keys = [value for name, value in query_items(request.target.raw_query) if name == "tagKeys"]
    bucket_tags.change(request, dict.fromkeys(keys))
    return S3Response(204)
