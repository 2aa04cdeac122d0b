"""Users and their access keys."""

from __future__ import annotations

import secrets
import time
from dataclasses import replace
from typing import Final

from bleepstore.core.identities import attachments, inheritance
from bleepstore.core.identities.directory import Identities
from bleepstore.core.identities.stamps import new_epoch
from bleepstore.core.identities.transaction import IdentityTransaction, change
from bleepstore.domain.identities import (
    ALL_OPENID,
    ALL_OPENID_ID,
    AccessKey,
    Actor,
    Group,
    Kind,
    User,
    UserSessions,
    new_id,
    new_secret,
)
from bleepstore.domain.identity_errors import DeleteConflict, LimitExceeded, NoSuchEntity, ValidationError
from bleepstore.domain.principals import ROOT, PolicyLimits
from bleepstore.domain.types import Tags

KEYS_MAX: Final = 40  # per user; AWS allows 2, and MinIO has no limit
GROUPS_MAX: Final = 100  # per user; AWS allows 10, and MinIO has no limit
KEY_MAX_CHARS: Final = 128
SECRET_MIN_CHARS: Final = 8


def create_user(
    identities: Identities,
    by: Actor,
    name: str,
    now_ms: int,
    *,
    path: str = "/",
    tags: Tags = (),
    boundary: str = "",
    policies: tuple[str, ...] = (),
    groups: tuple[str, ...] = (),
) -> User:
    """Create a user with the given managed policies and groups. Neither list may contain duplicates.

    Raises: EntityAlreadyExists, ValidationError, LimitExceeded, NoSuchEntity (the boundary, a policy or a group).
    """
    if len(policies) > attachments.POLICIES_MAX or len(groups) > GROUPS_MAX:
        raise LimitExceeded(
            f"A user has at most {attachments.POLICIES_MAX} managed policies and is in at most {GROUPS_MAX} groups."
        )

    def edit(txn: IdentityTransaction) -> User:
        if boundary:
            attachments.use_boundary(txn, boundary)
        for policy in policies:
            attachments.use_policy(txn, policy)
        for group in groups:
            txn.need(Group, group)
            txn.count(Group, group, 1)
        user = User(
            name=name, id=new_id(Kind.USER), path=path, created_ms=now_ms, tags=tags, boundary=boundary,
            policies=policies, groups=groups,
        )  # fmt: skip
        txn.add(user)
        return user

    return change(identities, by, "CreateUser", f"user/{name}", edit)


def delete_user(identities: Identities, by: Actor, name: str, *, with_all: bool = False) -> None:
    """Delete a user. If `with_all` is set, also remove their access keys, group memberships and policies.

    Raises: NoSuchEntity, DeleteConflict (the user has any of these, and `with_all` is not set).
    """

    def edit(txn: IdentityTransaction) -> None:
        user = txn.need(User, name)
        if not with_all:
            for belongings, what in (
                (user.keys, "access keys"), (user.groups, "groups"),
                (user.policies, "policies"), (user.inline, "policies"),
            ):  # fmt: skip
                if belongings:
                    raise DeleteConflict(f"Cannot delete entity, must remove its {what} first.")
        for group in user.groups:
            txn.count(Group, group, -1)
        for key in user.keys:
            txn.drop(txn.need(AccessKey, key))
        attachments.release(txn, user)
        txn.drop(_sessions_of(txn, user))
        txn.drop(user)

    change(identities, by, "DeleteUser", f"user/{name}", edit)


def update_user(identities: Identities, by: Actor, name: str, *, new_name: str = "", path: str = "") -> None:
    """Change a user's name or path. Raises: NoSuchEntity, EntityAlreadyExists, ValidationError."""

    def edit(txn: IdentityTransaction) -> None:
        user = txn.need(User, name)
        if new_name and new_name != name:
            txn.drop(user)
            txn.add(replace(user, name=new_name, path=path or user.path))
            txn.put(replace(_sessions_of(txn, user), renamed_to=new_name))
            for key in user.keys:
                txn.put(replace(txn.need(AccessKey, key), user=new_name))
        else:
            txn.put(replace(user, path=path or user.path))

    change(identities, by, "UpdateUser", f"user/{name} {new_name}".rstrip(), edit)


