"""The views for GetBucketVersioning and PutBucketVersioning."""

from __future__ import annotations

from typing import TYPE_CHECKING

from bleepstore.core.buckets import crud as buckets, settings as bucket_settings
from bleepstore.s3 import xml
from bleepstore.s3.parsing.body import read_all
from bleepstore.s3.request import S3Request, S3Response, xml_response
from bleepstore.s3.routing.blueprint import S3Blueprint
from bleepstore.util.lazy_import import LazyModule

if TYPE_CHECKING:
    from bleepstore.replication import unsent
else:
    unsent = LazyModule("bleepstore.replication.unsent")

bp = S3Blueprint("versioning")


@bp.get("/<bucket>", subresource="versioning", action="s3:GetBucketVersioning")
def get_bucket_versioning(request: S3Request) -> S3Response:
    bucket = request.bucket
    document = xml.documents.versioning_configuration(bucket.versioning, bucket_settings.mfa_delete(bucket))
    for_senders = {  # specs/replicas.md
        "x-bleepstore-replicas": "1",
        "x-bleepstore-replica-conditions": "1",
        "x-bleepstore-bucket-created": str(request.bucket.created_ms),
    }
    if version_id := request.headers.get("x-bleepstore-unsent-version"):
        for_senders["x-bleepstore-unsent"] = str(int(unsent.may_have_change(request.store, bucket, version_id)))
    return xml_response(document, headers=for_senders)


@bp.put("/<bucket>", subresource="versioning", action="s3:PutBucketVersioning")
def put_bucket_versioning(request: S3Request) -> S3Response:
    body = read_all(request.payload, xml.CONFIGURATION_MAX_BYTES)
    buckets.put_versioning(request.store, request.bucket, xml.read.read_versioning(body))
    mfa_delete = xml.bucket_settings.read_mfa_delete(body)
    if mfa_delete is not None:
        bucket_settings.put_mfa_delete(request.store, request.bucket, mfa_delete)
    return S3Response(200)
