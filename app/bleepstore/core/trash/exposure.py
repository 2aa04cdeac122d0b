"""Tells how far the public can read an object, so that nothing comes back from a trash more public than it was.

An *exposure* is "" if the public cannot read the object, and OPEN if it can. If that depends on the request, it is a
digest of the bucket's policy.
"""

from __future__ import annotations

import hashlib
from typing import Final

from bleepstore.auth.authz import resource as access
from bleepstore.domain.policy.model import Statement
from bleepstore.domain.principals import ANONYMOUS
from bleepstore.domain.types import Bucket, Version

OPEN: Final = "*"
DIGEST_BYTES: Final = 16


def exposure_of(bucket: Bucket, version: Version) -> str:
    policy, path = access.bucket_policy(bucket), f"{bucket.name}/{version.key}"
    if policy is not None and access.is_blocked(ANONYMOUS, bucket, policy):
        return ""
    action = "s3:GetObject" if version.is_current else "s3:GetObjectVersion"
    named = () if policy is None else policy.naming(action)
    statements = [each for each in named if each.resources.has_variables or each.resources.holds(path)]
    denials = [each for each in statements if each.denies and each.covers(ANONYMOUS)]
    # A policy grants nothing on another account's object.
    is_owners = version.owner_id == bucket.owner_id or access.is_enforced(bucket)
    grants = [each for each in statements if each.is_public and is_owners]
    by_acl = version.acl is not None and access.permits(ANONYMOUS, action, access.without_policy(bucket), version)
    if not (grants or by_acl) or any(map(_is_certain, denials)):
        return ""
    if not denials and (by_acl or any(map(_is_certain, grants))):
        return OPEN
    return hashlib.blake2b(bucket.documents[access.POLICY_DOCUMENT].encode(), digest_size=DIGEST_BYTES).hexdigest()


def would_publish(earlier: str, bucket: Bucket, version: Version) -> bool:
    """Return whether a bucket may show a new current version to more of the public than the exposure `earlier` did."""
    if earlier == OPEN or not access.has_policy(bucket):
        return False
    return exposure_of(bucket, version._replace(is_current=True)) not in ("", earlier)


def _is_certain(statement: Statement) -> bool:
    return not (statement.conditions or statement.resources.has_variables)
