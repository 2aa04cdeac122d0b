"""CopyObject, and the copy-source helpers that UploadPartCopy also uses."""

from __future__ import annotations

from collections.abc import Callable
from functools import wraps
from typing import TYPE_CHECKING

from bleepstore.core import lookup
from bleepstore.core.encryption.selection import encrypts_by_default
from bleepstore.core.objects import copies
from bleepstore.domain import conditions, encryption
from bleepstore.domain.errors import BlobMissing, InvalidArgument, InvalidRequest, SlowDown
from bleepstore.domain.types import Lookup, Version, Versioning
from bleepstore.s3 import object_log, xml
from bleepstore.s3.access import annotations as annotating
from bleepstore.s3.access.conditional import write_condition
from bleepstore.s3.access.sources import disambiguate_source, require_tags_of_source
from bleepstore.s3.parsing import copy_source
from bleepstore.s3.parsing.encryption import PREFIX, SOURCE_CUSTOMER, key_of, new_object_encryption_headers
from bleepstore.s3.parsing.headers import checksum_algorithm
from bleepstore.s3.request import S3Request, S3Response
from bleepstore.s3.routing.blueprint import S3Blueprint
from bleepstore.s3.views.common import expiration_header
from bleepstore.s3.views.objects.writing import new_object, version_id_header
from bleepstore.util.lazy_import import LazyModule

if TYPE_CHECKING:
    from bleepstore.s3 import access_logs
else:
    access_logs = LazyModule("bleepstore.s3.access_logs")

bp = S3Blueprint("copy")

ATTEMPTS_MAX = 16  # an origin keeps no replaced bytes, so each write to the source can end an attempt

_DIRECTIVES = ("COPY", "REPLACE")
_CHANGING_HEADERS = ("x-amz-storage-class", "x-amz-website-redirect-location", PREFIX)


def retrying_replaced_source(view: Callable[[S3Request], S3Response]) -> Callable[[S3Request], S3Response]:
    """Run a copy again if its source was replaced after the lookup, here (I4) or in the bucket's origin."""

    @wraps(view)
    def retrying(request: S3Request) -> S3Response:
        sequence = None  # of the source, before the attempt
        for _ in range(ATTEMPTS_MAX):
            try:
                return view(request)
            except BlobMissing:
                source = lookup.version(request.store, *copy_source.read(request.headers)).version
                if source is not None and source.sequence == sequence:
                    raise
                sequence = source and source.sequence
        raise SlowDown("The source of the copy keeps changing. Please try again.")

    return retrying


@bp.put("/<bucket>/<key:key>", action="s3:PutObject", copies=True)
@retrying_replaced_source
def copy_object(request: S3Request) -> S3Response:
    disambiguate_source(request)
    headers = request.headers
    found, source = source_of(request)
    replaces_attributes = _directive(request, "x-amz-metadata-directive") == "REPLACE"
    replaces_tags = _directive(request, "x-amz-tagging-directive") == "REPLACE"
    algorithm = checksum_algorithm(headers)
    source_key = key_of(request, source, SOURCE_CUSTOMER)
    new = new_object(request, source_key)
    replaces = replaces_attributes or replaces_tags
    if _is_same_object(request, found, source) and not (replaces or _changes_object(request, source)):
        raise InvalidRequest(
            "This copy request is illegal because it is trying to copy an object to itself without changing the "
            "object's metadata, storage class, website redirect location or encryption attributes."
        )
    if not replaces_tags:
        require_tags_of_source(request, found.bucket, source)
    new = copies.apply_copy_directives(new, source, attributes=not replaces_attributes, tags=not replaces_tags)
    new = annotating.with_annotations(request, found.bucket, source, new, source_key)
    condition = write_condition(request)
    stored = copies.copy_object(request.store, new, source, condition, algorithm, source_key)
    request.object_bytes = stored.size_bytes
    document = xml.results.copy_object_result(stored.etag, stored.published.modified_ms, stored.checksum)
    response_headers = [("Content-Type", "application/xml"), *version_id_header(stored.published)]
    response_headers += new_object_encryption_headers(request, new)
    response_headers += expiration_header(request, stored.size_bytes, new.tags, stored.published.modified_ms)
    return S3Response(200, [*response_headers, *source_version_header(found, source)], document)


def source_of(request: S3Request) -> tuple[Lookup, Version]:
    """Look up the object named by x-amz-copy-source, and check that the caller may read it.

    Raises: InvalidArgument, PreconditionFailed (x-amz-copy-source-if-*), and the errors of `look_up_source`.
    """
    found = object_log.look_up_source(request, *copy_source.read(request.headers))
    assert found.version is not None
    conditions.evaluate_copy_source(request.headers.get, found.version.etag, found.version.modified_ms)
    return found, found.version


def source_version_header(found: Lookup, source: Version) -> list[tuple[str, str]]:
    if found.bucket.versioning is Versioning.UNVERSIONED:
        return []
    return [("x-amz-copy-source-version-id", source.version_id)]


def _directive(request: S3Request, name: str) -> str:
    value = request.headers.get(name)
    if value is None:
        return "COPY"
    if value.upper() not in _DIRECTIVES:
        raise InvalidArgument.about(name, value, f"Unknown {name.removeprefix('x-amz-')}.")
    return value.upper()


def _is_same_object(request: S3Request, found: Lookup, source: Version) -> bool:
    """Return whether an object is copied onto itself. Copying an older version to the same key does not count."""
    return (found.bucket.id, source.key) == (request.bucket.id, request.key) and source.is_current


def _changes_object(request: S3Request, source: Version) -> bool:
    """Return whether copying an object onto itself changes its storage class, website redirect or encryption.

    Each of these cases counts as a change:

    * The request has a storage class, website redirect or encryption header.
    * The bucket has a default encryption configuration, even if the object already matches it (as at AWS).
    * The server encrypts by default, and the object is not yet encrypted with SSE-S3.
    """
    if request.headers.beginning_with(_CHANGING_HEADERS) or encryption.DOCUMENT in request.bucket.documents:
        return True
    is_sse_s3 = source.encryption is not None and source.encryption.kind == encryption.SSE_S3
    return not is_sse_s3 and encrypts_by_default(request.store, request.bucket)
