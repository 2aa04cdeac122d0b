"""Decides whether a principal may perform an action on a bucket or an object.

The bucket policy is evaluated first, and its Deny applies even to the bucket owner. If no statement applies, the caller
needs to own the resource or have a grant in its ACL. The bucket's public access block can override public policies and
public ACLs.

With BucketOwnerEnforced, ACLs are ignored and the bucket owner owns every object. A bucket without ownership controls
behaves as ObjectWriter: the writer of an object owns it, and the bucket owner may delete the object but not read it.

Source: "Access control list (ACL) overview" and "Controlling ownership of objects", AWS S3 user guide; specs/access.md,
specs/policies.md, specs/public-access.md.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping
from dataclasses import replace
from typing import TYPE_CHECKING, Protocol

from bleepstore.auth.authz.requirements import (
    ACTIONS,
    ALSO_NEEDS,
    BUCKET_PERMISSION,
    OBJECT_PERMISSION,
    OBJECT_REQUIREMENTS,
    OWNER_ONLY,
    Requirement,
)
from bleepstore.domain import acl
from bleepstore.domain.acl import Acl
from bleepstore.domain.config.public_access import DOCUMENT as BLOCK_DOCUMENT, block_of
from bleepstore.domain.principals import Principal
from bleepstore.domain.special_buckets import rules_of
from bleepstore.domain.types import Bucket, Version
from bleepstore.util.lazy_import import LazyModule
from bleepstore.util.sized_cache import DOCUMENTS_MAX_BYTES, sized_cache

if TYPE_CHECKING:
    from bleepstore.domain.policy import abac, condition_keys, model, parser, patterns
    from bleepstore.domain.policy.model import Policy, Verdict
    from bleepstore.domain.policy.patterns import Values
else:  # most servers have no policies
    abac = LazyModule("bleepstore.domain.policy.abac")
    condition_keys = LazyModule("bleepstore.domain.policy.condition_keys")
    model = LazyModule("bleepstore.domain.policy.model")
    parser = LazyModule("bleepstore.domain.policy.parser")
    patterns = LazyModule("bleepstore.domain.policy.patterns")

ACL_DOCUMENT = "acl"
OWNERSHIP_DOCUMENT = "ownership_controls"
POLICY_DOCUMENT = "policy"
POLICY_IDS_DOCUMENT = "policy_ids"  # see domain/policy/bindings.py
POLICY_SENT_DOCUMENT = "policy_sent"  # see s3/minio_bucket_policy.py
REQUEST_PAYMENT_DOCUMENT = "request_payment"  # present only while Requester Pays is enabled

BUCKET_OWNER_ENFORCED = "BucketOwnerEnforced"
BUCKET_OWNER_PREFERRED = "BucketOwnerPreferred"
OBJECT_WRITER = "ObjectWriter"

_NO_LISTING = dict.fromkeys(("s3:prefix", "s3:delimiter", "s3:max-keys"))


class RequestContext(Protocol):
    """The facts about a request that a policy's conditions can test, besides principal, action and resource.

    `policy_value` returns the values of the condition key `name`, or None if the request does not have that key.
    `version` is the object version that the action applies to.
    """

    def policy_value(self, name: str, version: Version | None) -> tuple[str, ...] | None: ...

    def late_keys(self) -> tuple[str, ...]:
        """Return the lower-case name prefixes of the policy condition keys whose values are not known yet.

        For example, tags in the request body are not known until the body has been read.
        """

    def bucket_name(self) -> str:
        """Return the bucket name in the request, whether or not the bucket exists, or "" if there is none."""


def permits(
    principal: Principal,
    action: str,
    bucket: Bucket | None,
    version: Version | None = None,
    key: str | None = None,
    context: RequestContext | None = None,
) -> bool:
    """Return whether `principal` may perform `action`.

    `key` is the object key, or None for an action on the bucket.

    `version` is the requested or current version, or None if there is none. Without a version, actions that need an
    existing object are denied. Use `may_list` to decide whether the caller may then be told that the object is missing.

    `context` supplies the values for policy conditions. Without a context, a policy that needs one denies the action.
    """
    if principal.member is not None:
        return principal.member.permits(principal, action, bucket, version, key, context)
    requirement = ACTIONS.get(action, Requirement.BUCKET_OWNER)
    if requirement is Requirement.SIGNED_IN:
        return not principal.is_anonymous
    if bucket is None:
        return False
    owns_bucket = bucket.owner_id == principal.id
    if not owns_bucket and not pays(principal, bucket, context):
        return False
    if POLICY_DOCUMENT in bucket.documents:
        decision = by_policy(principal, action, bucket, version, key, context)
        if decision is not None:
            return decision
    if requirement in OBJECT_REQUIREMENTS:
        if version is None:
            return False
        # A caller who owns both the bucket and the object is allowed under any ownership controls.
        return (owns_bucket and version.owner_id == principal.id) or _permits_object(
            principal, requirement, bucket, version
        )
    if owns_bucket:
        return True
    permission = BUCKET_PERMISSION.get(requirement)
    if permission is None or is_enforced(bucket):
        return False
    return applied_acl(bucket, bucket_acl(bucket)).allows(principal.id, permission)


def permits_on_keys(
    principal: Principal, action: str, bucket: Bucket, context: RequestContext, late: tuple[str, ...] = ()
) -> Callable[[str, Values], bool]:
    """Return a function that authorises `action` for any object key in the bucket, as `permits()` would.

    The returned function takes two arguments: an object key, and a callback that looks up the values of policy
    condition keys for that object.

    Whatever is the same for all objects is evaluated once, in advance. Some condition keys have a different value for
    each object, and must be evaluated every time. Pass the prefixes of their names in `late`.
    """
    if principal.member is not None:
        return principal.member.permits_on_keys(principal, action, bucket, context, late)
    by_acl = permits(principal, action, without_policy(bucket))
    decision = policy_on_keys(principal, action, bucket, context, late)
    return lambda key, values: by_acl if (found := decision(key, values)) is None else found


def policy_on_keys(
    principal: Principal, action: str, bucket: Bucket, context: RequestContext, late: tuple[str, ...] = ()
) -> Callable[[str, Values], bool | None]:
    """Return a function that evaluates the bucket policy for `action` on any object key.

    The returned function takes two arguments: an object key, and a callback that looks up the values of policy
    condition keys for that object. It returns True if the policy allows the action, False if access is denied, and None
    if the policy does not decide.
    """
    policy = bucket_policy(bucket)
    if policy is None:
        return lambda _key, _values: None
    if is_blocked(principal, bucket, policy):
        return lambda _key, _values: False
    needs_version = ACTIONS.get(action) in OBJECT_REQUIREMENTS
    decisions = {model.Verdict.DENIED: False, model.Verdict.ALLOWED: not needs_version, model.Verdict.SILENT: None}
    ruling = policy.ruling(principal, action, values_of(bucket, None, context, on_object=True), late)
    return lambda key, values: decisions[ruling.verdict(f"{bucket.name}/{key}", values)]


def may_list(principal: Principal, bucket: Bucket, key: str, context: RequestContext) -> bool:
    """Return whether the caller may list the bucket with `key` as the prefix.

    Only a caller with this permission may be told that the object `key` does not exist.
    """
    return permits(principal, "s3:ListBucket", bucket, None, None, ContextOverride(context, {"s3:prefix": (key,)}))


class ContextOverride:
    """A request context that overrides the values of some condition keys.

    Some checks need values other than the request's own. For example, authorising the source of a copy needs the
    source's version ID. `values` holds the overrides by lower-case name, and a value of None makes the key absent.
    """

    def __init__(self, context: RequestContext, values: Mapping[str, tuple[str, ...] | None]) -> None:
        self._context, self._values = context, values

    def policy_value(self, name: str, version: Version | None) -> tuple[str, ...] | None:
        lower = name.lower()
        return self._values[lower] if lower in self._values else self._context.policy_value(name, version)

    def late_keys(self) -> tuple[str, ...]:
        return ()

    def bucket_name(self) -> str:
        return self._context.bucket_name()


def permits_with_write(
    principal: Principal, action: str, write: str, bucket: Bucket, key: str, context: RequestContext
) -> bool:
    """Return whether a caller who is writing an object may also perform `action`, which sets its tags or ACL.

    `write` is the IAM action for the write itself, and has already been authorised. For example, in a PutObject with
    tags, `action` is s3:PutObjectTagging and `write` is s3:PutObject.

    A policy that denies `action` always wins. Otherwise, an IAM user or role needs a policy that allows `action`. For
    any other caller, it is also enough to own the bucket or to have write access through its ACL.
    """
    if denies(principal, action, bucket, key, context):
        return False
    if principal.member is not None:
        return principal.member.permits_with_write(principal, action, write, bucket, key, context)
    return permits(principal, write, without_policy(bucket), None, key) or allows(
        principal, action, bucket, key, context
    )


def denies(
    principal: Principal,
    action: str,
    bucket: Bucket,
    key: str | None,
    context: RequestContext,
    version: Version | None = None,
) -> bool:
    """Return whether a statement in the bucket policy or in the caller's own policies denies `action`.

    A Deny overrides every other permission. If the bucket policy is public and RestrictPublicBuckets is set, every
    action counts as denied for callers outside the bucket owner's account.
    """
    if principal.member is not None and principal.member.denies(principal, action, bucket, key, context, version):
        return True
    policy = bucket_policy(bucket)
    return (
        policy is not None
        and _verdict(policy, principal, action, bucket, version, key, context) is model.Verdict.DENIED
    )


def allows(principal: Principal, action: str, bucket: Bucket, key: str | None, context: RequestContext) -> bool:
    """Return whether the bucket policy or the caller's own policies allow `action`, ignoring ownership and ACLs."""
    if principal.member is not None:
        return principal.member.allows(principal, action, bucket, key, context)
    return policy_verdict(principal, action, bucket, key, context) is model.Verdict.ALLOWED