def enable_user(identities: Identities, by: Actor, name: str, *, is_enabled: bool) -> None:
    """Enable or disable a user.

    Enabling a user reactivates the user's access keys, which could give the caller (`by`) more access. It is therefore
    denied if one of those keys is less restricted than the caller's credentials. A key is less restricted if it expires
    later, or if a policy restricts the caller but not the key.

    Raises: NoSuchEntity, UnmodifiableEntity, AccessDenied.
    """

    def edit(txn: IdentityTransaction) -> None:
        switch_user(txn, txn.need(User, name), by, is_enabled=is_enabled)

    change(identities, by, "EnableUser" if is_enabled else "DisableUser", f"user/{name}", edit)


def switch_user(txn: IdentityTransaction, user: User, by: Actor, *, is_enabled: bool) -> None:
    """Store a user as enabled or disabled. A change begins a new epoch for each of their keys. Raises: AccessDenied."""
    txn.put(inheritance.switched(txn.identities, user, by, is_enabled=is_enabled))
    for name in user.keys if is_enabled != user.is_enabled else ():
        if (key := txn.find(AccessKey, name)) is not None:
            txn.put(replace(key, id=new_epoch()))


def revoke_sessions(identities: Identities, by: Actor, name: str) -> None:
    """Revoke a user's STS sessions, including those for assumed roles, and their logins, links and long requests.

    This also works for the root user and for users that are defined in the server's configuration, and for
    ALL_OPENID.

    Raises: NoSuchEntity.
    """

    def edit(txn: IdentityTransaction) -> None:
        if name == ALL_OPENID:
            user = User(name=name, id=ALL_OPENID_ID)
        else:
            configured = identities.root_user() if name == ROOT else identities.user(name)
            user = configured if configured is not None and configured.is_fixed else txn.need(User, name)
        txn.put(replace(_sessions_of(txn, user), revocation=secrets.token_urlsafe(12)))

    change(identities, by, "RevokeSessions", f"user/{name}", edit)


def _sessions_of(txn: IdentityTransaction, user: User) -> UserSessions:
    return txn.find(UserSessions, user.id) or UserSessions(name=user.id)


# -- access keys -------------------------------------------------------------------------------------------------


def create_key(
    identities: Identities,
    by: Actor,
    user_name: str,
    now_ms: int,
    *,
    key_id: str = "",
    secret: str = "",
    label: str = "",
    description: str = "",
    policy: str = "",
    expires_ms: int | None = None,
    is_enabled: bool = True,
    inherited: PolicyLimits = (),
    sent: str = "",
) -> tuple[AccessKey, str]:
    """Create an access key for a user or for the root user (ROOT), and return it with its secret.

    The id and secret are generated unless given. If the caller's own credentials are restricted by policies or have an
    expiry, the new key inherits those restrictions.
    Raises: NoSuchEntity, UnmodifiableEntity, EntityAlreadyExists, LimitExceeded, ValidationError,
    MalformedPolicyDocument.
    """
    new_key, new = key_id or new_id(Kind.KEY), secret or new_secret()
    check_key(new_key, new)
    sealed = identities.key.seal(new, new_key)
    narrowed = attachments.checked(policy, sent=sent) if policy else ""

    def edit(txn: IdentityTransaction) -> AccessKey:
        user = _owner(txn, user_name)
        if len(user.keys) >= KEYS_MAX:
            raise LimitExceeded(f"A user has at most {KEYS_MAX} access keys.")
        key = AccessKey(
            name=new_key, user=user_name, sealed=sealed, created_ms=now_ms, expires_ms=expires_ms, label=label,
            description=description, policy=narrowed, is_enabled=is_enabled, inherited=_checked_limits(inherited),
            id=new_epoch(), sent=sent,
        )  # fmt: skip
        key = inheritance.limited(key, by)
        txn.add(key)
        txn.put(replace(user, keys=(*user.keys, new_key)))
        return key

    made = change(identities, by, "CreateAccessKey", f"user/{user_name} {new_key}", edit)
    inheritance.report(new_key, by)
    return made, new


