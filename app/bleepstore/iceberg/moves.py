"""Refuses to move a table to another namespace if that would not close it to its former users.

A table keeps its location, because its files name each other. So each identity's policies are asked about the location,
and about what the table would have had in the new namespace. Conditions depend on future requests, so they count
against the move unless they are the same on both sides.
"""

from __future__ import annotations

import logging
from collections.abc import Iterator, Mapping, Sequence
from typing import Final, NamedTuple

from bleepstore.auth.authz.identity import IamIdentity
from bleepstore.auth.authz.identity_policies import IdentityPolicies
from bleepstore.auth.authz.requirements import S3_ARN
from bleepstore.auth.authz.resource import bucket_policy
from bleepstore.core.identities.directory import Identities, tag_values
from bleepstore.domain.identities import AccessKey, ManagedPolicy, Role
from bleepstore.domain.policy import identity as identity_policies
from bleepstore.domain.policy.conditions import Condition
from bleepstore.domain.policy.model import Policy, Statement
from bleepstore.domain.principals import ANONYMOUS, Principal
from bleepstore.domain.types import Bucket
from bleepstore.iceberg import names
from bleepstore.iceberg.errors import BadRequestException
from bleepstore.iceberg.names import Name
from bleepstore.iceberg.pointers import Pointer
from bleepstore.runtime import paced
from bleepstore.s3.request import S3Request

_ACTIONS: Final = ("s3:getobject", "s3:getobjectversion", "s3:putobject", "s3:deleteobject", "s3:deleteobjectversion")
_FILES: Final = ("data/0.parquet", "metadata/0.metadata.json")

_log = logging.getLogger("bleepstore.iceberg")

Values = Mapping[str, tuple[str, ...] | None]


class _Sides(NamedTuple):
    """Resources, as a bucket and a key. `new` is a folder like `old`, or a pointer."""

    old: str
    new: str

    def of_file(self, name: str) -> _Sides:
        return _Sides(self.old + name, self.new + name * self.new.endswith("/"))


def require_closed(request: S3Request, source: Name, target: Name, pointer: Pointer) -> None:
    """Raises: BadRequestException, which names who would keep access only to unrestricted root."""
    bucket = request.bucket
    key = names.key_in(bucket.name, pointer.location)
    if key is None or not request.enforces_access:
        return
    is_by_namespace = pointer.is_managed or key.startswith(f"{names.path_of(source.namespace)}/")
    new = f"{names.path_of((*target.namespace, target.name))}-{'0' * 12}/" if is_by_namespace else target.key
    sides = _Sides(f"{bucket.name}/{key}/", f"{bucket.name}/{new}")
    for who, principal in paced(_identities(request.store.identities(), request.store.now_ms() / 1_000)):
        if _keeps_access(principal, bucket, sides):
            _log.info("iceberg.move_refused", extra={"bucket": bucket.name, "table": str(source), "identity": who})
            named = who if request.principal.is_unrestricted_root else "somebody (see iceberg.move_refused in the log)"
            raise BadRequestException(
                f"{source} cannot move to {names.dotted(target.namespace)}. It would keep its location, and {named} "
                "would keep access to its rows that the new namespace does not give. Copy the rows into a new table."
            )


def _identities(identities: Identities, now_s: float) -> Iterator[tuple[str, Principal]]:
    def holding(policies: IdentityPolicies, role: Role | None = None) -> Principal:
        values = {"aws:username": None, **tag_values(role.tags if role else ())}
        roles, unique_id = frozenset([role.name] if role else ()), role.id if role else ""
        member = IamIdentity("", identities.root, policies, roles=roles, values=values, unique_id=unique_id)
        return Principal(identities.root.id, member=member)

    yield from (("anonymous callers", ANONYMOUS), ("root", identities.root))
    for user in identities.users():
        if principal := identities.principal_of_user(user.name):
            yield f"the user {user.name}", principal
    for key in identities.all(AccessKey):
        if key.limits and (credential := identities.credential(key.name, now_s)):
            yield f"the access key {key.name}", credential.principal
    for role in identities.all(Role):
        limits = [identities.boundary(role.boundary)] if role.boundary else []
        yield f"the role {role.name}", holding(IdentityPolicies(identities.policies_of(role), limits), role)
    for policy in identities.all(ManagedPolicy) if identities.openid else ():  # the provider's users can have any
        yield f"the holders of {policy.name}", holding(IdentityPolicies([identity_policies.load(policy.document)]))


