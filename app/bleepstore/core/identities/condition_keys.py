"""Policy condition keys, in lower case, for requests that manage identities. IAM and the admin APIs share them.

Source: "Available keys for IAM", AWS IAM user guide.
"""

from __future__ import annotations

from typing import Final

from bleepstore.core.identities.directory import Identities
from bleepstore.domain.identities import ARN_PREFIX, IdentityRecord, Role, User

BOUNDARY_KEY: Final = "iam:permissionsboundary"
POLICY_KEY: Final = "iam:policyarn"


def keys_of(identities: Identities, record: IdentityRecord | None) -> dict[str, tuple[str, ...]]:
    """Return the policy condition keys and values that describe an identity's tags and permissions boundary."""
    if record is None:
        return {}
    found: dict[str, tuple[str, ...]] = {
        f"{of}:resourcetag/{key.lower()}": (value,) for of in ("aws", "iam") for key, value in record.tags
    }
    if isinstance(record, User | Role) and record.boundary:
        found[BOUNDARY_KEY] = (arn_of_policy(identities, record.boundary),)
    return found


def arn_of_policy(identities: Identities, name: str) -> str:
    found = identities.policy(name)
    return f"{ARN_PREFIX}policy/{name}" if found is None else found.arn
