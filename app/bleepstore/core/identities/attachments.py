"""Operations that users, groups and roles share: managed and inline policies, tags and permissions boundaries."""

from __future__ import annotations

from collections.abc import Collection, Iterable
from dataclasses import replace
from typing import Final

from bleepstore.core.identities.directory import Identities
from bleepstore.core.identities.transaction import IdentityTransaction, change, check_name
from bleepstore.domain.identities import Actor, IdentityRecord, ManagedPolicy, PolicyTarget, Role, User
from bleepstore.domain.identity_errors import LimitExceeded, MalformedPolicyDocument, NoSuchEntity
from bleepstore.domain.policy import identity as identity_policies
from bleepstore.domain.policy.conditions import Malformed

POLICIES_MAX: Final = 20  # managed policies per identity
INLINE_MAX_CHARS: Final = 10_240  # total for an identity's inline policies, excluding whitespace
INLINE_STORED_MAX_CHARS: Final = 131_072  # the same total including whitespace
REWRITTEN_GROWTH_MAX: Final = 2  # the factor by which a rewritten policy may exceed the size limit


def attach_policy(identities: Identities, by: Actor, of: type[PolicyTarget], name: str, policy: str) -> None:
    """Attach a managed policy to an identity, unless it is already attached. Raises: NoSuchEntity, LimitExceeded."""

    def edit(txn: IdentityTransaction) -> None:
        holder = txn.need(of, name)
        if policy not in holder.policies:
            use_policy(txn, policy)
            if len(holder.policies) >= POLICIES_MAX:
                raise LimitExceeded(f"A {of.kind} has at most {POLICIES_MAX} managed policies.")
            txn.put(replace(holder, policies=(*holder.policies, policy)))

    change(identities, by, f"Attach{of.kind.title()}Policy", f"{of.kind}/{name} {policy}", edit)


def detach_policy(identities: Identities, by: Actor, of: type[PolicyTarget], name: str, policy: str) -> None:
    """Detach a managed policy. Raises: NoSuchEntity if the identity does not exist or does not have the policy."""

    def edit(txn: IdentityTransaction) -> None:
        holder = txn.need(of, name)
        if policy not in holder.policies:
            raise NoSuchEntity(f"The {of.kind} {name} does not have the policy {policy}.")
        txn.count(ManagedPolicy, policy, -1)
        txn.put(replace(holder, policies=tuple(each for each in holder.policies if each != policy)))

    change(identities, by, f"Detach{of.kind.title()}Policy", f"{of.kind}/{name} {policy}", edit)


def put_inline_policy(
    identities: Identities, by: Actor, of: type[PolicyTarget], name: str, policy: str, text: str
) -> None:
    """Add or replace an inline policy.

    Raises: NoSuchEntity, MalformedPolicyDocument, LimitExceeded, ValidationError (invalid policy name).
    """
    check_name("policy", policy)
    check_inline_size(of, [text])
    text = checked(text, INLINE_MAX_CHARS)

    def edit(txn: IdentityTransaction) -> None:
        holder = txn.need(of, name)
        inline = {**holder.inline, policy: text}
        check_inline_size(of, inline.values())
        txn.put(replace(holder, inline=inline))

    change(identities, by, f"Put{of.kind.title()}Policy", f"{of.kind}/{name} {policy}", edit)


def check_inline_size(of: type[PolicyTarget], texts: Iterable[str]) -> None:
    """Raise LimitExceeded if these inline policies are too large in total."""
    whole = "".join(texts)
    if len(whole) > INLINE_STORED_MAX_CHARS or identity_policies.size_chars(whole) > INLINE_MAX_CHARS:
        raise LimitExceeded(
            f"The inline policies of a {of.kind} have at most {INLINE_MAX_CHARS} characters together, or "
            f"{INLINE_STORED_MAX_CHARS} with white space. Use managed policies for more."
        )


