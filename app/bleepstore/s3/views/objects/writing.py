"""Request and response headers that are common to the operations that write objects."""

from __future__ import annotations

from bleepstore.auth.authz import resource as access
from bleepstore.core import lookup
from bleepstore.core.buckets import object_lock, public_access
from bleepstore.core.objects.write import NewObject
from bleepstore.domain.acl import Acl
from bleepstore.domain.config.names import READ_ONLY
from bleepstore.domain.errors import AccessControlListNotSupported
from bleepstore.domain.tags import parse_tagging_header
from bleepstore.domain.types import Checksum, Published, Tags, Versioning
from bleepstore.s3.access.object_lock import requested_lock
from bleepstore.s3.parsing.encryption import data_key_for, with_bucket_key
from bleepstore.s3.parsing.headers import acl_from_headers, read_attributes
from bleepstore.s3.request import S3Request


def new_object(request: S3Request, source_key: bytes | None = None) -> NewObject:
    """Build a `NewObject` from the request's headers. The bucket's Object Ownership setting determines its owner.

    `source_key` is the data key of an encrypted copy source.
    Raises: AccessControlListNotSupported, AccessDenied (a public ACL that the bucket blocks), and the errors of
    `read_attributes`, `acl_from_headers`, `tags_in_header`, `requested_lock` and `data_key_for`.
    """
    bucket, writer = request.bucket, request.principal.writer_id
    if READ_ONLY in bucket.documents:  # forms and replicas are authorised only by their views
        lookup.require_writable(request.store, bucket, "replicas" if request.is_replica else None)
    owner_id, acl = _owner_and_acl(request)
    new = NewObject(
        bucket.name,
        request.key,
        owner_id,
        read_attributes(request.headers, request.store.own_classes),
        tags_in_header(request),
        acl,
        requested_lock(request),
        object_lock.configuration(bucket),
        data_key_for(request, source_key),
        None if writer == owner_id else writer,
    )
    return new if new.data_key is None else with_bucket_key(request, new)


def tags_in_header(request: S3Request) -> Tags:
    header = request.headers.get("x-amz-tagging")
    return () if header is None else parse_tagging_header(header)


def _owner_and_acl(request: S3Request) -> tuple[str, Acl | None]:
    """Return the new object's owner and ACL.

    If the writer is anonymous, the object belongs to the bucket owner, because nobody else could manage it.
    """
    bucket, headers = request.bucket, request.headers
    if request.principal.id == bucket.owner_id and not headers.beginning_with(("x-amz-acl", "x-amz-grant-")):
        return bucket.owner_id, None
    canned = headers.get("x-amz-acl")
    if access.is_enforced(bucket):
        # When the writer is in the bucket's own account, "private" is equivalent to "bucket-owner-full-control".
        is_own = canned == "private" and request.principal.id == bucket.owner_id
        is_default = not headers.with_prefix("x-amz-grant-") and (
            is_own or canned in (None, "bucket-owner-full-control")
        )
        if not (is_default or request.is_replica):
            raise AccessControlListNotSupported
        return bucket.owner_id, None
    owner_id = request.principal.id or bucket.owner_id
    if access.ownership(bucket) == access.BUCKET_OWNER_PREFERRED and canned == "bucket-owner-full-control":
        return bucket.owner_id, None
    return owner_id, acl_in_headers(request, owner_id)


def acl_in_headers(request: S3Request, owner_id: str) -> Acl | None:
    """Return the ACL in the request's headers, if any. Raises: AccessDenied if the bucket blocks it."""
    bucket = request.bucket
    acl = acl_from_headers(request.headers, owner_id, bucket.owner_id, request.store.directory)
    if acl is not None:
        public_access.refuse_public_acl(bucket, acl)
    return acl


def version_id_header(published: Published) -> list[tuple[str, str]]:
    """Return the new version's `x-amz-version-id` header if versioning is enabled, otherwise an empty list."""
    if published.versioning is not Versioning.ENABLED:
        return []
    return [("x-amz-version-id", published.version_id)]


def checksum_headers(checksum: Checksum | None, *, with_type: bool = True) -> list[tuple[str, str]]:
    if checksum is None:
        return []
    headers = [(f"x-amz-checksum-{checksum.algorithm.lower()}", checksum.value)]
    return [*headers, ("x-amz-checksum-type", checksum.type)] if with_type else headers
