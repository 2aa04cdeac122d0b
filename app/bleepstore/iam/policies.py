"""IAM actions on managed policies, both customer-managed and built-in."""

from __future__ import annotations

import re
from collections import Counter
from collections.abc import Iterator
from heapq import merge
from typing import NamedTuple

from bleepstore.core.identities import policies
from bleepstore.core.identities.directory import Identities
from bleepstore.core.identities.transaction import check_name
from bleepstore.domain.identities import Group, ManagedPolicy, PolicyTarget, Role, User
from bleepstore.domain.identity_errors import NoSuchEntity, ValidationError
from bleepstore.domain.names import shown
from bleepstore.domain.xml_text import element, optional
from bleepstore.iam import responses, targets
from bleepstore.iam.call import Call

_VERSION = re.compile("v([0-9]{1,9})")
_USAGES = ("", "PermissionsPolicy", "PermissionsBoundary")
_SCOPES = ("All", "AWS", "Local")


def create_policy(call: Call) -> str:
    name, text, path, tags = call.need("PolicyName"), call.need("PolicyDocument"), call.get("Path", "/"), call.tags()
    call.require(call.action, f"policy{path}{name}", targets.keys_of_tags(tags))
    check_name("policy", name)  # as at AWS; only the admin APIs allow ":" and "/" in names
    found = policies.create_policy(
        call.identities,
        call.by,
        name,
        text,
        call.request.store.now_ms(),
        path=path,
        description=call.get("Description"),
        tags=tags,
    )
    return f"<Policy>{_in_full(found, Uses(Counter(), Counter()))}</Policy>"


def get_policy(call: Call) -> str:
    found = targets.policy(call)
    return f"<Policy>{_in_full(found, Uses.of(call.identities, [found]))}</Policy>"


def list_policies(call: Call) -> str:
    prefix, scope, usage = call.get("PathPrefix", "/"), call.get("Scope", "All"), call.get("PolicyUsageFilter")
    if scope not in _SCOPES or usage not in _USAGES:
        raise ValidationError(
            "Scope must be All, AWS or Local. PolicyUsageFilter must be PermissionsPolicy or PermissionsBoundary."
        )
    call.require(call.action, f"policy{prefix}")
    marker = call.get("Marker")
    built_in = [] if scope == "Local" else [*call.identities.built_in_policies()]
    own = () if scope == "AWS" else call.identities.all(ManagedPolicy, marker)
    uses = Uses.of(call.identities, built_in)

    def is_wanted(policy: ManagedPolicy) -> bool:
        attached, boundaries = uses.counts(policy)
        used = {"": attached + boundaries, "PermissionsPolicy": attached, "PermissionsBoundary": boundaries}[usage]
        return policy.path.startswith(prefix) and bool(used or not (usage or call.get("OnlyAttached") == "true"))

    first = (each for each in built_in if each.name > marker)
    found = filter(is_wanted, merge(first, own, key=lambda policy: policy.name))
    return responses.page(call, "Policies", found, lambda policy: responses.policy(policy, *uses.counts(policy)))


def delete_policy(call: Call) -> None:
    policies.delete_policy(call.identities, call.by, targets.own_policy(call).name, with_versions=False)


def _in_full(found: ManagedPolicy, uses: Uses) -> str:
    summary = responses.policy(found, *uses.counts(found))
    return f"{summary}{optional('Description', found.description)}{responses.tags(found.tags) if found.tags else ''}"


class Uses(NamedTuple):
    """Two counts for each managed policy: its attachments to identities, and its uses as a permissions boundary.

    A customer-managed policy stores both counts in its own record. For built-in policies, `of()` computes the counts by
    scanning all identities.
    """

    attached: Counter[str]
    boundaries: Counter[str]

    def counts(self, policy: ManagedPolicy) -> tuple[int, int]:
        if policy.is_builtin:
            return self.attached[policy.name], self.boundaries[policy.name]
        return max(0, policy.uses), max(0, policy.boundaries)

    @classmethod
    def of(cls, identities: Identities, found: list[ManagedPolicy]) -> Uses:
        uses = cls(Counter(), Counter())
        built_in = [policy.name for policy in found if policy.is_builtin]
        if built_in:
            for identity in all_policy_targets(identities, containing=f'"{built_in[0]}"' if len(built_in) == 1 else ""):
                uses.attached.update(identity.policies)
                if isinstance(identity, User | Role) and identity.boundary:
                    uses.boundaries[identity.boundary] += 1
        return uses


