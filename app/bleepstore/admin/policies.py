"""Admin API views for managed policies and their attachments."""

from __future__ import annotations

import json
from collections.abc import Iterator
from heapq import merge
from operator import attrgetter
from typing import Any

import flask

from bleepstore.admin import serializers
from bleepstore.admin.call import PAGED, Paging, allowed, call
from bleepstore.admin.fields import text_of
from bleepstore.core.identities import policies
from bleepstore.core.identities.directory import Identities
from bleepstore.core.mode import Effect
from bleepstore.domain.identities import Group, ManagedPolicy, Role, User
from bleepstore.domain.identity_errors import NoSuchEntity, UnmodifiableEntity

bp = flask.Blueprint("policies", __name__, url_prefix="/policies")


@bp.get("")
@allowed(Effect.READ, "admin:ListUserPolicies", "admin:GetPolicy")
def list_policies() -> dict[str, Any]:
    call().permissions.as_iam("ListPolicies", ManagedPolicy)
    paging = Paging.of(call().query(*PAGED))
    return paging.page("policies", _all(call().identities, paging.after), serializers.policy)


@bp.get("/<name>")
@allowed(Effect.READ, "admin:GetPolicy")
def get_policy(name: str) -> dict[str, Any]:
    call().permissions.read_policy(name)
    return _described(name)


@bp.get("/<name>/attachments")
@allowed(Effect.READ, "admin:ListUserPolicies", "admin:GetPolicy")
def list_policy_attachments(name: str) -> dict[str, Any]:
    """Return the identities that use a policy, either as an attached policy or as their permissions boundary.

    This scans all identities.
    """
    call().permissions.as_iam("ListEntitiesForPolicy", ManagedPolicy, name)
    _need(name)
    found: dict[str, Any] = {}
    for kind, field in ((User, "users"), (Group, "groups"), (Role, "roles")):
        found[field] = [
            each.name
            for each in call().identities.all(kind, containing=f'"{name}"')
            if name in each.policies or (isinstance(each, User | Role) and name == each.boundary)
        ]
    return found


@bp.put("/<name>")
@allowed(Effect.WRITE, "admin:CreatePolicy")
def put_policy(name: str) -> dict[str, Any]:
    """Create a policy, or replace it for all identities that use it. The request body is the policy document."""
    call().permissions.put_policy(name)
    policies.put_policy(call().identities, call().by, name, text_of(call().body), call().store.now_ms())
    return _described(name)


@bp.delete("/<name>")
@allowed(Effect.WRITE, "admin:DeletePolicy")
def delete_policy(name: str) -> tuple[str, int]:
    call().permissions.as_iam("DeletePolicy", ManagedPolicy, name)
    if _need(name).is_builtin:
        raise UnmodifiableEntity(f"The policy {name} is built in and cannot be deleted.")
    policies.delete_policy(call().identities, call().by, name)
    return "", 204


def _described(name: str) -> dict[str, Any]:
    policy = _need(name)
    return serializers.policy(policy) | {"document": json.loads(policy.document)}


def _need(name: str) -> ManagedPolicy:
    policy = call().identities.policy(name)
    if policy is None:
        raise NoSuchEntity(f"The policy with name {name} cannot be found.")
    return policy


def _all(identities: Identities, after: str) -> Iterator[ManagedPolicy]:
    """Yield all policies in name order, starting after `after`.

    If a stored policy has the same name as a built-in policy, only the stored policy is yielded.
    """
    return merge(identities.all(ManagedPolicy, after), identities.built_in_policies(after), key=attrgetter("name"))
