"""Authorise writes whose headers do not describe their object: renames, appends, and the parts of an upload.

Policies test the headers of a write, for example to enforce encryption. These writes take such properties from what is
stored. So they are judged by the headers with which PutObject would create the same object. Several sets of headers may
do that, because a default can be named or left out. It is enough that one of them is permitted.
Source: specs/policies.md.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator
from contextlib import suppress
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
from bleepstore.domain.object_lock import Lock, of_new_object
from bleepstore.domain.types import Upload, Version
from bleepstore.s3.parsing.encryption import KEY_ID, PREFIX, encryption_headers
from bleepstore.s3.parsing.lock_headers import HOLD, MODE, UNTIL
from bleepstore.s3.request import DESCRIBING, Headers, S3Request

Items = list[tuple[str, str]]

_CANNED: Final = (
    "private", "bucket-owner-full-control", "bucket-owner-read", "public-read", "public-read-write", "authenticated-read",
    "log-delivery-write",
)  # fmt: skip


def require(
    request: S3Request, stored: Version | Upload, check: Callable[[S3Request], None], *, or_none: bool = False
) -> None:
    """Set `request.described` to headers that describe `stored` and pass `check`, which raises AccessDenied otherwise.

    `or_none`: it may also pass without a description, because the caller was judged by the original headers before.
    Raises: AccessDenied.
    """
    others = [item for item in request.judged_headers if not item[0].startswith(DESCRIBING)]
    for items in chain([[]] if or_none else [], _descriptions(request, stored)):
        request.described = Headers([*others, *items])
        with suppress(AccessDenied):
            return check(request)
    names = ", ".join(sorted({name for name, _ in next(_descriptions(request, stored))})) or "no further headers"
    raise AccessDenied(f"Access Denied. This write is judged like a PutObject of the same object, with {names}.")


def _descriptions(request: S3Request, stored: Version | Upload) -> Iterator[Items]:
    """Yield each set of headers that describes `stored`, the shortest first."""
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
    """Where the bucket has ACLs switched off, every object is the owner's and private."""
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
        is_below = store.encrypted_at_rest and not store.keys.has(SSE_S3)
        return [[], [(PREFIX, SSE_S3)]] if is_below else [[]]
    named = encryption_headers(request, described)
    default = encryption.wish_for(store, request.bucket, None)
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
    """A retention that has ended, or that the bucket's default includes, need not be named."""
    lock, now_ms = stored.lock or Lock(), request.store.now_ms()
    if lock.mode is None or lock.until_ms is None or not lock.retains(now_ms):
        return [[]]
    named = [(MODE, lock.mode), (UNTIL, iso_date(lock.until_ms))]
    default = of_new_object(None, object_lock.configuration(request.bucket), now_ms) or Lock()
    return [[], named] if default.mode == lock.mode and default.retains(lock.until_ms) else [named]