def update_key(
    identities: Identities,
    by: Actor,
    key_id: str,
    *,
    is_enabled: bool | None = None,
    secret: str = "",
    label: str | None = None,
    description: str | None = None,
    policy: str | None = None,
    expires_ms: int | None = None,
    never_expires: bool = False,
    inherited: PolicyLimits | None = None,
    sent: str = "",
) -> None:
    """Update the given fields of an access key. `policy` replaces the key's own policy and its inherited policies.

    Re-enabling a key, or changing its secret, policies or expiry, could give the caller (`by`) more access. Two rules
    apply to such a change:

    * The change is denied if the key is currently less restricted than the caller's credentials.
    * The updated key inherits the policies that restrict the caller, and expires no later than the caller's
      credentials.

    Raises: NoSuchEntity, AccessDenied, LimitExceeded, ValidationError, MalformedPolicyDocument.
    """
    if secret:
        check_key(key_id, secret)
    sealed = identities.key.seal(secret, key_id) if secret else ""
    narrowed = attachments.checked(policy, sent=sent) if policy else policy

    def edit(txn: IdentityTransaction) -> None:
        key = txn.need(AccessKey, key_id)
        changed = replace(
            key,
            is_enabled=key.is_enabled if is_enabled is None else is_enabled,
            sealed=sealed or key.sealed,
            label=key.label if label is None else label,
            description=key.description if description is None else description,
            policy=key.policy if narrowed is None else narrowed,
            sent=key.sent if narrowed is None else sent,
            inherited=key.inherited if narrowed is None else (),
            expires_ms=None if never_expires else key.expires_ms if expires_ms is None else expires_ms,
        )
        if inherited is not None:
            changed = replace(changed, inherited=_checked_limits(inherited))
        replace_key(txn, key, changed, by)

    change(identities, by, "UpdateAccessKey", key_id, edit)


def replace_key(txn: IdentityTransaction, before: AccessKey, after: AccessKey, by: Actor) -> None:
    """Store a changed key, in a new epoch if its logins and links must end. Raises: AccessDenied, LimitExceeded."""
    after = inheritance.changed(before, after, by)
    has_expired = before.expires_ms is not None and before.expires_ms <= time.time() * 1000
    if has_expired or before.is_enabled != after.is_enabled or not _have_same_secret(txn.identities, before, after):
        after = replace(after, id=new_epoch())
    txn.put(after)


def _have_same_secret(identities: Identities, before: AccessKey, after: AccessKey) -> bool:
    """Compare the decrypted secrets. Scripts often set the same secret again, which must not end any login."""
    return before.sealed == after.sealed or identities.secret_of(before) == identities.secret_of(after)


def _checked_limits(limits: PolicyLimits) -> PolicyLimits:
    return tuple(
        tuple(attachments.checked(each) if each.startswith("{") else each for each in limit) for limit in limits
    )


def delete_key(identities: Identities, by: Actor, key_id: str) -> None:
    """Delete an access key. Raises: NoSuchEntity."""

    def edit(txn: IdentityTransaction) -> None:
        key = txn.need(AccessKey, key_id)
        user = txn.find(User, key.user) or _owner(txn, key.user)  # a configured user may have taken the name
        txn.drop(key)
        txn.put(replace(user, keys=tuple(each for each in user.keys if each != key_id)))

    change(identities, by, "DeleteAccessKey", key_id, edit)


def keys_of(identities: Identities, user_name: str) -> list[AccessKey]:
    """Return a user's stored access keys, oldest first. Raises: NoSuchEntity."""
    user = identities.find(User, user_name)
    if user is None:
        if user_name != ROOT and user_name not in identities.fixed:
            raise NoSuchEntity(f"The user with name {user_name} cannot be found.")
        return []
    found = [identities.find(AccessKey, key) for key in user.keys]
    return [key for key in found if key is not None]


def _owner(txn: IdentityTransaction, name: str) -> User:
    """Return the record of the user `name`, in order to change that user's list of access keys.

    If the root user has no record yet, return a new one.

    Raises: NoSuchEntity, UnmodifiableEntity.
    """
    if name == ROOT:
        return txn.find(User, ROOT) or User(name=ROOT)
    return txn.need(User, name)


def check_key(key_id: str, secret: str) -> None:
    """Raise ValidationError if the access key id or the secret has an invalid length or invalid characters."""
    is_printable = key_id.isascii() and key_id.isprintable() and not set(" /,=") & set(key_id)
    if not 3 <= len(key_id) <= KEY_MAX_CHARS or not is_printable:
        raise ValidationError(
            f"An access key has 3 to {KEY_MAX_CHARS} printable ASCII characters, without blanks, "
            "slashes, commas and '='."
        )
    if not SECRET_MIN_CHARS <= len(secret) <= KEY_MAX_CHARS or not (secret.isascii() and secret.isprintable()):
        raise ValidationError(f"A secret key has {SECRET_MIN_CHARS} to {KEY_MAX_CHARS} printable ASCII characters.")
