"""Managed policies, which can be attached to several identities. Each policy keeps its most recent versions."""

from __future__ import annotations

from dataclasses import replace
from typing import Final

from bleepstore.core.identities.attachments import checked
from bleepstore.core.identities.directory import Identities
from bleepstore.core.identities.records import BUILT_IN
from bleepstore.core.identities.transaction import NAME_MAX_CHARS, IdentityTransaction, change
from bleepstore.domain.identities import (
    AccessKey,
    Actor,
    Group,
    IdentityRecord,
    Kind,
    ManagedPolicy,
    PolicyVersion,
    Role,
    User,
    new_id,
)
from bleepstore.domain.identity_errors import DeleteConflict, EntityAlreadyExists, LimitExceeded, NoSuchEntity
from bleepstore.domain.policy.identity import ADMIN_POLICY_MAX_CHARS, IDENTITY_POLICY_MAX_CHARS
from bleepstore.domain.types import Tags
from bleepstore.runtime import paced

VERSIONS_MAX: Final = 5


def create_policy(
    identities: Identities,
    by: Actor,
    name: str,
    text: str,
    now_ms: int,
    *,
    path: str = "/",
    description: str = "",
    tags: Tags = (),
    max_chars: int = IDENTITY_POLICY_MAX_CHARS,
    sent: str = "",
) -> ManagedPolicy:
    """Create a managed policy.

    Raises: EntityAlreadyExists (a stored or built-in policy has the same name, or another policy has the same ARN),
    ValidationError, MalformedPolicyDocument.
    """
    version = PolicyVersion(1, now_ms, checked(text, max_chars, sent))
    policy = ManagedPolicy(
        name=name, id=new_id(Kind.POLICY), path=path, description=description, created_ms=now_ms, updated_ms=now_ms,
        versions=(version,), tags=tags, sent=sent,
    )  # fmt: skip

    def edit(txn: IdentityTransaction) -> ManagedPolicy:
        if name in BUILT_IN:  # it would override the built-in policy for every identity that has it
            raise EntityAlreadyExists(f"A policy called {name} comes with the server. Choose another name.")
        txn.add(policy)
        for other in _names_in(policy.arn):
            found = txn.find(ManagedPolicy, other)
            if other != name and found is not None and found.arn == policy.arn:
                raise EntityAlreadyExists(f"The policy {other} already has the ARN {policy.arn}. Choose another name.")
        return policy

    return change(identities, by, "CreatePolicy", f"policy/{name}", edit)


def create_version(
    identities: Identities,
    by: Actor,
    name: str,
    text: str,
    now_ms: int,
    *,
    is_default: bool,
    drops_oldest: bool = False,
    max_chars: int = IDENTITY_POLICY_MAX_CHARS,
    sent: str = "",
) -> PolicyVersion:
    """Add a version to a policy.

    If the policy already has VERSIONS_MAX versions and `drops_oldest` is set, the oldest non-default one is deleted.
    Raises: NoSuchEntity, LimitExceeded, MalformedPolicyDocument.
    """
    text = checked(text, max_chars, sent)

    def edit(txn: IdentityTransaction) -> PolicyVersion:
        policy = txn.need(ManagedPolicy, name)
        versions = policy.versions
        if len(versions) >= VERSIONS_MAX:
            if not drops_oldest:
                raise LimitExceeded(f"A managed policy can have up to {VERSIONS_MAX} versions. Delete one first.")
            oldest = next(each for each in versions if each.number != policy.default)
            versions = tuple(each for each in versions if each != oldest)
        new = PolicyVersion(policy.newest + 1, now_ms, text)
        if is_default:
            policy = replace(policy, default=new.number, sent=sent)
        txn.put(replace(policy, versions=(*versions, new), newest=new.number, updated_ms=now_ms))
        return new

    return change(identities, by, "CreatePolicyVersion", f"policy/{name}", edit)


def put_policy(identities: Identities, by: Actor, name: str, text: str, now_ms: int, sent: str = "") -> None:
    """Create a policy or replace its document, for the admin APIs. Raises the same errors as `create_policy`."""
    max_chars = ADMIN_POLICY_MAX_CHARS
    if identities.find(ManagedPolicy, name) is None:
        create_policy(identities, by, name, text, now_ms, max_chars=max_chars, sent=sent)
    else:
        create_version(
            identities, by, name, text, now_ms, is_default=True, drops_oldest=True, max_chars=max_chars, sent=sent
        )