def delete_inline_policy(identities: Identities, by: Actor, of: type[PolicyTarget], name: str, policy: str) -> None:
    """Delete an inline policy. Raises: NoSuchEntity."""

    def edit(txn: IdentityTransaction) -> None:
        holder = txn.need(of, name)
        if policy not in holder.inline:
            raise NoSuchEntity(f"The {of.kind} {name} has no inline policy {policy}.")
        inline = {each: text for each, text in holder.inline.items() if each != policy}
        txn.put(replace(holder, inline=inline))

    change(identities, by, f"Delete{of.kind.title()}Policy", f"{of.kind}/{name} {policy}", edit)


def set_boundary(identities: Identities, by: Actor, of: type[User | Role], name: str, policy: str) -> None:
    """Set the permissions boundary of a user or role. An empty `policy` removes it. Raises: NoSuchEntity."""

    def edit(txn: IdentityTransaction) -> None:
        holder = txn.need(of, name)
        if holder.boundary == policy:
            return
        if policy:
            use_boundary(txn, policy)
        if holder.boundary:
            txn.count_boundary(holder.boundary, -1)
        txn.put(replace(holder, boundary=policy))

    action = f"{'Put' if policy else 'Delete'}{of.kind.title()}PermissionsBoundary"
    change(identities, by, action, f"{of.kind}/{name} {policy}", edit)


def tag(
    identities: Identities, by: Actor, of: type[IdentityRecord], name: str, tags: Iterable[tuple[str, str]]
) -> None:
    """Add tags, replacing any with the same keys. Raises: NoSuchEntity, ValidationError, LimitExceeded."""
    added = tuple(tags)
    replaced = {key.lower() for key, _ in added}

    def edit(txn: IdentityTransaction) -> None:
        record = txn.need(of, name)
        kept = tuple(each for each in record.tags if each[0].lower() not in replaced)
        txn.put(replace(record, tags=(*kept, *added)))

    change(identities, by, f"Tag{of.kind.title()}", f"{of.kind}/{name}", edit)


def untag(identities: Identities, by: Actor, of: type[IdentityRecord], name: str, keys: Collection[str]) -> None:
    """Remove tags. Raises: NoSuchEntity."""
    gone = {key.lower() for key in keys}

    def edit(txn: IdentityTransaction) -> None:
        record = txn.need(of, name)
        txn.put(replace(record, tags=tuple(each for each in record.tags if each[0].lower() not in gone)))

    change(identities, by, f"Untag{of.kind.title()}", f"{of.kind}/{name}", edit)


def use_policy(txn: IdentityTransaction, name: str) -> None:
    """Increment a managed policy's attachment count. Raises: NoSuchEntity if the policy does not exist."""
    _need_policy(txn, name)
    txn.count(ManagedPolicy, name, 1)


def use_boundary(txn: IdentityTransaction, name: str) -> None:
    """Increment the count of identities that use a policy as their permissions boundary. Raises: NoSuchEntity."""
    _need_policy(txn, name)
    txn.count_boundary(name, 1)


def _need_policy(txn: IdentityTransaction, name: str) -> None:
    if txn.find(ManagedPolicy, name) is None and txn.identities.policy(name) is None:
        raise NoSuchEntity(f"Policy {name} does not exist or is not attachable.")


def release(txn: IdentityTransaction, holder: PolicyTarget) -> None:
    """Release the managed policies and permissions boundary of an identity that is being deleted.

    This decrements the reference count of each of those policies.
    """
    for policy in holder.policies:
        txn.count(ManagedPolicy, policy, -1)
    if isinstance(holder, User | Role) and holder.boundary:
        txn.count_boundary(holder.boundary, -1)


def checked(text: str, max_chars: int = identity_policies.IDENTITY_POLICY_MAX_CHARS, sent: str = "") -> str:
    """Validate a policy document and return the text to store. Raises: MalformedPolicyDocument.

    If `text` is the server's rewriting of `sent`, whose size the caller has checked, it may be larger.
    """
    try:
        return identity_policies.check(text, max_chars * REWRITTEN_GROWTH_MAX if sent else max_chars)
    except Malformed as error:
        raise MalformedPolicyDocument(str(error)) from None
