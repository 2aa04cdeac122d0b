"""Manages users in the way that MinIO does, where a user's name is also their access key id.

It also has bulk operations, which attach or detach several policies, or add or remove several group members, in one
call.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Sequence
from dataclasses import replace
from functools import partial
from typing import Final

from bleepstore.core.identities import attachments, groups, inheritance, users
from bleepstore.core.identities.directory import Identities
from bleepstore.core.identities.stamps import new_epoch
from bleepstore.core.identities.transaction import IdentityTransaction, change
from bleepstore.domain.identities import AccessKey, Actor, Group, Kind, ManagedPolicy, PolicyTarget, User, new_id
from bleepstore.domain.identity_errors import EntityAlreadyExists, LimitExceeded
from bleepstore.domain.principals import ROOT
from bleepstore.runtime import paced

# These batch sizes keep a commit within IDENTITY_EDITS_MAX. They do not count the user or group itself.
KEYS_PER_COMMIT: Final = 15
GROUPS_PER_COMMIT: Final = 10
MEMBERS_PER_COMMIT: Final = 40


def put_account(
    identities: Identities, by: Actor, name: str, secret: str, now_ms: int, *, is_enabled: bool = True
) -> None:
    """Create a MinIO-style user, whose access key id is the user's name. If the key exists, change its secret.

    To prevent privilege escalation, the actor `by` may not change or reactivate a key that is less restricted than the
    actor's own credentials. Such an attempt raises AccessDenied.

    Also raises: UnmodifiableEntity, EntityAlreadyExists (another user owns the key), LimitExceeded, ValidationError.
    """
    users.check_key(name, secret)
    sealed, user_id = identities.key.seal(secret, name), new_id(Kind.USER)

    def edit(txn: IdentityTransaction) -> None:
        is_configured = name == ROOT or name in identities.fixed
        user = txn.need(User, name) if is_configured else txn.find(User, name)
        if user is None:
            user = User(name=name, id=user_id, created_ms=now_ms)
            txn.add(user)
        key = txn.find(AccessKey, name)
        if key is None:
            if len(user.keys) >= users.KEYS_MAX:
                raise LimitExceeded(f"A user has at most {users.KEYS_MAX} access keys.")
            key = inheritance.limited(
                AccessKey(name=name, id=new_epoch(), user=name, sealed=sealed, created_ms=now_ms), by
            )
            txn.add(key)
            user = replace(user, keys=(*user.keys, name))
        elif key.user != name:
            raise EntityAlreadyExists(f"{name} is already an access key of the user {key.user}.")
        users.replace_key(txn, key, replace(key, sealed=sealed, is_enabled=True), by)
        users.switch_user(txn, user, by, is_enabled=is_enabled)

    change(identities, by, "PutUser", f"user/{name}", edit)
    inheritance.report(name, by)


def delete_account(identities: Identities, by: Actor, name: str) -> None:
    """Delete a user with their access keys, memberships and policies. Raises: NoSuchEntity, UnmodifiableEntity."""
    user = identities.find(User, name)
    if user is not None and (len(user.keys) > KEYS_PER_COMMIT or len(user.groups) > GROUPS_PER_COMMIT):
        # This takes several commits, so disable the user first. Otherwise an interruption could leave the user with
        # working keys but without a group's Deny statements.
        users.enable_user(identities, by, name, is_enabled=False)
        for key in user.keys[KEYS_PER_COMMIT:]:
            users.delete_key(identities, by, key)
        for group in user.groups[GROUPS_PER_COMMIT:]:
            groups.remove_member(identities, by, group, name)
    users.delete_user(identities, by, name, with_all=True)


def change_policies(
    identities: Identities,
    by: Actor,
    of: type[PolicyTarget],
    name: str,
    edit_names: Callable[[Sequence[str]], Iterable[str]],
) -> tuple[list[str], list[str]]:
    """Replace an identity's managed policies in one commit. Return the names that were added and those removed.

    `edit_names` receives the current policy names and returns the new ones. Raises: NoSuchEntity, LimitExceeded.
    """

    def edit(txn: IdentityTransaction) -> tuple[list[str], list[str]]:
        holder = txn.need(of, name)
        wanted = tuple(dict.fromkeys(edit_names(holder.policies)))
        added = [each for each in wanted if each not in holder.policies]
        removed = [each for each in holder.policies if each not in wanted]
        if len(wanted) > attachments.POLICIES_MAX:
            raise LimitExceeded(f"A {of.kind} has at most {attachments.POLICIES_MAX} managed policies.")
        for policy in added:
            attachments.use_policy(txn, policy)
        for policy in removed:
            txn.count(ManagedPolicy, policy, -1)
        txn.put(replace(holder, policies=wanted))
        return added, removed

    return change(identities, by, f"Set{of.kind.title()}Policies", f"{of.kind}/{name}", edit)


def add_members(identities: Identities, by: Actor, name: str, members: Sequence[str], now_ms: int) -> None:
    """Add users to a group, creating the group if necessary. Raises: NoSuchEntity, LimitExceeded, ValidationError."""
    group_id = new_id(Kind.GROUP)

    def edit(txn: IdentityTransaction, batch: Sequence[str]) -> None:
        if txn.find(Group, name) is None:
            txn.add(Group(name=name, id=group_id, created_ms=now_ms))
        for member in batch:
            groups.join(txn, name, member)

    _in_batches(identities, by, "AddUsersToGroup", name, members, edit)


def remove_members(identities: Identities, by: Actor, name: str, members: Sequence[str]) -> None:
    """Remove users from a group. Raises: NoSuchEntity."""

    def edit(txn: IdentityTransaction, batch: Sequence[str]) -> None:
        txn.need(Group, name)
        for member in batch:
            groups.leave(txn, name, member)

    _in_batches(identities, by, "RemoveUsersFromGroup", name, members, edit)


def _in_batches(
    identities: Identities,
    by: Actor,
    action: str,
    name: str,
    members: Sequence[str],
    edit: Callable[..., None],
) -> None:
    """Change the members of the group `name` in batches, with one commit per batch.

    First check that all the users in `members` exist. Then call the function `edit`, which makes the change, for each
    batch of users.
    """
    for member in paced(members):
        if member not in identities.fixed:
            identities.need(User, member)
    for at in range(0, max(len(members), 1), MEMBERS_PER_COMMIT):
        batch = members[at : at + MEMBERS_PER_COMMIT]
        target = f"group/{name} {' '.join(batch)}".rstrip()
        change(identities, by, action, target, partial(edit, batch=batch))
