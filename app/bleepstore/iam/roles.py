"""IAM actions on roles and their trust policies."""

from __future__ import annotations

from bleepstore.core.identities import roles
from bleepstore.domain.identities import Role
from bleepstore.iam import responses, targets
from bleepstore.iam.call import Call

_SESSION_DEFAULT_S = 3_600


def create_role(call: Call) -> str:
    tags, boundary, trust = call.tags(), call.get("PermissionsBoundary"), call.need("AssumeRolePolicyDocument")
    name, path = targets.new(call, Role, tags=tags, boundary=boundary)
    found = roles.create_role(
        call.identities,
        call.by,
        name,
        trust,
        call.request.store.now_ms(),
        path=path,
        description=call.get("Description"),
        session_max_s=_session_max_s(call, _SESSION_DEFAULT_S),
        tags=tags,
        boundary=targets.need_policy(call.identities, boundary).name if boundary else "",
    )
    return f"<Role>{responses.in_full(found, call.identities)}</Role>"


def get_role(call: Call) -> str:
    role = targets.target(call, Role)
    return f"<Role>{responses.in_full(role, call.identities)}{responses.role_last_used(call, role)}</Role>"


def list_roles(call: Call) -> str:
    prefix = call.get("PathPrefix", "/")
    call.require(call.action, f"role{prefix}")
    found = (each for each in call.identities.all(Role, call.get("Marker")) if each.path.startswith(prefix))
    return responses.page(call, "Roles", found, responses.summary)


def update_role(call: Call) -> str:
    role = targets.target(call, Role)
    session_max_s = _session_max_s(call, role.session_max_s)
    description = call.parameters.get("Description")
    roles.update_role(call.identities, call.by, role.name, description=description, session_max_s=session_max_s)
    return ""


def update_role_description(call: Call) -> str:
    role = targets.target(call, Role)
    roles.update_role(call.identities, call.by, role.name, description=call.get("Description"))
    changed = call.identities.need(Role, role.name)
    return f"<Role>{responses.in_full(changed, call.identities)}</Role>"


def update_assume_role_policy(call: Call) -> None:
    role = targets.target(call, Role)
    roles.update_trust(call.identities, call.by, role.name, call.need("PolicyDocument"))


def delete_role(call: Call) -> None:
    roles.delete_role(call.identities, call.by, targets.target(call, Role).name)


def list_instance_profiles_for_role(call: Call) -> str:
    """Return an empty list, because there are no instance profiles. Terraform calls this before it deletes a role."""
    targets.target(call, Role)
    return f"{responses.members('InstanceProfiles', ())}{responses.rest('')}"


def _session_max_s(call: Call, default: int) -> int:
    return call.number("MaxSessionDuration", default, roles.SESSION_MIN_S, roles.SESSION_MAX_S)
