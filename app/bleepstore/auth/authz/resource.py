"""Decides whether a principal may perform an action on a bucket or an object.

The bucket's policy is evaluated first: an action that it denies is refused, even to the bucket's owner. If no statement
of the policy applies, ownership decides, then ACLs. The bucket's public access block can overrule public policies and
public ACLs. With BucketOwnerEnforced, ACLs are ignored and the bucket's owner
owns every object. A bucket without ownership controls is ObjectWriter: the writer of an object owns it, and the
bucket's owner may delete the object but not read it.
Source: "Access control list (ACL) overview" and "Controlling ownership of objects", AWS S3 user guide; specs/access.md,
specs/policies.md, specs/public-access.md.
"""

from __future__ import annotations

import enum
from collections.abc import Callable, Mapping
from dataclasses import replace
from functools import lru_cache
from typing import TYPE_CHECKING, Protocol

from bleepstore.domain import acl
from bleepstore.domain.acl import Acl, Permission
from bleepstore.domain.config.public_access import DOCUMENT as BLOCK_DOCUMENT, block_of
from bleepstore.domain.principals import Principal
from bleepstore.domain.types import Bucket, Version

if TYPE_CHECKING:
    from bleepstore.domain.policy.model import Policy, Verdict
    from bleepstore.domain.policy.patterns import Values

ACL_DOCUMENT = "acl"
OWNERSHIP_DOCUMENT = "ownership_controls"
POLICY_DOCUMENT = "policy"
REQUEST_PAYMENT_DOCUMENT = "request_payment"  # only there while requesters pay

BUCKET_OWNER_ENFORCED = "BucketOwnerEnforced"
BUCKET_OWNER_PREFERRED = "BucketOwnerPreferred"
OBJECT_WRITER = "ObjectWriter"


class Circumstances(Protocol):
    """The facts about a request that a policy's conditions can test, besides principal, action and resource.

    `policy_value` returns the values of the condition key `name`, or None if the request does not have that key.
    `version` is the object version that the action applies to.
    """

    def policy_value(self, name: str, version: Version | None) -> tuple[str, ...] | None: ...

    def late_keys(self) -> tuple[str, ...]:
        """Return lower-case name prefixes of condition keys that have no value yet, such as for tags in the body."""

    def bucket_name(self) -> str:
        """Return the bucket that the request names, whether it exists or not; empty if it names none."""


class Grounds(enum.IntEnum):
    """What a caller needs for an action when the bucket's policy does not decide.

    The bucket's owner has all BUCKET_* permissions, whatever the bucket's ACL says.
    """

    SIGNED_IN = enum.auto()  # any signed caller
    BUCKET_OWNER = enum.auto()  # only the bucket's owner
    BUCKET_READ = enum.auto()
    BUCKET_WRITE = enum.auto()
    BUCKET_READ_ACP = enum.auto()
    BUCKET_WRITE_ACP = enum.auto()
    OBJECT_READ = enum.auto()
    OBJECT_READ_ACP = enum.auto()
    OBJECT_WRITE_ACP = enum.auto()
    OBJECT_OWNER = enum.auto()


