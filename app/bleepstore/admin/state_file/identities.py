"""The sections `policies`, `groups`, `users` and `roles`.

A field changes in one commit, so that a new Allow never applies without the Deny that comes with it.
"""

from __future__ import annotations

import json
from collections.abc import Callable
from dataclasses import replace
from functools import partial
from typing import Any, Final

from bleepstore.admin.permissions import find_identity
from bleepstore.admin.state_file.sections import Field, Omitted, Section, fixed_field, quota_field
from bleepstore.admin.state_file.workspace import Workspace
from bleepstore.config.state_file.schema import Entry
from bleepstore.core.buckets import quotas
from bleepstore.core.identities import attachments, bindings, groups, minio_users, policies, roles, users
from bleepstore.core.identities.transaction import IdentityTransaction, change, check_name
from bleepstore.domain.identities import Group, IdentityRecord, ManagedPolicy, PolicyTarget, Role, User
from bleepstore.domain.policy.identity import ADMIN_POLICY_MAX_CHARS
from bleepstore.domain.principals import ROOT


def text_of(policy: Entry | str | None) -> str:
    return json.dumps(policy, ensure_ascii=False) if isinstance(policy, dict) else policy or ""


def names_of(of: type[IdentityRecord], space: Workspace) -> list[str]:
    found = (each.name for each in space.identities.all(of))
    return [name for name in found if not (of is User and (name == ROOT or name in space.identities.fixed))]


def find(of: type[IdentityRecord], space: Workspace, name: str) -> Any:
    return find_identity(space.identities, of, name)


def _reader(
    of: type[IdentityRecord], attribute: str, convert: Callable[[Any], Any] = str, default: object = ""
) -> Callable[[Workspace, str], Any]:
    """Return a `Field.read` for an attribute of a record."""

    def read(space: Workspace, name: str) -> Any:
        value = getattr(find(of, space, name) or space.identities.need(of, name), attribute)
        return None if value in (default, (), {}) else convert(value)

    return read


def _enabled_field(of: type[IdentityRecord], switch: Callable[..., None]) -> Field:
    """Return the field `enabled`. Pruning keeps its value, so that a disabled identity stays disabled."""
    return Field(
        _reader(of, "is_enabled", bool, default=True),
        lambda space, name, value: switch(space.identities, space.by, name, is_enabled=value),
        Omitted.KEPT,
    )


def _policy_fields(of: type[PolicyTarget]) -> dict[str, Field]:
    def documents(inline: dict[str, str]) -> Entry:
        return {name: json.loads(text) for name, text in sorted(inline.items())}

    return {
        "path": fixed_field(_reader(of, "path", default="/"), "/"),
        "inline_policies": Field(_reader(of, "inline", documents), partial(_set_inline_policies, of)),
        "policies": Field(_reader(of, "policies", sorted), partial(_set_policies, of), Omitted.REMOVED),
    }


def _set_policies(of: type[PolicyTarget], space: Workspace, name: str, wanted: list[str] | None) -> None:
    minio_users.change_policies(space.identities, space.by, of, name, lambda _: wanted or ())


def _set_inline_policies(of: type[PolicyTarget], space: Workspace, name: str, wanted: Entry | None) -> None:
    texts = {policy: text_of(document) for policy, document in (wanted or {}).items()}
    attachments.check_inline_size(of, texts.values())
    for policy, text in texts.items():
        check_name("policy", policy)
        attachments.checked(text, attachments.INLINE_MAX_CHARS)
    actions = [
        (f"{'Put' if policy in texts else 'Delete'}{of.kind.title()}Policy", f"{of.kind}/{name} {policy}")
        for policy in {**find(of, space, name).inline, **texts}
    ]
    _commit(space, actions, lambda txn: txn.put(replace(txn.need(of, name), inline=texts)))


def _commit(space: Workspace, actions: list[tuple[str, str]], edit: Callable[[IdentityTransaction], None]) -> None:
    """Do the work of several IAM actions in one commit, and log each with its target."""
    if actions:
        change(space.identities, space.by, *actions[0], edit)
    for action in actions[1:]:
        space.identities.log(space.by, *action)


def _principal_fields(of: type[User | Role]) -> dict[str, Field]:
    def set_boundary(space: Workspace, name: str, policy: str | None) -> None:
        attachments.set_boundary(space.identities, space.by, of, name, policy or "")

    def set_tags(space: Workspace, name: str, wanted: dict[str, str] | None) -> None:
        tags = wanted or {}
        verbs = ["Untag", "Tag"] if dict(find(of, space, name).tags).keys() - tags.keys() else ["Tag"]
        actions = [(f"{verb}{of.kind.title()}", f"{of.kind}/{name}") for verb in verbs]
        _commit(space, actions, lambda txn: txn.put(replace(txn.need(of, name), tags=tuple(tags.items()))))

    return {
        "boundary": Field(_reader(of, "boundary"), set_boundary),
        "tags": Field(_reader(of, "tags", lambda tags: dict(sorted(tags))), set_tags),
        **_policy_fields(of),
    }


