"""Authorises each read and write of a job as the S3 request that would have the same effect."""

from __future__ import annotations

from contextlib import suppress
from dataclasses import replace
from typing import cast

from bleepstore.auth.authz import resource as access
from bleepstore.auth.authz.fingerprints import fingerprint
from bleepstore.auth.authz.identity import IamIdentity
from bleepstore.core.encryption import selection as encryption
from bleepstore.domain.errors import AccessDenied
from bleepstore.domain.policy import private
from bleepstore.domain.policy.model import PatternSet
from bleepstore.domain.policy.parser import ARN_PREFIX
from bleepstore.domain.principals import ROOT, Principal
from bleepstore.domain.types import Bucket, Lookup, Version
from bleepstore.s3.access import stored_headers
from bleepstore.s3.access.authorize import PolicyContext, authorise
from bleepstore.s3.access.kms import DECRYPT, require_kms, require_kms_for_new
from bleepstore.s3.request import Headers, S3Request, Target


class Rights:
    """The caller's rights at the start of one batch. The methods raise AccessDenied, which names what is missing."""

    def __init__(self, request: S3Request, source: Bucket, target: Bucket) -> None:
        self._reading = replace(request, looked_up=Lookup(source, None))
        self._writing = replace(request, looked_up=Lookup(target, None), target=Target("", "", target.name, None))
        self._accepted: dict[object, Headers | None] = {}  # the PUT headers that were authorised, by `_properties`
        self._patterns = _resource_patterns(request.principal, source, target)
        self._permitted: set[object] = set()  # the kinds of copy already authorised; policies treat each kind alike
        configuration = encryption.configuration(target)
        self._blocked = configuration.blocked if configuration else ()

    def require_listing(self, action: str, prefix: str) -> None:
        self._require(self._reading, action, None, None, {"s3:prefix": (prefix,)})

    def require_creation(self) -> None:
        request = self._writing
        if not access.permits(request.principal, "s3:CreateBucket", None, context=PolicyContext(request)):
            raise _denial(request, "s3:CreateBucket")

    def require_deletion(self, key: str) -> None:
        self._require(self._writing, "s3:DeleteObject", key, None, {})

    def require_copy(self, old: Version, new: Version, is_annotated: bool) -> None:
        if new.encryption is not None and new.encryption.kind in self._blocked:
            raise AccessDenied(f"The bucket's encryption configuration blocks {new.encryption.kind}.")
        if not self._reading.enforces_access:
            return
        if self._patterns is None:
            self._require_copy(old, new, is_annotated)
            return
        matches = [patterns.holds(prefix + old.key) for prefix, patterns in self._patterns]
        kind = (old.is_current, old.owner_id, old.acl, is_annotated, _properties(new), *matches)
        if kind not in self._permitted:
            self._require_copy(old, new, is_annotated)
            self._permitted.add(kind)

    def _require_copy(self, old: Version, new: Version, is_annotated: bool) -> None:
        reading, writing = self._reading, self._writing
        by_id = {} if old.is_current else {"s3:versionid": (old.version_id,)}
        for action in ("s3:GetObject", "s3:GetObjectTagging") if old.tags else ("s3:GetObject",):
            self._require(reading, action, old.key, old, {})
            if by_id:
                self._require(reading, action.replace("Object", "ObjectVersion"), old.key, old, by_id)
        require_kms(reading, old, DECRYPT)
        self._require_write(new)
        require_kms_for_new(writing, new.encryption, new.key)
        if is_annotated:
            self._require(reading, "s3:GetObjectAnnotation", old.key, old, by_id)
            self._require(writing, "s3:PutObjectAnnotation", new.key, new, {})

    def _require_write(self, new: Version) -> None:
        request = self._writing
        if not access.policies_apply(request.principal, request.bucket):
            return self._require(request, "s3:PutObject", new.key, None, {})
        request.target = Target("", "", request.bucket.name, new.key)
        properties = _properties(new)
        # Deriving the headers takes several times as long as checking them.
        if properties in self._accepted:
            request.described = self._accepted[properties]
            with suppress(AccessDenied):
                return authorise(request)
        try:
            stored_headers.require(request, new, authorise)
        except AccessDenied:
            names = stored_headers.header_names(request, new)
            raise _denial(request, f"s3:PutObject with {names}" if names else "s3:PutObject") from None
        self._accepted[properties] = request.described
        return None

    def _require(
        self,
        request: S3Request,
        action: str,
        key: str | None,
        version: Version | None,
        values: dict[str, tuple[str]],
    ) -> None:
        request.described = None
        context = access.ContextOverride(PolicyContext(request), values)
        if request.enforces_access and not access.permits(
            request.principal, action, request.bucket, version, key, context
        ):
            raise _denial(request, action)


def is_root(request: S3Request) -> bool:
    """Return whether the caller is root without restrictions, as everybody is if the server has no authentication."""
    return not request.enforces_access or request.principal.is_unrestricted_root


def private_policy(bucket: str, creator: Principal) -> str:
    """Return a bucket policy that admits only root and `creator`.

    A session or key with its own restrictions is denied, unless it has the same restrictions as `creator`.
    """
    admitted = {ROOT, fingerprint(creator), fingerprint(creator, with_limits=False)}
    return private.admitting(bucket, "OnlyCreatorAndRoot", admitted)


def _properties(new: Version) -> object:
    """Return the properties that decide whether a version may be written, apart from its key."""
    keys = new.encryption and new.encryption._replace(wrapped_key="", seal=None)
    return new.tags, new.owner_id, new.acl, keys, new.attributes.storage_class, new.attributes.website_redirect


def _resource_patterns(principal: Principal, *buckets: Bucket) -> set[tuple[str, PatternSet]] | None:
    """Return the resource patterns that may match only some keys, each with the prefix to put before a key.

    Return None if a policy has conditions or variables, because each version must then be checked separately.
    """
    policies = [(f"{each.name}/", policy) for each in buckets if (policy := access.bucket_policy(each))]
    if principal.member is not None:
        own = cast("IamIdentity", principal.member).own_policies
        if own.is_long:
            return None
        policies += [(f"{ARN_PREFIX}{each.name}/", policy) for each in buckets for policy in own.all_policies()]
    if any(policy.asks_request for _, policy in policies):
        return None
    found = ((prefix, each.resources) for prefix, policy in policies for each in policy.statements)
    return {(prefix, patterns) for prefix, patterns in found if not patterns.holds_below(prefix)}


def _denial(request: S3Request, action: str) -> AccessDenied:
    return AccessDenied(f"{request.principal.name} is not allowed to do {action} in the bucket {request.bucket.name}.")
