"""Builds the AccessDenied of an S3 request: AWS's message for the caller, and the whole reason for the logs."""

from __future__ import annotations

import re
from typing import Final
from urllib.parse import quote

from bleepstore.auth.authz import reasons
from bleepstore.auth.authz.reasons import Reason
from bleepstore.auth.authz.requirements import ACTIONS, OBJECT_REQUIREMENTS
from bleepstore.auth.authz.resource import RequestContext
from bleepstore.domain.errors import AccessDenied
from bleepstore.domain.types import Bucket, Version
from bleepstore.s3.request import S3Request

_NOT_IN_XML: Final = re.compile("[\x00-\x1f\ufffe\uffff]")
_UNDECIDED: Final = (
    " because the object's owner or properties do not allow it, or because it does not exist and no policy allows the"
    " s3:ListBucket action"
)


def denied(
    request: S3Request,
    action: str,
    bucket: Bucket | None,
    key: str | None,
    version: Version | None,
    context: RequestContext,
) -> AccessDenied:
    """Return the error for a refused action. Neither its message nor its cost depends on whether the key exists."""
    principal, is_missing = request.principal, version is None or version.is_delete_marker
    resource = reasons.s3_arn(context.bucket_name() if bucket is None else bucket.name, key)
    needs_object = ACTIONS.get(action) in OBJECT_REQUIREMENTS
    reason = reasons.of_s3(principal, action, bucket, None if is_missing else version, key, context)
    message = None
    if is_insider(request, bucket):
        general = reasons.of_s3(principal, action, bucket, None, key, context)
        shown = _NOT_IN_XML.sub(lambda found: quote(found[0]), resource)
        needed, told, *_ = general or Reason(action, _UNDECIDED if needs_object else "", "")
        message = f'User: {reasons.arn_of(principal)}{reasons.NOT_AUTHORIZED}{needed} on resource: "{shown}"{told}'
    if reason is None and needs_object and is_missing:
        reason = Reason(action, "", "the object does not exist, and only a caller with s3:ListBucket may learn that")
    reason = reason or Reason(action, "", "the object or upload belongs to another account, or the caller does not pay")
    return reasons.error_for(message, reason, resource)


def unexplained(request: S3Request, why: str) -> AccessDenied:
    """Return an error whose reason only the logs get."""
    resource = reasons.s3_arn(request.target.bucket or "", request.target.key)
    return reasons.error_for(None, Reason(request.rule.action, "", why), resource)


def is_insider(request: S3Request, bucket: Bucket | None) -> bool:
    """Return whether the caller belongs to the bucket's account. Whoever holds a link or a form is not its signer."""
    is_own = not request.principal.is_anonymous and (bucket is None or bucket.owner_id == request.principal.id)
    is_link = "X-Amz-Algorithm" in request.query or "Signature" in request.query
    return is_own and not is_link and request.rule.operation != "PostObject"
