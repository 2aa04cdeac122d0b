"""The views for the basic operations on one object: PutObject, GetObject, HeadObject and DeleteObject."""

from __future__ import annotations

from collections.abc import Sequence
from typing import TYPE_CHECKING, NamedTuple

from bleepstore.core import lookup
from bleepstore.core.objects import read as content, write as objects
from bleepstore.domain import conditions, multipart, ranges
from bleepstore.domain.errors import (
    BlobMissing,
    InvalidArgument,
    InvalidPartNumber,
    InvalidRange,
    InvalidRequest,
    NotModified,
    PreconditionFailed,
)
from bleepstore.domain.types import Checksum, Removed, Version, Versioning
from bleepstore.s3.access.conditional import delete_condition, write_condition
from bleepstore.s3.access.kms import DECRYPT, require_kms
from bleepstore.s3.access.object_lock import bypasses_governance, lock_headers
from bleepstore.s3.parsing.encryption import PREFIX, check_customer_key, encryption_headers, key_of
from bleepstore.s3.parsing.headers import (
    FORCE_DELETE,
    RESPONSE_OVERRIDES,
    WRITE_OFFSET,
    checksum_algorithm,
    is_true,
    object_headers,
    reject_write_offset,
    requests_extraction,
    response_overrides,
)
from bleepstore.s3.request import S3Request, S3Response
from bleepstore.s3.response import admitted
from bleepstore.s3.routing.blueprint import S3Blueprint
from bleepstore.s3.routing.rule import Needs
from bleepstore.s3.views.common import expiration_header, require_content, require_fresh_object, require_replacement
from bleepstore.s3.views.objects.parts import part_number
from bleepstore.s3.views.objects.writing import (
    checksum_headers,
    new_object,
    new_object_encryption_headers,
    version_id_header,
)
from bleepstore.util.lazy_import import LazyModule

if TYPE_CHECKING:
    from bleepstore.s3 import minio_headers
    from bleepstore.s3.views.objects import append as appending, archives
else:
    minio_headers = LazyModule("bleepstore.s3.minio_headers")
    appending = LazyModule("bleepstore.s3.views.objects.append")
    archives = LazyModule("bleepstore.s3.views.objects.archives")

bp = S3Blueprint("object")

_READ_PARAMETERS = ("versionId", "partNumber", *RESPONSE_OVERRIDES)


@bp.put("/<bucket>/<key:key>", action="s3:PutObject")
def put_object(request: S3Request) -> S3Response:
    checksum_algorithm(request.headers)  # called only to reject an unknown algorithm
    if requests_extraction(request.headers):
        reject_write_offset(request.headers)
        return archives.unpack(request)
    if WRITE_OFFSET in request.headers:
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


@bp.head(
    "/<bucket>/<key:key>",
    action="s3:GetObject",
    version_action="s3:GetObjectVersion",
    needs=Needs.VERSION,
    parameters=_READ_PARAMETERS,
)
def head_object(request: S3Request) -> S3Response:
    version = require_fresh_object(request)
    check_customer_key(request, version)
    if version.encryption is not None and version.checksum is not None and _wants_checksum(request):
        require_kms(request, version, DECRYPT)
    selection = _select(request, version)
    return S3Response(selection.status, selection.headers, content_length=selection.length)


@bp.get(
    "/<bucket>/<key:key>",
    action="s3:GetObject",
    version_action="s3:GetObjectVersion",
    needs=Needs.CONTENT,
    parameters=_READ_PARAMETERS,
)
def get_object(request: S3Request) -> S3Response:
    version = require_content(request)
    data_key = key_of(request, version)
    try:
        selection = _select_confirmed(request, version)
        body = content.open_content(request.store, version, selection.start, selection.length, data_key)
    except BlobMissing:
        version = require_replacement(request)
        data_key = key_of(request, version)
        selection = _select(request, version)
        body = content.open_content(request.store, version, selection.start, selection.length, data_key)
    return S3Response(selection.status, selection.headers, admitted(request, body), selection.length)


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
    removed = objects.delete_object(
        request.store,
        request.bucket.name,
        request.key,
        request.version_id,
        owner_id,
        condition,
        bypasses_governance=bypasses_governance(request),
    )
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


class _Selection(NamedTuple):
    """The part of an object that a GET or HEAD request asks for, with the status and headers of the response."""

    status: int
    start: int
    length: int
    headers: list[tuple[str, str]]


def _select_confirmed(request: S3Request, version: Version) -> _Selection:
    """Do what `_select` does, but reject no request because of a stale size or ETag. Raises: BlobMissing too."""
    try:
        return _select(request, version)
    except (NotModified, PreconditionFailed, InvalidRange):
        lookup.require_fresh(request.store, request.bucket, version)
        raise


