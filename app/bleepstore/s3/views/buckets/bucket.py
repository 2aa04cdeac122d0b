"""CreateBucket, DeleteBucket, HeadBucket, GetBucketLocation."""

from __future__ import annotations

from bleepstore.core.buckets import crud as buckets
from bleepstore.core.buckets.crud import BucketSpec
from bleepstore.domain.errors import BucketAlreadyOwnedByYou, BucketNotEmpty, InvalidArgument
from bleepstore.domain.names import shown
from bleepstore.s3 import xml
from bleepstore.s3.access.authorize import authorise, require_for_new_bucket
from bleepstore.s3.parsing.body import read_all
from bleepstore.s3.parsing.headers import FORCE_CREATE, FORCE_DELETE, acl_from_headers, is_true
from bleepstore.s3.request import S3Request, S3Response, xml_response
from bleepstore.s3.routing.blueprint import S3Blueprint
from bleepstore.s3.routing.rule import Needs

bp = S3Blueprint("bucket")

_NAMESPACE = "x-amz-bucket-namespace"


@bp.put("/<bucket>", action="s3:CreateBucket", needs=Needs.NOTHING)
def create_bucket(request: S3Request) -> S3Response:
    headers, owner_id = request.headers, request.principal.id
    name = request.target.bucket or ""
    namespace = headers.get(_NAMESPACE) or "global"
    if namespace not in ("global", "account-regional"):
        raise InvalidArgument.about(_NAMESPACE, shown(namespace), f"{_NAMESPACE} must be global or account-regional.")
    acl = acl_from_headers(headers, owner_id, owner_id, request.store.directory)
    configuration = xml.read.read_create_bucket(read_all(request.payload, xml.CONFIGURATION_MAX_BYTES))
    request.tag_changes = dict(configuration.tags)
    authorise(request)
    if configuration.tags:
        require_for_new_bucket(request, "s3:TagResource")
    spec = BucketSpec(
        name=name,
        owner_id=owner_id,
        location=configuration.location,
        acl=acl,
        ownership=headers.get("x-amz-object-ownership"),
        tags=configuration.tags,
        has_object_lock=is_true(headers, "x-amz-bucket-object-lock-enabled"),
        is_account_regional=namespace == "account-regional",
    )
    try:
        buckets.create_bucket(request.store, spec)
    except BucketAlreadyOwnedByYou as error:
        if is_true(headers, FORCE_CREATE):
            error.message += f" The header {FORCE_CREATE} is not implemented for existing buckets."
        raise
    return S3Response(200, [("Location", f"/{name}")])


@bp.delete("/<bucket>", action="s3:DeleteBucket")
def delete_bucket(request: S3Request) -> S3Response:
    try:
        buckets.delete_for_client(request.store, request.bucket)
    except BucketNotEmpty as error:
        if is_true(request.headers, FORCE_DELETE):
            error.message = (
                f"The bucket is not empty, and the header {FORCE_DELETE} is not implemented. Empty it first."
            )
        raise
    return S3Response(204)


@bp.head("/<bucket>", action="s3:ListBucket")
def head_bucket(request: S3Request) -> S3Response:
    # Report the region that clients must sign for, as error responses do.
    region = request.store.region or request.bucket.region
    return S3Response(200, [("x-amz-bucket-region", region), ("Content-Type", "application/xml")])


@bp.get("/<bucket>", subresource="location", action="s3:GetBucketLocation")
def get_bucket_location(request: S3Request) -> S3Response:
    return xml_response(xml.documents.location_constraint(request.bucket.region))