# Actions that are not listed need Grounds.BUCKET_OWNER.
ACTIONS: dict[str, Grounds] = {
    "s3:ListAllMyBuckets": Grounds.SIGNED_IN,
    "s3:CreateBucket": Grounds.SIGNED_IN,
    "s3:ListBucket": Grounds.BUCKET_READ,
    "s3:ListBucketVersions": Grounds.BUCKET_READ,
    "s3:ListBucketMultipartUploads": Grounds.BUCKET_READ,
    "s3:PutObject": Grounds.BUCKET_WRITE,
    "s3:DeleteObject": Grounds.BUCKET_WRITE,
    "s3:GetBucketAcl": Grounds.BUCKET_READ_ACP,
    "s3:PutBucketAcl": Grounds.BUCKET_WRITE_ACP,
    "s3:GetObject": Grounds.OBJECT_READ,
    "s3:GetObjectVersion": Grounds.OBJECT_READ,
    "s3:GetObjectAttributes": Grounds.OBJECT_READ,
    "s3:GetObjectVersionAttributes": Grounds.OBJECT_READ,
    "s3:GetObjectAcl": Grounds.OBJECT_READ_ACP,
    "s3:GetObjectVersionAcl": Grounds.OBJECT_READ_ACP,
    "s3:PutObjectAcl": Grounds.OBJECT_WRITE_ACP,
    "s3:PutObjectVersionAcl": Grounds.OBJECT_WRITE_ACP,
    "s3:GetObjectTagging": Grounds.OBJECT_OWNER,
    "s3:GetObjectVersionTagging": Grounds.OBJECT_OWNER,
    "s3:PutObjectTagging": Grounds.OBJECT_OWNER,
    "s3:PutObjectVersionTagging": Grounds.OBJECT_OWNER,
    "s3:DeleteObjectTagging": Grounds.OBJECT_OWNER,
    "s3:DeleteObjectVersionTagging": Grounds.OBJECT_OWNER,
    "s3:GetObjectTorrent": Grounds.OBJECT_READ,
    "s3:GetObjectRetention": Grounds.OBJECT_OWNER,
    "s3:PutObjectRetention": Grounds.OBJECT_OWNER,
    "s3:GetObjectLegalHold": Grounds.OBJECT_OWNER,
    "s3:PutObjectLegalHold": Grounds.OBJECT_OWNER,
    "s3:GetObjectAnnotation": Grounds.OBJECT_OWNER,
    "s3:ListObjectAnnotations": Grounds.OBJECT_OWNER,
    "s3:PutObjectAnnotation": Grounds.OBJECT_OWNER,
    "s3:DeleteObjectAnnotation": Grounds.OBJECT_OWNER,
    "s3:UpdateObjectEncryption": Grounds.OBJECT_OWNER,
}

_BUCKET_PERMISSION = {
    Grounds.BUCKET_READ: Permission.READ,
    Grounds.BUCKET_WRITE: Permission.WRITE,
    Grounds.BUCKET_READ_ACP: Permission.READ_ACP,
    Grounds.BUCKET_WRITE_ACP: Permission.WRITE_ACP,
}
_OBJECT_PERMISSION = {
    Grounds.OBJECT_READ: Permission.READ,
    Grounds.OBJECT_READ_ACP: Permission.READ_ACP,
    Grounds.OBJECT_WRITE_ACP: Permission.WRITE_ACP,
}
_OBJECT_GROUNDS = frozenset({*_OBJECT_PERMISSION, Grounds.OBJECT_OWNER})


# Anyone who can replace the policy controls the bucket, so a policy can neither grant these actions to other accounts nor
# deny them to the owner. For users and roles of the owner's account it counts.
OWNER_ONLY = frozenset({"s3:GetBucketPolicy", "s3:PutBucketPolicy", "s3:DeleteBucketPolicy"})
# The first action returns part of what the second one returns, so it needs the permission for both.
ALSO_NEEDS = {
    "s3:GetObjectAttributes": "s3:GetObject",
    "s3:GetObjectVersionAttributes": "s3:GetObjectVersion",
}


def permits(
    principal: Principal,
    action: str,
    bucket: Bucket | None,
    version: Version | None = None,
    key: str | None = None,
    about: Circumstances | None = None,
) -> bool:
    """Return whether `principal` may perform `action`.

    `key` is the object's key, or None for the bucket itself. `version` is the object's current version, or the one that
    the request names. An action on an existing object is refused if `version` is None; `may_list` says whether the
    caller may learn that the object is absent. If `about` is None, a policy whose conditions need it refuses the
    action.
    """
    if principal.member is not None:
        return principal.member.permits(principal, action, bucket, version, key, about)
    grounds = ACTIONS.get(action, Grounds.BUCKET_OWNER)
    if grounds is Grounds.SIGNED_IN:
        return not principal.is_anonymous
    if bucket is None:
        return False
    owns_bucket = bucket.owner_id == principal.id
    if not owns_bucket and not pays(principal, bucket, about):
        return False
    if POLICY_DOCUMENT in bucket.documents:
        answer = by_policy(principal, action, bucket, version, key, about)
        if answer is not None:
            return answer
    if grounds in _OBJECT_GROUNDS:
        if version is None:
            return False
        # The ownership controls say which of the two owners decides. A caller who is both is always allowed.
        return (owns_bucket and version.owner_id == principal.id) or _permits_object(
            principal, grounds, bucket, version
        )
    if owns_bucket:
        return True
    permission = _BUCKET_PERMISSION.get(grounds)
    if permission is None or is_enforced(bucket):
        return False
    return applied_acl(bucket, bucket_acl(bucket)).allows(principal.id, permission)


