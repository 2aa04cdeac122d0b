"""Authorises requests from IAM identities: users, roles, and access keys that have policies of their own.

Every identity belongs to an account. Each user defined in the server's configuration counts as a separate account. The
rules are:

 * An identity may perform an action if its policies allow the action and its account also has the permission.
 * In a bucket of the identity's own account, the bucket policy can also grant the action directly to the identity.
 * In another account's bucket, both the identity's policies and the bucket's policy or ACL must allow the action.
 * An explicit Deny overrides any Allow.

Source: "Policy evaluation logic" and "Cross-account policy evaluation logic", AWS IAM user guide; specs/identities.md.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping
from dataclasses import dataclass, field

from bleepstore.auth.authz import resource
from bleepstore.auth.authz.identity_policies import IdentityPolicies
from bleepstore.auth.authz.requirements import ALSO_NEEDS, S3_ARN
from bleepstore.auth.authz.resource import RequestContext
from bleepstore.domain.policy.model import ALLOWED, DENIED, Verdict
from bleepstore.domain.policy.patterns import Values, no_values
from bleepstore.domain.policy.replicas import ReplicaSender
from bleepstore.domain.principals import Principal
from bleepstore.domain.types import Bucket, Version


@dataclass(frozen=True, slots=True, eq=False)
class IamIdentity:
    """An IAM identity and its permissions.

    `account` is the root user of the identity's account.

    `values` describes the identity for use in policy conditions, for example {"aws:username": ("ann",)}. The condition
    keys are in lower case. A key maps to None if it does not apply to this identity.
    """

    arn: str
    account: Principal
    own_policies: IdentityPolicies
    user: str = ""
    roles: frozenset[str] = frozenset()
    values: Mapping[str, tuple[str, ...] | None] = field(default_factory=dict)
    unique_id: str = ""

    def permits(
        self,
        principal: Principal,
        action: str,
        bucket: Bucket | None,
        version: Version | None,
        key: str | None,
        context: RequestContext | None,
    ) -> bool:
        """Return whether this identity may perform `action`. See `resource.permits` for the arguments."""
        also = ALSO_NEEDS.get(action)
        if also is not None and not self.permits(principal, also, bucket, version, key, context):
            return False
        own = self._verdict(principal, action, bucket, version, key, context)
        if own is DENIED or bucket is None:
            return own is ALLOWED
        is_own_bucket = bucket.owner_id == principal.id
        has_policy = resource.POLICY_DOCUMENT in bucket.documents
        if not is_own_bucket and not resource.pays(principal, bucket, context):
            return False
        by_policy = resource.by_policy(principal, action, bucket, version, key, context) if has_policy else None
        if by_policy is False:
            return False
        if by_policy and is_own_bucket:
            return True
        if own is not ALLOWED:
            return False
        if by_policy:
            return True
        if is_own_bucket and version is not None and version.owner_id == principal.id:
            return True  # the account owns the bucket and the object, so ACLs do not matter
        return resource.permits(
            self._account_of(principal), action, self._bucket_for_account(principal, bucket), version, key, context
        )

    def permits_on_keys(
        self, principal: Principal, action: str, bucket: Bucket, context: RequestContext, late: tuple[str, ...] = ()
    ) -> Callable[[str, Values], bool]:
        """Return a function that checks whether this identity may perform `action` on a given object in `bucket`.

        See `resource.permits_on_keys()` for the arguments.
        """
        shared = resource.values_of(bucket, None, context, on_object=True)
        decide = self.own_policies.ruling(principal, action, shared, late)
        by_account = resource.permits_on_keys(
            self.account, action, self._bucket_for_account(principal, bucket), context, late
        )
        by_policy = resource.policy_on_keys(principal, action, bucket, context, late)
        is_own_bucket = bucket.owner_id == principal.id

        def permits(key: str, values: Values) -> bool:
            own = decide(f"{S3_ARN}{bucket.name}/{key}", values)
            allowed = by_policy(key, values)
            if own is DENIED or allowed is False:
                return False
            if allowed and (is_own_bucket or own is ALLOWED):
                return True
            return own is ALLOWED and by_account(key, values)

        return permits

    def permits_with_write(
        self, principal: Principal, action: str, write: str, bucket: Bucket, key: str, context: RequestContext
    ) -> bool:
        """Return whether this identity may set tags or an ACL as part of writing an object.

        `write` is the IAM action for the write itself, and `action` is the IAM action for setting the tags or the ACL.
        The caller, `resource.permits_with_write()`, has already checked that no policy denies `action`.
        """
        if self.allows(principal, action, bucket, key, context):
            return True
        if bucket.owner_id == principal.id:
            return False
        own = self._verdict(principal, action, bucket, None, key, context)
        return own is ALLOWED and resource.permits_with_write(
            self._account_of(principal), action, write, bucket, key, context
        )

    def denies(
        self,
        principal: Principal,
        action: str,
        bucket: Bucket,
        key: str | None,
        context: RequestContext,
        version: Version | None = None,
    ) -> bool:
        """Return whether any of the identity's policies explicitly denies the action.

        This includes policies that only restrict the identity, such as a session policy.
        """
        values = resource.values_of(bucket, version, context, on_object=key is not None)
        return self.own_policies.deny(principal, action, _arn(bucket.name, key), values, context.late_keys())

    def allows(
        self, principal: Principal, action: str, bucket: Bucket, key: str | None, context: RequestContext
    ) -> bool:
        """Return whether policies allow `action` for this identity, ignoring ownership and ACLs."""
        own = self._verdict(principal, action, bucket, None, key, context)
        by_policy = resource.policy_verdict(principal, action, bucket, key, context)
        if DENIED in (own, by_policy):
            return False
        if bucket.owner_id == principal.id:
            return ALLOWED in (own, by_policy)
        return own is ALLOWED and (
            by_policy is ALLOWED or resource.allows(self._account_of(principal), action, bucket, key, context)
        )

    def is_within_limits(
        self, principal: Principal, action: str, bucket: Bucket, key: str, context: RequestContext
    ) -> bool:
        """Return whether the action is within the limits placed on the identity's permissions.

        Session policies, an access key's policy and a permissions boundary are such limits. This method does not check
        whether the identity has been granted the permission.
        """
        values = resource.values_of(bucket, None, context, on_object=True)
        limits = IdentityPolicies(None, self.own_policies.limits)
        return limits.verdict(principal, action, _arn(bucket.name, key), values, context.late_keys()) is ALLOWED

    def might_permit(self, principal: Principal, action: str, bucket: Bucket) -> bool:
        """Return whether the identity's own policies could allow the action on some object of the bucket."""
        if not self.own_policies.might_allow(principal, action):
            return False
        return bucket.owner_id == principal.id or resource.might_permit(self.account, action, bucket)

    def _account_of(self, principal: Principal) -> Principal:
        return ReplicaSender.of(self.account) if isinstance(principal, ReplicaSender) else self.account

    def _bucket_for_account(self, principal: Principal, bucket: Bucket) -> Bucket:
        """Return the bucket to use when checking the permissions of the identity's account.

        If the account owns the bucket, return it with its bucket policy removed. That policy is evaluated separately,
        against the identity rather than the account.

        Return another account's bucket unchanged, because its policy may grant access to the identity's whole account.
        """
        is_own = bucket.owner_id == principal.id
        return resource.without_policy(bucket) if is_own and resource.has_policy(bucket) else bucket

    def may(self, principal: Principal, action: str, arn: str, values: Values = no_values) -> bool:
        """Return whether the identity may perform a non-S3 action, such as "iam:CreateUser"."""
        return self.verdict(principal, action, arn, values) is ALLOWED

    def verdict(self, principal: Principal, action: str, arn: str, values: Values = no_values) -> Verdict:
        """Return the policies' verdict on a non-S3 action, such as an IAM action.

        Unlike the method `may`, which returns a boolean, this distinguishes an explicit denial from a missing Allow.
        """
        if not self.account.is_root:
            return DENIED  # users defined in the configuration have no access to the account's identities

        def lookup(name: str) -> tuple[str, ...] | None:
            lower = name.lower()
            return self.values[lower] if lower in self.values else values(name)

        return self.own_policies.verdict(principal, action, arn, lookup)

    def _verdict(
        self,
        principal: Principal,
        action: str,
        bucket: Bucket | None,
        version: Version | None,
        key: str | None,
        context: RequestContext | None,
    ) -> Verdict:
        own_policies = self.own_policies
        if own_policies.is_long and context is None:
            # Evaluating long policies yields to other requests, which only the handling of a request may do.
            return DENIED
        if bucket is not None and key is not None and own_policies.allow_below(principal, action, bucket.name):
            return ALLOWED
        name = bucket.name if bucket is not None else "" if context is None else context.bucket_name()
        if not own_policies.asks_request:
            return own_policies.verdict(principal, action, _arn(name, key), no_values)
        if context is None:
            return DENIED
        values = resource.values_of(bucket, version, context, on_object=key is not None)
        return own_policies.verdict(principal, action, _arn(name, key), values, context.late_keys())


def _arn(bucket: str, key: str | None) -> str:
    return f"{S3_ARN}{bucket}" if key is None else f"{S3_ARN}{bucket}/{key}"
