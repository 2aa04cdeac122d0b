"""Bucket policies. A policy is validated strictly, then stored as the client sent it, with the ids of its principals."""

from __future__ import annotations

import json
import re
from contextlib import suppress
from itertools import groupby
from typing import Any, NamedTuple

from bleepstore.auth.authz import resource as access
from bleepstore.core.buckets import crud as buckets
from bleepstore.core.buckets.version_grants import COUNTERPARTS
from bleepstore.core.hooks import NodeUpgrades
from bleepstore.core.store import Store
from bleepstore.domain.config.public_access import block_of
from bleepstore.domain.errors import AccessDenied, MalformedPolicy, NoSuchBucketPolicy
from bleepstore.domain.names import new_op_id
from bleepstore.domain.policy.conditions import Malformed, as_list
from bleepstore.domain.policy.parser import ARN_PREFIX, check_syntax, load, parse
from bleepstore.domain.types import Bucket
from bleepstore.runtime import Yielder
from bleepstore.util.text_files import decoded

_WHOLE_ACCOUNT = re.compile(r"account/[0-9]+")  # earlier releases take every account for root's
# Canned anonymous-access policies, by name. Each is a pair: the actions allowed on the bucket, and on its objects.
_LISTINGS = ("s3:GetBucketLocation", "s3:ListBucket")
_UPLOADS = ("s3:GetBucketLocation", "s3:ListBucketMultipartUploads")
_WRITES = ("s3:AbortMultipartUpload", "s3:DeleteObject", "s3:ListMultipartUploadParts", "s3:PutObject")
_CANNED = {
    "download": (_LISTINGS, ("s3:GetObject",)),
    "upload": (_UPLOADS, _WRITES),
    "public": ((*_LISTINGS, "s3:ListBucketMultipartUploads"), (*_WRITES, "s3:GetObject")),
}


class _Grant(NamedTuple):
    """One anonymous right."""

    resource: str
    prefixes: tuple[str, ...]  # empty, or the one value of s3:prefix that a listing must have
    action: str


def put_policy(store: Store, bucket: Bucket, document: bytes, *, keeps_principals: bool = False) -> None:
    """Replace the bucket's policy. `document` may be in UTF-16, and may start with a byte order mark or blank lines.

    The policy is bound to the users and roles that have its names now. With `keeps_principals`, the names that the
    stored policy has too are neither checked nor bound again.

    Raises: MalformedPolicy, NoSuchBucket, AccessDenied (the policy is public and the bucket blocks public policies).
    """
    from bleepstore.core.identities import bindings  # imported here because most servers have no policy

    old = None
    with suppress(Malformed):  # a policy that cannot be read must be replaceable
        old = bindings.of_bucket(bucket)
    kept = old.policy.names if old is not None and keeps_principals else frozenset()
    text = check_policy(store, bucket, document, kept)
    policy = load(text)
    if block_of(bucket.documents).blocks_public_policy and policy.is_public:
        raise AccessDenied("The policy is public, and the bucket's public access block has BlockPublicPolicy set.")
    if any(map(_WHOLE_ACCOUNT.fullmatch, policy.names - kept)) and not store.features[NodeUpgrades].know_accounts():
        raise MalformedPolicy(
            "A policy can name a user's own account number only once every node of the cluster has been upgraded. "
            "Until then, name the user's ARN."
        )
    ids = None
    if policy.names:
        ids = bindings.present_ids(store.identities().id_of, policy.names)
        if old is not None and old.ids is not None:
            ids = {name: each for name in policy.names if (each := (old.ids if name in kept else ids).get(name))}
        ids = bindings.with_renamed(store.identities(), old, ids)
    bindings.store_bucket_policy(store.metadata, bucket.name, text, ids)
    _forget_sent(store, bucket)


def check_policy(store: Store, bucket: Bucket, document: bytes, kept: frozenset[str] = frozenset()) -> str:
    """Return the text to store. The names in `kept` need not exist. Raises: MalformedPolicy."""

    def is_known(name: str) -> bool:
        return name in kept or store.directory.is_user(name)

    try:
        written = decoded(document)
    except ValueError as error:
        raise MalformedPolicy(f"Policies must be valid JSON, but {error}.") from None
    try:
        check_syntax(written)
        # A stored policy must begin with "{". Older releases require that, and they may share the database.
        return parse(written.lstrip().encode(), bucket.name, is_known, Yielder().pause)
    except Malformed as error:
        raise MalformedPolicy(str(error)) from None


def delete_policy(store: Store, bucket: Bucket) -> None:
    """Delete the bucket's policy. Raises: NoSuchBucket."""
    from bleepstore.core.identities import bindings

    bindings.store_bucket_policy(store.metadata, bucket.name, None, None)
    _forget_sent(store, bucket)


