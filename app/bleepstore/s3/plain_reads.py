"""Builds the response to a GET or HEAD without options from the object's metadata alone, so that no view has to run.

The response must equal the view's. tests/server/test_fast_path.py compares them.
"""

from __future__ import annotations

from typing import Final

from bleepstore.auth.authz.resource import REQUEST_PAYMENT_DOCUMENT
from bleepstore.domain.config import names as documents
from bleepstore.domain.encryption import SSE_S3
from bleepstore.domain.types import Bucket, Version
from bleepstore.s3.parsing.encryption import PREFIX
from bleepstore.s3.parsing.headers import object_headers
from bleepstore.s3.request import S3Response
from bleepstore.s3.routing.routed import TAGS_FORM
from bleepstore.s3.views.objects.writing import checksum_headers

# These bucket configurations add a header to a read, or have to record it.
_NEED_THE_VIEW: Final = frozenset(
    {documents.ACCESS_LOG, documents.LIFECYCLE, documents.METRICS, REQUEST_PAYMENT_DOCUMENT}
)


def is_plain(bucket: Bucket, version: Version, form: str) -> bool:
    """Return whether `plain_response` can answer a read. See `Routed` for `form`."""
    return (
        form != TAGS_FORM
        and not version.is_delete_marker
        and not depends_on_caller(version)
        and _NEED_THE_VIEW.isdisjoint(bucket.documents)
    )


def depends_on_caller(version: Version) -> bool:
    """Lock headers depend on the caller's permissions, and SSE-KMS and SSE-C have access checks of their own."""
    return version.lock is not None or (version.encryption is not None and version.encryption.kind != SSE_S3)


def plain_response(bucket: Bucket, version: Version, form: str) -> S3Response:
    """Return the response to an authorised read, without its body."""
    headers = object_headers(version, bucket.versioning)
    if version.encryption is not None:
        headers.append((PREFIX, SSE_S3))
    if form.endswith("ENABLED"):
        headers += checksum_headers(version.checksum)
    return S3Response(200, headers, b"", version.size_bytes)
