"""Rejects requests for SSE-KMS objects if the caller's identity policies explicitly deny the `kms:` action involved.

On AWS, S3 calls KMS on behalf of the caller, so KMS enforces the caller's policies. This server calls KMS with its own
identity, so it must evaluate the caller's Deny statements itself. The caller does not need an Allow statement.
Source: "Using server-side encryption with AWS KMS keys (SSE-KMS)", AWS S3 user guide; specs/encryption.md.
"""

from __future__ import annotations

from typing import TYPE_CHECKING, Final, cast

from bleepstore.auth.authz import reasons, resource as access
from bleepstore.core import lookup
from bleepstore.domain.encryption import SSE_KMS, Encryption, context_pairs
from bleepstore.domain.errors import AccessDenied
from bleepstore.domain.names import ACCOUNT_ID, VAULT_MOUNT
from bleepstore.domain.types import Lookup, Upload, Version
from bleepstore.s3.access import messages
from bleepstore.s3.access.authorize import PolicyContext, denied
from bleepstore.s3.access.sources import source_denied
from bleepstore.s3.parsing import copy_source
from bleepstore.s3.request import S3Request

if TYPE_CHECKING:
    from bleepstore.auth.authz.identity import IamIdentity
    from bleepstore.domain.policy.patterns import Values

DECRYPT: Final = "kms:Decrypt"
GENERATE: Final = "kms:GenerateDataKey"


def require_kms(request: S3Request, stored: Version | Upload, *actions: str) -> None:
    """Raise AccessDenied if a policy denies any of `actions` on the master key of a stored object or upload."""
    for action in actions:
        try:
            _require(request, action, stored.encryption, stored.bucket, stored.key)
        except AccessDenied as error:
            raise error.saying(_unless_hidden(request, stored, error.message)) from None


def _unless_hidden(request: S3Request, stored: Version | Upload, message: str) -> str:
    """Give a caller who may not know whether the object exists the message for a missing one."""
    if not isinstance(stored, Version):
        return message
    bucket = lookup.bucket(request.store, stored.bucket)
    if access.may_list(request.principal, bucket, stored.key, PolicyContext(request)):
        return message if messages.is_insider(request, bucket) else AccessDenied.default
    if request.version is not None and (stored.bucket, stored.key) == (request.target.bucket, request.target.key):
        return denied(request, request.rule.action_for(request.query), stored.key).message
    version_id = copy_source.read(request.headers).version_id if request.rule.copies else None
    return source_denied(request, "s3:GetObject", Lookup(bucket, None), stored.key, version_id).message


def require_kms_for_new(request: S3Request, described: Encryption | None, key: str) -> None:
    """Raise AccessDenied if a policy denies kms:GenerateDataKey for a new object.

    `described` is the encryption that the object will have, and `key` is its object key.
    """
    _require(request, GENERATE, described, request.bucket.name, key)


def _require(request: S3Request, action: str, described: Encryption | None, bucket: str, key: str) -> None:
    principal = request.principal
    if described is None or described.kind != SSE_KMS or principal.member is None:
        return
    own_policies = cast("IamIdentity", principal.member).own_policies
    if not own_policies.might_deny(principal, action):
        return
    region = request.store.region or request.bucket.region
    arn = _key_arn(described.key_id, region)
    values = _values(request, region, context_pairs(described.context), f"arn:aws:s3:::{bucket}/{key}")
    if own_policies.deny(principal, action, arn, values, PolicyContext(request).late_keys()):
        is_told = messages.is_insider(request, request.bucket)
        message = f"A policy of the caller explicitly denies {action} on {arn}." if is_told else None
        raise reasons.error_for(message, reasons.of_other(principal, action, arn, values), arn)


def _key_arn(key_id: str, region: str) -> str:
    """Return the ARN by which policies refer to a master key.

    A master key outside AWS KMS has no ARN of its own, so an ARN is built from its name.
    """
    if key_id.startswith("arn:"):
        return key_id
    return f"arn:aws:kms:{region}:{ACCOUNT_ID}:key/{key_id.removeprefix(VAULT_MOUNT)}"


def _values(request: S3Request, region: str, context: dict[str, str], object_arn: str) -> Values:
    """Return the condition key values for evaluating a `kms:` action against the caller's policies.

    These are the values of the S3 request, plus the values that AWS KMS adds when S3 calls it.
    """
    added = {
        "aws:viaawsservice": ("true",),
        "kms:viaservice": (f"s3.{region}.amazonaws.com",),
        "kms:calleraccount": (ACCOUNT_ID,),
        "kms:encryptioncontextkeys": ("aws:s3:arn", *context),
        **{f"kms:encryptioncontext:{name.lower()}": (value,) for name, value in context.items()},
        # last, so that the client's encryption context cannot override it.
        "kms:encryptioncontext:aws:s3:arn": (object_arn,),
    }
    return access.values_of(request.bucket, None, access.ContextOverride(PolicyContext(request), added), on_object=True)