def initiator_may(principal: Principal, action: str, bucket: Bucket, key: str, context: RequestContext) -> bool:
    """Return whether the user who started a multipart upload may list its parts or abort it (`action`).

    That user needs no explicit permission. The result is False only in these cases:

    * A policy denies the action.
    * The request uses a restricted access key or temporary credentials, and their restrictions do not allow
      s3:PutObject.
    """
    if denies(principal, action, bucket, key, context):
        return False
    return principal.member is None or principal.member.is_within_limits(
        principal, "s3:PutObject", bucket, key, context
    )


def might_permit(principal: Principal, action: str, bucket: Bucket) -> bool:
    """Return whether the caller might be allowed `action` on at least one object in the bucket.

    Some requests, such as DeleteObjects, list their object keys in the body. This check can reject them before the body
    is read.
    """
    policy = bucket_policy(bucket)
    if policy is not None and is_blocked(principal, bucket, policy):
        return False
    if principal.member is not None and principal.member.might_permit(principal, action, bucket):
        return True
    return (policy is not None and policy.might_allow(principal, action)) or permits(
        principal, action, without_policy(bucket)
    )


def pays(principal: Principal, bucket: Bucket, context: RequestContext | None) -> bool:
    """Return whether the request passes the Requester Pays check.

    It passes if the bucket does not have Requester Pays enabled, or if the caller agrees to pay. The check is needed
    only for callers who do not own the bucket.
    """
    return REQUEST_PAYMENT_DOCUMENT not in bucket.documents or agrees_to_pay(principal, context)


