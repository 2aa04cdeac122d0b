"""The operations behind `mc admin policy`, which manage policies and attach them to users and groups."""

from __future__ import annotations

import json
from collections.abc import Callable, Iterable, Sequence
from typing import Any

from bleepstore import runtime
from bleepstore.admin.minio import rewriting
from bleepstore.admin.minio.call import NO_GROUP, NO_POLICY, BadRequest, Call, Fields, absent, json_response
from bleepstore.core.identities import minio_users, policies
from bleepstore.core.identities.records import BUILT_IN
from bleepstore.domain.dates import iso_date
from bleepstore.domain.identities import Group, ManagedPolicy, PolicyTarget, User
from bleepstore.domain.identity_errors import NoSuchEntity
from bleepstore.domain.policy.conditions import as_list
from bleepstore.domain.policy.identity import ADMIN_POLICY_MAX_CHARS
from bleepstore.domain.policy.parser import with_aws_id
from bleepstore.s3.request import S3Response

_EVERYBODY = ("*", {"AWS": "*"}, {"AWS": ["*"]})
# The query parameters of `entities`, each with its identity type and the equivalent IAM action.
_ENTITIES = (
    ("user", User, "ListAttachedUserPolicies"),
    ("group", Group, "ListAttachedGroupPolicies"),
    ("policy", ManagedPolicy, "ListEntitiesForPolicy"),
)


def put(call: Call) -> S3Response:
    """Create or replace a policy."""
    call.permissions.put_policy(name := call.need("name"))
    text = to_identity_policy(call.text())
    new = rewriting.to_store(text, call.identities.find(ManagedPolicy, name), ADMIN_POLICY_MAX_CHARS)
    policies.put_policy(call.identities, call.by, name, new.document, call.now_ms, new.sent)
    return json_response()


def to_identity_policy(text: str) -> str:
    """Convert a MinIO policy to a valid identity policy: rename "ID" to "Id", and drop wildcard principals.

    An identity policy must not name principals. Many MinIO policies do, because they were adapted from bucket policies
    and MinIO ignores the field.
    """
    text = with_aws_id(text)
    try:
        document = json.loads(text)
        statements = document["Statement"]
    except ValueError, RecursionError, KeyError, TypeError:
        return text  # policy validation reports the error later
    for each in as_list(statements):
        if isinstance(each, dict) and each.get("Principal") in _EVERYBODY:
            del each["Principal"]
            text = ""
    return text or json.dumps(document, indent=1, ensure_ascii=False)


def remove(call: Call) -> S3Response:
    name = call.need("name")
    call.permissions.as_iam("DeletePolicy", ManagedPolicy, name)
    if _need(call, name).is_builtin:
        raise BadRequest(f"The policy {name} comes with the server and cannot be removed.")
    policies.delete_policy(call.identities, call.by, name)
    return json_response()


def list_all(call: Call) -> S3Response:
    call.permissions.as_iam("ListPolicies", ManagedPolicy)
    found = {**BUILT_IN, **{each.name: each for each in call.identities.all(ManagedPolicy)}}
    names = (name for name in sorted(found) if not call.permissions.is_denied("GetPolicyVersion", ManagedPolicy, name))
    return json_response({name: json.loads(rewriting.as_sent(found[name])) for name in runtime.paced(names)})


def info(call: Call) -> S3Response:
    """Return a policy document. If the client requests version 2 of the response, add the policy's name and dates."""
    call.permissions.read_policy(call.need("name"))
    policy = _need(call, call.need("name"))
    document = json.loads(rewriting.as_sent(policy))
    if call.get("v") != "2":
        return json_response(document)
    return json_response(
        {
            "PolicyName": policy.name,
            "Policy": document,
            "CreateDate": iso_date(policy.created_ms),
            "UpdateDate": iso_date(policy.updated_ms),
        }
    )


def replace(call: Call) -> S3Response:
    """Replace all policies of a user or group. Older clients call this for `mc admin policy set`."""
    names = [name for name in call.get("policyName").split(",") if name]
    of: type[PolicyTarget] = Group if call.get("isGroup") == "true" else User
    _change(call, of, call.need("userOrGroup"), names, lambda _: names)
    return json_response()