def policy_by_arn(identities: Identities, arn: str) -> ManagedPolicy | None:
    """Return the managed policy with exactly this ARN, or None."""
    found = (identities.policy(name) for name in _names_in(arn))
    return next((each for each in found if each is not None and each.arn == arn), None)


def set_default_version(identities: Identities, by: Actor, name: str, number: int) -> None:
    """Make a version the policy's default. Raises: NoSuchEntity."""

    def edit(txn: IdentityTransaction) -> None:
        policy = txn.need(ManagedPolicy, name)
        _need_version(policy, number)
        txn.put(replace(policy, default=number))

    change(identities, by, "SetDefaultPolicyVersion", f"policy/{name} v{number}", edit)


def delete_version(identities: Identities, by: Actor, name: str, number: int) -> None:
    """Delete a version of a policy. Raises: NoSuchEntity, DeleteConflict (it is the default version)."""

    def edit(txn: IdentityTransaction) -> None:
        policy = txn.need(ManagedPolicy, name)
        _need_version(policy, number)
        if number == policy.default:
            raise DeleteConflict("Cannot delete the default version of a policy.")
        txn.put(replace(policy, versions=tuple(each for each in policy.versions if each.number != number)))

    change(identities, by, "DeletePolicyVersion", f"policy/{name} v{number}", edit)


def delete_policy(identities: Identities, by: Actor, name: str, *, with_versions: bool = True) -> None:
    """Delete a stored managed policy. If it overrode a built-in policy of the same name, the built-in policy reappears.

    Raises: NoSuchEntity, DeleteConflict (the policy is in use, or it has several versions and `with_versions` is
    false).
    """

    def edit(txn: IdentityTransaction) -> None:
        policy = txn.need(ManagedPolicy, name)
        if name in BUILT_IN:
            # This policy overrides a built-in one. Its reference counts miss the identities that attached the built-in
            # policy before the override was created, so scan all identities instead.
            if holder := _first_holder(identities, name):
                raise DeleteConflict(
                    f"Cannot delete a policy attached to entities: the {holder.kind} {holder.name} would get the "
                    f"built-in {name}, which may allow more. Detach it first."
                )
        elif policy.uses or policy.boundaries:
            raise DeleteConflict("Cannot delete a policy attached to entities.")
        if len(policy.versions) > 1 and not with_versions:
            raise DeleteConflict("This policy has more than one version. Delete the others first.")
        txn.drop(policy)

    change(identities, by, "DeletePolicy", f"policy/{name}", edit)


def replaced_built_ins(identities: Identities) -> list[str]:
    """Return the names of the built-in policies that are overridden by a stored policy of the same name.

    Older releases allowed such overrides.
    """
    return [name for name in sorted(BUILT_IN) if identities.find(ManagedPolicy, name) is not None]


def _names_in(arn: str) -> set[str]:
    """Return the policy names that an ARN could refer to.

    An ARN that ends in "policy/a/b" is ambiguous. It means either the policy "b" with the path "/a/", or the policy
    "a/b" with no path.

    A policy never has both a path and a slash in its name, so there are at most two candidates. This is because only
    IAM's CreatePolicy sets a path, and that action rejects names that contain a slash.
    """
    path_and_name = arn.partition(":policy/")[2]
    return {name for name in (path_and_name, path_and_name.rpartition("/")[2]) if 0 < len(name) <= NAME_MAX_CHARS}


def _first_holder(identities: Identities, policy: str) -> IdentityRecord | None:
    """Return the first identity or access key that uses `policy`, or None. This scans all identities."""
    for kind in (User, Group, Role):
        for holder in paced(identities.all(kind, containing=policy)):
            if policy in holder.policies or (isinstance(holder, User | Role) and policy == holder.boundary):
                return holder
    keys = paced(identities.all(AccessKey, containing=policy))
    return next((key for key in keys if any(policy in limit for limit in key.limits)), None)


def _need_version(policy: ManagedPolicy, number: int) -> None:
    if all(each.number != number for each in policy.versions):
        raise NoSuchEntity(f"Policy {policy.name} version v{number} does not exist.")
