"""Bucket policies. A policy is validated strictly, then stored as the client sent it."""

from __future__ import annotations

import json

from bleepstore.auth.authz import resource as access
from bleepstore.core.buckets import crud as buckets
from bleepstore.core.store import Store
from bleepstore.domain.config.public_access import block_of
from bleepstore.domain.errors import AccessDenied, MalformedPolicy, NoSuchBucketPolicy
from bleepstore.domain.names import new_op_id
from bleepstore.domain.types import Bucket
from bleepstore.runtime import Yielder
from bleepstore.util.text_files import decoded

# Canned anonymous-access policies, by name. Each is a pair: the actions allowed on the bucket, and on its objects.
_LISTINGS = ("s3:GetBucketLocation", "s3:ListBucket")
_UPLOADS = ("s3:GetBucketLocation", "s3:ListBucketMultipartUploads")
_WRITES = ("s3:AbortMultipartUpload", "s3:DeleteObject", "s3:ListMultipartUploadParts", "s3:PutObject")
_CANNED = {
    "download": (_LISTINGS, ("s3:GetObject",)),
    "upload": (_UPLOADS, _WRITES),
    "public": ((*_LISTINGS, "s3:ListBucketMultipartUploads"), (*_WRITES, "s3:GetObject")),
}


def put_policy(store: Store, bucket: Bucket, document: bytes) -> None:
    """Replace the bucket's policy. `document` may be in UTF-16, and may start with a byte order mark or blank lines.

    Raises: MalformedPolicy, NoSuchBucket, AccessDenied (the policy is public and the bucket blocks public policies).
    """
    from bleepstore.domain.policy.conditions import Malformed  # imported here because most servers have no policy
    from bleepstore.domain.policy.parser import check_syntax, load, parse

    try:
        written = decoded(document)
    except ValueError as error:
        raise MalformedPolicy(f"Policies must be valid JSON, but {error}.") from None
    try:
        check_syntax(written)
        # A stored policy must begin with "{". Older releases require that, and they may share the database.
        text = parse(written.lstrip().encode(), bucket.name, store.directory.is_user, Yielder().pause)
    except Malformed as error:
        raise MalformedPolicy(str(error)) from None
    if block_of(bucket.documents).blocks_public_policy and load(text).is_public:
        raise AccessDenied("The policy is public, and the bucket's public access block has BlockPublicPolicy set.")
    store.metadata.put_document(bucket.name, access.POLICY_DOCUMENT, text, new_op_id())


def delete_policy(store: Store, bucket: Bucket) -> None:
    """Delete the bucket's policy. Raises: NoSuchBucket."""
    store.metadata.put_document(bucket.name, access.POLICY_DOCUMENT, None, new_op_id())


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
    from bleepstore.domain.policy.parser import ARN_PREFIX

    on_bucket, on_objects = _CANNED[name]
    statements = [
        {"Effect": "Allow", "Principal": {"AWS": ["*"]}, "Action": sorted(actions), "Resource": [resource]}
        for actions, resource in (
            (on_bucket, f"{ARN_PREFIX}{bucket}"),
            (on_objects, f"{ARN_PREFIX}{bucket}/*"),
        )
    ]
    return json.dumps({"Version": "2012-10-17", "Statement": statements}, separators=(",", ":"))
