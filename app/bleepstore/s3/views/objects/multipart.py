"""Multipart uploads: create, upload part, copy part, complete, abort, list parts and list uploads."""

from __future__ import annotations

from functools import partial

from bleepstore.core import lookup
from bleepstore.core.buckets import object_lock, quotas
from bleepstore.core.objects import copies, multipart as uploads, twin_uploads
from bleepstore.core.objects.write import Stored
from bleepstore.domain import ranges
from bleepstore.domain.errors import AccessDenied, InvalidArgument, InvalidRequest, NoSuchUpload
from bleepstore.domain.multipart import replica_id_of
from bleepstore.domain.quotas import counted
from bleepstore.domain.types import Checksum, Upload, UploadQuery
from bleepstore.s3 import keep_alive, slashes, xml
from bleepstore.s3.access import stored_headers
from bleepstore.s3.access.authorize import authorise, denied, may, may_use_any_upload, policies_apply
from bleepstore.s3.access.conditional import write_condition
from bleepstore.s3.access.kms import DECRYPT, GENERATE, require_kms
from bleepstore.s3.access.sources import disambiguate_source
from bleepstore.s3.parsing.body import read_all
from bleepstore.s3.parsing.encryption import (
    KEY_ID,
    SOURCE_CUSTOMER,
    key_of,
    new_object_encryption_headers,
    written_headers,
)
from bleepstore.s3.parsing.headers import checksum_algorithm
from bleepstore.s3.request import S3Request, S3Response, xml_response
from bleepstore.s3.routing.blueprint import S3Blueprint
from bleepstore.s3.views.common import (
    abort_headers,
    encodes_urls,
    expiration_header,
    limit_parameter,
    marker_parameter,
    part_number,
)
from bleepstore.s3.views.objects.copy import retrying_replaced_source, source_of, source_version_header
from bleepstore.s3.views.objects.writing import checksum_headers, new_object, version_id_header

bp = S3Blueprint("multipart")

PARTS_PAGE_MAX = 1000
UPLOADS_PAGE_MAX = 1000


@bp.post("/<bucket>/<key:key>", subresource="uploads", action="s3:PutObject")
def create_multipart_upload(request: S3Request) -> S3Response:
    new = new_object(request)
    quotas.require_room_for_upload(request.store, request.bucket, counted(new.writer, new.owner_id))
    upload = uploads.create_upload(
        request.store,
        new,
        request.principal.caller_id,
        checksum_algorithm(request.headers),
        checksum_type(request),
        request.headers.get(KEY_ID, ""),
    )
    headers = {**abort_headers(request, upload), **dict(new_object_encryption_headers(request, new))}
    if upload.checksum_algorithm and upload.checksum_type:
        headers["x-amz-checksum-algorithm"] = upload.checksum_algorithm
        headers["x-amz-checksum-type"] = upload.checksum_type
    return xml_response(xml.results.initiate_multipart_upload_result(upload), headers=headers)


@bp.put("/<bucket>/<key:key>", subresource="uploadId", action="s3:PutObject")
def upload_part(request: S3Request) -> S3Response:
    number = part_number(request.query.get("partNumber") or "")
    upload = uploads.require_open(_upload(request))
    quotas.require_room_for_part(request.store, request.bucket, upload, number, request.payload.size_bytes)
    part, declared = uploads.upload_part(request.store, upload, number, request.payload, key_of(request, upload))
    headers = [("ETag", f'"{part.etag}"'), *checksum_headers(declared or part.checksum, with_type=False)]
    return S3Response(200, [*headers, *written_headers(request, upload)])


@bp.put("/<bucket>/<key:key>", subresource="uploadId", action="s3:PutObject", copies=True)
@retrying_replaced_source
def upload_part_copy(request: S3Request) -> S3Response:
    disambiguate_source(request)  # first, because policies on the upload can test the source
    number = part_number(request.query.get("partNumber") or "")
    upload = uploads.require_open(_upload(request))
    found, source = source_of(request)
    copies.require_plain_source(request.store, request.bucket, source)
    header = request.headers.get("x-amz-copy-source-range")
    start, length = 0, source.size_bytes
    if header is not None:
        span = ranges.parse_copy_source_range(header, source.size_bytes)
        start, length = span.start, span.length
    data_key, source_key = key_of(request, upload), key_of(request, source, SOURCE_CUSTOMER)
    upload = twin_uploads.for_part_from(request.store, upload, source)
    quotas.require_room_for_part(request.store, request.bucket, upload, number, length)
    data_key = data_key or key_of(request, upload)
    payload = copies.SourcePayload(request.store, source, start, length, source_key)
    try:
        part, _ = uploads.upload_part(request.store, upload, number, payload, data_key)
    finally:
        payload.close()
    headers = [*source_version_header(found, source), *written_headers(request, upload)]
    return xml_response(xml.results.copy_part_result(part), headers=dict(headers))


