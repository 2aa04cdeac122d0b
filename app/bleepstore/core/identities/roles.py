"""IAM roles, which callers assume temporarily, and the OpenID Connect providers whose users may assume them."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import replace
from typing import Final

from bleepstore.core.identities import attachments, bindings
from bleepstore.core.identities.directory import Identities
from bleepstore.core.identities.transaction import IdentityTransaction, change
from bleepstore.domain.identities import Actor, Kind, Provider, Role, TrustBinding, new_id
from bleepstore.domain.identity_errors import DeleteConflict, MalformedPolicyDocument, ValidationError
from bleepstore.domain.policy import identity as identity_policies
from bleepstore.domain.policy.bindings import binding
from bleepstore.domain.policy.conditions import Malformed
from bleepstore.domain.types import Tags

SESSION_MIN_S: Final = 3_600  # the lowest allowed MaxSessionDuration
SESSION_MAX_S: Final = 43_200


def create_role(
    identities: Identities,
    by: Actor,
    name: str,
    trust: str,
    now_ms: int,
    *,
    path: str = "/",
    description: str = "",
    session_max_s: int = 3_600,
    tags: Tags = (),
    boundary: str = "",
) -> Role:
    """Create a role.

    Raises: EntityAlreadyExists, ValidationError, MalformedPolicyDocument, and NoSuchEntity if the policy that is given
    as the permissions boundary does not exist.
    """
    _check_session(session_max_s)
    role = Role(
        name=name, id=new_id(Kind.ROLE), path=path, created_ms=now_ms, tags=tags, trust=_trust(identities, trust),
        description=description, session_max_s=session_max_s, boundary=boundary,
    )  # fmt: skip

    def edit(txn: IdentityTransaction) -> Role:
        if boundary:
            attachments.use_boundary(txn, boundary)
        txn.add(role)
        _bind(txn, role)
        return role

    return change(identities, by, "CreateRole", f"role/{name}", edit)


def update_role(
    identities: Identities, by: Actor, name: str, *, description: str | None = None, session_max_s: int | None = None
) -> None:
    """Change a role's description or maximum session duration. Raises: NoSuchEntity, ValidationError."""
    if session_max_s is not None:
        _check_session(session_max_s)

    def edit(txn: IdentityTransaction) -> None:
        role = txn.need(Role, name)
        txn.put(
            replace(
                role,
                description=role.description if description is None else description,
                session_max_s=session_max_s or role.session_max_s,
            )
        )

    change(identities, by, "UpdateRole", f"role/{name}", edit)


def update_trust(identities: Identities, by: Actor, name: str, trust: str) -> None:
    """Replace a role's trust policy, and bind it to the present ids. Raises: NoSuchEntity, MalformedPolicyDocument."""
    text = _trust(identities, trust)

    def edit(txn: IdentityTransaction) -> None:
        old = bindings.of_role(identities, role := txn.need(Role, name))
        txn.put(role := replace(role, trust=text))
        _bind(txn, role, old)

    change(identities, by, "UpdateAssumeRolePolicy", f"role/{name}", edit)


def bind_trust_again(identities: Identities, by: Actor, name: str) -> None:
    """Bind a role's trust policy to those who have its names now. Raises: NoSuchEntity."""

    def edit(txn: IdentityTransaction) -> None:
        role = txn.need(Role, name)
        txn.find(TrustBinding, role.id)
        if (ids := bindings.renewed(identities, bindings.of_role(identities, role))) is not None:
            txn.put(TrustBinding(name=role.id, ids=binding(role.trust, ids)))

    change(identities, by, "UpdateAssumeRolePolicy", f"role/{name}", edit)


def delete_role(identities: Identities, by: Actor, name: str) -> None:
    """Delete a role. Raises: NoSuchEntity, DeleteConflict (the role still has policies)."""

    def edit(txn: IdentityTransaction) -> None:
        role = txn.need(Role, name)
        if role.policies or role.inline:
            raise DeleteConflict("Cannot delete entity, must detach all policies first.")
        attachments.release(txn, role)
        txn.drop(role)

    change(identities, by, "DeleteRole", f"role/{name}", edit)


def create_provider(identities: Identities, by: Actor, provider: Provider) -> None:
    """Add an OpenID Connect provider. Raises: EntityAlreadyExists, ValidationError."""
    target = f"provider/{provider.name}"
    change(identities, by, "CreateOpenIDConnectProvider", target, lambda txn: txn.add(provider))


def update_provider(identities: Identities, by: Actor, name: str, edit: Callable[[Provider], Provider]) -> None:
    """Replace an OpenID Connect provider's record with the result of `edit`. Raises: NoSuchEntity."""
    change(
        identities,
        by,
        "UpdateOpenIDConnectProvider",
        f"provider/{name}",
        lambda txn: txn.put(edit(txn.need(Provider, name))),
    )


def delete_provider(identities: Identities, by: Actor, name: str) -> None:
    """Delete an OpenID Connect provider. Raises: NoSuchEntity."""
    change(
        identities,
        by,
        "DeleteOpenIDConnectProvider",
        f"provider/{name}",
        lambda txn: txn.drop(txn.need(Provider, name)),
    )


def _trust(identities: Identities, text: str) -> str:
    try:
        return identity_policies.check_trust(text, identities.is_known)
    except Malformed as error:
        raise MalformedPolicyDocument(str(error)) from None


def _bind(txn: IdentityTransaction, role: Role, old: bindings.Bound | None = None) -> None:
    stored = txn.find(TrustBinding, role.id)
    if names := identity_policies.load_trust(role.trust).names:
        ids = bindings.with_renamed(txn.identities, old, bindings.present_ids(txn.identities.id_of, names))
        txn.put(TrustBinding(name=role.id, ids=binding(role.trust, ids)))
    elif stored is not None:
        txn.drop(stored)


def _check_session(session_max_s: int) -> None:
    if not SESSION_MIN_S <= session_max_s <= SESSION_MAX_S:
        raise ValidationError(f"MaxSessionDuration is from {SESSION_MIN_S} to {SESSION_MAX_S} seconds.")
