"""The basic operations on one object: PutObject, DeleteObject, and the routes of GetObject and HeadObject."""

from __future__ import annotations

from typing import TYPE_CHECKING

from bleepstore.core.lookup import require_writable
from bleepstore.core.objects import write as objects
from bleepstore.domain.errors import ObjectLocked
from bleepstore.domain.types import Removed, Versioning
from bleepstore.s3 import minio_headers
from bleepstore.s3.access.conditional import delete_condition, write_condition
from bleepstore.s3.access.object_lock import bypasses_governance, explain_lock
from bleepstore.s3.parsing.encryption import new_object_encryption_headers
from bleepstore.s3.parsing.headers import (
    FORCE_DELETE,
    RESPONSE_OVERRIDES,
    checksum_algorithm,
    is_true,
    reject_write_offset,
    requests_extraction,
)
from bleepstore.s3.request import WRITE_OFFSET, S3Request, S3Response
from bleepstore.s3.routing.blueprint import S3Blueprint
from bleepstore.s3.routing.rule import Needs
from bleepstore.s3.views.common import expiration_header
from bleepstore.s3.views.objects.reading import get_object, head_object
from bleepstore.s3.views.objects.writing import checksum_headers, new_object, version_id_header
from bleepstore.util.lazy_import import LazyModule

if TYPE_CHECKING:
    from bleepstore.s3.views.objects import append as appending, archives
else:
    appending = LazyModule("bleepstore.s3.views.objects.append")
    archives = LazyModule("bleepstore.s3.views.objects.archives")

bp = S3Blueprint("object")


@bp.put("/<bucket>/<key:key>", action="s3:PutObject")
def put_object(request: S3Request) -> S3Response:
    checksum_algorithm(request.headers)  # called only to reject an unknown algorithm
    if requests_extraction(request.headers):
        reject_write_offset(request.headers)
        require_writable(request.store, request.bucket, "unpacking archives")
        return archives.unpack(request)
    if WRITE_OFFSET in request.headers:
        require_writable(request.store, request.bucket, "appends")
        return appending.append_object(request)
    new = new_object(request)
    condition = write_condition(request)
    stored = objects.put_object(request.store, new, request.payload, condition, request.bucket)
    request.object_bytes = stored.size_bytes
    headers = [
        ("ETag", f'"{stored.etag}"'),
        *checksum_headers(stored.checksum),
        *version_id_header(stored.published),
        *expiration_header(request, stored.size_bytes, new.tags, stored.published.modified_ms),
        *new_object_encryption_headers(request, new),
    ]
    return S3Response(200, headers)


for _route, _needs, _view in ((bp.head, Needs.VERSION, head_object), (bp.get, Needs.CONTENT, get_object)):
    _route(
        "/<bucket>/<key:key>",
        action="s3:GetObject",
        version_action="s3:GetObjectVersion",
        needs=_needs,
        parameters=("versionId", "partNumber", *RESPONSE_OVERRIDES),
    )(_view)


@bp.delete(
    "/<bucket>/<key:key>",
    action="s3:DeleteObject",
    version_action="s3:DeleteObjectVersion",
    parameters=("versionId",),
)
def delete_object(request: S3Request) -> S3Response:
    if is_true(request.headers, FORCE_DELETE):
        minio_headers.require_plain_delete(request)
    condition = delete_condition(request)
    owner_id = request.principal.id or request.bucket.owner_id
    try:
        removed = objects.delete_object(
            request.store, request.bucket.name, request.key, request.version_id, owner_id, condition,
            bypasses_governance=bypasses_governance(request),
        )  # fmt: skip
    except ObjectLocked as error:
        explain_lock(request, error, request.key)
        raise
    return S3Response(204, _removed_headers(removed, request.version_id))


def _removed_headers(removed: Removed, requested_id: str | None) -> list[tuple[str, str]]:
    """Return the response headers for DeleteObject.

    If the request named a version, x-amz-version-id repeats that id, even if the version did not exist. Otherwise the
    header has the id of the new delete marker.
    """
    headers = []
    version_id = requested_id or removed.version_id
    if version_id is not None and removed.versioning is not Versioning.UNVERSIONED:
        headers.append(("x-amz-version-id", version_id))
    if removed.is_delete_marker:
        headers.append(("x-amz-delete-marker", "true"))
    return headers
