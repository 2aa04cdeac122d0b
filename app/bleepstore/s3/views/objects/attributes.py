"""The view for GetObjectAttributes, which returns an object's ETag, checksum, parts, storage class and size."""

from __future__ import annotations

from bleepstore.core.objects import read as content
from bleepstore.domain import multipart
from bleepstore.domain.dates import http_date
from bleepstore.domain.errors import InvalidArgument
from bleepstore.domain.types import Part, Version
from bleepstore.s3 import xml
from bleepstore.s3.access.kms import DECRYPT, require_kms
from bleepstore.s3.parsing.encryption import check_customer_key
from bleepstore.s3.request import S3Request, S3Response, xml_response
from bleepstore.s3.routing.blueprint import S3Blueprint
from bleepstore.s3.views.common import limit_parameter, marker_parameter, require_fresh_object, version_header

bp = S3Blueprint("attributes")

ATTRIBUTES = frozenset({"ETag", "Checksum", "ObjectParts", "StorageClass", "ObjectSize"})
PARTS_PAGE_MAX = 1000


@bp.on_version("GET", "attributes", action="s3:GetObjectAttributes", version_action="s3:GetObjectVersionAttributes")
def get_object_attributes(request: S3Request) -> S3Response:
    wanted = _wanted(request)
    version = require_fresh_object(request)
    check_customer_key(request, version)
    require_kms(request, version, DECRYPT)
    parts = _parts(request, version) if "ObjectParts" in wanted else None
    headers = [("Last-Modified", http_date(version.modified_ms)), *version_header(request, version)]
    return xml_response(xml.results.get_object_attributes_response(version, wanted, parts), headers=dict(headers))


def _wanted(request: S3Request) -> frozenset[str]:
    header = ",".join(request.headers.get_all("x-amz-object-attributes"))
    names = frozenset(name.strip() for name in header.split(",") if name.strip())
    if not names:
        raise InvalidArgument.about(
            "x-amz-object-attributes",
            "",
            "The x-amz-object-attributes header specifying the attributes to be retrieved is either missing or empty",
        )
    if not names <= ATTRIBUTES:
        raise InvalidArgument.about(
            "x-amz-object-attributes", min(names - ATTRIBUTES), "Invalid attribute name specified."
        )
    return names


def _parts(request: S3Request, version: Version) -> xml.results.PartsPage | None:
    """Return one page of the parts of a multipart object, or None for other objects."""
    manifest = version.content.manifest
    if manifest is None:
        return None
    limit = limit_parameter(request.headers, "x-amz-max-parts", PARTS_PAGE_MAX)
    after = marker_parameter(request.headers, "x-amz-part-number-marker")
    numbers = [number for number, _ in multipart.part_sizes(manifest.runs, after, limit + 1)]
    rows: list[Part] = content.part_rows(request.store, manifest, numbers[:limit])
    return xml.results.PartsPage(manifest.parts_count, tuple(rows), after, limit, 0 < limit < len(numbers))
