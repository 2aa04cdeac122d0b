"""IAM actions on the attached policies, inline policies and permissions boundaries of users, groups and roles."""

from __future__ import annotations

from collections.abc import Callable
from functools import partial

from bleepstore.core.identities import attachments
from bleepstore.core.identities.condition_keys import BOUNDARY_KEY, POLICY_KEY
from bleepstore.domain.identities import Group, PolicyTarget, Role, User
from bleepstore.domain.identity_errors import NoSuchEntity
from bleepstore.domain.names import shown
from bleepstore.domain.xml_text import element
from bleepstore.iam import responses, targets
from bleepstore.iam.call import Call

View = Callable[[Call], str | None]


def _for_each(view: Callable[[type[PolicyTarget], Call], str | None]) -> tuple[View, View, View]:
    """Return three variants of a view: one each for users, groups and roles."""
    return partial(view, User), partial(view, Group), partial(view, Role)


def _attach(of: type[PolicyTarget], call: Call) -> None:
    attachments.attach_policy(call.identities, call.by, of, *_with_policy(of, call, "PolicyArn", POLICY_KEY))


def _detach(of: type[PolicyTarget], call: Call) -> None:
    attachments.detach_policy(call.identities, call.by, of, *_with_policy(of, call, "PolicyArn", POLICY_KEY))


def _with_policy(of: type[PolicyTarget], call: Call, parameter: str, key: str) -> tuple[str, str]:
    """Authorise the call with the policy's ARN as the condition `key`. Return the identity's and the policy's name."""
    call.need(targets.PARAMETERS[of])
    arn = call.need(parameter)
    return targets.target(call, of, {key: (arn,)}).name, targets.need_policy(call.identities, arn).name


def _list_attached(of: type[PolicyTarget], call: Call) -> str:
    names, prefix = responses.after(call, targets.target(call, of).policies), call.get("PathPrefix", "/")
    found = (name for name in names if _path_of(call, name).startswith(prefix))
    return responses.page(call, "AttachedPolicies", found, lambda name: responses.attached(name, call.identities))


def _path_of(call: Call, policy: str) -> str:
    found = call.identities.policy(policy)
    return "/" if found is None else found.path


def _put(of: type[PolicyTarget], call: Call) -> None:
    name, text = call.need("PolicyName"), call.need("PolicyDocument")
    attachments.put_inline_policy(call.identities, call.by, of, targets.target(call, of).name, name, text)


def _get(of: type[PolicyTarget], call: Call) -> str:
    name, identity = call.need("PolicyName"), targets.target(call, of)
    if name not in identity.inline:
        raise NoSuchEntity(f"The {of.kind} policy with name {shown(name)} cannot be found.")
    return f"{element(targets.PARAMETERS[of], identity.name)}{responses.inline(identity, name)}"


def _delete(of: type[PolicyTarget], call: Call) -> None:
    name = call.need("PolicyName")
    attachments.delete_inline_policy(call.identities, call.by, of, targets.target(call, of).name, name)


def _list(of: type[PolicyTarget], call: Call) -> str:
    names = responses.after(call, targets.target(call, of).inline)
    return responses.page(call, "PolicyNames", names, lambda name: name)


def _put_boundary(of: type[User | Role], call: Call) -> None:
    attachments.set_boundary(call.identities, call.by, of, *_with_policy(of, call, "PermissionsBoundary", BOUNDARY_KEY))


def _delete_boundary(of: type[User | Role], call: Call) -> None:
    attachments.set_boundary(call.identities, call.by, of, targets.target(call, of).name, "")


attach_user_policy, attach_group_policy, attach_role_policy = _for_each(_attach)
detach_user_policy, detach_group_policy, detach_role_policy = _for_each(_detach)
list_attached_user_policies, list_attached_group_policies, list_attached_role_policies = _for_each(_list_attached)
put_user_policy, put_group_policy, put_role_policy = _for_each(_put)
get_user_policy, get_group_policy, get_role_policy = _for_each(_get)
delete_user_policy, delete_group_policy, delete_role_policy = _for_each(_delete)
list_user_policies, list_group_policies, list_role_policies = _for_each(_list)
put_user_permissions_boundary = partial(_put_boundary, User)
put_role_permissions_boundary = partial(_put_boundary, Role)
delete_user_permissions_boundary = partial(_delete_boundary, User)
delete_role_permissions_boundary = partial(_delete_boundary, Role)
