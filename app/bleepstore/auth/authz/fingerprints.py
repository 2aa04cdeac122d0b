"""The condition key bleepstore:Caller, which tells apart callers who share an aws:userid but not their rights."""

from __future__ import annotations

import hashlib
import json
from typing import Final

from bleepstore.domain.principals import ROOT, Principal

DIGEST_CHARS: Final = 32
_OF_SESSIONS: Final = ("aws:federatedprovider", "jwt:sub", "aws:sourceidentity", "aws:principaltag/")


def fingerprint(principal: Principal, *, with_limits: bool = True) -> str:
    """Return "root" or the user id, followed by a digest of whatever else sets the credentials apart.

    Bucket policies store these values, so the result for a given caller must never change.
    """
    member, origin = principal.member, principal.origin
    values = {} if member is None else member.values
    name = ROOT if principal.is_root else (values.get("aws:userid") or (principal.id or "anonymous",))[0]
    facts: list[object] = [*origin.limits, *origin.role_limits] if with_limits else []
    if member is not None and not member.user:  # anybody can choose the same name for a session
        facts += [origin.user_id, {key: value for key, value in values.items() if key.startswith(_OF_SESSIONS)}]
    if not facts:
        return name
    return f"{name}/{hashlib.sha256(json.dumps(facts, sort_keys=True).encode()).hexdigest()[:DIGEST_CHARS]}"
