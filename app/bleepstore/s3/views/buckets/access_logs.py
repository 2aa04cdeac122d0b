"""GetBucketLogging, PutBucketLogging."""

from __future__ import annotations

from functools import partial
from typing import TYPE_CHECKING

from bleepstore.s3 import xml
from bleepstore.s3.parsing.body import read_all
from bleepstore.s3.request import S3Request, S3Response, xml_response
from bleepstore.s3.routing.blueprint import S3Blueprint
from bleepstore.util.lazy_import import LazyModule

if TYPE_CHECKING:
    from bleepstore.core.access_logs import config as access_logs
    from bleepstore.s3.access import log_target
else:
    access_logs = LazyModule("bleepstore.core.access_logs.config")
    log_target = LazyModule("bleepstore.s3.access.log_target")

bp = S3Blueprint("access_logs")


@bp.get("/<bucket>", subresource="logging", action="s3:GetBucketLogging")
def get_bucket_logging(request: S3Request) -> S3Response:
    configuration = access_logs.configuration(request.bucket)
    return xml_response(xml.access_logs.bucket_logging_status(configuration, request.store.directory))


@bp.put("/<bucket>", subresource="logging", action="s3:PutBucketLogging")
def put_bucket_logging(request: S3Request) -> S3Response:
    new = xml.access_logs.read_logging(read_all(request.payload, xml.CONFIGURATION_MAX_BYTES))
    access_logs.put_configuration(request.store, request.bucket, new, partial(log_target.permit, request))
    return S3Response(200)
