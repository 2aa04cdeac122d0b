"""GetObjectAcl, PutObjectAcl."""

from __future__ import annotations

from bleepstore.auth.authz import resource as access
from bleepstore.core.buckets import crud as buckets, public_access
from bleepstore.core.objects import versions
from bleepstore.s3 import xml
from bleepstore.s3.request import S3Request, S3Response, xml_response
from bleepstore.s3.routing.blueprint import S3Blueprint
from bleepstore.s3.views.acl import requested_acl
from bleepstore.s3.views.common import require_fresh_object, require_object, version_header

bp = S3Blueprint("object_acl")


@bp.on_version("GET", "acl", action="s3:GetObjectAcl", version_action="s3:GetObjectVersionAcl")
def get_object_acl(request: S3Request) -> S3Response:
    version = require_object(request)
    acl = access.applied_acl(request.bucket, versions.effective_acl(request.bucket, version))
    document = xml.documents.access_control_policy(acl, request.store.directory)
    return xml_response(document, headers=dict(version_header(request, version)))


@bp.on_version("PUT", "acl", action="s3:PutObjectAcl", version_action="s3:PutObjectVersionAcl")
def put_object_acl(request: S3Request) -> S3Response:
    version = require_fresh_object(request)
    buckets.refuse_acl_if_enforced(request.bucket)
    acl = requested_acl(request, version.owner_id)
    public_access.refuse_public_acl(request.bucket, acl)
    versions.put_acl(request.store, request.bucket, version, acl)
    return S3Response(200, version_header(request, version))