def _select(request: S3Request, version: Version) -> _Selection:
    """Evaluate a read's preconditions, Range header and part number, and return the byte range to send.

    Raises: NotModified, PreconditionFailed, InvalidRange, InvalidPartNumber, InvalidRequest, InvalidArgument.
    """
    headers = request.headers
    if kind := headers.get(PREFIX):
        raise InvalidArgument.about(PREFIX, kind, f"{PREFIX} header is not supported for this operation.")
    if headers.asks_for_all and request.query.is_plain and "x-amz-checksum-mode" not in headers.values:
        return _Selection(200, 0, version.size_bytes, _response_headers(request, version))
    overrides = response_overrides(request.query, is_signed=request.is_signed or not request.enforces_access)
    response_headers = _response_headers(request, version, overrides)
    try:
        conditions.evaluate_read(headers.get, version.etag, version.modified_ms)
    except NotModified as not_modified:
        not_modified.headers = tuple(response_headers)
        raise
    except PreconditionFailed as error:
        error.headers = tuple(item for item in response_headers if item[0] in ("ETag", "Last-Modified"))
        raise
    number = request.query.get("partNumber")
    range_header = headers.get("range")
    wants_checksum = _wants_checksum(request)
    if number is not None:
        if range_header is not None:
            raise InvalidRequest("Cannot specify both Range header and partNumber query parameter")
        return _select_part(request, version, part_number(number), response_headers, wants_checksum)
    if range_header is not None and not conditions.range_holds(
        headers.get("if-range"), version.etag, version.modified_ms
    ):
        range_header = None
    span = None if range_header is None else ranges.parse_range(range_header, version.size_bytes)
    if span is None:
        checksum = version.checksum if wants_checksum else None
        return _Selection(200, 0, version.size_bytes, [*response_headers, *checksum_headers(checksum)])
    response_headers.append(("Content-Range", span.content_range(version.size_bytes)))
    if wants_checksum:
        response_headers += checksum_headers(_range_checksum(request, version, span))
    return _Selection(206, span.start, span.length, response_headers)


def _response_headers(
    request: S3Request, version: Version, overrides: Sequence[tuple[str, str]] = ()
) -> list[tuple[str, str]]:
    headers = object_headers(version, request.bucket.versioning, overrides)
    if version.is_current:
        headers += expiration_header(request, version.size_bytes, version.tags, version.modified_ms)
    if version.tags and request.headers.get("x-amz-tagging-directive") == "ACCESS":
        headers += minio_headers.readable_tags(request, version)
    if version.lock is not None:
        headers += lock_headers(request, version)
    if version.encryption is not None:
        headers += encryption_headers(request, version.encryption)
    return headers


def _wants_checksum(request: S3Request) -> bool:
    return (request.headers.get("x-amz-checksum-mode") or "").upper() == "ENABLED"


def _select_part(
    request: S3Request, version: Version, number: int, headers: list[tuple[str, str]], wants_checksum: bool
) -> _Selection:
    manifest = version.content.manifest
    if manifest is None:
        if number != 1:
            raise InvalidPartNumber(PartNumberRequested=str(number), ActualPartCount="1")
        start, length, checksum = 0, version.size_bytes, version.checksum
    else:
        extent = multipart.locate_part(manifest.runs, number)
        if extent is None:
            raise InvalidPartNumber(PartNumberRequested=str(number), ActualPartCount=str(manifest.parts_count))
        start, length = extent
        headers.append(("x-amz-mp-parts-count", str(manifest.parts_count)))
        checksum = _part_checksum(request, version, number) if wants_checksum else None
    if wants_checksum:
        headers += checksum_headers(checksum)
    if not length:
        # The last part may be empty. Content-Range cannot describe an empty range.
        return _Selection(200, start, 0, headers)
    headers.append(("Content-Range", ranges.ByteRange(start, length).content_range(version.size_bytes)))
    return _Selection(206, start, length, headers)


def _range_checksum(request: S3Request, version: Version, span: ranges.ByteRange) -> Checksum | None:
    """Return the stored checksum that covers exactly the requested byte range, or None if there is none.

    A range has a checksum if it is exactly one part of a multipart object, or the whole of a single-part object.
    Sending a checksum with any other range would make the download fail, because clients verify the checksum against
    the bytes that they receive.
    """
    manifest = version.content.manifest
    if manifest is None:
        return version.checksum if span.length == version.size_bytes else None
    number = multipart.locate(manifest.runs, span.start, 1)[0].first_number
    is_part = multipart.locate_part(manifest.runs, number) == (span.start, span.length)
    return _part_checksum(request, version, number) if is_part else None


def _part_checksum(request: S3Request, version: Version, number: int) -> Checksum | None:
    """Return a part's checksum, labelled with the object's checksum type (COMPOSITE or FULL_OBJECT)."""
    manifest = version.content.manifest
    rows = [] if manifest is None else content.part_rows(request.store, manifest, [number])
    checksum = rows[0].checksum if rows else None
    if checksum is None or version.checksum is None:
        return checksum
    return checksum._replace(type=version.checksum.type)