@bp.post("/<bucket>/<key:key>", subresource="uploadId", action="s3:PutObject")
def complete_multipart_upload(request: S3Request) -> S3Response:
    listed = xml.read.read_complete_multipart_upload(
        read_all(request.payload, xml.read.COMPLETE_MAX_BYTES, has_checksum=False)
    )
    parts = [uploads.ListedPart(part.number, part.etag, part.checksums) for part in listed]
    if lookup.write_through(request.store, request.bucket) is None:
        return _complete(request, parts)
    return keep_alive.respond(request, partial(_complete_in_origin, parts=parts))


def _complete_in_origin(request: S3Request, parts: list[uploads.ListedPart]) -> S3Response:
    try:
        return _complete(request, parts)
    except NoSuchUpload:
        stored = uploads.written_through(request.store, request.bucket, request.key, parts)
        if stored is None or not _may_repeat(request):
            raise
        return xml_response(completion_document(request, stored))


def _complete(request: S3Request, parts: list[uploads.ListedPart]) -> S3Response:
    named = _upload(request)
    require_kms(request, named, GENERATE, DECRYPT)
    expected = expected_object(request)
    upload = twin_uploads.for_completion(request.store, named, parts)
    stored = uploads.complete_upload(
        request.store,
        request.bucket.name,
        request.key,
        upload.upload_id,
        parts,
        expected,
        write_condition(request),
        object_lock.configuration(request.bucket),
        seen=named if upload is named else None,
    )
    twin_uploads.abort_replaced(request.store, named, upload)
    request.object_bytes = stored.size_bytes
    if request.is_from_minio_java and not (upload.checksum_algorithm or expected.checksum):
        stored = stored._replace(checksum=None)
    headers = [
        *version_id_header(stored.published),
        *expiration_header(request, stored.size_bytes, upload.tags, stored.published.modified_ms),
        *written_headers(request, upload),
    ]
    return xml_response(completion_document(request, stored), headers=dict(headers))


def completion_document(request: S3Request, stored: Stored) -> bytes:
    scheme = "https" if request.is_secure else "http"
    location = f"{scheme}://{request.headers.get('host') or ''}{request.target.raw_path}"
    return xml.results.complete_multipart_upload_result(
        location, request.bucket.name, request.key, stored.etag, stored.checksum
    )


@bp.delete("/<bucket>/<key:key>", subresource="uploadId", action="s3:AbortMultipartUpload")
def abort_multipart_upload(request: S3Request) -> S3Response:
    try:
        twin_uploads.abort_upload(request.store, uploads.require_open(_upload(request)))
    except NoSuchUpload, AccessDenied:
        if not _may_repeat(request):
            raise
    return S3Response(204)


def _may_repeat(request: S3Request) -> bool:
    """Return whether the upload has been aborted, and the caller was allowed to use it (decision 0005)."""
    initiator_id = twin_uploads.initiator_of_aborted(
        request.store, request.bucket.name, request.key, _upload_id(request)
    )
    return initiator_id is not None and (_is_caller(request, initiator_id) or may_use_any_upload(request))


@bp.get(
    "/<bucket>/<key:key>",
    subresource="uploadId",
    action="s3:ListMultipartUploadParts",
    parameters=("max-parts", "part-number-marker", "encoding-type"),
)
def list_parts(request: S3Request) -> S3Response:
    upload = uploads.require_open(_upload(request))
    require_kms(request, upload, DECRYPT)
    parameters = request.query
    limit = limit_parameter(parameters, "max-parts", PARTS_PAGE_MAX)
    after = marker_parameter(parameters, "part-number-marker")
    parts, is_truncated = twin_uploads.list_parts(request.store, upload, after, limit)
    document = xml.listings.list_parts_result(
        upload,
        parts,
        after=after,
        limit=limit,
        is_truncated=is_truncated,
        directory=request.store.directory,
        encode=encodes_urls(parameters),
    )
    return xml_response(document, headers=abort_headers(request, upload))


