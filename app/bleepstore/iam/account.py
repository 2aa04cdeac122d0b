"""Account-wide IAM actions: GetAccountSummary and GetAccountAuthorizationDetails."""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from itertools import chain

from bleepstore.core.identities import attachments, policies, users
from bleepstore.domain.identities import Group, IdentityRecord, ManagedPolicy, Provider, Role, User
from bleepstore.domain.identity_errors import ValidationError
from bleepstore.domain.policy.identity import IDENTITY_POLICY_MAX_CHARS
from bleepstore.iam import responses
from bleepstore.iam.call import Call
from bleepstore.iam.policies import Uses


def get_account_summary(call: Call) -> str:
    """Return the account's entity counts and quotas. AWS quotas that this server does not have are omitted."""
    call.require(call.action, "*")
    identities = call.identities
    own = [len(policy.versions) for policy in identities.all(ManagedPolicy)]
    numbers = {
        "Users": _count(identities.users()),
        "Groups": _count(identities.all(Group)),
        "Roles": _count(identities.all(Role)),
        "Policies": len(own),
        "PolicyVersionsInUse": sum(own),
        "Providers": _count(identities.all(Provider)),
        "AccountAccessKeysPresent": 1,
        "AccountMFAEnabled": 0,
        "AccountPasswordPresent": 0,
        "MFADevices": 0,
        "MFADevicesInUse": 0,
        "InstanceProfiles": 0,
        "ServerCertificates": 0,
        "AccessKeysPerUserQuota": users.KEYS_MAX,
        "GroupsPerUserQuota": users.GROUPS_MAX,
        "VersionsPerPolicyQuota": policies.VERSIONS_MAX,
        "PolicySizeQuota": IDENTITY_POLICY_MAX_CHARS,
        "AssumeRolePolicySizeQuota": IDENTITY_POLICY_MAX_CHARS,
        **{f"AttachedPoliciesPer{kind}Quota": attachments.POLICIES_MAX for kind in ("User", "Group", "Role")},
        **{f"{kind}PolicySizeQuota": attachments.INLINE_MAX_CHARS for kind in ("User", "Group", "Role")},
    }
    entries = (f"<entry><key>{name}</key><value>{number}</value></entry>" for name, number in numbers.items())
    return f"<SummaryMap>{''.join(entries)}</SummaryMap>"


def _count(found: Iterable[object]) -> int:
    return sum(1 for _ in found)


# The sections of GetAccountAuthorizationDetails, in paging order: Filter value, kind of record, and response element.
_PARTS = (
    ("Group", "group", "GroupDetailList"),
    ("LocalManagedPolicy", "policy", "Policies"),
    ("AWSManagedPolicy", "policy-aws", "Policies"),
    ("Role", "role", "RoleDetailList"),
    ("User", "user", "UserDetailList"),
)


def get_account_authorization_details(call: Call) -> str:
    """Return one page of the account's groups, managed policies, roles and users, with their policy documents.

    The pagination marker has the form KIND/NAME.
    """
    wanted = call.members("Filter")
    if not {part for part, _, _ in _PARTS}.issuperset(wanted):
        raise ValidationError(f"Each Filter value must be one of: {', '.join(part for part, _, _ in _PARTS)}.")
    call.require(call.action, "*")
    marker = call.get("Marker")
    chosen = [kind for part, kind, _ in _PARTS if part in wanted or not wanted]
    uses = Uses.of(call.identities, [*call.identities.built_in_policies()] if "policy-aws" in chosen else [])
    everything = chain.from_iterable(_of_kind(call, kind, marker) for kind in chosen)
    found, is_truncated = responses.first(call, everything)
    lists = (
        responses.members(name, (_in_detail(call, each, uses) for kind, each in found if kind in kinds))
        for name, kinds in _lists().items()
    )
    last = f"{found[-1][0]}/{found[-1][1].name}" if is_truncated else ""
    return f"{''.join(lists)}{responses.rest(last)}"


def _lists() -> dict[str, list[str]]:
    return {name: [kind for _, kind, its in _PARTS if its == name] for _, _, name in _PARTS}


def _of_kind(call: Call, kind: str, marker: str) -> Iterator[tuple[str, IdentityRecord]]:
    """Yield the identity records of one kind, such as "user", in name order, starting after the pagination marker."""
    last, _, name = marker.partition("/")
    if kind < last:
        return
    after = name if kind == last else ""
    identities = call.identities
    found: Iterable[IdentityRecord]
    if kind == "policy-aws":
        found = identities.built_in_policies(after)
    elif kind == "user":
        found = identities.users(after)
    else:
        found = identities.all({"group": Group, "policy": ManagedPolicy, "role": Role}[kind], after)
    for each in found:
        yield kind, each


def _in_detail(call: Call, found: IdentityRecord, uses: Uses) -> str:
    identities = call.identities
    if isinstance(found, ManagedPolicy):
        versions = (responses.version(each, found.default) for each in reversed(found.versions))
        return f"{responses.policy(found, *uses.counts(found))}{responses.members('PolicyVersionList', versions)}"
    assert isinstance(found, User | Role | Group), "nothing else is in the parts"
    kind = found.kind.title()
    own = responses.members(f"{kind}PolicyList", (responses.inline(found, name) for name in sorted(found.inline)))
    managed = (responses.attached(name, identities) for name in found.policies)
    policies_of = f"{own}{responses.members('AttachedManagedPolicies', managed)}"
    if isinstance(found, User):
        names = responses.members("GroupList", found.groups)
        return f"{responses.in_full(found, identities)}{names}{policies_of}"
    if isinstance(found, Role):
        profiles, last_used = responses.members("InstanceProfileList", ()), responses.role_last_used(call, found)
        return f"{responses.in_full(found, identities)}{profiles}{policies_of}{last_used}"
    return f"{responses.summary(found)}{policies_of}"