def agrees_to_pay(principal: Principal, context: RequestContext | None) -> bool:
    """Return whether the caller accepts Requester Pays charges (x-amz-request-payer). Anonymous callers cannot.

    Source: "Using Requester Pays buckets for storage transfers and usage", AWS S3 user guide.
    """
    if principal.is_anonymous or context is None:
        return False
    return context.policy_value("s3:x-amz-request-payer", None) == ("requester",)


def owns(principal: Principal, bucket: Bucket) -> bool:
    """Return whether the caller is the account that owns the bucket, and not merely an IAM user or role in it."""
    return principal.member is None and principal.id == bucket.owner_id


def policies_apply(principal: Principal, bucket: Bucket) -> bool:
    """Return whether authorisation may involve policies: the caller is an IAM identity, or the bucket has a policy."""
    return principal.member is not None or POLICY_DOCUMENT in bucket.documents


def has_policy(bucket: Bucket) -> bool:
    return POLICY_DOCUMENT in bucket.documents


def bucket_policy(bucket: Bucket) -> Policy | None:
    text = bucket.documents.get(POLICY_DOCUMENT)
    return None if text is None else parser.load(text, bucket.documents.get(POLICY_IDS_DOCUMENT))


def by_policy(
    principal: Principal,
    action: str,
    bucket: Bucket,
    version: Version | None,
    key: str | None,
    context: RequestContext | None,
) -> bool | None:
    """Return whether the bucket policy allows the action, or None if the policy does not decide."""
    policy = None if is_above_policy(principal, action, bucket) else bucket_policy(bucket)
    if policy is None:
        return None
    if context is None and policy.asks_request:
        return False
    verdict = _verdict(policy, principal, action, bucket, version, key, context)
    also = ALSO_NEEDS.get(action)
    if also is not None and not permits(principal, also, bucket, version, key, context):
        return False
    if verdict is model.Verdict.DENIED:
        return False
    if verdict is model.Verdict.SILENT:
        return False if version is not None and rules_of(bucket).withholds(version) else None
    if ACTIONS.get(action) in OBJECT_REQUIREMENTS:
        # A bucket policy cannot grant access to objects that the bucket owner does not own.
        return None if version is None or not (is_enforced(bucket) or version.owner_id == bucket.owner_id) else True
    return True


def is_above_policy(principal: Principal, action: str, bucket: Bucket) -> bool:
    """Return whether the bucket policy must be ignored for this caller and action.

    A bucket policy has limited control over who may get, put or delete it. It cannot deny these three actions to the
    bucket owner, or grant them to anyone outside the owner's account. For the owner's IAM users and roles, and for all
    other actions, the policy applies as usual.

    In a fork it also applies to the owner's restricted credentials, because nothing else keeps them from reading what
    they are denied in the source.
    """
    if action not in OWNER_ONLY:
        return False
    is_exempt = principal.member is None if rules_of(bucket).policy_binds_owner else principal.is_account
    return is_exempt or principal.id != bucket.owner_id


