"""ListObjectsV2, ListObjects, ListObjectVersions.

Each response is one page of at most 1,000 entries, and takes a few milliseconds to render. Source: specs/listing.md.
"""

from __future__ import annotations

from itertools import zip_longest

from bleepstore.core import lookup
from bleepstore.core.objects import versions
from bleepstore.domain.errors import InvalidArgument
from bleepstore.domain.names import is_version_id
from bleepstore.domain.types import Listed, ListQuery, Page, VersionQuery
from bleepstore.s3 import listed_metadata, xml
from bleepstore.s3.request import S3Request, S3Response, xml_response
from bleepstore.s3.routing.blueprint import S3Blueprint
from bleepstore.s3.views.common import decode_token, encode_token, encodes_urls, limit_parameter

bp = S3Blueprint("listing")

KEYS_MAX = 1000
KEYS_WITH_METADATA_MAX = 250  # these entries can be a hundred times as large
_TOKEN = "objects"


@bp.get(
    "/<bucket>",
    action="s3:ListBucket",
    query=("list-type", "2"),
    name="ListObjectsV2",
    parameters=(
        "list-type",
        "continuation-token",
        "delimiter",
        "encoding-type",
        "fetch-owner",
        "max-keys",
        "metadata",
        "prefix",
        "start-after",
    ),
)
def list_objects_v2(request: S3Request) -> S3Response:
    lookup.require_indexed(request.bucket)
    parameters, encode = request.query, encodes_urls(request.query)
    token, start_after = parameters.get("continuation-token"), parameters.get("start-after")
    after = start_after if token is None else decode_token(_TOKEN, token)
    directory = request.store.directory if parameters.get("fetch-owner") == "true" else None
    owner_id = versions.owner_of_all(request.bucket)
    query = _list_query(request, after or "", with_owners=directory is not None and owner_id is None)
    page, extras = _with_extras(
        request, versions.list_current(request.store, request.bucket, query, whole=_has_extras(request))
    )
    document = xml.listings.list_objects_v2_result(
        query,
        page,
        continuation_token=token,
        start_after=start_after,
        next_token=encode_token(_TOKEN, page.last) if page.is_truncated else None,
        directory=directory,
        encode=encode,
        owner_id=owner_id,
        extras=extras,
    )
    return xml_response(document)


@bp.get(
    "/<bucket>",
    action="s3:ListBucket",
    parameters=("delimiter", "encoding-type", "marker", "max-keys", "metadata", "prefix"),
)
def list_objects(request: S3Request) -> S3Response:
    lookup.require_indexed(request.bucket)
    encode, marker = encodes_urls(request.query), request.query.get("marker") or ""
    owner_id = versions.owner_of_all(request.bucket)
    query = _list_query(request, marker, with_owners=owner_id is None)
    page, extras = _with_extras(
        request, versions.list_current(request.store, request.bucket, query, whole=_has_extras(request))
    )
    document = xml.listings.list_objects_result(
        query,
        page,
        marker=marker,
        directory=request.store.directory,
        encode=encode,
        owner_id=owner_id,
        extras=extras,
    )
    return xml_response(document)


@bp.get(
    "/<bucket>",
    subresource="versions",
    action="s3:ListBucketVersions",
    parameters=("delimiter", "encoding-type", "key-marker", "max-keys", "metadata", "prefix", "version-id-marker"),
)
def list_object_versions(request: S3Request) -> S3Response:
    lookup.require_indexed(request.bucket)
    parameters, encode = request.query, encodes_urls(request.query)
    query = VersionQuery(
        bucket=request.bucket.name,
        bucket_id=request.bucket.id,
        prefix=parameters.get("prefix") or "",
        delimiter=parameters.get("delimiter") or "",
        after=parameters.get("key-marker") or "",
        after_version_id=_version_id_marker(request),
        limit=_limit(request),
    )
    page, extras = _with_extras(
        request, versions.list_versions(request.store, request.bucket, query, whole=_has_extras(request))
    )
    document = xml.listings.list_versions_result(
        query,
        page,
        version_id_marker=query.after_version_id or "",
        directory=request.store.directory,
        encode=encode,
        owner_id=versions.owner_of_all(request.bucket),
        extras=extras,
    )
    return xml_response(document)


def _has_extras(request: S3Request) -> bool:
    return _asks_for_restores(request) or _asks_for_metadata(request)


def _with_extras[Entry: Listed](request: S3Request, page: Page[Entry]) -> tuple[Page[Entry], list[str]]:
    """Return the page, which may be shortened, and the optional elements of each entry if any were requested."""
    page, extras = listed_metadata.describe(request, page) if _asks_for_metadata(request) else (page, [])
    if _asks_for_restores(request):
        statuses = map(xml.listings.restore_status, page.entries)
        extras = [status + metadata for status, metadata in zip_longest(statuses, extras, fillvalue="")]
    return page, extras


def _asks_for_metadata(request: S3Request) -> bool:
    return request.query.get("metadata") == "true"


def _limit(request: S3Request) -> int:
    maximum = KEYS_WITH_METADATA_MAX if _asks_for_metadata(request) else KEYS_MAX
    return limit_parameter(request.query, "max-keys", maximum)


def _asks_for_restores(request: S3Request) -> bool:
    """Return whether the client asked for the RestoreStatus of archived objects in the listing."""
    asked = request.headers.get("x-amz-optional-object-attributes")
    return asked is not None and "RestoreStatus" in [name.strip() for name in asked.split(",")]


def _list_query(request: S3Request, after: str, *, with_owners: bool) -> ListQuery:
    parameters = request.query
    return ListQuery(
        bucket=request.bucket.name,
        bucket_id=request.bucket.id,
        prefix=parameters.get("prefix") or "",
        delimiter=parameters.get("delimiter") or "",
        after=after,
        limit=_limit(request),
        with_owners=with_owners,
    )


def _version_id_marker(request: S3Request) -> str | None:
    marker = request.query.get("version-id-marker")
    if not marker:
        return None
    if not request.query.get("key-marker"):
        raise InvalidArgument.about(
            "version-id-marker", marker, "A version-id marker cannot be specified without a key marker."
        )
    if not is_version_id(marker):
        raise InvalidArgument.about("version-id-marker", marker, "Invalid version id specified")
    return marker
