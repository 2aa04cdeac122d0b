"""Honours or rejects the request headers that MinIO adds to S3. Source: specs/minio-extensions.md.

The first request with such a header imports this module.
"""

from __future__ import annotations

from typing import Final
from urllib.parse import quote, urlencode

from bleepstore.auth.authz import resource as access
from bleepstore.core.objects import versions
from bleepstore.domain.errors import AccessDenied, S3NotImplemented
from bleepstore.domain.types import ListQuery, Version, Versioning
from bleepstore.s3.access.authorize import PolicyContext, may
from bleepstore.s3.parsing import replica_headers
from bleepstore.s3.parsing.headers import FORCE_DELETE, RDMA_TOKEN, is_true
from bleepstore.s3.request import S3Request

_REPLICA_ACTIONS: Final = ("s3:ReplicateObject", "s3:ReplicateDelete")
_ONLY_FOR_REPLICAS: Final = (
    replica_headers.TIME,
    replica_headers.ETAG,
    replica_headers.DELETE_MARKER,
    "x-minio-source-replication-check",
)

EXTRACT = "x-minio-extract"


def reject_unsupported(request: S3Request) -> None:
    """Raise S3NotImplemented if ignoring a header would change the request's meaning. No stored data is read."""
    headers = request.headers
    if is_true(headers, EXTRACT) and ".zip/" in (request.target.key or request.query.get("prefix") or ""):
        raise _unsupported(EXTRACT, "Download the whole ZIP file, without --zip.")
    if headers.get(RDMA_TOKEN):
        raise _unsupported(RDMA_TOKEN, "Transfer the data over HTTP.")
    if request.method in ("GET", "HEAD") or request.rule.action in _REPLICA_ACTIONS:
        return
    for name in _ONLY_FOR_REPLICAS:
        if headers.get(name) not in (None, "", "false"):
            raise _unsupported(name, "Only replication may send it.")
    if headers.beginning_with("x-minio-meta-"):
        raise _unsupported("x-minio-meta-*", "Use x-amz-meta-* instead.")


def require_plain_delete(request: S3Request) -> None:
    """Check that a forced DeleteObject means no more than an ordinary one. Raises: AccessDenied, S3NotImplemented.

    MinIO would remove all versions of the key, and the folder of that name. Programs also set the option when they
    delete a single object.
    """
    bucket, folder = request.bucket, request.key.removesuffix("/") + "/"
    if bucket.versioning is not Versioning.UNVERSIONED:
        raise _unsupported(FORCE_DELETE, "Delete each version, as `mc rm --versions --force` does.")
    if request.enforces_access and not access.may_list(request.principal, bucket, folder, PolicyContext(request)):
        raise AccessDenied(f"The header {FORCE_DELETE} also needs the permission s3:ListBucket.")
    if versions.list_current(request.store, bucket, ListQuery(bucket.name, folder, after=request.key, limit=1)).entries:
        raise _unsupported(FORCE_DELETE, "Delete each object in the folder, as `mc rm --recursive --force` does.")


def readable_tags(request: S3Request, version: Version) -> list[tuple[str, str]]:
    """Return the response header from which `mc cp --preserve` copies tags, if the caller may read them."""
    action = "s3:GetObjectTagging" if request.version_id is None else "s3:GetObjectVersionTagging"
    if not may(request, action, request.key, version):
        return []
    return [("x-amz-tagging", urlencode(version.tags, quote_via=quote))]


def _unsupported(header: str, advice: str) -> S3NotImplemented:
    message = f"The header {header} is not implemented for this request. {advice}"
    # A response to HEAD has no body, so minio-go reads the error from these headers.
    described = ("x-minio-error-code", S3NotImplemented.code), ("x-minio-error-desc", f'"{message}"')
    return S3NotImplemented(message, headers=described, Header=header)