def permits_on_keys(
    principal: Principal, action: str, bucket: Bucket, about: Circumstances, late: tuple[str, ...] = ()
) -> Callable[[str, Values], bool]:
    """Return a function that answers `permits` for any key of the bucket, for one action on objects.

    Everything that does not depend on the key is evaluated once. `late` are name prefixes of condition keys whose
    values differ from object to object. The returned function takes the object's key and the values of all condition
    keys.
    """
    if principal.member is not None:
        return principal.member.permits_on_keys(principal, action, bucket, about, late)
    by_acl = permits(principal, action, without_policy(bucket))
    answer = policy_on_keys(principal, action, bucket, about, late)
    return lambda key, values: by_acl if (found := answer(key, values)) is None else found


def policy_on_keys(
    principal: Principal, action: str, bucket: Bucket, about: Circumstances, late: tuple[str, ...] = ()
) -> Callable[[str, Values], bool | None]:
    """Do as `permits_on_keys` for what the bucket's policy says. The answer is None if it does not decide."""
    policy = bucket_policy(bucket)
    if policy is None:
        return lambda _key, _values: None
    if _is_shut_out(principal, bucket, policy):
        return lambda _key, _values: False
    from bleepstore.domain.policy.model import Verdict

    needs_version = ACTIONS.get(action) in _OBJECT_GROUNDS
    answers = {Verdict.DENIED: False, Verdict.ALLOWED: not needs_version, Verdict.SILENT: None}
    ruling = policy.ruling(principal, action, values_of(bucket, None, about), late)
    return lambda key, values: answers[ruling.verdict(f"{bucket.name}/{key}", values)]


def may_list(principal: Principal, bucket: Bucket, key: str, about: Circumstances) -> bool:
    """Return whether the caller may learn that `key` is absent, that is, may list the bucket with the key as prefix."""
    return permits(principal, "s3:ListBucket", bucket, None, None, With(about, {"s3:prefix": (key,)}))


class With:
    """The circumstances of a request, with different values for some condition keys.

    It serves for checks whose values are not in the request's own parameters, such as the version id of a copy's
    source. `values` has lower-case names; None stands for an absent key.
    """

    def __init__(self, about: Circumstances, values: Mapping[str, tuple[str, ...] | None]) -> None:
        self._about, self._values = about, values

    def policy_value(self, name: str, version: Version | None) -> tuple[str, ...] | None:
        lower = name.lower()
        return self._values[lower] if lower in self._values else self._about.policy_value(name, version)

    def late_keys(self) -> tuple[str, ...]:
        return ()

    def bucket_name(self) -> str:
        return self._about.bucket_name()


def permits_beside(
    principal: Principal, action: str, write: str, bucket: Bucket, key: str, about: Circumstances
) -> bool:
    """Return whether a caller who may `write` an object may also perform `action` with it: set tags or an ACL.

    Callers who may write because of ownership or the bucket's ACL also may perform `action`, unless the policy denies
    it. Callers who may write only because of the policy need it to allow `action` as well, and so do users of the
    account.
    """
    if denies(principal, action, bucket, key, about):
        return False
    if principal.member is not None:
        return principal.member.permits_beside(principal, action, write, bucket, key, about)
    return permits(principal, write, without_policy(bucket), None, key) or allows(principal, action, bucket, key, about)


def denies(principal: Principal, action: str, bucket: Bucket, key: str | None, about: Circumstances) -> bool:
    """Return whether a statement denies `action`, in the bucket's policy or in one of the caller's own.

    A denial overrides everything. A public policy counts as denying everything to callers whom the public access block
    shuts out.
    """
    from bleepstore.domain.policy.model import Verdict

    if principal.member is not None and principal.member.denies(principal, action, bucket, key, about):
        return True
    return policy_verdict(principal, action, bucket, key, about) is Verdict.DENIED


