"""A bucket's public access block, and enforcement of its BlockPublicAcls setting. Source: specs/public-access.md.

The other settings are enforced in `bleepstore.auth.authz.resource` and `bleepstore.core.buckets.policy`.
"""

from __future__ import annotations

from typing import NamedTuple

from bleepstore.auth.authz import resource as access
from bleepstore.config import Config
from bleepstore.core.store import Store
from bleepstore.domain.acl import Acl
from bleepstore.domain.config import public_access
from bleepstore.domain.config.public_access import DOCUMENT, PublicAccessBlock, block_of
from bleepstore.domain.errors import AccessDenied, NoSuchPublicAccessBlockConfiguration
from bleepstore.domain.names import new_op_id
from bleepstore.domain.types import Bucket, Version


class DefaultBlock(NamedTuple):
    """The public access block that this server gives a new bucket."""

    block: PublicAccessBlock | None

    @classmethod
    def from_config(cls, config: Config) -> DefaultBlock:
        return cls(public_access.AS_IN_MINIO if config.is_like_minio else None)

    @property
    def documents(self) -> dict[str, str]:
        return {} if self.block is None else {DOCUMENT: public_access.dump(self.block)}


def configuration(bucket: Bucket) -> PublicAccessBlock:
    """Return the bucket's public access block. Raises: NoSuchPublicAccessBlockConfiguration."""
    if DOCUMENT not in bucket.documents:
        raise NoSuchPublicAccessBlockConfiguration(BucketName=bucket.name)
    return block_of(bucket.documents)


def put_configuration(store: Store, bucket: Bucket, new: PublicAccessBlock) -> None:
    """Replace the bucket's public access block. Raises: NoSuchBucket."""
    store.metadata.put_document(bucket.name, DOCUMENT, public_access.dump(new), new_op_id())


def delete_configuration(store: Store, bucket: Bucket) -> None:
    """Delete the bucket's public access block. Raises: NoSuchBucket."""
    store.metadata.put_document(bucket.name, DOCUMENT, None, new_op_id())


def refuse_public_acl(bucket: Bucket, acl: Acl) -> None:
    """Raise AccessDenied if the ACL is public and the bucket blocks public ACLs."""
    if block_of(bucket.documents).blocks_public_acls and acl.is_public:
        raise AccessDenied("The ACL is public, and the bucket's public access block has BlockPublicAcls set.")


def refuse_public_object(bucket: Bucket, version: Version) -> None:
    """Raise AccessDenied if `version` has a public ACL and the bucket blocks public ACLs.

    Call this for writes that keep an object's existing ACL, such as appends and renames.

    The check is skipped if ACLs are disabled on the bucket. A client cannot remove an old public ACL in such a bucket,
    so it would have no way to fix the error.
    """
    if version.acl is not None and not access.is_enforced(bucket):
        refuse_public_acl(bucket, version.acl)
