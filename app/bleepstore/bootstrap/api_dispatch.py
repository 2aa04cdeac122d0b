"""The APIs that are answered on S3's port besides S3: AWS's IAM and STS, and MinIO's administration.

Their code is loaded for the first request.
"""

from __future__ import annotations

from typing import Any, Final

from bleepstore.s3.error_responses import MINIO_ADMIN_PATHS
from bleepstore.s3.routing.routed import Api, Incoming
from bleepstore.util.lazy_import import Later

_FORM: Final = "application/x-www-form-urlencoded"


def _is_for_iam(incoming: Incoming) -> bool:
    """Return whether a request names an action of IAM or STS, in a form or in its query. S3 has no such requests."""
    path, _, query = incoming.raw_target.partition("?")
    if path != "/":
        return False
    if incoming.method == "POST" and (incoming.headers.get("content-type") or "").startswith(_FORM):
        return True
    return f"&{query}".find("&Action=") >= 0 and f"&{query}".find("&Version=") >= 0


def _is_for_minio_admin(incoming: Incoming) -> bool:
    """Return whether a request is for MinIO's API and not for a bucket called minio. Its clients sign for no region."""
    if not incoming.raw_target.startswith(MINIO_ADMIN_PATHS):
        return False
    return "//s3/aws4_request" in (incoming.headers.get("authorization") or "")


def _api(is_for: Any, module: str) -> Api:
    return Api(is_for, Later(module))


APIS: Final = (_api(_is_for_iam, "bleepstore.iam.wire"), _api(_is_for_minio_admin, "bleepstore.admin.minio.api"))
