"""The public access block of a bucket, and the refusal of public ACLs by it. Source: specs/public-access.md.

What the other switches do is in `bleepstore.auth.authz.resource` and `bleepstore.core.buckets.policy`.
"""

from __future__ import annotations

from bleepstore.auth.authz import resource as access
from bleepstore.core.store import Store
from bleepstore.domain.acl import Acl
from bleepstore.domain.config import public_access
from bleepstore.domain.config.public_access import DOCUMENT, PublicAccessBlock, block_of
from bleepstore.domain.errors import AccessDenied, NoSuchPublicAccessBlockConfiguration
from bleepstore.domain.names import new_op_id
from bleepstore.domain.types import Bucket, Version


def configuration(bucket: Bucket) -> PublicAccessBlock:
    """Raises: NoSuchPublicAccessBlockConfiguration."""
    if DOCUMENT not in bucket.documents:
        raise NoSuchPublicAccessBlockConfiguration(BucketName=bucket.name)
    return block_of(bucket.documents)


def put_configuration(store: Store, bucket: Bucket, new: PublicAccessBlock) -> None:
    """Raises: NoSuchBucket."""
    store.metadata.put_document(bucket.name, DOCUMENT, public_access.dump(new), new_op_id())


def delete_configuration(store: Store, bucket: Bucket) -> None:
    """Raises: NoSuchBucket."""
    store.metadata.put_document(bucket.name, DOCUMENT, None, new_op_id())


def refuse_public_acl(bucket: Bucket, acl: Acl) -> None:
    """Raises: AccessDenied if the ACL is public, and the bucket blocks public ACLs."""
    if block_of(bucket.documents).blocks_public_acls and acl.is_public:
        raise AccessDenied("The ACL is public, and the bucket's public access block has BlockPublicAcls set.")


def refuse_public_object(bucket: Bucket, version: Version) -> None:
    """Do as `refuse_public_acl` for a write that keeps the ACL of `version`.

    Where ACLs are switched off it may stay, because nobody could remove it.
    """
    if version.acl is not None and not access.is_enforced(bucket):
        refuse_public_acl(bucket, version.acl)


__all__ = ["configuration", "delete_configuration", "put_configuration", "refuse_public_acl", "refuse_public_object"]