def _create_policy(space: Workspace, name: str, entry: Entry) -> None:
    policies.create_policy(
        space.identities, space.by, name, text_of(entry["document"]), space.store.now_ms(),
        path=entry.get("path", "/"), description=entry.get("description", ""), max_chars=ADMIN_POLICY_MAX_CHARS,
    )  # fmt: skip


def _set_document(space: Workspace, name: str, document: Entry) -> None:
    policies.put_policy(space.identities, space.by, name, text_of(document), space.store.now_ms())


def _set_description(space: Workspace, name: str, text: str) -> None:
    actions = [("UpdatePolicy", f"policy/{name}")]
    _commit(space, actions, lambda txn: txn.put(replace(txn.need(ManagedPolicy, name), description=text)))


def _create(create: Callable[..., object], space: Workspace, name: str, entry: Entry) -> None:
    trust = [text_of(entry["trust"])] if "trust" in entry else []
    create(space.identities, space.by, name, *trust, space.store.now_ms(), path=entry.get("path", "/"))


def _set_groups(space: Workspace, name: str, wanted: list[str] | None) -> None:
    old, new = set(find(User, space, name).groups), set(wanted or ())
    changed = sorted(new - old) + sorted(old - new)

    def edit(batch: list[str], txn: IdentityTransaction) -> None:
        for group in batch:
            txn.need(Group, group)
            (groups.join if group in new else groups.leave)(txn, group, name)

    for start in range(0, len(changed), minio_users.MEMBERS_PER_COMMIT):
        batch = changed[start : start + minio_users.MEMBERS_PER_COMMIT]
        actions = [
            ("AddUserToGroup" if each in new else "RemoveUserFromGroup", f"group/{each} {name}") for each in batch
        ]
        _commit(space, actions, partial(edit, batch))


def _set_trust(space: Workspace, name: str, trust: Entry) -> None:
    if trust == json.loads(space.identities.need(Role, name).trust):
        roles.bind_trust_again(space.identities, space.by, name)
    else:
        roles.update_trust(space.identities, space.by, name, text_of(trust))


def _has_stale_trust(space: Workspace, name: str) -> bool:
    identities = space.identities
    return bindings.renewed(identities, bindings.of_role(identities, identities.need(Role, name))) is not None


def _role_field(attribute: str, default: Any) -> Field:
    def write(space: Workspace, name: str, value: Any) -> None:
        roles.update_role(space.identities, space.by, name, **{attribute: default if value is None else value})

    return Field(_reader(Role, attribute, type(default), default), write)


def _delete_role(space: Workspace, name: str) -> None:
    def edit(txn: IdentityTransaction) -> None:
        attachments.release(txn, role := txn.need(Role, name))
        txn.drop(role)

    _commit(space, [("DeleteRole", f"role/{name}")], edit)


POLICIES: Final = Section(
    noun="policy",
    names=partial(names_of, ManagedPolicy),
    find=partial(find, ManagedPolicy),
    create=_create_policy,
    delete=lambda space, name: policies.delete_policy(space.identities, space.by, name),
    fields={
        "path": fixed_field(_reader(ManagedPolicy, "path", default="/"), "/"),
        "description": Field(_reader(ManagedPolicy, "description"), _set_description, Omitted.KEPT),
        "document": Field(_reader(ManagedPolicy, "document", json.loads), _set_document),
    },
)
GROUPS: Final = Section(
    noun="group", names=partial(names_of, Group), find=partial(find, Group),
    create=partial(_create, groups.create_group),
    delete=lambda space, name: groups.delete_group(space.identities, space.by, name, with_policies=True),
    fields={"enabled": _enabled_field(Group, groups.enable_group), **_policy_fields(Group)},
)  # fmt: skip
USERS: Final = Section(
    noun="user",
    names=partial(names_of, User),
    find=partial(find, User),
    create=partial(_create, users.create_user),
    delete=lambda space, name: minio_users.delete_account(space.identities, space.by, name),
    fields={
        "enabled": _enabled_field(User, users.enable_user),
        **_principal_fields(User),
        "groups": Field(_reader(User, "groups", sorted), _set_groups),
        "quota": quota_field(quotas.user_quota, quotas.set_user_quota),
    },
)
ROLES: Final = Section(
    noun="role",
    names=partial(names_of, Role),
    find=partial(find, Role),
    create=partial(_create, roles.create_role),
    delete=_delete_role,
    fields={
        "description": _role_field("description", ""),
        "session_max_s": _role_field("session_max_s", roles.SESSION_MIN_S),
        "trust": Field(_reader(Role, "trust", json.loads), _set_trust, is_stale=_has_stale_trust),
        **_principal_fields(Role),
    },
)
