"""Converts identities to the JSON of the admin API. schemas/admin-api.openapi.yaml describes each field."""

from __future__ import annotations

import json
from typing import Any

from bleepstore.admin.call import date
from bleepstore.core.identities import records
from bleepstore.core.last_use import LastUses
from bleepstore.domain.identities import AccessKey, Group, ManagedPolicy, Role, User

CONFIGURATION, STORE, BUILT_IN = "configuration", "store", "built-in"


def user(of: User) -> dict[str, Any]:
    return {
        "name": of.name,
        "id": of.id,
        "arn": of.arn,
        "source": CONFIGURATION if of.is_fixed else STORE,
        "enabled": of.is_enabled,
        "created": date(of.created_ms),
        "groups": list(of.groups),
        "policies": list(of.policies),
        "inline_policies": sorted(of.inline),
        "boundary": of.boundary or None,
        "access_keys": list(of.keys),
    }


def group(of: Group) -> dict[str, Any]:
    return {
        "name": of.name,
        "id": of.id,
        "arn": of.arn,
        "enabled": of.is_enabled,
        "created": date(of.created_ms),
        "member_count": of.members,
        "policies": list(of.policies),
        "inline_policies": sorted(of.inline),
    }


def policy(of: ManagedPolicy) -> dict[str, Any]:
    return {
        "name": of.name,
        "arn": of.arn,
        "source": BUILT_IN if of.is_builtin else STORE,
        "replaces_built_in": not of.is_builtin and of.name in records.BUILT_IN,
        "description": of.description,
        "created": date(of.created_ms),
        "updated": date(of.updated_ms),
    }


def role(of: Role) -> dict[str, Any]:
    return {
        "name": of.name,
        "id": of.id,
        "arn": of.arn,
        "created": date(of.created_ms),
        "description": of.description,
        "policies": list(of.policies),
        "inline_policies": sorted(of.inline),
    }


def last_use(uses: LastUses, subject: str, created_ms: int) -> dict[str, Any]:
    """Call a key or role never used only if it was created while uses were being tracked."""
    use, since_ms = uses.of(subject), uses.since_ms
    unused = "unknown" if since_ms is None else "never" if created_ms >= since_ms else "not_since_tracked"
    return {
        "state": "used" if use else unused,
        "time": date(use.moment_ms) if use else None,
        "service": use.service if use else None,
        "tracked_since": date(since_ms),
    }


def credential(of: AccessKey) -> dict[str, Any]:
    return {
        "access_key": of.name,
        "user": of.user,
        "source": STORE if of.sealed else CONFIGURATION,  # only stored keys have an encrypted secret
        "enabled": of.is_enabled,
        "created": date(of.created_ms),
        "expires": date(of.expires_ms),
        "label": of.label,
        "description": of.description,
        "policy": json.loads(of.policy) if of.policy else None,
        "inherited_policies": [
            [json.loads(each) if each.startswith("{") else each for each in limit] for limit in of.inherited
        ],
    }