def _forget_sent(store: Store, bucket: Bucket) -> None:
    if access.POLICY_SENT_DOCUMENT in bucket.documents:
        store.metadata.put_document(bucket.name, access.POLICY_SENT_DOCUMENT, None, new_op_id())


def policy_text(bucket: Bucket) -> str:
    """Return the policy as the client sent it. Raises: NoSuchBucketPolicy."""
    text = bucket.documents.get(access.POLICY_DOCUMENT)
    if text is None:
        raise NoSuchBucketPolicy(BucketName=bucket.name)
    return text


def is_public(bucket: Bucket) -> bool:
    """Return whether the bucket's policy or ACL grants any public access."""
    policy = access.bucket_policy(bucket)
    if policy is not None and policy.is_public:
        return True
    return access.applied_acl(bucket, buckets.effective_acl(bucket)).is_public


def canned(name: str, bucket: str) -> str:
    """Return a canned policy that grants anonymous access. `name` is "download", "upload" or "public" (both)."""
    return _document(_canned_grants(name, bucket, ""))


def with_canned(policy: str | None, name: str | None, bucket: str, prefix: str) -> str | None:
    """Return the policy in which the keys that begin with `prefix` have the canned access `name`, or none.

    Other prefixes keep exactly their rights. The result is None if no right remains.

    Raises: ValueError if the policy has a kind of statement that canned policies lack.
    """
    statements = json.loads(policy)["Statement"] if policy else []
    before = {grant for each in as_list(statements) for grant in _grants_in(each, bucket)}
    for_versions = {each for each in before if each.action in COUNTERPARTS.values()}  # from a copy of MinIO's policy
    before -= for_versions
    # All prefixes share the bucket's other actions. Each goes with the last prefix that needs it.
    own = _canned_grants("public", bucket, prefix)
    shared = {each for each in own if each.action in _UPLOADS}
    kept = before - own
    needed = _UPLOADS if any(each.action in _WRITES for each in kept) else _LISTINGS if kept else ()
    kept |= {each for each in before & shared if each.action in needed}
    after = kept | (_canned_grants(name, bucket, prefix) if name else set())
    after |= for_versions - _for_versions(own - after)
    return _document(after) if after else None


def _for_versions(grants: set[_Grant]) -> set[_Grant]:
    return {each._replace(action=COUNTERPARTS[each.action]) for each in grants if each.action in COUNTERPARTS}


def _canned_grants(name: str, bucket: str, prefix: str) -> set[_Grant]:
    arn, (on_bucket, on_objects) = ARN_PREFIX + bucket, _CANNED[name]
    grants = {_Grant(arn, (prefix,) if prefix and each == "s3:ListBucket" else (), each) for each in on_bucket}
    return grants | {_Grant(f"{arn}/{prefix}*", (), each) for each in on_objects}


def _grants_in(statement: dict[str, Any], bucket: str) -> set[_Grant]:
    """Split a statement into single rights, because MinIO's client merges those of several prefixes."""
    condition = statement.get("Condition") or {}
    listed = condition.get("StringEquals", {}).get("s3:prefix")
    grants = {
        _Grant(resource, prefixes, action)
        for resource in as_list(statement.get("Resource", []))
        for prefixes in ([(each,) for each in as_list(listed)] if listed else [()])
        for action in as_list(statement.get("Action", []))
    }

    def is_canned(grant: _Grant) -> bool:
        prefix = str(grant.prefixes[0]) if grant.prefixes else grant.resource.partition("/")[2].removesuffix("*")
        public = _canned_grants("public", bucket, prefix)
        return grant in public | _for_versions(public)

    if not (
        statement.get("Effect") == "Allow"
        and statement.get("Principal") in ("*", {"AWS": "*"}, {"AWS": ["*"]})
        and condition in ({}, {"StringEquals": {"s3:prefix": listed or None}})
        and grants
        and all(map(is_canned, grants))
    ):
        raise ValueError(
            f"the policy of the bucket {bucket} has statements other than anonymous downloads and uploads, so it is "
            "left as it is. Replace the whole policy with PutBucketPolicy, the console or a state file"
        )
    return grants


def _document(grants: set[_Grant]) -> str:
    statements = [
        {"Effect": "Allow", "Principal": {"AWS": ["*"]}, "Action": [each.action for each in same], "Resource": [arn]}
        | ({"Condition": {"StringEquals": {"s3:prefix": prefixes}}} if prefixes else {})
        for (arn, prefixes), same in groupby(sorted(grants), lambda each: (each.resource, each.prefixes))
    ]
    return json.dumps({"Version": "2012-10-17", "Statement": statements}, separators=(",", ":"))
