"""Lists object versions and changes their tags and ACLs. Nothing here touches object data."""

from __future__ import annotations

from collections.abc import Callable
from contextlib import suppress
from dataclasses import replace

from bleepstore.auth.authz import resource as access
from bleepstore.core.buckets.crud import check_grants, refuse_acl_if_enforced
from bleepstore.core.feed.describe import bucket_of, update_op_id
from bleepstore.core.hooks import OriginAccess
from bleepstore.core.lookup import write_through
from bleepstore.core.store import Store
from bleepstore.domain import acl as acls
from bleepstore.domain.acl import Acl
from bleepstore.domain.config.names import REPLICATION
from bleepstore.domain.errors import AccessDenied, NoSuchVersion
from bleepstore.domain.special_buckets import rules_of
from bleepstore.domain.tags import OBJECT_TAGS_MAX, validate_tags
from bleepstore.domain.types import (
    Bucket,
    Listed,
    ListedVersion,
    ListQuery,
    Page,
    Tags,
    Version,
    VersionChange,
    VersionQuery,
)


def list_current(store: Store, bucket: Bucket, query: ListQuery, *, whole: bool = False) -> Page[Listed]:
    """Return a page of current objects. Raises: NoSuchBucket.

    If the flag `whole` is true, the entries are full `Version` rows. Otherwise they may have only the fields that a
    listing needs.
    """
    read = store.metadata.list_current
    return _as_served(store, bucket, query, lambda: read(query) if whole else read(query, brief=True))


def list_versions(store: Store, bucket: Bucket, query: VersionQuery, *, whole: bool = False) -> Page[ListedVersion]:
    """Return a page of object versions. Raises: NoSuchBucket.

    If the flag `whole` is true, the entries are full `Version` rows. Otherwise they may have only the fields that a
    listing needs.
    """
    read = store.metadata.list_versions
    return _as_served(store, bucket, query, lambda: read(query) if whole else read(query, brief=True))


def owner_of_all(bucket: Bucket) -> str | None:
    """Return the bucket owner's id if the bucket is set to BucketOwnerEnforced, and otherwise None.

    With that setting, the bucket owner owns every version in the bucket.
    """
    return bucket.owner_id if access.is_enforced(bucket) else None


def put_tags(store: Store, version: Version, new: Tags) -> None:
    """Replace a version's tags. The caller must have authorised this. The ETag and modification time do not change.

    Raises: InvalidTag, BadRequest, NoSuchBucket.
    """
    validate_tags(new, OBJECT_TAGS_MAX)
    _change(store, version, VersionChange(tags=new), "tags")


def owner_id(bucket: Bucket, version: Version) -> str:
    """Return a version's owner. With BucketOwnerEnforced, this is always the bucket owner and not the uploader."""
    return bucket.owner_id if access.is_enforced(bucket) else version.owner_id


def effective_acl(bucket: Bucket, version: Version) -> Acl:
    """Return a version's effective ACL, which is private if object ownership disables ACLs."""
    if access.is_enforced(bucket) or version.acl is None:
        return acls.private(owner_id(bucket, version))
    return version.acl


def put_acl(store: Store, bucket: Bucket, version: Version, new: Acl) -> None:
    """Replace a version's ACL. The ETag and modification time do not change.

    The same ACL needs no commit, except with replication: it must supersede a change that is on its way from the other site.

    Raises: AccessControlListNotSupported, AccessDenied (the ACL names another owner), InvalidArgument,
    MalformedACLError, NoSuchBucket.
    """
    refuse_acl_if_enforced(bucket)
    if new.owner_id != version.owner_id:
        raise AccessDenied("An ACL cannot change the owner.")
    check_grants(new, store.directory)
    if new != effective_acl(bucket, version) or REPLICATION in bucket.documents:
        _change(store, version, VersionChange(acl=new), "acl")


def _as_served[L: Listed](
    store: Store, bucket: Bucket, query: ListQuery | VersionQuery, read: Callable[[], Page[L]]
) -> Page[L]:
    return (
        read() if rules_of(bucket).attachment is None else store.features[OriginAccess].page(store, bucket, query, read)
    )


def _change(store: Store, version: Version, change: VersionChange, subject: str) -> None:
    """Apply `change` to exactly the version that the caller was authorised for.

    Another request may have replaced or deleted that version in the meantime. The call then succeeds and changes
    nothing, as if this change had been applied just before the other request. The change is never applied to the
    replacement, because the replacement may have a different owner.
    """
    change = replace(change, sequence=version.sequence)
    operation = update_op_id(store, version, subject)
    with suppress(NoSuchVersion):
        if origin := write_through(store, bucket_of(store, version.bucket)):
            origin.update(version, change, operation)
        else:
            store.metadata.update_version(version.bucket, version.key, version.version_id, change, operation)