def attach(call: Call) -> S3Response:
    """Attach policies to a user or group.

    Attaching a policy that is already attached is not an error, so that scripts can be rerun.
    """
    fields = call.sealed_fields()
    wanted = fields.texts("policies")
    added, _ = _change(call, *_holder(fields), wanted, lambda names: [*names, *wanted])
    return call.sealed({"policiesAttached": added, "updatedAt": iso_date(call.now_ms)})


def detach(call: Call) -> S3Response:
    """Detach policies from a user or group. A policy that exists but is not attached is skipped."""
    fields = call.sealed_fields()
    unwanted = fields.texts("policies")
    _, removed = _change(
        call, *_holder(fields), unwanted, lambda names: [each for each in names if each not in unwanted]
    )
    return call.sealed({"policiesDetached": removed, "updatedAt": iso_date(call.now_ms)})


def entities(call: Call) -> S3Response:
    """List which policies are attached to which users and groups.

    The request may name the users, groups and policies to report on. If it names none, list all attachments.
    """
    asked = {name: call.all(name) for name in ("user", "group", "policy")}
    wants_all = not any(asked.values())
    for parameter, of, action in _ENTITIES:
        for name in runtime.paced([""] if wants_all else asked[parameter]):
            call.permissions.as_iam(action, of, name)
    groups = {group.name: group for group in call.identities.all(Group)}
    users = list(call.identities.all(User))
    found: dict[str, Any] = {"timestamp": iso_date(call.now_ms)}
    if wants_all or asked["user"]:
        found["userMappings"] = [
            {
                "user": user.name,
                "policies": list(user.policies),
                "memberOfMappings": [_of_group(groups[name]) for name in user.groups if name in groups],
            }
            for user in users
            if (user.name in asked["user"]) or (wants_all and (user.policies or user.groups))
        ]
    if wants_all or asked["group"]:
        found["groupMappings"] = [
            _of_group(group)
            for group in groups.values()
            if group.name in asked["group"] or (wants_all and group.policies)
        ]
    if wants_all or asked["policy"]:
        names = asked["policy"] or sorted({name for each in (*users, *groups.values()) for name in each.policies})
        found["policyMappings"] = [
            {"policy": name, "users": _having(name, users), "groups": _having(name, groups.values())}
            for name in runtime.paced(names)
        ]
    return call.sealed(found)


def _of_group(group: Group) -> dict[str, Any]:
    return {"group": group.name, "policies": list(group.policies)}


def _having(policy: str, holders: Iterable[PolicyTarget]) -> list[str]:
    return [each.name for each in holders if policy in each.policies]


def _holder(fields: Fields) -> tuple[type[PolicyTarget], str]:
    """Return the type and name of the user or group that the request names. Raises: BadRequest."""
    user, group = fields.text("user"), fields.text("group")
    if bool(user) == bool(group):
        raise BadRequest("Give either a user or a group.")
    return (User, user) if user else (Group, group)


def _change(
    call: Call,
    of: type[PolicyTarget],
    name: str,
    named: Sequence[str],
    edit_names: Callable[[Sequence[str]], Iterable[str]],
) -> tuple[list[str], list[str]]:
    """Edit the policies of a user or group, and return the names added and the names removed.

    Raises: MinioError for an unknown policy or group, NoSuchEntity for an unknown user.
    """
    for policy in runtime.paced(dict.fromkeys(named)):
        _need(call, policy)

    def permitted(before: Sequence[str]) -> list[str]:
        """Authorise the change, and return the names of the policies that the user or group will have afterwards.

        The client needs permission for each policy that the request lists, even one that is already attached. It also
        needs permission for each policy that the change detaches, whether or not the request lists it.
        """
        after = dict.fromkeys(edit_names(before))
        touched = dict.fromkeys((*named, *(each for each in before if each not in after)))
        added, removed = [each for each in touched if each in after], [each for each in touched if each not in after]
        call.permissions.change_policies(of, name, added=added, removed=removed)
        return list(after)

    try:
        return minio_users.change_policies(call.identities, call.by, of, name, permitted)
    except NoSuchEntity as error:
        if of is Group:
            raise absent(NO_GROUP, error.message) from None
        raise


def _need(call: Call, name: str) -> ManagedPolicy:
    """Return the named policy. Raises: MinioError if it does not exist."""
    policy = call.identities.policy(name)
    if policy is None:
        raise absent(NO_POLICY, f"There is no policy {name}.")
    return policy