@bp.get(
    "/<bucket>",
    subresource="uploads",
    action="s3:ListBucketMultipartUploads",
    parameters=("prefix", "delimiter", "key-marker", "upload-id-marker", "max-uploads", "encoding-type"),
)
def list_multipart_uploads(request: S3Request) -> S3Response:
    parameters = request.query
    key_marker = parameters.get("key-marker") or ""
    # An upload id marker without a key marker is ignored.
    upload_id_marker = (parameters.get("upload-id-marker") or "") if key_marker else ""
    query = UploadQuery(
        bucket=request.bucket.name,
        bucket_id=request.bucket.id,
        prefix=parameters.get("prefix") or "",
        delimiter=parameters.get("delimiter") or "",
        after=key_marker,
        after_upload_id=upload_id_marker or None,
        limit=limit_parameter(parameters, "max-uploads", UPLOADS_PAGE_MAX),
    )
    page = twin_uploads.list_uploads(request.store, query)
    if request.is_prefix_trimmed:
        query, page = slashes.uploads_as_named(query, page)
    document = xml.listings.list_multipart_uploads_result(
        query,
        page,
        upload_id_marker=upload_id_marker,
        directory=request.store.directory,
        encode=encodes_urls(parameters),
    )
    return xml_response(document)


def checksum_type(request: S3Request) -> str | None:
    value = request.headers.get("x-amz-checksum-type")
    if value is None:
        return None
    if value.upper() not in ("FULL_OBJECT", "COMPOSITE"):
        raise InvalidRequest("Value for x-amz-checksum-type header is invalid.")
    return value.upper()


def _upload_id(request: S3Request) -> str:
    return request.query.get("uploadId") or ""


def _upload(request: S3Request) -> Upload:
    """Return the multipart upload that the request names, after checking that the caller may use it.

    An upload may be used by its initiator, by the bucket owner, and by anyone to whom a policy grants the request's
    action. The returned upload may already be completed.

    Raises: AccessDenied, NoSuchUpload.

    Source: "Multipart upload API and permissions", AWS S3 user guide.
    """
    try:
        upload = twin_uploads.find_upload(request.store, request.bucket.name, request.key, _upload_id(request))
    except NoSuchUpload:
        # Report a missing upload only to callers who may use other users' uploads or write to the key.
        if may_use_any_upload(request) or may(request, "s3:PutObject", request.key):
            raise
        raise denied(request, request.rule.action, request.key) from None
    if request.rule.action == "s3:PutObject" and replica_id_of(upload):
        raise AccessDenied("The upload belongs to a replica, so only replication can add to it or complete it.")
    require_upload(request, upload)
    return upload


def require_upload(request: S3Request, upload: Upload) -> None:
    """Check that the caller may use an upload. Raises: AccessDenied."""
    caller = request.principal
    # The initiator is recorded by its ARN, which a new user with the same name has too.
    is_successor = caller.member is not None and caller.member.user and upload.writer not in (None, caller.writer_id)
    is_initiator = _is_caller(request, upload.initiator_id) and not is_successor
    if request.method in ("PUT", "POST") and policies_apply(request):
        # The bucket and identity policies must also allow a PutObject with the upload's properties, such as its tags.
        stored_headers.require(
            request, upload, partial(_require_write, is_initiator=is_initiator), or_none=is_initiator
        )
    elif not is_initiator and not may_use_any_upload(request):
        raise denied(request, request.rule.action, request.key)


def _is_caller(request: S3Request, user_id: str) -> bool:
    return user_id == request.principal.caller_id and not request.principal.is_anonymous


def _require_write(request: S3Request, *, is_initiator: bool) -> None:
    authorise(request)
    if not is_initiator and not may_use_any_upload(request):
        raise denied(request, request.rule.action, request.key)


def expected_object(request: S3Request) -> uploads.ExpectedObject:
    """Return the checksum and size that the headers of CompleteMultipartUpload declare for the whole object."""
    headers = request.headers
    checksum = None
    found = [
        (name, value)
        for name, value in headers.with_prefix("x-amz-checksum-")
        if name not in ("type", "algorithm", "mode")
    ]
    if len(found) > 1:
        raise InvalidRequest("Expecting a single x-amz-checksum- header. Multiple checksum Types are not allowed.")
    if found:
        checksum = Checksum(found[0][0].upper(), found[0][1])
    size = headers.get("x-amz-mp-object-size")
    if size is not None and not (size.isascii() and size.isdigit() and len(size) < 20):
        raise InvalidArgument.about("x-amz-mp-object-size", size, "Value for x-amz-mp-object-size header is invalid.")
    return uploads.ExpectedObject(checksum, checksum_type(request), None if size is None else int(size))