def all_policy_targets(identities: Identities, after: str = "", containing: str = "") -> Iterator[PolicyTarget]:
    """Yield all groups, roles and users, starting after the pagination marker `after` ("KIND/NAME").

    `containing` is an optional quick filter: an identity is skipped unless the text of its stored record has that
    substring.
    """
    kind, _, name = after.partition("/")
    kinds: tuple[type[PolicyTarget], ...] = (Group, Role, User)
    for of in kinds:
        if of.kind >= kind:
            yield from identities.all(of, name if of.kind == kind else "", containing)


# -- versions --------------------------------------------------------------------------------------------------------


def create_policy_version(call: Call) -> str:
    policy, text = targets.own_policy(call), call.need("PolicyDocument")
    is_default = call.get("SetAsDefault") == "true"
    now_ms = call.request.store.now_ms()
    new = policies.create_version(call.identities, call.by, policy.name, text, now_ms, is_default=is_default)
    version = responses.version(new, new.number if is_default else policy.default, with_document=False)
    return f"<PolicyVersion>{version}</PolicyVersion>"


def get_policy_version(call: Call) -> str:
    policy, number = targets.policy(call), _number(call)
    for version in policy.versions:
        if version.number == number:
            return f"<PolicyVersion>{responses.version(version, policy.default)}</PolicyVersion>"
    raise NoSuchEntity(f"Policy {policy.arn} version v{number} does not exist.")


def list_policy_versions(call: Call) -> str:
    """Return all versions of the policy, newest first and without their documents.

    A policy has only a few versions, so the response is not paginated.
    """
    policy = targets.policy(call)
    versions = (responses.version(each, policy.default, with_document=False) for each in reversed(policy.versions))
    return f"{responses.members('Versions', versions)}{responses.rest('')}"


def set_default_policy_version(call: Call) -> None:
    policies.set_default_version(call.identities, call.by, targets.own_policy(call).name, _number(call))


def delete_policy_version(call: Call) -> None:
    policies.delete_version(call.identities, call.by, targets.own_policy(call).name, _number(call))


def _number(call: Call) -> int:
    text = call.need("VersionId")
    match = _VERSION.fullmatch(text)
    if match is None:
        raise ValidationError(f"{shown(text)} is not a policy version id. Valid ids are v1, v2 and so on.")
    return int(match[1])


# -- entities that use a policy --------------------------------------------------------------------------------------


def list_entities_for_policy(call: Call) -> str:
    policy = targets.policy(call)
    usage, prefix, wanted = call.get("PolicyUsageFilter"), call.get("PathPrefix", "/"), call.get("EntityFilter")
    if usage not in _USAGES:
        raise ValidationError("PolicyUsageFilter must be PermissionsPolicy or PermissionsBoundary.")

    def has_it(identity: PolicyTarget) -> bool:
        if not identity.path.startswith(prefix) or wanted.lower() not in ("", identity.kind):
            return False
        is_limited = isinstance(identity, User | Role) and identity.boundary == policy.name
        return (usage != _USAGES[1] and is_limited) or (usage != _USAGES[2] and policy.name in identity.policies)

    found, is_truncated = responses.first(
        call, filter(has_it, all_policy_targets(call.identities, call.get("Marker"), f'"{policy.name}"'))
    )

    def render(of: type[PolicyTarget]) -> str:
        kind = of.kind.title()
        entries = (
            f"{element(f'{kind}Name', identity.name)}{element(f'{kind}Id', identity.id)}"
            for identity in found
            if isinstance(identity, of)
        )
        return responses.members(f"Policy{kind}s", entries)

    marker = f"{found[-1].kind}/{found[-1].name}" if is_truncated else ""
    return f"{render(Group)}{render(User)}{render(Role)}{responses.rest(marker)}"
