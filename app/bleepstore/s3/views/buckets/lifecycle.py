"""GetBucketLifecycleConfiguration, PutBucketLifecycleConfiguration, DeleteBucketLifecycle."""

from __future__ import annotations

from bleepstore.core.lifecycle import rules as lifecycle
from bleepstore.domain.config.lifecycle import ALL_CLASSES, BY_CLASS
from bleepstore.domain.errors import InvalidArgument
from bleepstore.s3 import xml
from bleepstore.s3.parsing.body import read_all
from bleepstore.s3.request import S3Request, S3Response, xml_response
from bleepstore.s3.routing.blueprint import S3Blueprint

bp = S3Blueprint("lifecycle")

SMALL_OBJECTS = "x-amz-transition-default-minimum-object-size"


@bp.get("/<bucket>", subresource="lifecycle", action="s3:GetLifecycleConfiguration")
def get_bucket_lifecycle_configuration(request: S3Request) -> S3Response:
    found = lifecycle.configuration(request.bucket)
    return xml_response(xml.lifecycle.lifecycle_configuration(found), headers={SMALL_OBJECTS: found.small_objects})


@bp.put("/<bucket>", subresource="lifecycle", action="s3:PutLifecycleConfiguration")
def put_bucket_lifecycle_configuration(request: S3Request) -> S3Response:
    small_objects = request.headers.get(SMALL_OBJECTS) or ALL_CLASSES
    if small_objects not in (ALL_CLASSES, BY_CLASS):
        raise InvalidArgument.about(
            SMALL_OBJECTS, small_objects, f"{SMALL_OBJECTS} must be {ALL_CLASSES} or {BY_CLASS}."
        )
    new = xml.lifecycle.read_lifecycle(read_all(request.payload, xml.lifecycle.LIFECYCLE_MAX_BYTES), small_objects)
    lifecycle.put_configuration(request.store, request.bucket, new)
    return S3Response(200, [(SMALL_OBJECTS, small_objects)])


@bp.delete("/<bucket>", subresource="lifecycle", action="s3:PutLifecycleConfiguration")
def delete_bucket_lifecycle(request: S3Request) -> S3Response:
    lifecycle.delete_configuration(request.store, request.bucket)
    return S3Response(204)
