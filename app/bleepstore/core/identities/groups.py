"""IAM groups. Membership is stored in each user's record, and a group's record holds only the member count."""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import replace

from bleepstore.core.identities import attachments
from bleepstore.core.identities.directory import Identities
from bleepstore.core.identities.transaction import IdentityTransaction, change
from bleepstore.core.identities.users import GROUPS_MAX
from bleepstore.domain.identities import Actor, Group, Kind, User, new_id
from bleepstore.domain.identity_errors import DeleteConflict, LimitExceeded
from bleepstore.metadata.features.identities import IDENTITY_EDITS_MAX
from bleepstore.runtime import paced


def create_group(identities: Identities, by: Actor, name: str, now_ms: int, *, path: str = "/") -> Group:
    """Create a group. Raises: EntityAlreadyExists, ValidationError."""

    def edit(txn: IdentityTransaction) -> Group:
        group = Group(name=name, id=new_id(Kind.GROUP), path=path, created_ms=now_ms)
        txn.add(group)
        return group

    return change(identities, by, "CreateGroup", f"group/{name}", edit)


def delete_group(identities: Identities, by: Actor, name: str, *, with_policies: bool = False) -> None:
    """Delete a group.

    Raises: NoSuchEntity, DeleteConflict (it has members, or it has policies and `with_policies` is not set).
    """

    def edit(txn: IdentityTransaction) -> None:
        group = txn.need(Group, name)
        if group.members or (not with_policies and (group.policies or group.inline)):
            raise DeleteConflict("Cannot delete entity, must remove its users and policies first.")
        attachments.release(txn, group)
        txn.drop(group)

    change(identities, by, "DeleteGroup", f"group/{name}", edit)


def update_group(identities: Identities, by: Actor, name: str, *, new_name: str = "", path: str = "") -> None:
    """Change a group's name or path. A rename updates the records of all members in the same commit.

    Raises: NoSuchEntity, EntityAlreadyExists, ValidationError, LimitExceeded (too many members for one commit).
    """

    def edit(txn: IdentityTransaction) -> None:
        group = txn.need(Group, name)
        changed = replace(group, name=new_name or name, path=path or group.path)
        if changed.name == name:
            txn.put(changed)
            return
        txn.drop(group)
        txn.add(changed)
        if group.members > IDENTITY_EDITS_MAX:
            raise LimitExceeded(f"A group with more than {IDENTITY_EDITS_MAX - 2} members cannot be renamed.")
        # The member list cannot go stale unnoticed: a user who joins or leaves also changes the group's record, which
        # makes this commit fail.
        for member in members_of(identities, name):
            user = txn.find(User, member.name)
            if user is not None:
                txn.put(replace(user, groups=tuple(changed.name if each == name else each for each in user.groups)))

    change(identities, by, "UpdateGroup", f"group/{name} {new_name}".rstrip(), edit)


def enable_group(identities: Identities, by: Actor, name: str, *, is_enabled: bool) -> None:
    """Enable or disable a group. Raises: NoSuchEntity."""

    def edit(txn: IdentityTransaction) -> None:
        txn.put(replace(txn.need(Group, name), is_enabled=is_enabled))

    change(identities, by, "EnableGroup" if is_enabled else "DisableGroup", f"group/{name}", edit)


def add_member(identities: Identities, by: Actor, name: str, user_name: str) -> None:
    """Add a user to a group, unless they are already a member. Raises: NoSuchEntity, LimitExceeded."""

    def edit(txn: IdentityTransaction) -> None:
        txn.need(Group, name)
        join(txn, name, user_name)

    change(identities, by, "AddUserToGroup", f"group/{name} {user_name}", edit)


def remove_member(identities: Identities, by: Actor, name: str, user_name: str) -> None:
    """Remove a user from a group, if they are a member. Raises: NoSuchEntity."""

    def edit(txn: IdentityTransaction) -> None:
        txn.need(Group, name)
        leave(txn, name, user_name)

    change(identities, by, "RemoveUserFromGroup", f"group/{name} {user_name}", edit)


def join(txn: IdentityTransaction, name: str, user_name: str) -> None:
    """Add a user to an existing group within a transaction. Raises: NoSuchEntity, LimitExceeded."""
    user = txn.need(User, user_name)
    if name not in user.groups:
        if len(user.groups) >= GROUPS_MAX:
            raise LimitExceeded(f"A user is in at most {GROUPS_MAX} groups.")
        txn.count(Group, name, 1)
        txn.put(replace(user, groups=(*user.groups, name)))


def leave(txn: IdentityTransaction, name: str, user_name: str) -> None:
    """Remove a user from a group within a transaction. Raises: NoSuchEntity."""
    user = txn.need(User, user_name)
    if name in user.groups:
        txn.count(Group, name, -1)
        txn.put(replace(user, groups=tuple(each for each in user.groups if each != name)))


def members_of(identities: Identities, name: str, after: str = "") -> Iterator[User]:
    """Yield a group's members in name order, starting after the name `after`. This scans all users."""
    return (user for user in paced(identities.all(User, after, f'"{name}"')) if name in user.groups)
