"""Permission checks for carrying an object's annotations over in CopyObject and RenameObject."""

from __future__ import annotations

from typing import Final

from bleepstore.auth.authz import resource as access
from bleepstore.core.objects import annotations as core
from bleepstore.core.objects.write import NewObject
from bleepstore.domain.encryption import SSE_C
from bleepstore.domain.errors import AccessDenied, InvalidArgument, InvalidRequest
from bleepstore.domain.types import Bucket, Version
from bleepstore.s3.access.authorize import PolicyContext
from bleepstore.s3.parsing import copy_source
from bleepstore.s3.request import S3Request

DIRECTIVE: Final = "x-amz-object-annotation-directive"
_MINIO_DIRECTIVE: Final = "x-amz-annotation-directive"  # minio-go's name for it


def with_annotations(
    request: S3Request, bucket: Bucket, source: Version, new: NewObject, source_key: bytes | None
) -> NewObject:
    """Add the source object's annotations to `new`, the destination of a CopyObject request, and return the result.

    Return `new` unchanged if the request's annotation directive header is EXCLUDE. The parameter `bucket` is the
    source's bucket, and `source_key` is the data key that encrypts the source.

    Raises: InvalidArgument (unknown directive), InvalidRequest (the destination uses SSE-C, which does not allow
    annotations), AccessDenied.
    """
    directive = request.headers.get(DIRECTIVE, request.headers.get(_MINIO_DIRECTIVE, "COPY"))
    if directive.upper() not in ("COPY", "EXCLUDE"):
        raise InvalidArgument.about(DIRECTIVE, directive, f"Unknown {DIRECTIVE.removeprefix('x-amz-')}.")
    if directive.upper() == "EXCLUDE" or not core.has_any(request.store, source):
        return new
    data_key = new.data_key
    if data_key is not None and data_key.encryption.kind == SSE_C:
        raise InvalidRequest(
            "The copy source has annotations, and an object encrypted with a customer-provided key cannot have any. "
            f"Send {DIRECTIVE}: EXCLUDE to copy the object without them."
        )
    if request.enforces_access and not _may_copy(request, bucket, source, copy_source.read(request.headers).version_id):
        raise AccessDenied(
            f"Copying annotations requires additional permissions. To skip them, send {DIRECTIVE}: EXCLUDE."
        )
    new_key = None if data_key is None else data_key.key
    return new._replace(annotated=core.source_for_copy(request.store, source, source_key, new_key))


def require_movable(request: S3Request, source: Version) -> None:
    """For a rename, check that the caller may move the annotations of `source` to the new key. Raises: AccessDenied."""
    if (
        request.enforces_access
        and not _may_copy(request, request.bucket, source, None)
        and core.has_any(request.store, source)
    ):
        raise AccessDenied("The object has annotations. Moving them requires additional permissions.")


def _may_copy(request: S3Request, bucket: Bucket, source: Version, version_id: str | None) -> bool:
    """Return whether the caller may copy the annotations of the object `source` to the new object.

    The caller needs permission both to read the source's annotations and to add annotations to the new object.
    """
    principal, about = request.principal, PolicyContext(request)
    source_context = access.ContextOverride(about, {"s3:versionid": None if version_id is None else (version_id,)})
    return access.permits(
        principal, "s3:GetObjectAnnotation", bucket, source, source.key, source_context
    ) and access.permits_with_write(
        principal, "s3:PutObjectAnnotation", "s3:PutObject", request.bucket, request.key, about
    )
