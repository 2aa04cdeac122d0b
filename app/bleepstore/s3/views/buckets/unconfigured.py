"""Stubs for S3 features that this server does not support. No operation here changes anything.

* GET responds as if nothing were configured. It must not fail with 501, because tools read these configurations for
  every bucket.
* DELETE succeeds.
* Any other change is rejected with an error that names the operation. The request is authorised first, and its body is
  not read.

See specs/routing.md.
"""

from __future__ import annotations

from bleepstore.domain.errors import (
    MetadataConfigurationNotFound,
    NoSuchConfiguration,
    S3NotImplemented,
)
from bleepstore.s3 import xml
from bleepstore.s3.request import S3Request, S3Response, xml_response
from bleepstore.s3.routing.blueprint import S3Blueprint
from bleepstore.s3.routing.router import View
from bleepstore.s3.routing.rule import Needs

bp = S3Blueprint("unconfigured")


def _no_metadata(request: S3Request) -> S3Response:
    raise MetadataConfigurationNotFound(BucketName=request.bucket.name)


def _no_tiering(request: S3Request) -> S3Response:
    if "id" in request.query:
        raise NoSuchConfiguration(BucketName=request.bucket.name)
    return xml_response(xml.documents.empty_list("ListBucketIntelligentTieringConfigurationsOutput"))


def _standard_class(_: S3Request) -> S3Response:
    return xml_response(xml.documents.default_storage_class("STANDARD"))


def gone(_: S3Request) -> S3Response:
    return S3Response(204)


def refused(request: S3Request) -> S3Response:
    raise S3NotImplemented(f"{request.rule.operation} is not implemented.")


# The columns are method, sub-resource, operation, IAM action (without "s3:") and view. Operations that share an IAM
# action at AWS also share it here.
_BUCKET_TABLE: tuple[tuple[str, str, str, str, View], ...] = (
    ("GET", "default-storage-class", "GetBucketDefaultStorageClass", "GetBucketDefaultStorageClass", _standard_class),
    ("PUT", "default-storage-class", "PutBucketDefaultStorageClass", "PutBucketDefaultStorageClass", refused),
    ("GET", "intelligent-tiering", "GetBucketIntelligentTieringConfiguration", "GetIntelligentTieringConfiguration",
     _no_tiering),
    ("PUT", "intelligent-tiering", "PutBucketIntelligentTieringConfiguration", "PutIntelligentTieringConfiguration",
     refused),
    ("DELETE", "intelligent-tiering", "DeleteBucketIntelligentTieringConfiguration",
     "PutIntelligentTieringConfiguration", gone),
    ("PUT", "metadataAnnotationTable", "UpdateBucketMetadataAnnotationTableConfiguration",
     "UpdateBucketMetadataAnnotationTableConfiguration", refused),
    ("GET", "metadataConfiguration", "GetBucketMetadataConfiguration", "GetBucketMetadataTableConfiguration",
     _no_metadata),
    ("POST", "metadataConfiguration", "CreateBucketMetadataConfiguration", "CreateBucketMetadataTableConfiguration",
     refused),
    ("DELETE", "metadataConfiguration", "DeleteBucketMetadataConfiguration", "DeleteBucketMetadataTableConfiguration",
     gone),
    ("PUT", "metadataInventoryTable", "UpdateBucketMetadataInventoryTableConfiguration",
     "UpdateBucketMetadataInventoryTableConfiguration", refused),
    ("PUT", "metadataJournalTable", "UpdateBucketMetadataJournalTableConfiguration",
     "UpdateBucketMetadataJournalTableConfiguration", refused),
    ("GET", "metadataTable", "GetBucketMetadataTableConfiguration", "GetBucketMetadataTableConfiguration",
     _no_metadata),
    ("POST", "metadataTable", "CreateBucketMetadataTableConfiguration", "CreateBucketMetadataTableConfiguration",
     refused),
    ("DELETE", "metadataTable", "DeleteBucketMetadataTableConfiguration", "DeleteBucketMetadataTableConfiguration",
     gone),
)  # fmt: skip

_TIERING_PARAMETERS = {"GET": ("id", "continuation-token"), "PUT": ("id",), "DELETE": ("id",)}

for _method, _subresource, _name, _action, _view in _BUCKET_TABLE:
    _taken = _TIERING_PARAMETERS[_method] if _subresource == "intelligent-tiering" else ()
    bp.operation(
        _method, "/<bucket>", name=_name, action=f"s3:{_action}", subresource=_subresource, parameters=_taken
    )(_view)  # fmt: skip


@bp.on_version("PUT", "encryption", action="s3:UpdateObjectEncryption")
def update_object_encryption(request: S3Request) -> S3Response:
    return refused(request)


@bp.get("/<bucket>/<key:key>", subresource="torrent", action="s3:GetObjectTorrent", needs=Needs.VERSION)
def get_object_torrent(request: S3Request) -> S3Response:
    return refused(request)
