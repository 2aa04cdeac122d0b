"""The admin API view that lists roles with their last use. Roles are managed through IAM."""

from __future__ import annotations

from typing import Any

import flask

from bleepstore.admin import serializers
from bleepstore.admin.call import PAGED, Paging, allowed, call
from bleepstore.core.last_use import LastUses
from bleepstore.core.mode import Effect
from bleepstore.domain.identities import Role
from bleepstore.domain.principals import role_subject

bp = flask.Blueprint("roles", __name__, url_prefix="/roles")


@bp.get("")
@allowed(Effect.READ, "admin:ListUsers")
def list_roles() -> dict[str, Any]:
    paging, permissions = Paging.of(call().query(*PAGED)), call().permissions
    permissions.as_iam("ListRoles", Role)
    uses = LastUses(call().store)

    def described(role: Role) -> dict[str, Any]:
        use = serializers.last_use(uses, role_subject(role.name, role.id), role.created_ms)
        return serializers.role(role) | {"last_use": use}

    found = call().identities.all(Role, paging.after)
    return paging.page(
        "roles", (each for each in found if not permissions.is_denied("GetRole", Role, each.name)), described
    )
