"""The S3 operation RestoreObject."""

from __future__ import annotations

from bleepstore.core import lookup
from bleepstore.core.lifecycle import transitions
from bleepstore.s3 import xml
from bleepstore.s3.parsing.body import read_all
from bleepstore.s3.request import S3Request, S3Response
from bleepstore.s3.routing.blueprint import S3Blueprint
from bleepstore.s3.views.common import require_object

bp = S3Blueprint("restore")


@bp.post(
    "/<bucket>/<key:key>",
    subresource="restore",
    action="s3:RestoreObject",  # the bucket owner has this permission even for objects owned by others
    parameters=("versionId",),
)
def restore_object(request: S3Request) -> S3Response:
    days = xml.read.read_restore(read_all(request.payload, xml.CONFIGURATION_MAX_BYTES))
    request.looked_up = lookup.version(request.store, request.bucket.name, request.key, request.version_id)
    version = require_object(request)
    return S3Response(200 if transitions.restore(request.store, version, days) else 202)
