"""GetObject and HeadObject. Every read of an object ends here, whichever way it has entered the server."""

from __future__ import annotations

from collections.abc import Sequence

from bleepstore.core import lookup
from bleepstore.core.objects import read as content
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
from bleepstore.domain.types import Checksum, Lookup, Version
from bleepstore.runtime.back_off import retry
from bleepstore.s3 import minio_headers
from bleepstore.s3.access.kms import DECRYPT, require_kms
from bleepstore.s3.access.object_lock import lock_headers
from bleepstore.s3.parsing.encryption import PREFIX, check_customer_key, encryption_headers, key_of
from bleepstore.s3.parsing.headers import object_headers, response_overrides
from bleepstore.s3.request import S3Request, S3Response
from bleepstore.s3.response import admitted, serialised
from bleepstore.s3.views.common import (
    expiration_header,
    part_number,
    require_content,
    require_fresh_object,
    require_replacement,
)
from bleepstore.s3.views.objects.writing import checksum_headers

ORIGIN_PAUSES_S = (0.0,) * 6  # other programs may replace the object too

_CHECKSUM_MODE = "x-amz-checksum-mode"


def head_object(request: S3Request) -> S3Response:
    version = require_fresh_object(request)
    check_customer_key(request, version)
    if version.encryption is not None and version.checksum is not None and _wants_checksum(request):
        require_kms(request, version, DECRYPT)
    return _select(request, version)[0]


def get_object(request: S3Request) -> S3Response:
    version = require_content(request)
    try:
        return _download(request, version, may_be_stale=True)
    except BlobMissing:
        return _download_again(request)


def _download_again(request: S3Request) -> S3Response:
    """In a writable origin, the key's lock keeps this store's writers from replacing the object yet again."""

    def download() -> S3Response:
        return _download(request, require_replacement(request), may_be_stale=False)

    if (origin := lookup.write_through(request.store, request.bucket)) is None:
        return download()
    with origin.locked(request.key):
        return retry(download, BlobMissing, ORIGIN_PAUSES_S)


def _download(request: S3Request, version: Version, *, may_be_stale: bool) -> S3Response:
    """Return the response with its open body. Raises: BlobMissing, and the errors of `key_of` and `_select`."""
    data_key, found = key_of(request, version), request.looked_up
    assert found is not None
    try:
        response, start = _select(request, version)
    except NotModified, PreconditionFailed, InvalidRange:
        if may_be_stale:  # no request is rejected because of an origin's former size or ETag
            lookup.require_fresh(request.store, found.bucket, version)
        raise
    body = content.open_found(request.store, found, start, response.content_length or 0, data_key)
    response.body = admitted(request, body)
    return response


def _select(request: S3Request, version: Version) -> tuple[S3Response, int]:
    """Evaluate the preconditions, the range and the part number. Return the response without its body, and its offset.

    Raises: NotModified, PreconditionFailed, InvalidRange, InvalidPartNumber, InvalidRequest, InvalidArgument.
    """
    headers, query = request.headers, request.query
    if PREFIX in headers.values and (kind := headers.values[PREFIX]):
        raise InvalidArgument.about(PREFIX, kind, f"{PREFIX} header is not supported for this operation.")
    response = _describe(request, version)
    if not headers.asks_for_all and headers.beginning_with("if-"):
        _check_conditions(request, version, response)
    if not query.is_plain and (number := query.get("partNumber")) is not None:
        if "range" in headers:
            raise InvalidRequest("Cannot specify both Range header and partNumber query parameter")
        return response, _select_part(request, version, part_number(number), response)
    if not headers.asks_for_all and (span := _range_of(request, version)) is not None:
        _narrow(response, span, version)
        if _wants_checksum(request):
            response.headers += checksum_headers(_range_checksum(request, version, span))
        return response, span.start
    if _CHECKSUM_MODE in headers.values and _wants_checksum(request):
        response.headers += checksum_headers(version.checksum)
    return response, 0


def _describe(request: S3Request, version: Version) -> S3Response:
    """Return the response for the whole version, without its checksum and its body."""
    found, query = request.looked_up, request.query
    assert found is not None
    if not query.is_plain and (
        overrides := response_overrides(query, is_signed=request.is_signed or not request.enforces_access)
    ):
        lines, headers = "", _common_headers(request, found, version, overrides)
    elif found.described is not None:
        lines, headers = found.described, []
    else:
        headers = _common_headers(request, found, version)
        found.described = serialised(headers)
        lines, headers = ("", headers) if found.described is None else (found.described, [])
    if version.tags and request.headers.get("x-amz-tagging-directive") == "ACCESS":
        headers += minio_headers.readable_tags(request, version)
    if version.lock is not None:
        headers += lock_headers(request, version)
    if version.encryption is not None:
        headers += encryption_headers(request, version.encryption)
    return S3Response(200, headers, b"", version.size_bytes, lines)


def _common_headers(
    request: S3Request, found: Lookup, version: Version, overrides: Sequence[tuple[str, str]] = ()
) -> list[tuple[str, str]]:
    """Without overrides, these must depend on nothing but `found`, because other callers' reads reuse them."""
    headers = object_headers(version, found.bucket.versioning, overrides)
    if version.is_current:
        headers += expiration_header(request, version.size_bytes, version.tags, version.modified_ms)
    return headers


def _check_conditions(request: S3Request, version: Version, response: S3Response) -> None:
    try:
        conditions.evaluate_read(request.headers.get, version.etag, version.modified_ms)
    except NotModified as not_modified:
        not_modified.headers = tuple(response.all_headers())
        raise
    except PreconditionFailed as error:
        error.headers = tuple(item for item in response.all_headers() if item[0] in ("ETag", "Last-Modified"))
        raise


def _range_of(request: S3Request, version: Version) -> ranges.ByteRange | None:
    get = request.headers.get
    if (header := get("range")) is None or not conditions.range_holds(
        get("if-range"), version.etag, version.modified_ms
    ):
        return None
    return ranges.parse_range(header, version.size_bytes)


def _narrow(response: S3Response, span: ranges.ByteRange, version: Version) -> None:
    response.status, response.content_length = 206, span.length
    response.headers.append(("Content-Range", span.content_range(version.size_bytes)))


def _wants_checksum(request: S3Request) -> bool:
    return request.headers.get(_CHECKSUM_MODE, "").upper() == "ENABLED"


def _select_part(request: S3Request, version: Version, number: int, response: S3Response) -> int:
    """Narrow the response to one part, and return the part's offset."""
    manifest = version.content.manifest
    if manifest is None:
        if number != 1:
            raise InvalidPartNumber(PartNumberRequested=str(number), ActualPartCount="1")
        start, length = 0, version.size_bytes
    else:
        extent = multipart.locate_part(manifest.runs, number)
        if extent is None:
            raise InvalidPartNumber(PartNumberRequested=str(number), ActualPartCount=str(manifest.parts_count))
        start, length = extent
        response.headers.append(("x-amz-mp-parts-count", str(manifest.parts_count)))
    if _wants_checksum(request):
        checksum = version.checksum if manifest is None else _part_checksum(request, version, number)
        response.headers += checksum_headers(checksum)
    if length:
        _narrow(response, ranges.ByteRange(start, length), version)
    else:  # The last part may be empty, and Content-Range cannot describe an empty range.
        response.content_length = 0
    return start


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
