"""GetObjectAnnotation, ListObjectAnnotations, PutObjectAnnotation, DeleteObjectAnnotation."""

from __future__ import annotations

from bleepstore.core.objects import annotations as core
from bleepstore.domain.annotations import COUNT_MAX, PAYLOAD_MAX_BYTES, check_name, check_prefix
from bleepstore.domain.conditions import ANY, parse_etags
from bleepstore.domain.dates import http_date
from bleepstore.domain.encryption import SSE_C
from bleepstore.domain.errors import (
    EntityTooLarge,
    EntityTooSmall,
    InvalidArgument,
    InvalidRequest,
    MaxMessageLengthExceeded,
    PreconditionFailed,
)
from bleepstore.domain.types import Version, Versioning
from bleepstore.s3 import xml
from bleepstore.s3.access.object_lock import bypasses_governance
from bleepstore.s3.parsing.body import read_all
from bleepstore.s3.parsing.encryption import encryption_headers, key_of
from bleepstore.s3.request import S3Request, S3Response, xml_response
from bleepstore.s3.routing.blueprint import S3Blueprint
from bleepstore.s3.routing.rule import Needs
from bleepstore.s3.views.common import decode_token, encode_token, limit_parameter, require_object
from bleepstore.s3.views.objects.writing import checksum_headers

bp = S3Blueprint("object_annotations")

_NAME = "annotationName"
_LISTING = ("max-annotation-results", "annotation-prefix", "continuation-token")
_TOKEN = "annotation"
_IF_MATCH = "x-amz-object-if-match"


@bp.get(
    "/<bucket>/<key:key>",
    subresource="annotation",
    action="s3:GetObjectAnnotation",
    listing=(_NAME, "s3:ListObjectAnnotations"),
    needs=Needs.VERSION,
    parameters=("versionId", _NAME, *_LISTING),
)
def get_object_annotation(request: S3Request) -> S3Response:
    """Return one annotation. If the request names no annotation, list them instead (ListObjectAnnotations)."""
    version = require_object(request)
    if _NAME not in request.query:
        return _list(request, version)
    found, payload = core.get(request.store, version, _name(request), _data_key(request, version))
    headers = [
        ("Content-Type", "text/plain; charset=utf-8"),
        ("Last-Modified", http_date(found.modified_ms)),
        ("ETag", f'"{found.etag}"'),
        *_version_headers(request, version),
    ]
    if (request.headers.get("x-amz-checksum-mode") or "").upper() == "ENABLED":
        headers += checksum_headers(found.checksum)
    return S3Response(200, headers, payload)


def _list(request: S3Request, version: Version) -> S3Response:
    query = request.query
    limit = limit_parameter(query, "max-annotation-results", COUNT_MAX, minimum=1)
    prefix, token = query.get("annotation-prefix") or "", query.get("continuation-token")
    check_prefix(prefix)
    page, has_more = core.page(request.store, version, prefix, decode_token(_TOKEN, token or ""), limit)
    following = encode_token(_TOKEN, page[-1].name) if has_more else None
    document = xml.annotations.list_object_annotations_output(
        version, page, prefix=prefix, limit=limit, token=token, next_token=following
    )
    return xml_response(document, headers=dict(_version_id(request, version)))


@bp.on_version("PUT", "annotation", action="s3:PutObjectAnnotation", parameters=(_NAME,))
def put_object_annotation(request: S3Request) -> S3Response:
    version = require_object(request)
    name = _name(request)
    _check_etag(request, version)
    if version.encryption is not None and version.encryption.kind == SSE_C:
        raise InvalidRequest("Objects encrypted with a customer-provided key (SSE-C) cannot have annotations.")
    payload = _read(request)
    new = core.put(
        request.store, version, name, payload, request.payload.expected.checksum_algorithm, _data_key(request, version)
    )
    headers = {
        "ETag": f'"{new.etag}"',
        **dict(checksum_headers(new.checksum)),
        **dict(_version_headers(request, version)),
    }
    return xml_response(xml.annotations.put_object_annotation_output(version, name), headers=headers)


@bp.on_version("DELETE", "annotation", action="s3:DeleteObjectAnnotation", parameters=(_NAME,))
def delete_object_annotation(request: S3Request) -> S3Response:
    version = require_object(request)
    name = _name(request)
    _check_etag(request, version)
    core.delete(request.store, version, name, bypasses_governance=bypasses_governance(request))
    return S3Response(204, _version_id(request, version))


def _name(request: S3Request) -> str:
    """Return the validated annotation name. Raises: InvalidArgument, InvalidAnnotationName, AnnotationNameTooLong."""
    name = request.query.get(_NAME)
    if name is None:
        raise InvalidArgument.about(_NAME, "", f"This operation needs the {_NAME} parameter.")
    check_name(name)
    return name


def _read(request: S3Request) -> bytes:
    """Read the annotation's payload. Raises: EntityTooLarge, EntityTooSmall, and the errors of `read_all`."""
    try:
        payload = read_all(request.payload, PAYLOAD_MAX_BYTES)
    except MaxMessageLengthExceeded:
        raise EntityTooLarge("An annotation must be at most 1 MiB.", MaxSizeAllowed=str(PAYLOAD_MAX_BYTES)) from None
    if not payload:
        raise EntityTooSmall("An annotation must be at least one byte.", MinSizeAllowed="1")
    return payload


def _check_etag(request: S3Request, version: Version) -> None:
    """Raise PreconditionFailed if the x-amz-object-if-match header does not match the version's ETag.

    Another request may replace the object after this check. That is harmless, because the annotation change is still
    applied to the version that was checked.
    """
    wanted = request.headers.get(_IF_MATCH)
    if wanted is not None and (tags := parse_etags(wanted)) != ANY and version.etag not in tags:
        raise PreconditionFailed(Condition=_IF_MATCH)


def _data_key(request: S3Request, version: Version) -> bytes | None:
    """Return the data key that encrypts the version's annotations, or None if there is none.

    The result is None for unencrypted objects, and for SSE-C objects, which cannot have annotations.
    """
    described = version.encryption
    return None if described is None or described.kind == SSE_C else key_of(request, version)


def _version_headers(request: S3Request, version: Version) -> list[tuple[str, str]]:
    return [*_version_id(request, version), *encryption_headers(request, version.encryption)[:1]]


def _version_id(request: S3Request, version: Version) -> list[tuple[str, str]]:
    if request.bucket.versioning is Versioning.UNVERSIONED:
        return []
    return [("x-amz-object-version-id", version.version_id)]
