"""RenameObject."""

from __future__ import annotations

import hashlib
import re
from urllib.parse import quote, unquote_to_bytes

from bleepstore.auth.authz.resource import may_list
from bleepstore.core import lookup
from bleepstore.core.buckets import public_access
from bleepstore.core.objects import renames
from bleepstore.domain import conditions
from bleepstore.domain.errors import (
    AccessDenied,
    ConditionalRequestConflict,
    InvalidArgument,
    InvalidRequest,
    NoSuchKey,
    PreconditionFailed,
)
from bleepstore.domain.names import check_key
from bleepstore.domain.renames import Token
from bleepstore.domain.types import Condition, Published, Version
from bleepstore.s3 import slashes
from bleepstore.s3.access import annotations as annotating, stored_headers
from bleepstore.s3.access.authorize import PolicyContext, authorise, denied, may, policies_apply, require
from bleepstore.s3.access.conditional import require_comparable
from bleepstore.s3.access.kms import DECRYPT, require_kms, require_kms_for_new
from bleepstore.s3.parsing import copy_source
from bleepstore.s3.request import Headers, S3Request, S3Response
from bleepstore.s3.routing.blueprint import S3Blueprint
from bleepstore.s3.views.objects.writing import version_id_header

bp = S3Blueprint("rename")

SOURCE = "x-amz-rename-source"
TOKEN = "x-amz-client-token"
ATTEMPTS_MAX = 10  # the maximum number of attempts if other requests keep replacing the source
_IS_TOKEN = re.compile("[!-~]{1,64}").fullmatch


# RenameObject has no permission of its own. A caller who may copy an object and delete the original may rename it.
@bp.put("/<bucket>/<key:key>", subresource="renameObject", action="s3:PutObject")
def rename_object(request: S3Request) -> S3Response:
    source = _source(request)
    if source == request.key:
        raise InvalidRequest("This rename request is illegal because the object already has this key.")
    source_condition, target_condition = conditions.rename_conditions(request.headers.get)
    token = _token(request, source)
    for _ in range(ATTEMPTS_MAX):
        found = lookup.version(request.store, request.bucket.name, source, None).version
        version = None if found is None or found.is_delete_marker else found
        _authorise_rename(request, source, version, target_condition)
        if version is not None:
            _require_unambiguous(request)
        try:
            published = _rename(request, source, version, source_condition, target_condition, token)
        except ConditionalRequestConflict:
            continue  # the source was replaced, so check permissions again for the new object
        return S3Response(200, version_id_header(published))
    raise ConditionalRequestConflict


def _rename(
    request: S3Request,
    source: str,
    version: Version | None,
    source_condition: Condition | None,
    target_condition: Condition | None,
    token: Token | None,
) -> Published:
    try:
        return renames.rename_object(
            request.store,
            request.bucket,
            source,
            request.key,
            request.principal.id or request.bucket.owner_id,
            seen=version,
            condition=target_condition,
            source_condition=source_condition,
            token=token,
        )
    except PreconditionFailed:
        if version is not None and source_condition is not None and not source_condition.holds_for(version):
            names = request.headers.beginning_with(f"{SOURCE}-if-")
            raise PreconditionFailed(Condition=names[0] if names else SOURCE) from None
        raise
    except NoSuchKey:
        if version is not None:
            # The source exists, so the error comes from a condition that requires an object at the destination.
            raise NoSuchKey(Key=request.key) from None
        if request.enforces_access and not may_list(request.principal, request.bucket, source, PolicyContext(request)):
            raise denied(request, "s3:GetObject", source) from None
        raise NoSuchKey(Key=source) from None


def _source(request: S3Request, plus: str = "+") -> str:
    """Return the source key from x-amz-rename-source. The value is URL-encoded and may start with "/BUCKET/".

    A bare "+" is read as `plus`.

    Raises: InvalidRequest, InvalidArgument, KeyTooLongError, InvalidObjectName.
    """
    raw = request.headers.get(SOURCE)
    if raw is None:
        raise InvalidRequest(f"Missing required header for this request: {SOURCE}")
    try:
        path = raw.removeprefix(f"/{request.bucket.name}/").replace("+", plus)
        key = unquote_to_bytes(path.encode("latin-1")).decode("utf-8")
    except UnicodeError:
        raise InvalidArgument.about(SOURCE, raw, "The source is not UTF-8.") from None
    check_key(key)
    return slashes.key_in(request, key)


def _require_unambiguous(request: S3Request) -> None:
    """Refuse to rename "a+b" for a client that may mean an existing "a b". Raises: AccessDenied, InvalidArgument."""
    if "+" not in (request.headers.get(SOURCE) or ""):
        return
    other = lookup.version(request.store, request.bucket.name, _source(request, " "), None).version
    if other is not None and not other.is_delete_marker:
        may_read = may(request, "s3:GetObject", other.key, other)
        raise copy_source.matches_two(request.headers, SOURCE) if may_read else AccessDenied


def _token(request: S3Request, source: str) -> Token | None:
    """Return the request's idempotency token (x-amz-client-token), or None if the header is absent.

    The result also contains a digest of the request's parameters. Raises: InvalidArgument.
    """
    text = request.headers.get(TOKEN)
    if text is None:
        return None
    if not _IS_TOKEN(text):
        raise InvalidArgument.about(
            TOKEN, text, "A client token must have 1 to 64 printable ASCII characters, without spaces."
        )
    names = sorted(request.headers.beginning_with(("if-", f"{SOURCE}-if-")))
    parameters = [
        request.principal.caller_id,
        source,
        request.key,
        *(f"{name}:{request.headers.get(name)}" for name in names),
    ]
    return Token(text, hashlib.sha256("\0".join(parameters).encode()).hexdigest())


def _authorise_rename(request: S3Request, source: str, version: Version | None, condition: Condition | None) -> None:
    """Check that the caller may both copy the source object, with all its properties, and delete the source object.

    Raises: AccessDenied.
    """
    others = [item for item in request.headers if item[0] != copy_source.HEADER]
    request.described = Headers([*others, (copy_source.HEADER, quote(f"{request.bucket.name}/{source}"))])
    # These come first, so that the message of a denial does not depend on whether the source exists.
    require(request, "s3:DeleteObject", source)
    require_comparable(request, condition)
    if version is not None:
        require(request, "s3:GetObject", source, version)
        if policies_apply(request):
            stored_headers.require(request, version, authorise)
        require_kms(request, version, DECRYPT)
        require_kms_for_new(request, version.encryption, request.key)
        if version.tags and not may(request, "s3:GetObjectTagging", source, version):
            raise AccessDenied("The object has tags. Moving them needs s3:GetObjectTagging and s3:PutObjectTagging.")
        annotating.require_movable(request, version)
        public_access.refuse_public_object(request.bucket, version)