def policy_verdict(
    principal: Principal, action: str, bucket: Bucket, key: str | None, context: RequestContext
) -> Verdict:
    """Return the bucket policy's verdict on an action, without considering a specific object version."""
    policy = bucket_policy(bucket)
    return model.Verdict.SILENT if policy is None else _verdict(policy, principal, action, bucket, None, key, context)


def _verdict(
    policy: Policy,
    principal: Principal,
    action: str,
    bucket: Bucket,
    version: Version | None,
    key: str | None,
    context: RequestContext | None,
) -> Verdict:
    if is_blocked(principal, bucket, policy):
        return model.Verdict.DENIED
    resource = bucket.name if key is None else f"{bucket.name}/{key}"
    if context is None or not policy.asks_request:
        return policy.verdict(principal, action, resource, patterns.no_values)
    values = values_of(bucket, version, context, on_object=key is not None)
    return policy.verdict(principal, action, resource, values, context.late_keys())


def is_blocked(principal: Principal, bucket: Bucket, policy: Policy) -> bool:
    """Return whether RestrictPublicBuckets denies the caller all access because the bucket policy is public."""
    return (
        BLOCK_DOCUMENT in bucket.documents
        and policy.is_public
        and principal.id != bucket.owner_id
        and block_of(bucket.documents).restricts_public_buckets
    )


def values_of(
    bucket: Bucket | None, version: Version | None, context: RequestContext, *, on_object: bool = False
) -> Values:
    """Return a function that looks up the values of a policy's condition keys for this request.

    If the bucket has attribute-based access control (ABAC) enabled, the function also resolves the condition keys that
    refer to the bucket's tags.

    In a decision `on_object`, the keys of a listing have no value, even if the request selects its objects by a prefix.
    """
    if on_object:
        context = ContextOverride(context, _NO_LISTING)
    documents, owner = ({}, None) if bucket is None else (bucket.documents, (bucket.owner_id,))

    def value(name: str) -> tuple[str, ...] | None:
        return owner if name == condition_keys.OWNER_ID else context.policy_value(name, version)

    if abac.DOCUMENT not in documents:
        return value
    return lambda name: abac.bucket_tag(documents, name) if abac.is_bucket_tag(name) else value(name)


def imagined_version(bucket: Bucket, key: str) -> Version:
    """Return an object that the bucket's owner might store, with which to ask about a key that has none."""
    return Version(
        bucket=bucket.name, key=key, version_id="null", sequence=0, is_current=True, is_delete_marker=False,
        owner_id=bucket.owner_id, modified_ms=0,
    )  # fmt: skip


def without_policy(bucket: Bucket) -> Bucket:
    """Return the bucket without its policy and Requester Pays setting, leaving only ownership and ACLs."""
    if POLICY_DOCUMENT not in bucket.documents and REQUEST_PAYMENT_DOCUMENT not in bucket.documents:
        return bucket
    others = {
        kind: text for kind, text in bucket.documents.items() if kind not in (POLICY_DOCUMENT, REQUEST_PAYMENT_DOCUMENT)
    }
    return replace(bucket, documents=others)


def _permits_object(principal: Principal, requirement: Requirement, bucket: Bucket, version: Version) -> bool:
    if is_enforced(bucket):
        return bucket.owner_id == principal.id
    if version.owner_id == principal.id:
        return True
    if requirement is Requirement.OBJECT_OWNER or version.acl is None:
        return False
    return applied_acl(bucket, version.acl).allows(principal.id, OBJECT_PERMISSION[requirement])


def ownership(bucket: Bucket) -> str:
    """Return the bucket's object ownership setting. The default is ObjectWriter, as at AWS before April 2023."""
    return bucket.documents.get(OWNERSHIP_DOCUMENT) or OBJECT_WRITER


def is_enforced(bucket: Bucket) -> bool:
    return bucket.documents.get(OWNERSHIP_DOCUMENT) == BUCKET_OWNER_ENFORCED


def bucket_acl(bucket: Bucket) -> Acl:
    text = bucket.documents.get(ACL_DOCUMENT)
    return acl.private(bucket.owner_id) if text is None else _load(text)


def applied_acl(bucket: Bucket, found: Acl) -> Acl:
    """Return the effective ACL of a bucket or object, without public grants if the bucket ignores public ACLs."""
    if BLOCK_DOCUMENT in bucket.documents and block_of(bucket.documents).ignores_public_acls:
        return found.without_public_grants()
    return found


@sized_cache(DOCUMENTS_MAX_BYTES)
def _load(text: str) -> Acl:
    return acl.load(text)
