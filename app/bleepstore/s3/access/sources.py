"""Decides whether the caller may read an object other than the request's own: a copy's source, or a file of an archive."""

from __future__ import annotations

from contextlib import suppress

from bleepstore.auth.authz import resource as access
from bleepstore.core import lookup
from bleepstore.domain.errors import AccessDenied, InvalidRequest, NoSuchKey, NoSuchVersion
from bleepstore.domain.types import Bucket, Lookup, Version
from bleepstore.s3.access import messages
from bleepstore.s3.access.authorize import (
    PolicyContext,
    after_miss,
    is_owner,
    reauthorise,
    require_indexed_for_reader,
    require_payment,
)
from bleepstore.s3.parsing import copy_source
from bleepstore.s3.request import S3Request


def disambiguate_source(request: S3Request) -> None:
    """Decide whether a bare "+" in x-amz-copy-source means a space or a plus, and escape it in `request.headers`.

    It is a space if that object exists, even if the caller may not read it: a client that moves "a b" deletes it after
    the copy, so the copy must never succeed with "a+b".

    Raises: InvalidArgument if the caller may read both objects, NoSuchBucket, ServiceUnavailable, and the errors of
    `authorise`.
    """
    if not copy_source.is_ambiguous(request):
        return
    sent = request.headers
    with_plus, with_space = (copy_source.with_plus_as(sent, escape) for escape in ("%2B", "%20"))
    existing, readable = [], []
    for reading in (with_plus, with_space):
        request.headers = reading  # the source's policy can test s3:x-amz-copy-source too
        bucket, key, version_id = copy_source.read(reading)
        found = _look_up(request, bucket, key, version_id, with_bytes=False)
        if found.version is not None and not found.version.is_delete_marker:
            existing.append(reading)
        with suppress(AccessDenied, InvalidRequest, NoSuchKey, NoSuchVersion):
            require_source(request, found, key, version_id)
            readable.append(reading)
    request.headers = existing[-1] if existing else with_plus
    if len(readable) > 1:
        raise copy_source.matches_two(sent, copy_source.HEADER)
    reauthorise(request)


def look_up_source(request: S3Request, bucket: str, key: str, version_id: str | None) -> Lookup:
    """Look up the source object of a copy, and check that the caller may read it.

    If the object's data is stored inline in the metadata, the result includes that data.

    Raises: NoSuchBucket, NoSuchKey, NoSuchVersion, AccessDenied, InvalidRequest (the version id names a delete marker).
    """
    found = _look_up(request, bucket, key, version_id, with_bytes=True)
    if not (version := require_source(request, found, key, version_id)).size_bytes:
        lookup.require_fresh(request.store, found.bucket, version)  # the copy of any other object reads its bytes
    return found


def require_source(request: S3Request, found: Lookup, key: str, version_id: str | None) -> Version:
    """Return the version in `found` if it is an object that the caller may read. Raises: see `look_up_source`."""
    expected = request.headers.get("x-amz-source-expected-bucket-owner")
    if expected is not None and not is_owner(expected, found.bucket):
        raise messages.unexplained(request, "x-amz-source-expected-bucket-owner names another account than the owner")
    if request.enforces_access and access.REQUEST_PAYMENT_DOCUMENT in found.bucket.documents:
        require_payment(request, found.bucket)
    version = found.version
    if version is None or version.is_delete_marker:
        if request.enforces_access and not access.may_list(
            request.principal, found.bucket, key, PolicyContext(request)
        ):
            require_indexed_for_reader(request, "s3:GetObject", found.bucket, key)
            raise source_denied(request, "s3:GetObject", found, key, version_id)
        lookup.require_indexed(found.bucket)
        if version is None or version_id is None:
            raise (NoSuchKey if version_id is None else NoSuchVersion)(Key=key)
        raise InvalidRequest(
            "The source of a copy request may not specifically refer to a delete marker by version id."
        )
    if request.enforces_access and not _may_read(request, "s3:GetObject", found.bucket, version, version_id):
        raise source_denied(request, "s3:GetObject", found, key, version_id)
    return version


def require_tags_of_source(request: S3Request, bucket: Bucket, source: Version) -> None:
    """Check that the caller may read the tags of a copy's source and set them on the new object.

    Raises: AccessDenied.
    """
    request.late_tags = source.tags
    if not request.enforces_access:
        return
    if source.tags:
        version_id = copy_source.read(request.headers).version_id
        if not _may_read(request, "s3:GetObjectTagging", bucket, source, version_id):
            raise source_denied(request, "s3:GetObjectTagging", Lookup(bucket, source), source.key, version_id)
    reauthorise(request)


def _look_up(request: S3Request, bucket: str, key: str, version_id: str | None, *, with_bytes: bool) -> Lookup:
    found = lookup.version(request.store, bucket, key, version_id, with_bytes=with_bytes)
    return after_miss(request, "s3:GetObject" if version_id is None else "s3:GetObjectVersion", found, key, version_id)


def _may_read(request: S3Request, action: str, bucket: Bucket, source: Version, version_id: str | None) -> bool:
    """Return whether the caller may perform `action` on the source object of a copy.

    `version_id` is the version id in x-amz-copy-source, or None if the header has none.
    """
    action, context = _on_source(request, action, version_id)
    return access.permits(request.principal, action, bucket, source, source.key, context)


def source_denied(request: S3Request, action: str, found: Lookup, key: str, version_id: str | None) -> AccessDenied:
    action, context = _on_source(request, action, version_id)
    return messages.denied(request, action, found.bucket, key, found.version, context)


def _on_source(request: S3Request, action: str, version_id: str | None) -> tuple[str, access.RequestContext]:
    values = {"s3:versionid": None if version_id is None else (version_id,)}
    on_version = action if version_id is None else action.replace("Object", "ObjectVersion")
    return on_version, access.ContextOverride(PolicyContext(request), values)
