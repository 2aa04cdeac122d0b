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
    S3Error,
    S3NotImplemented,
)
from bleepstore.s3 import xml
from bleepstore.s3.request import S3Request, S3Response, xml_response
from bleepstore.s3.routing.blueprint import S3Blueprint
from bleepstore.s3.routing.router import View
from bleepstore.s3.routing.rule import Needs

bp = S3Blueprint("unconfigured")

BUCKET = "/<bucket>"
OBJECT = "/<bucket>/<key:key>"


def lacks(error: type[S3Error]) -> View:
    def refuse(request: S3Request) -> S3Response:
        raise error(BucketName=request.bucket.name)

    return refuse


def _lists(root: str) -> View:
    """Return a stub view for an unsupported feature that allows several configurations per bucket.

    A request for one configuration (`?id=...`) gets NoSuchConfiguration. A request to list them gets an empty list.
    """

    def list_or_get(request: S3Request) -> S3Response:
        if "id" in request.query:
            raise NoSuchConfiguration(BucketName=request.bucket.name)
        return xml_response(xml.documents.empty_list(root))

    return list_or_get


def gone(_: S3Request) -> S3Response:
    return S3Response(204)


def refused(request: S3Request) -> S3Response:
    raise S3NotImplemented(f"{request.rule.operation} is not implemented.")


_TIERING = _lists("ListBucketIntelligentTieringConfigurationsOutput")

# The columns are method, sub-resource, operation, IAM action (without "s3:") and view. Operations that share an IAM
# action at AWS also share it here.
Row = tuple[str, str, str, str, View]

_BUCKET_TABLE: tuple[Row, ...] = (
    ("GET", "intelligent-tiering", "GetBucketIntelligentTieringConfiguration", "GetIntelligentTieringConfiguration",
     _TIERING),
    ("PUT", "intelligent-tiering", "PutBucketIntelligentTieringConfiguration", "PutIntelligentTieringConfiguration",
     refused),
    ("DELETE", "intelligent-tiering", "DeleteBucketIntelligentTieringConfiguration",
     "PutIntelligentTieringConfiguration", gone),
    ("PUT", "metadataAnnotationTable", "UpdateBucketMetadataAnnotationTableConfiguration",
     "UpdateBucketMetadataAnnotationTableConfiguration", refused),
    ("GET", "metadataConfiguration", "GetBucketMetadataConfiguration", "GetBucketMetadataTableConfiguration",
     lacks(MetadataConfigurationNotFound)),
    ("POST", "metadataConfiguration", "CreateBucketMetadataConfiguration", "CreateBucketMetadataTableConfiguration",
     refused),
    ("DELETE", "metadataConfiguration", "DeleteBucketMetadataConfiguration", "DeleteBucketMetadataTableConfiguration",
     gone),
    ("PUT", "metadataInventoryTable", "UpdateBucketMetadataInventoryTableConfiguration",
     "UpdateBucketMetadataInventoryTableConfiguration", refused),
    ("PUT", "metadataJournalTable", "UpdateBucketMetadataJournalTableConfiguration",
     "UpdateBucketMetadataJournalTableConfiguration", refused),
    ("GET", "metadataTable", "GetBucketMetadataTableConfiguration", "GetBucketMetadataTableConfiguration",
     lacks(MetadataConfigurationNotFound)),
    ("POST", "metadataTable", "CreateBucketMetadataTableConfiguration", "CreateBucketMetadataTableConfiguration",
     refused),
    ("DELETE", "metadataTable", "DeleteBucketMetadataTableConfiguration", "DeleteBucketMetadataTableConfiguration",
     gone),
)  # fmt: skip

_OBJECT_TABLE: tuple[tuple[str, str, str, str, View, Needs], ...] = (
    ("PUT", "encryption", "UpdateObjectEncryption", "UpdateObjectEncryption", refused, Needs.VERSION),
    ("GET", "torrent", "GetObjectTorrent", "GetObjectTorrent", refused, Needs.VERSION),
)

_WITH_ID = frozenset({"intelligent-tiering"})
_PARAMETERS = {"encryption": ("versionId",)}


def _bucket_parameters(method: str, subresource: str) -> tuple[str, ...]:
    if subresource not in _WITH_ID:
        return ()
    return ("id", "continuation-token") if method == "GET" else ("id",)


def of_buckets(bp: S3Blueprint, *rows: Row) -> None:
    """Register bucket operations on the blueprint.

    Each row describes one operation: its HTTP method, sub-resource, name, IAM action and view.
    """
    for method, subresource, operation, action, view in rows:
        bp.operation(
            method, BUCKET, name=operation, action=f"s3:{action}", subresource=subresource,
            parameters=_bucket_parameters(method, subresource),
        )(view)  # fmt: skip


of_buckets(bp, *_BUCKET_TABLE)
for _method, _subresource, _operation, _action, _view, _needs in _OBJECT_TABLE:
    bp.operation(
        _method, OBJECT, name=_operation, action=f"s3:{_action}", subresource=_subresource, needs=_needs,
        parameters=_PARAMETERS.get(_subresource, ()),
    )(_view)  # fmt: skip
