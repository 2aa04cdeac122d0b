"""Applies MinIO's rule for slashes to a request, after authentication and before authorisation.

Signatures therefore cover what was sent, while policies, views and logs see the key that is stored.
Source: specs/slashes.md.
"""

from __future__ import annotations

import re
from contextlib import suppress
from dataclasses import replace
from typing import Final, NoReturn

from bleepstore.core import lookup
from bleepstore.core.buckets.slashes import resolve, resolve_folder
from bleepstore.core.store import Store
from bleepstore.domain.errors import InvalidArgument, NoSuchBucket, NoSuchKey, NoSuchVersion
from bleepstore.domain.slashes import DOCUMENT, affects, refusal
from bleepstore.domain.types import Bucket, Page, Upload, UploadQuery
from bleepstore.s3.access.authorize import authorise, look_up_target
from bleepstore.s3.parsing import copy_source
from bleepstore.s3.request import Headers, Query, S3Request
from bleepstore.s3.routing.router import REPLICATION_REQUEST
from bleepstore.s3.routing.rule import Needs

_LISTINGS: Final = frozenset({"ListObjects", "ListObjectsV2", "ListObjectVersions", "GetFolderSizes", "ListRows"})
_SLASH_RUN: Final = "(?:/|%2[fF]){2,}"  # in x-amz-copy-source, where any slash may be encoded


def apply(request: S3Request) -> None:
    """Replace the keys in a request by those that they mean. Raises: InvalidObjectName, AccessDenied, NoSuchBucket."""
    bucket, key = request.bucket, request.target.key
    if key is not None:
        if affects(bucket, key):
            _apply_to_key(request, key)
        if request.rule.copies:
            _apply_to_source(request)
    elif DOCUMENT in bucket.documents and (prefix := request.query.get("prefix")) and affects(bucket, prefix):
        _apply_to_prefix(request, prefix)


def key_in(request: S3Request, sent: str) -> str:
    """Return the key that a further name in the request's bucket means. Raises: InvalidObjectName."""
    if (key := resolve(request.store, request.bucket, sent)) is None:
        raise refusal(request.bucket, sent)
    return key


def stored_key(store: Store, bucket: str, sent: str) -> str:
    """Return the key that `sent` means, or `sent` itself if the request is going to fail."""
    if sent[:1] == "/":
        with suppress(NoSuchBucket):
            return resolve(store, lookup.bucket(store, bucket), sent) or sent
    return sent


def uploads_as_named(query: UploadQuery, page: Page[Upload]) -> tuple[UploadQuery, Page[Upload]]:
    """Give a listing the slash that its prefix has lost. Clients compare each key with the one that they asked for."""
    return replace(query, prefix=f"/{query.prefix}", after=query.after and f"/{query.after}"), replace(
        page,
        entries=tuple(replace(each, key=f"/{each.key}") for each in page.entries),
        common_prefixes=tuple(f"/{each}" for each in page.common_prefixes),
        last=f"/{page.last}",
    )


def _apply_to_key(request: S3Request, sent: str) -> None:
    if request.version is not None or (key := resolve(request.store, request.bucket, sent)) == sent:
        return
    if _is_copy(request):
        if request.rule.action in ("s3:GetObject", "s3:GetObjectTagging"):
            return  # it learns that the key is missing, and not about another object
        key = None
    if key is None:
        _refuse(request, request.bucket, sent)
    request.target = request.target._replace(key=key)
    if request.rule.needs is not Needs.BUCKET:
        request.looked_up = look_up_target(request)


def _is_copy(request: S3Request) -> bool:
    """Return whether replication, a migration, a batch job or a state file needs exactly the key that it names."""
    return REPLICATION_REQUEST in request.headers or (request.is_internal and request.rule.action == "s3:PutObject")


def _apply_to_source(request: S3Request) -> None:
    """The rule of the source's bucket counts, which need not be that of the destination."""
    try:
        name, sent, _ = copy_source.read(request.headers)
        if sent[0] != "/" and "//" not in sent:
            return
        bucket = request.bucket if name == request.bucket.name else lookup.bucket(request.store, name)
    except InvalidArgument, NoSuchBucket:
        return  # the view reports these, once the caller is authorised
    key = resolve(request.store, bucket, sent)
    if key is None:
        _refuse(request, bucket, sent)
    if key != sent:
        request.headers = Headers(
            (header, re.sub(_SLASH_RUN, "/", value) if header == copy_source.HEADER else value)
            for header, value in request.headers
        )


def _apply_to_prefix(request: S3Request, sent: str) -> None:
    """MinIO takes the prefix of a listing literally, except that it finds uploads as it finds a key."""
    operation, bucket = request.rule.operation, request.bucket
    if operation == "ListMultipartUploads":
        if "//" in sent:
            _refuse(request, bucket, sent)
        if prefix := sent[1:]:
            given = request.query
            trimmed = ("prefix", prefix), ("key-marker", (given.get("key-marker") or "").removeprefix("/"))
            request.query = Query([*trimmed, *((name, given.get(name) or "") for name in given)])
            request.is_prefix_trimmed = True
    elif operation in _LISTINGS and "//" in sent:
        authorise(request)
        if resolve_folder(request.store, bucket, sent) != sent:
            raise refusal(bucket, sent)


def _refuse(request: S3Request, bucket: Bucket, key: str) -> NoReturn:
    """Tell only a caller who may make the request, because the refusal shows that the key is not stored."""
    with suppress(NoSuchKey, NoSuchVersion):
        authorise(request)
    raise refusal(bucket, key)
