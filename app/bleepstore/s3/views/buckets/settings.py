"""Single-value bucket settings: attribute-based access control, transfer acceleration and request payment."""

from __future__ import annotations

from bleepstore.core.buckets import settings as bucket_settings
from bleepstore.s3 import xml
from bleepstore.s3.parsing.body import read_all
from bleepstore.s3.request import S3Request, S3Response, xml_response
from bleepstore.s3.routing.blueprint import S3Blueprint

bp = S3Blueprint("bucket_settings")


@bp.get("/<bucket>", subresource="abac", action="s3:GetBucketAbac")
def get_bucket_abac(request: S3Request) -> S3Response:
    return xml_response(xml.bucket_settings.abac_status(bucket_settings.abac_status(request.bucket)))


@bp.put("/<bucket>", subresource="abac", action="s3:PutBucketAbac")
def put_bucket_abac(request: S3Request) -> S3Response:
    status = xml.bucket_settings.read_abac_status(read_all(request.payload, xml.CONFIGURATION_MAX_BYTES))
    bucket_settings.put_abac_status(request.store, request.bucket, status)
    return S3Response(200)


@bp.get("/<bucket>", subresource="accelerate", action="s3:GetAccelerateConfiguration")
def get_bucket_accelerate_configuration(request: S3Request) -> S3Response:
    return xml_response(xml.bucket_settings.acceleration(bucket_settings.acceleration(request.bucket)))


@bp.put("/<bucket>", subresource="accelerate", action="s3:PutAccelerateConfiguration")
def put_bucket_accelerate_configuration(request: S3Request) -> S3Response:
    status = xml.bucket_settings.read_acceleration(read_all(request.payload, xml.CONFIGURATION_MAX_BYTES))
    bucket_settings.put_acceleration(request.store, request.bucket, status)
    return S3Response(200)


@bp.get("/<bucket>", subresource="requestPayment", action="s3:GetBucketRequestPayment")
def get_bucket_request_payment(request: S3Request) -> S3Response:
    return xml_response(xml.bucket_settings.request_payment(bucket_settings.payer(request.bucket)))


@bp.put("/<bucket>", subresource="requestPayment", action="s3:PutBucketRequestPayment")
def put_bucket_request_payment(request: S3Request) -> S3Response:
    payer = xml.bucket_settings.read_payer(read_all(request.payload, xml.CONFIGURATION_MAX_BYTES))
    bucket_settings.put_payer(request.store, request.bucket, payer)
    return S3Response(200)
