"""Get, Put and DeleteBucketReplication, and MinIO's operations for the status and the resync of replication."""

from __future__ import annotations

from typing import TYPE_CHECKING

from bleepstore.s3.request import S3Request, S3Response
from bleepstore.s3.routing.blueprint import S3Blueprint
from bleepstore.util.lazy_import import LazyModule

if TYPE_CHECKING:
    from bleepstore.s3 import replication
else:
    replication = LazyModule("bleepstore.s3.replication")

bp = S3Blueprint("replication")

_GET, _PUT = "s3:GetReplicationConfiguration", "s3:PutReplicationConfiguration"
_RESET = "s3:ResetBucketReplicationState"


@bp.get("/<bucket>", subresource="replication", action=_GET)
def get_bucket_replication(request: S3Request) -> S3Response:
    return replication.get_rules(request)


@bp.put("/<bucket>", subresource="replication", action=_PUT)
def put_bucket_replication(request: S3Request) -> S3Response:
    return replication.put_rules(request)


@bp.delete("/<bucket>", subresource="replication", action=_PUT)
def delete_bucket_replication(request: S3Request) -> S3Response:
    return replication.delete_rules(request)


@bp.get("/<bucket>", subresource="replication-metrics", action=_GET)
def get_bucket_replication_metrics(request: S3Request) -> S3Response:
    return replication.metrics(request)


@bp.put("/<bucket>", subresource="replication-reset", action=_RESET, parameters=("arn", "older-than", "reset-id"))
def reset_bucket_replication(request: S3Request) -> S3Response:
    return replication.start_resync(request)


@bp.get("/<bucket>", subresource="replication-reset-status", action=_RESET, parameters=("arn",))
def get_bucket_replication_reset(request: S3Request) -> S3Response:
    return replication.resync_status(request)
