"""GetObjectTagging, PutObjectTagging, DeleteObjectTagging."""

from __future__ import annotations

from bleepstore.core.objects import versions
from bleepstore.domain.tags import OBJECT_TAGS_MAX
from bleepstore.domain.types import Tags
from bleepstore.s3 import xml
from bleepstore.s3.access.authorize import reauthorise
from bleepstore.s3.parsing.body import read_all
from bleepstore.s3.request import S3Request, S3Response, xml_response
from bleepstore.s3.routing.blueprint import S3Blueprint
from bleepstore.s3.views.common import require_fresh_object, require_object, version_header

bp = S3Blueprint("object_tagging")


@bp.on_version("GET", "tagging", action="s3:GetObjectTagging", version_action="s3:GetObjectVersionTagging")
def get_object_tagging(request: S3Request) -> S3Response:
    version = require_object(request)
    return xml_response(xml.documents.tagging(version.tags), headers=dict(version_header(request, version)))


@bp.on_version("PUT", "tagging", action="s3:PutObjectTagging", version_action="s3:PutObjectVersionTagging")
def put_object_tagging(request: S3Request) -> S3Response:
    require_object(request)
    tags = xml.read.read_tagging(read_all(request.payload, xml.CONFIGURATION_MAX_BYTES), OBJECT_TAGS_MAX)
    request.late_tags = tags
    reauthorise(request)
    return _replaced(request, tags, status=200)


@bp.on_version("DELETE", "tagging", action="s3:DeleteObjectTagging", version_action="s3:DeleteObjectVersionTagging")
def delete_object_tagging(request: S3Request) -> S3Response:
    return _replaced(request, (), status=204)


def _replaced(request: S3Request, tags: Tags, status: int) -> S3Response:
    version = require_fresh_object(request)
    versions.put_tags(request.store, version, tags)
    return S3Response(status, version_header(request, version))
