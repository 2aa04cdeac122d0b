"""Enforces explicit denials of `kms:` actions in the caller's identity policies for SSE-KMS objects.

No Allow is required. On AWS, S3 calls KMS on behalf of the caller. This server calls KMS with its own identity, so it
evaluates the denials itself.
Source: "Using server-side encryption with AWS KMS keys (SSE-KMS)", AWS S3 user guide; specs/encryption.md.
"""

from __future__ import annotations

from typing import TYPE_CHECKING, Final, cast

from bleepstore.auth.authz import resource as access
from bleepstore.domain.encryption import SSE_KMS, Encryption, context_pairs
from bleepstore.domain.errors import AccessDenied
from bleepstore.domain.names import ACCOUNT_ID, VAULT_MOUNT
from bleepstore.domain.types import Upload, Version
from bleepstore.s3.access.authorize import PolicyContext
from bleepstore.s3.request import S3Request

if TYPE_CHECKING:
    from bleepstore.auth.authz.identity import IamIdentity
    from bleepstore.domain.policy.patterns import Values

DECRYPT: Final = "kms:Decrypt"
GENERATE: Final = "kms:GenerateDataKey"


def require_kms(request: S3Request, stored: Version | Upload, *actions: str) -> None:
    """Raise AccessDenied if a policy denies any of `actions` on the master key of a stored object or upload."""
    for action in actions:
        _require(request, action, stored.encryption, stored.bucket, stored.key)


def require_kms_for_new(request: S3Request, described: Encryption | None, key: str) -> None:
    """Raise AccessDenied if a policy denies generating a data key for a new object with this encryption."""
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
        raise AccessDenied(f"A policy of the caller explicitly denies {action} on {arn}.")


def _key_arn(key_id: str, region: str) -> str:
    """Return the ARN that identifies a master key in policies. Keys outside AWS KMS get one built from their name."""
    if key_id.startswith("arn:"):
        return key_id
    return f"arn:aws:kms:{region}:{ACCOUNT_ID}:key/{key_id.removeprefix(VAULT_MOUNT)}"


def _values(request: S3Request, region: str, context: dict[str, str], object_arn: str) -> Values:
    """Return the request's condition keys, plus those that AWS KMS adds to calls from S3."""
    added = {
        "aws:viaawsservice": ("true",),
        "kms:viaservice": (f"s3.{region}.amazonaws.com",),
        "kms:calleraccount": (ACCOUNT_ID,),
        "kms:encryptioncontextkeys": ("aws:s3:arn", *context),
        **{f"kms:encryptioncontext:{name.lower()}": (value,) for name, value in context.items()},
        "kms:encryptioncontext:aws:s3:arn": (object_arn,),  # last, so that a client's context cannot replace it
    }
    return access.values_of(request.bucket, None, access.ContextOverride(PolicyContext(request), added))


__all__ = ["DECRYPT", "GENERATE", "require_kms", "require_kms_for_new"]