def allows(principal: Principal, action: str, bucket: Bucket, key: str | None, about: Circumstances) -> bool:
    """Return whether policies alone allow `action`, without ownership and ACLs: the bucket's, or the caller's own."""
    from bleepstore.domain.policy.model import Verdict

    if principal.member is not None:
        return principal.member.allows(principal, action, bucket, key, about)
    return policy_verdict(principal, action, bucket, key, about) is Verdict.ALLOWED


def initiator_may(principal: Principal, action: str, bucket: Bucket, key: str, about: Circumstances) -> bool:
    """Return whether a caller may do `action` to an upload because he began it: list its parts, or abort it.

    He needs no permission for that, but a policy can deny it. An access key or a session that is limited to other things
    than writing cannot do it either, although its user began the upload.
    """
    if denies(principal, action, bucket, key, about):
        return False
    return principal.member is None or principal.member.is_within_limits(principal, "s3:PutObject", bucket, key, about)


def might_permit(principal: Principal, action: str, bucket: Bucket) -> bool:
    """Return whether the caller could be allowed an action on some object of the bucket.

    This is checked before the body is read, for requests that name their keys in it.
    """
    policy = bucket_policy(bucket)
    if policy is not None and _is_shut_out(principal, bucket, policy):
        return False
    if principal.member is not None and principal.member.might_permit(principal, action, bucket):
        return True
    return (policy is not None and policy.might_allow(principal, action)) or permits(
        principal, action, without_policy(bucket)
    )


def pays(principal: Principal, bucket: Bucket, about: Circumstances | None) -> bool:
    """Return whether somebody else than the bucket's owner pays for the request, if requesters have to."""
    return REQUEST_PAYMENT_DOCUMENT not in bucket.documents or agrees_to_pay(principal, about)


def agrees_to_pay(principal: Principal, about: Circumstances | None) -> bool:
    """Return whether a request says that the caller pays for it. Anonymous callers cannot.

    Source: "Using Requester Pays buckets for storage transfers and usage", AWS S3 user guide.
    """
    if principal.is_anonymous or about is None:
        return False
    return about.policy_value("s3:x-amz-request-payer", None) == ("requester",)


def owns(principal: Principal, bucket: Bucket) -> bool:
    """Return whether the bucket is the caller's own. The users of an account do not own its buckets."""
    return principal.member is None and principal.id == bucket.owner_id


def is_judged(principal: Principal, bucket: Bucket) -> bool:
    """Return whether a policy may say more of the caller's requests than ownership and ACLs do."""
    return principal.member is not None or POLICY_DOCUMENT in bucket.documents


def has_policy(bucket: Bucket) -> bool:
    return POLICY_DOCUMENT in bucket.documents


def bucket_policy(bucket: Bucket) -> Policy | None:
    text = bucket.documents.get(POLICY_DOCUMENT)
    if text is None:
        return None
    from bleepstore.domain.policy import parser as policy_reading  # imported here, because most servers have no policy

    return policy_reading.load(text)


def by_policy(
    principal: Principal,
    action: str,
    bucket: Bucket,
    version: Version | None,
    key: str | None,
    about: Circumstances | None,
) -> bool | None:
    """Return the decision of the bucket's policy, or None if something else has to decide."""
    from bleepstore.domain.policy.model import Verdict

    policy = None if _is_above_policy(principal, action, bucket) else bucket_policy(bucket)
    if policy is None:
        return None
    if about is None and policy.asks_request:
        return False
    verdict = _verdict(policy, principal, action, bucket, version, key, about)
    also = ALSO_NEEDS.get(action)
    if also is not None and not permits(principal, also, bucket, version, key, about):
        return False
    if verdict is Verdict.DENIED:
        return False
    if verdict is Verdict.SILENT:
        return None
    if ACTIONS.get(action) in _OBJECT_GROUNDS:
        # A bucket's policy cannot grant access to objects that the bucket's owner does not own.
        return None if version is None or not (is_enforced(bucket) or version.owner_id == bucket.owner_id) else True
    return True


