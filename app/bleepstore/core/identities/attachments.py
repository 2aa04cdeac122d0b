"""What users, groups and roles have in common: policies, tags, and a boundary."""

from __future__ import annotations

from collections.abc import Collection, Iterable
from dataclasses import replace
from typing import Final

from bleepstore.core.identities.directory import Identities
from bleepstore.core.identities.transaction import Draft, change, check_name
from bleepstore.domain.identities import Actor, Holder, ManagedPolicy, Record, Role, User
from bleepstore.domain.identity_errors import LimitExceeded, MalformedPolicyDocument, NoSuchEntity
from bleepstore.domain.policy import identity as identity_policies
from bleepstore.domain.policy.conditions import Malformed

POLICIES_MAX: Final = 20  # managed ones of an identity
INLINE_MAX_CHARS: Final = 10_240  # of all inline policies of an identity, white space not counted
INLINE_STORED_MAX_CHARS: Final = 131_072  # with white space


def attach_policy(identities: Identities, by: Actor, of: type[Holder], name: str, policy: str) -> None:
    """Give an identity a managed policy. One that it has already is no error. Raises: NoSuchEntity, LimitExceeded."""

    def edit(draft: Draft) -> None:
        holder = draft.need(of, name)
        if policy not in holder.policies:
            use_policy(draft, policy)
            if len(holder.policies) >= POLICIES_MAX:
                raise LimitExceeded(f"A {of.kind} has at most {POLICIES_MAX} managed policies.")
            draft.put(replace(holder, policies=(*holder.policies, policy)))

    change(identities, by, f"Attach{of.kind.title()}Policy", f"{of.kind}/{name} {policy}", edit)


def detach_policy(identities: Identities, by: Actor, of: type[Holder], name: str, policy: str) -> None:
    """Raises: NoSuchEntity, also if the identity does not have the policy."""

    def edit(draft: Draft) -> None:
        holder = draft.need(of, name)
        if policy not in holder.policies:
            raise NoSuchEntity(f"The {of.kind} {name} does not have the policy {policy}.")
        draft.count(ManagedPolicy, policy, -1)
        draft.put(replace(holder, policies=tuple(each for each in holder.policies if each != policy)))

    change(identities, by, f"Detach{of.kind.title()}Policy", f"{of.kind}/{name} {policy}", edit)


def put_inline_policy(identities: Identities, by: Actor, of: type[Holder], name: str, policy: str, text: str) -> None:
    """Raises: NoSuchEntity, MalformedPolicyDocument, LimitExceeded, ValidationError (the name of the policy)."""
    check_name("policy", policy)
    _check_inline_size(of, [text])
    text = checked(text, INLINE_MAX_CHARS)

    def edit(draft: Draft) -> None:
        holder = draft.need(of, name)
        inline = {**holder.inline, policy: text}
        _check_inline_size(of, inline.values())
        draft.put(replace(holder, inline=inline))

    change(identities, by, f"Put{of.kind.title()}Policy", f"{of.kind}/{name} {policy}", edit)


def _check_inline_size(of: type[Holder], texts: Iterable[str]) -> None:
    """Raises: LimitExceeded."""
    whole = "".join(texts)
    if len(whole) > INLINE_STORED_MAX_CHARS or identity_policies.size_chars(whole) > INLINE_MAX_CHARS:
        raise LimitExceeded(
            f"The inline policies of a {of.kind} have at most {INLINE_MAX_CHARS} characters together, or "
            f"{INLINE_STORED_MAX_CHARS} with white space. Use managed policies for more."
        )


def delete_inline_policy(identities: Identities, by: Actor, of: type[Holder], name: str, policy: str) -> None:
    """Raises: NoSuchEntity."""

    def edit(draft: Draft) -> None:
        holder = draft.need(of, name)
        if policy not in holder.inline:
            raise NoSuchEntity(f"The {of.kind} {name} has no inline policy {policy}.")
        inline = {each: text for each, text in holder.inline.items() if each != policy}
        draft.put(replace(holder, inline=inline))

    change(identities, by, f"Delete{of.kind.title()}Policy", f"{of.kind}/{name} {policy}", edit)


def set_boundary(identities: Identities, by: Actor, of: type[User | Role], name: str, policy: str) -> None:
    """Limit what the policies of a user or a role can allow; with an empty `policy`, not any more. Raises: NoSuchEntity."""

    def edit(draft: Draft) -> None:
        holder = draft.need(of, name)
        if holder.boundary == policy:
            return
        if policy:
            use_boundary(draft, policy)
        if holder.boundary:
            draft.count_boundary(holder.boundary, -1)
        draft.put(replace(holder, boundary=policy))

    action = f"{'Put' if policy else 'Delete'}{of.kind.title()}PermissionsBoundary"
    change(identities, by, action, f"{of.kind}/{name} {policy}", edit)


def tag(identities: Identities, by: Actor, of: type[Record], name: str, tags: Iterable[tuple[str, str]]) -> None:
    """Add tags, or replace those with the same keys. Raises: NoSuchEntity, ValidationError, LimitExceeded."""
    added = tuple(tags)
    replaced = {key.lower() for key, _ in added}

    def edit(draft: Draft) -> None:
        record = draft.need(of, name)
        kept = tuple(each for each in record.tags if each[0].lower() not in replaced)
        draft.put(replace(record, tags=(*kept, *added)))

    change(identities, by, f"Tag{of.kind.title()}", f"{of.kind}/{name}", edit)


def untag(identities: Identities, by: Actor, of: type[Record], name: str, keys: Collection[str]) -> None:
    """Remove tags. Raises: NoSuchEntity."""
    gone = {key.lower() for key in keys}

    def edit(draft: Draft) -> None:
        record = draft.need(of, name)
        draft.put(replace(record, tags=tuple(each for each in record.tags if each[0].lower() not in gone)))

    change(identities, by, f"Untag{of.kind.title()}", f"{of.kind}/{name}", edit)


def use_policy(draft: Draft, name: str) -> None:
    """Count that an identity gets a managed policy. Raises: NoSuchEntity if there is no such policy."""
    _need_policy(draft, name)
    draft.count(ManagedPolicy, name, 1)


def use_boundary(draft: Draft, name: str) -> None:
    """Count that a managed policy limits an identity. Raises: as `use_policy`."""
    _need_policy(draft, name)
    draft.count_boundary(name, 1)


def _need_policy(draft: Draft, name: str) -> None:
    if draft.find(ManagedPolicy, name) is None and draft.identities.policy(name) is None:
        raise NoSuchEntity(f"Policy {name} does not exist or is not attachable.")


def release(draft: Draft, holder: Holder) -> None:
    """Count that an identity, which is being deleted, has its policies no longer."""
    for policy in holder.policies:
        draft.count(ManagedPolicy, policy, -1)
    if isinstance(holder, User | Role) and holder.boundary:
        draft.count_boundary(holder.boundary, -1)


def checked(text: str, max_chars: int = identity_policies.IDENTITY_POLICY_MAX_CHARS) -> str:
    """Return the text of a policy as it is to be stored. Raises: MalformedPolicyDocument."""
    try:
        return identity_policies.check(text, max_chars)
    except Malformed as error:
        raise MalformedPolicyDocument(str(error)) from None


__all__ = [
    "attach_policy", "checked", "delete_inline_policy", "detach_policy", "put_inline_policy", "release", "set_boundary",
    "tag", "untag", "use_boundary", "use_policy",
]  # fmt: skip
