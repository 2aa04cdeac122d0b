"""Decides what users, roles and narrowed keys of the store's account may do.

An identity may do what its policies allow, as far as its account may do it; or, in a bucket of the account, what the
bucket's policy allows to the identity itself. A denial anywhere overrides both.

In a bucket of another account, which belongs to a user of the configuration, both sides have to allow: the identity's
policies, and the bucket's policy or ACL.
Source: "Policy evaluation logic" and "Cross-account policy evaluation logic", AWS IAM user guide; specs/identities.md.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping
from dataclasses import dataclass, field

from bleepstore.auth.authz import resource as access
from bleepstore.auth.authz.identity_policies import S3_ARN, Rights
from bleepstore.auth.authz.resource import Circumstances
from bleepstore.domain.policy.model import Verdict
from bleepstore.domain.policy.patterns import Values, no_values
from bleepstore.domain.principals import Principal
from bleepstore.domain.types import Bucket, Version


@dataclass(frozen=True, slots=True, eq=False)
class Member:
    """An identity of the account. `account` is the account's root user.

    `values` are the condition keys that the identity gives to its requests, by lower-case name; None: the key is absent.
    """

    arn: str
    account: Principal
    rights: Rights
    user: str = ""
    roles: frozenset[str] = frozenset()
    values: Mapping[str, tuple[str, ...] | None] = field(default_factory=dict)

    def permits(
        self,
        principal: Principal,
        action: str,
        bucket: Bucket | None,
        version: Version | None,
        key: str | None,
        about: Circumstances | None,
    ) -> bool:
        """See `access.permits`."""
        also = access.ALSO_NEEDS.get(action)
        if also is not None and not self.permits(principal, also, bucket, version, key, about):
            return False
        own = self._verdict(principal, action, bucket, version, key, about)
        if own is Verdict.DENIED or bucket is None:
            return own is Verdict.ALLOWED
        is_own_bucket = bucket.owner_id == principal.id
        has_policy = access.has_policy(bucket)
        if is_own_bucket and not has_policy:
            if own is not Verdict.ALLOWED:
                return False
            if version is not None and version.owner_id == principal.id:
                return True  # the account owns both, so nothing else has a say
        if not is_own_bucket and not access.pays(principal, bucket, about):
            return False
        by_policy = access.by_policy(principal, action, bucket, version, key, about) if has_policy else None
        if by_policy is False:
            return False
        if by_policy and is_own_bucket:
            return True
        if own is not Verdict.ALLOWED:
            return False
        if by_policy:
            return True
        return access.permits(self.account, action, self._judged(principal, bucket), version, key, about)

    def permits_on_keys(
        self, principal: Principal, action: str, bucket: Bucket, about: Circumstances, late: tuple[str, ...] = ()
    ) -> Callable[[str, Values], bool]:
        """See `access.permits_on_keys`."""
        decide = self.rights.ruling(principal, action, access.values_of(bucket, None, about), late)
        by_account = access.permits_on_keys(self.account, action, self._judged(principal, bucket), about, late)
        by_policy = access.policy_on_keys(principal, action, bucket, about, late)
        is_own_bucket = bucket.owner_id == principal.id

        def permits(key: str, values: Values) -> bool:
            own = decide(f"{S3_ARN}{bucket.name}/{key}", values)
            allowed = by_policy(key, values)
            if own is Verdict.DENIED or allowed is False:
                return False
            if allowed and (is_own_bucket or own is Verdict.ALLOWED):
                return True
            return own is Verdict.ALLOWED and by_account(key, values)

        return permits

    def permits_beside(
        self, principal: Principal, action: str, write: str, bucket: Bucket, key: str, about: Circumstances
    ) -> bool:
        """See `access.permits_beside`, which has asked whether a policy denies the action."""
        if self.allows(principal, action, bucket, key, about):
            return True
        if bucket.owner_id == principal.id:
            return False
        own = self._verdict(principal, action, bucket, None, key, about)
        return own is Verdict.ALLOWED and access.permits_beside(self.account, action, write, bucket, key, about)

    def denies(self, principal: Principal, action: str, bucket: Bucket, key: str | None, about: Circumstances) -> bool:
        """Return whether a statement of the identity's own policies or limits denies the action."""
        values = access.values_of(bucket, None, about)
        return self.rights.deny(principal, action, _arn(bucket.name, key), values, about.late_keys())

    def allows(self, principal: Principal, action: str, bucket: Bucket, key: str | None, about: Circumstances) -> bool:
        """See `access.allows`."""
        own = self._verdict(principal, action, bucket, None, key, about)
        by_policy = access.policy_verdict(principal, action, bucket, key, about)
        if Verdict.DENIED in (own, by_policy):
            return False
        if bucket.owner_id == principal.id:
            return Verdict.ALLOWED in (own, by_policy)
        return own is Verdict.ALLOWED and (
            by_policy is Verdict.ALLOWED or access.allows(self.account, action, bucket, key, about)
        )

    def is_within_limits(
        self, principal: Principal, action: str, bucket: Bucket, key: str, about: Circumstances
    ) -> bool:
        """Return whether the identity's limits allow the action, whatever its policies say."""
        values = access.values_of(bucket, None, about)
        limits = Rights(None, self.rights.limits)
        return limits.verdict(principal, action, _arn(bucket.name, key), values, about.late_keys()) is Verdict.ALLOWED

    def might_permit(self, principal: Principal, action: str, bucket: Bucket) -> bool:
        """Return whether the identity's own policies could allow the action on some object of the bucket."""
        if not self.rights.might_allow(principal, action):
            return False
        return bucket.owner_id == principal.id or access.might_permit(self.account, action, bucket)

    def _judged(self, principal: Principal, bucket: Bucket) -> Bucket:
        """Return the bucket as the account is to be judged by.

        What the account's own bucket says of others was asked before. In the bucket of another account, the policy may
        name this account, and leave the rest to the identity's own policies.
        """
        is_own = bucket.owner_id == principal.id
        return access.without_policy(bucket) if is_own and access.has_policy(bucket) else bucket

    def may(self, principal: Principal, action: str, arn: str, values: Values = no_values) -> bool:
        """Return whether the identity may do something other than S3's actions, such as "iam:CreateUser"."""
        return self.verdict(principal, action, arn, values) is Verdict.ALLOWED

    def verdict(self, principal: Principal, action: str, arn: str, values: Values = no_values) -> Verdict:
        """Do as `may`, and tell a denial from an action that no policy mentions."""
        if not self.account.is_root:
            return Verdict.DENIED  # users of the configuration may do nothing with the account's identities

        def known(name: str) -> tuple[str, ...] | None:
            lower = name.lower()
            return self.values[lower] if lower in self.values else values(name)

        return self.rights.verdict(principal, action, arn, known)

    def _verdict(
        self,
        principal: Principal,
        action: str,
        bucket: Bucket | None,
        version: Version | None,
        key: str | None,
        about: Circumstances | None,
    ) -> Verdict:
        rights = self.rights
        if rights.is_long and about is None:
            return Verdict.DENIED  # as below; such a caller may be unable to wait for its turn
        if bucket is not None and key is not None and rights.allow_below(principal, action, bucket.name):
            return Verdict.ALLOWED
        name = bucket.name if bucket is not None else "" if about is None else about.bucket_name()
        if not rights.asks_request:
            return rights.verdict(principal, action, _arn(name, key), no_values)
        if about is None:
            return Verdict.DENIED  # the caller asks again, with the request
        values = access.values_of(bucket, version, about)
        return rights.verdict(principal, action, _arn(name, key), values, about.late_keys())


def _arn(bucket: str, key: str | None) -> str:
    return f"{S3_ARN}{bucket}" if key is None else f"{S3_ARN}{bucket}/{key}"