def _keeps_access(principal: Principal, bucket: Bucket, sides: _Sides) -> bool:
    member, is_own = principal.member, principal.id == bucket.owner_id
    own = member.own_policies if isinstance(member, IamIdentity) else IdentityPolicies(None)
    values = {} if member is None else member.values
    for action in _ACTIONS:

        def about(policies: Sequence[Policy | None], arn: str, action: str = action) -> list[_Rule]:
            statements = (each for policy in policies if policy for each in policy.naming(action))
            return [_Rule(each, arn, values) for each in statements if each.covers(principal)]

        of_bucket = about([bucket_policy(bucket)], "")
        if own.policies is not None:  # in another account's bucket, the account is asked for what that policy allows
            granting = _Rules([*about(own.policies, S3_ARN), *(each for each in of_bucket if is_own or each.denies)])
        else:
            granting = _Rules(of_bucket, allows_all=is_own)
        sets = [granting, *(_Rules(about(each, S3_ARN)) for each in own.limits)]
        files = {*_FILES, *(name for each in sets for rule in each.rules for name in rule.examples(sides))}
        for file in map(sides.of_file, paced(files)):
            if all(each.may_allow(file.old) for each in sets) and any(each.closes(file) for each in sets):
                return True
    return False


class _Rule(NamedTuple):
    statement: Statement
    arn: str  # what its resources begin with
    values: Values

    @property
    def denies(self) -> bool:
        return self.statement.denies

    @property
    def conditions(self) -> set[object]:
        return {
            (each.quantifier, each.operator, each.if_exists, each.key, *each.texts)
            if isinstance(each, Condition)
            else each
            for each in self.statement.conditions
        }

    def covers(self, resource: str) -> bool | None:
        """Return None if that depends on a variable which only a request has."""
        unknown: list[str] = []

        def value(name: str) -> tuple[str, ...] | None:
            if name.lower() not in self.values:
                unknown.append(name)
            return self.values.get(name.lower())

        holds = self.statement.resources.asked_by(value)(self.arn + resource)
        return None if unknown else holds

    def examples(self, sides: _Sides) -> Iterator[str]:
        """Yield the name of a file for each pattern that may select only some files of a folder."""
        for text in (each.removeprefix(self.arn) for each in self.statement.resources.texts):
            if "*" in text.rstrip("*") or text.startswith(sides):
                yield text.removeprefix(sides.old).removeprefix(sides.new)


class _Rules(NamedTuple):
    """The statements of a set of policies about one caller and action. Every set must allow a request."""

    rules: list[_Rule]
    allows_all: bool = False

    def may_allow(self, resource: str) -> bool:
        if any(each.denies and not each.conditions and each.covers(resource) for each in self.rules):
            return False
        return self.allows_all or any(not each.denies and each.covers(resource) is not False for each in self.rules)

    def closes(self, file: _Sides) -> bool:
        """Return whether some request may be allowed on the old side, and not on the new one."""
        if self._lacks(file.new, file.old, denies=True):
            return True
        return not self.allows_all and self._lacks(file.old, file.new, denies=False)

    def _lacks(self, first: str, second: str, *, denies: bool) -> bool:
        """Return whether a statement with this effect may apply to `first` while none applies to `second`."""
        rules = [each for each in self.rules if each.denies == denies]
        certain = [each.conditions for each in rules if each.covers(second)]
        possible = (each.conditions for each in rules if each.covers(first) is not False)
        return any(not any(other <= each for other in certain) for each in possible)