def _is_above_policy(principal: Principal, action: str, bucket: Bucket) -> bool:
    """Return whether the bucket's policy has no say, because the action is about the policy itself."""
    return action in OWNER_ONLY and (principal.is_account or principal.id != bucket.owner_id)


def policy_verdict(principal: Principal, action: str, bucket: Bucket, key: str | None, about: Circumstances) -> Verdict:
    """Return what the bucket's policy says of an action, whatever version of the object it is about."""
    from bleepstore.domain.policy.model import Verdict

    policy = bucket_policy(bucket)
    return Verdict.SILENT if policy is None else _verdict(policy, principal, action, bucket, None, key, about)


def _verdict(
    policy: Policy,
    principal: Principal,
    action: str,
    bucket: Bucket,
    version: Version | None,
    key: str | None,
    about: Circumstances | None,
) -> Verdict:
    from bleepstore.domain.policy.model import Verdict
    from bleepstore.domain.policy.patterns import no_values

    if _is_shut_out(principal, bucket, policy):
        return Verdict.DENIED
    resource = bucket.name if key is None else f"{bucket.name}/{key}"
    if about is None or not policy.asks_request:
        return policy.verdict(principal, action, resource, no_values)
    return policy.verdict(principal, action, resource, values_of(bucket, version, about), about.late_keys())


def _is_shut_out(principal: Principal, bucket: Bucket, policy: Policy) -> bool:
    """Return whether the public access block refuses the caller everything, because the bucket's policy is public."""
    return (
        BLOCK_DOCUMENT in bucket.documents
        and policy.is_public
        and principal.id != bucket.owner_id
        and block_of(bucket.documents).restricts_public_buckets
    )


def values_of(bucket: Bucket | None, version: Version | None, about: Circumstances) -> Values:
    """Return the function that gives a policy the values of condition keys, with the bucket's tags if it may test them."""
    from bleepstore.domain.policy import abac

    documents = {} if bucket is None else bucket.documents
    if abac.DOCUMENT not in documents:
        return lambda name: about.policy_value(name, version)
    return lambda name: (
        abac.bucket_tag(documents, name) if abac.is_bucket_tag(name) else about.policy_value(name, version)
    )


def without_policy(bucket: Bucket) -> Bucket:
    """Return the bucket as it would be if only ownership and ACLs decided."""
    others = {
        kind: text for kind, text in bucket.documents.items() if kind not in (POLICY_DOCUMENT, REQUEST_PAYMENT_DOCUMENT)
    }
    return replace(bucket, documents=others)


def _permits_object(principal: Principal, grounds: Grounds, bucket: Bucket, version: Version) -> bool:
    if is_enforced(bucket):
        return bucket.owner_id == principal.id
    if version.owner_id == principal.id:
        return True
    if grounds is Grounds.OBJECT_OWNER or version.acl is None:
        return False
    return applied_acl(bucket, version.acl).allows(principal.id, _OBJECT_PERMISSION[grounds])


def ownership(bucket: Bucket) -> str:
    """Return the bucket's object ownership: ObjectWriter without ownership controls, as at AWS before April 2023."""
    return bucket.documents.get(OWNERSHIP_DOCUMENT) or OBJECT_WRITER


def is_enforced(bucket: Bucket) -> bool:
    return bucket.documents.get(OWNERSHIP_DOCUMENT) == BUCKET_OWNER_ENFORCED


def bucket_acl(bucket: Bucket) -> Acl:
    text = bucket.documents.get(ACL_DOCUMENT)
    return acl.private(bucket.owner_id) if text is None else _load(text)


def applied_acl(bucket: Bucket, found: Acl) -> Acl:
    """Return an ACL of the bucket, or of an object in it, without the public grants if the bucket ignores them."""
    if BLOCK_DOCUMENT in bucket.documents and block_of(bucket.documents).ignores_public_acls:
        return found.without_public_grants()
    return found


@lru_cache(maxsize=1024)
def _load(text: str) -> Acl:
    return acl.load(text)
