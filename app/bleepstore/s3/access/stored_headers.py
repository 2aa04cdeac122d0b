"""Authorises renames, appends and part uploads, which reuse the properties of an existing object or upload.

Policies test the headers of a write, for example to enforce encryption, but these writes do not send such headers. This
module therefore reconstructs the headers that a PutObject request would send to create the same object, and authorises
the write against them.

A request can either state a default value or omit it, so several sets of headers may describe the same object. The
write is allowed if any one of the sets is permitted. Source: specs/policies.md.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator
from itertools import chain, product
from typing import Final
from urllib.parse import quote, urlencode

from bleepstore.auth.authz import resource as access
from bleepstore.core.buckets import object_lock
from bleepstore.core.encryption import selection as encryption
from bleepstore.core.objects import multipart as uploads
from bleepstore.domain import acl, names
from bleepstore.domain.dates import iso_date
from bleepstore.domain.encryption import SSE_S3
from bleepstore.domain.errors import AccessDenied
from bleepstore.domain.object_lock import Lock, lock_for_new_object
from bleepstore.domain.types import Upload, Version
from bleepstore.s3.parsing.encryption import KEY_ID, PREFIX, encryption_headers
from bleepstore.s3.parsing.lock_headers import HOLD, MODE, UNTIL
from bleepstore.s3.request import OBJECT_PROPERTY_PREFIXES, Headers, S3Request

Items = list[tuple[str, str]]

_CANNED: Final = (
    "private", "bucket-owner-full-control", "bucket-owner-read",
    "public-read", "public-read-write", "authenticated-read", "log-delivery-write",
)  # fmt: skip


def require(
    request: S3Request, stored: Version | Upload, check: Callable[[S3Request], None], *, or_none: bool = False
) -> None:
    """Authorise a write as if it were a PutObject of an object with the same properties as `stored`.

    Several sets of PutObject headers may describe those properties. The write is allowed if `check` accepts any one
    set. `check` finds the headers in `request.described`, and must raise AccessDenied to reject them. On return,
    `request.described` holds the accepted set.

    With `or_none=True`, the write is also allowed if `check` accepts it without any of these headers. Use this option
    for the user who initiated the upload, whose real headers were authorised when the upload was created.

    Raises: AccessDenied if `check` rejects every set.
    """
    others = [item for item in request.policy_headers if not item[0].startswith(OBJECT_PROPERTY_PREFIXES)]
    refused = AccessDenied()
    for items in chain([[]] if or_none else [], _descriptions(request, stored)):
        request.described = Headers([*others, *items])
        try:
            return check(request)
        except AccessDenied as error:
            refused = error.saying("")  # without the traceback, which refers to this frame
    names = header_names(request, stored) or "no further headers"
    raise refused.saying(f"Access Denied. This write is authorised as a PutObject of the same object, with {names}.")


def header_names(request: S3Request, stored: Version | Upload) -> str:
    """Name the headers that describe `stored`, for an error message."""
    return ", ".join(sorted({name for name, _ in next(_descriptions(request, stored))}))


def _descriptions(request: S3Request, stored: Version | Upload) -> Iterator[Items]:
    """Yield each set of PutObject headers that would give a new object the same properties as `stored`.

    The shortest set comes first.
    """
    attributes = stored.attributes
    always: Items = []
    if stored.tags:
        always.append(("x-amz-tagging", urlencode(stored.tags, quote_via=quote)))
    if attributes.website_redirect is not None:
        always.append(("x-amz-website-redirect-location", attributes.website_redirect))
    if stored.lock is not None and stored.lock.legal_hold:
        always.append((HOLD, "ON"))
    named_class = [("x-amz-storage-class", attributes.storage_class)]
    classes = [[], named_class] if attributes.storage_class == "STANDARD" else [named_class]
    for chosen in product(classes, _acls(request, stored), _encryptions(request, stored), _retentions(request, stored)):
        yield [*always, *chain(*chosen)]


def _acls(request: S3Request, stored: Version | Upload) -> list[Items]:
    """Return the sets of PutObject headers that would each give a new object the same ACL as `stored`.

    If the bucket has ACLs disabled, the object is treated as private to the bucket owner.
    """
    bucket = request.bucket
    is_enforced = access.is_enforced(bucket)
    owner_id = bucket.owner_id if is_enforced else stored.owner_id
    private = acl.private(owner_id)
    grants = set((private if stored.acl is None or is_enforced else stored.acl).grants)
    found: list[Items] = [[]] if grants == set(private.grants) else []
    for name in _CANNED:
        if grants == set((acl.canned(name, owner_id, bucket.owner_id) or private).grants):
            found.append([("x-amz-acl", name)])
    return found or [sorted(map(_grant_header, grants))]


def _grant_header(grant: acl.Grant) -> tuple[str, str]:
    kind = "uri" if grant.type is acl.GranteeType.GROUP else "id"
    return f"x-amz-grant-{grant.permission.lower().replace('_', '-')}", f"{kind}={grant.grantee}"


def _encryptions(request: S3Request, stored: Version | Upload) -> list[Items]:
    store, described = request.store, stored.encryption
    if described is None:
        is_encrypted_by_storage = store.encrypted_at_rest and not store.keys.has(SSE_S3)
        return [[], [(PREFIX, SSE_S3)]] if is_encrypted_by_storage else [[]]
    named = encryption_headers(request, described)
    default = encryption.choose_encryption(store, request.bucket, None)
    is_default = (
        default is not None
        and default.kind == described.kind
        and (not default.key_id or names.names_key(default.key_id, described.key_id))
    )
    found = [[], named] if is_default else [named]
    key_name = uploads.key_name_of(stored) if isinstance(stored, Upload) else None
    if key_name is not None:
        found.append([(PREFIX, described.kind), (KEY_ID, key_name)])
    return found


def _retentions(request: S3Request, stored: Version | Upload) -> list[Items]:
    """Return each set of PutObject headers that would give a new object the same Object Lock retention as `stored`.

    The result has one or both of these alternatives:

    * No headers, if `stored` has no active retention, or if the bucket's default retention has the same mode and lasts
      at least as long.
    * Headers that state the mode and the end date, if `stored` has an active retention.
    """
    lock, now_ms = stored.lock or Lock(), request.store.now_ms()
    if lock.mode is None or lock.until_ms is None or not lock.retains(now_ms):
        return [[]]
    named = [(MODE, lock.mode), (UNTIL, iso_date(lock.until_ms))]
    default = lock_for_new_object(None, object_lock.configuration(request.bucket), now_ms) or Lock()
    return [[], named] if default.mode == lock.mode and default.retains(lock.until_ms) else [named]
