"""GetBucketEncryption, PutBucketEncryption, DeleteBucketEncryption."""

from __future__ import annotations

from bleepstore.core.encryption import selection as encryption
from bleepstore.domain.errors import ServerSideEncryptionConfigurationNotFoundError
from bleepstore.s3 import xml
from bleepstore.s3.parsing.body import read_all
from bleepstore.s3.request import S3Request, S3Response, xml_response
from bleepstore.s3.routing.blueprint import S3Blueprint

bp = S3Blueprint("encryption")


@bp.get("/<bucket>", subresource="encryption", action="s3:GetEncryptionConfiguration")
def get_bucket_encryption(request: S3Request) -> S3Response:
    configuration = encryption.configuration_in_force(request.store, request.bucket)
    if configuration is None:
        raise ServerSideEncryptionConfigurationNotFoundError(BucketName=request.bucket.name)
    if request.is_from_minio_java and not configuration.has_bucket_key:
        configuration = configuration._replace(has_bucket_key=None)
    return xml_response(xml.encryption.encryption_configuration(configuration))


@bp.put("/<bucket>", subresource="encryption", action="s3:PutEncryptionConfiguration")
def put_bucket_encryption(request: S3Request) -> S3Response:
    new = xml.encryption.read_encryption(read_all(request.payload, xml.CONFIGURATION_MAX_BYTES))
    encryption.put_configuration(request.store, request.bucket, new)
    return S3Response(200)


@bp.delete("/<bucket>", subresource="encryption", action="s3:PutEncryptionConfiguration")
def delete_bucket_encryption(request: S3Request) -> S3Response:
    encryption.delete_configuration(request.store, request.bucket)
    return S3Response(204)
