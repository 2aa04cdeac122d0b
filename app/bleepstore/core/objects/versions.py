"""Lists versions, and changes their tags and ACLs, which leaves the bytes alone."""

from __future__ import annotations

from contextlib import suppress
from dataclasses import replace

from bleepstore.auth.authz import resource as access
from bleepstore.core.buckets.crud import check_grants, refuse_acl_if_enforced
from bleepstore.core.store import Store
from bleepstore.domain import acl as acls
from bleepstore.domain.acl import Acl
from bleepstore.domain.errors import AccessDenied, NoSuchVersion
from bleepstore.domain.names import new_op_id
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


def list_current(store: Store, query: ListQuery, *, whole: bool = False) -> Page[Listed]:
    """Return a page of current objects. With `whole`, each entry is a `Version`. Raises: NoSuchBucket."""
    return store.metadata.list_current(query) if whole else store.metadata.list_current(query, brief=True)


def list_versions(store: Store, query: VersionQuery, *, whole: bool = False) -> Page[ListedVersion]:
    """Return a page of versions. With `whole`, each entry is a `Version`. Raises: NoSuchBucket."""
    return store.metadata.list_versions(query) if whole else store.metadata.list_versions(query, brief=True)


def owner_of_all(bucket: Bucket) -> str | None:
    """Return the owner of all versions in a bucket, or None if object ownership lets each version have its own."""
    return bucket.owner_id if access.is_enforced(bucket) else None


def put_tags(store: Store, version: Version, new: Tags) -> None:
    """Replace the tags of a version that the caller may change. ETag and modification time stay.

    Raises: InvalidTag, BadRequest, NoSuchBucket.
    """
    validate_tags(new, OBJECT_TAGS_MAX)
    _change(store, version, VersionChange(tags=new))


def owner_id(bucket: Bucket, version: Version) -> str:
    """Return a version's owner. Object ownership may make this the bucket's owner, whoever wrote the version."""
    return bucket.owner_id if access.is_enforced(bucket) else version.owner_id


def effective_acl(bucket: Bucket, version: Version) -> Acl:
    """Return the ACL that applies to a version. If object ownership disables ACLs, only the owner has access by it."""
    if access.is_enforced(bucket) or version.acl is None:
        return acls.private(owner_id(bucket, version))
    return version.acl


def put_acl(store: Store, bucket: Bucket, version: Version, new: Acl) -> None:
    """Replace a version's ACL. ETag and modification time stay.

    Raises: AccessControlListNotSupported, AccessDenied (another owner), InvalidArgument, MalformedACLError,
    NoSuchBucket.
    """
    refuse_acl_if_enforced(bucket)
    if new.owner_id != version.owner_id:
        raise AccessDenied
    check_grants(new, store.directory)
    _change(store, version, VersionChange(acl=new))


def _change(store: Store, version: Version, change: VersionChange) -> None:
    """Change the row for which the caller was authorised, and no other.

    If the row has been replaced or deleted since, this is no error: the result is the same as if the change had come
    first. The new row may belong to another owner, so it is left alone.
    """
    change = replace(change, sequence=version.sequence)
    with suppress(NoSuchVersion):
        store.metadata.update_version(version.bucket, version.key, version.version_id, change, new_op_id())
