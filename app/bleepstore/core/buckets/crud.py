"""Buckets and their configurations: create, delete, list, versioning, tags, ACL, object ownership.

Each configuration is one document of the bucket, and is replaced as a whole in one commit: the ACL as `acl.dump` writes
it, tags as a JSON list of [key, value], object ownership as its bare name. Source: specs/buckets.md.
"""

from __future__ import annotations

import json
import re
from collections.abc import Callable
from dataclasses import dataclass

from bleepstore.auth.authz import resource as access
from bleepstore.core import placement
from bleepstore.core.buckets import object_lock
from bleepstore.core.store import Directory, Store
from bleepstore.domain import acl as acls
from bleepstore.domain.acl import Acl, GranteeType
from bleepstore.domain.errors import (
    AccessControlListNotSupported,
    AccessDenied,
    BucketAlreadyExists,
    BucketAlreadyOwnedByYou,
    ConditionalRequestConflict,
    IllegalLocationConstraintException,
    InvalidArgument,
    InvalidBucketAclWithObjectOwnership,
    InvalidBucketState,
    InvalidLocationConstraint,
    MalformedACLError,
    NoSuchBucket,
    NoSuchTagSet,
    OperationAborted,
    OwnershipControlsNotFoundError,
)
from bleepstore.domain.names import check_account_regional_name, check_bucket_name, new_op_id
from bleepstore.domain.object_lock import DOCUMENT, Configuration, dump_configuration
from bleepstore.domain.tags import BUCKET_TAGS_MAX, validate_tags
from bleepstore.domain.types import Bucket, BucketQuery, NewBucket, Page, Tags, Versioning

TAGGING_DOCUMENT = "tagging"
OWNERSHIPS = (access.BUCKET_OWNER_ENFORCED, access.BUCKET_OWNER_PREFERRED, access.OBJECT_WRITER)
FIRST_REGION = "us-east-1"
EDITS_MAX = 100  # attempts to change a document that others change too

_REGION = re.compile(r"[a-z]{2,}(-[a-z]+)+-[0-9]{1,2}")
_REGION_MAX = 63
_STORABLE_REGION = re.compile(rf"[A-Za-z0-9_-]{{1,{_REGION_MAX}}}")
_OLD_NAMES = {"EU": "eu-west-1"}


@dataclass(frozen=True, slots=True)
class BucketWish:
    """What a client says about the bucket that it creates. `location` None: the server's region."""

    name: str
    owner_id: str
    location: str | None = None
    acl: Acl | None = None
    ownership: str | None = None
    tags: Tags = ()
    policy: str | None = None  # made by the server itself; not checked
    has_object_lock: bool = False  # with versioning, which it needs
    is_account_regional: bool = False  # in the namespace of the account and the region


def create_bucket(store: Store, wish: BucketWish) -> None:
    """Create a bucket. If the caller owns it already, it is left as it is.

    In us-east-1 this is a success if no ACL is involved, elsewhere an error.
    Raises: InvalidBucketName, InvalidLocationConstraint, IllegalLocationConstraintException, InvalidArgument,
    InvalidBucketAclWithObjectOwnership, InvalidTag, BadRequest, BucketAlreadyExists, BucketAlreadyOwnedByYou.
    """
    check_bucket_name(wish.name)
    backend = None if store.placement is None or not wish.location else store.placement.at_location(wish.location)
    # A location that selects a back end is no region. Clients sign with the region that GetBucketLocation returns.
    region = _region_for(store.region, None if backend is not None else wish.location)
    if wish.is_account_regional:
        check_account_regional_name(wish.name, region)
    if wish.ownership is not None:
        _check_ownership(wish.ownership)
    validate_tags(wish.tags, BUCKET_TAGS_MAX)
    granted = wish.acl is not None and wish.acl != acls.private(wish.owner_id)
    if wish.acl is not None:
        check_grants(wish.acl, store.directory)
    if granted and wish.ownership == access.BUCKET_OWNER_ENFORCED:
        raise InvalidBucketAclWithObjectOwnership
    documents = _documents(wish)
    if backend is not None:
        documents[placement.DOCUMENT] = placement.document(backend)
    versioning = Versioning.UNVERSIONED
    if wish.has_object_lock:
        object_lock.require_engine(store)
        versioning = Versioning.ENABLED
    new = NewBucket(wish.name, wish.owner_id, region, store.now_ms(), documents, versioning)
    try:
        store.metadata.create_bucket(new, new_op_id())
    except BucketAlreadyOwnedByYou:
        bucket = _still_there(store, wish.name)
        if bucket.region != FIRST_REGION or (wish.has_object_lock and DOCUMENT not in bucket.documents):
            raise
        if granted or access.ACL_DOCUMENT in bucket.documents:
            raise BucketAlreadyExists(BucketName=wish.name) from None


def _documents(wish: BucketWish) -> dict[str, str]:
    documents: dict[str, str] = {}
    if wish.acl is not None and wish.acl != acls.private(wish.owner_id):
        documents[access.ACL_DOCUMENT] = acls.dump(wish.acl)
    if wish.ownership is not None:
        documents[access.OWNERSHIP_DOCUMENT] = wish.ownership
    if wish.tags:
        documents[TAGGING_DOCUMENT] = _dump_tags(wish.tags)
    if wish.policy is not None:
        documents[access.POLICY_DOCUMENT] = wish.policy
    if wish.has_object_lock:
        documents[DOCUMENT] = dump_configuration(Configuration())
    return documents


def _still_there(store: Store, name: str) -> Bucket:
    try:
        return store.metadata.bucket(name)
    except NoSuchBucket:
        raise OperationAborted from None  # deleted since: the client decides whether to create it again


def _region_for(server_region: str, location: str | None) -> str:
    """Return the region of a new bucket. A server without a region of its own stands for many, and accepts any name."""
    if not location:
        return server_region or FIRST_REGION
    if not server_region:
        if not _STORABLE_REGION.fullmatch(location):
            raise InvalidLocationConstraint(LocationConstraint=location)
        return location
    if server_region in (location, _OLD_NAMES.get(location)):
        return server_region
    if location in _OLD_NAMES or (len(location) <= _REGION_MAX and _REGION.fullmatch(location)):
        raise IllegalLocationConstraintException(
            f"The {location} location constraint is incompatible for the region specific endpoint this request was "
            "sent to."
        )
    raise InvalidLocationConstraint(LocationConstraint=location)


def delete_bucket(store: Store, name: str) -> None:
    """Raises: NoSuchBucket, BucketNotEmpty (versions and delete markers count)."""
    store.metadata.delete_bucket(name, new_op_id(), store.now_ms())


def list_buckets(store: Store, query: BucketQuery) -> Page[Bucket]:
    return store.metadata.list_buckets(query)


def put_versioning(store: Store, bucket: Bucket, versioning: Versioning) -> None:
    """Raises: NoSuchBucket, InvalidBucketState (versions are needed by the bucket's object lock)."""
    if DOCUMENT in bucket.documents and versioning is not Versioning.ENABLED:
        raise InvalidBucketState(
            "An Object Lock configuration is present on this bucket, so the versioning state cannot be changed."
        )
    store.metadata.set_versioning(bucket.name, versioning, new_op_id())


# -- tags --------------------------------------------------------------------------------------------------------


def tags(bucket: Bucket) -> Tags:
    """Raises: NoSuchTagSet."""
    text = bucket.documents.get(TAGGING_DOCUMENT)
    if text is None:
        raise NoSuchTagSet(BucketName=bucket.name)
    return tuple((key, value) for key, value in json.loads(text))


def put_tags(store: Store, bucket: Bucket, new: Tags) -> None:
    """Replace the tag set; an empty one deletes it. Raises: InvalidTag, BadRequest, NoSuchBucket."""
    validate_tags(new, BUCKET_TAGS_MAX)
    store.metadata.put_document(bucket.name, TAGGING_DOCUMENT, _dump_tags(new) if new else None, new_op_id())


def edit_tags(store: Store, bucket: Bucket, edit: Callable[[Tags], Tags]) -> None:
    """Replace the tag set by what `edit` makes of it. No change that another request makes meanwhile is lost.

    Raises: InvalidTag, BadRequest, NoSuchBucket, OperationAborted (others change the bucket all the time).
    """
    bucket_id = bucket.id
    for _ in range(EDITS_MAX):
        text = bucket.documents.get(TAGGING_DOCUMENT)
        new = validate_tags(edit(() if text is None else tags(bucket)), BUCKET_TAGS_MAX)
        text = _dump_tags(new) if new else None
        try:
            store.metadata.put_document(bucket.name, TAGGING_DOCUMENT, text, new_op_id(), bucket.generation)
            return
        except ConditionalRequestConflict:
            bucket = store.metadata.bucket(bucket.name)
        if bucket.id != bucket_id:
            break  # another bucket has the name now, and the caller was not authorised for it
    raise OperationAborted


def _dump_tags(new: Tags) -> str:
    return json.dumps(new, separators=(",", ":"), ensure_ascii=False)


# -- access control list -----------------------------------------------------------------------------------------


def effective_acl(bucket: Bucket) -> Acl:
    """Return the ACL that applies. If object ownership disables ACLs, only the owner has access by it."""
    return acls.private(bucket.owner_id) if access.is_enforced(bucket) else access.bucket_acl(bucket)


def put_acl(store: Store, bucket: Bucket, new: Acl) -> None:
    """Replace the bucket's ACL. The owner's own access never depends on it.

    Raises: AccessControlListNotSupported, AccessDenied (another owner), InvalidArgument, MalformedACLError,
    NoSuchBucket.
    """
    refuse_acl_if_enforced(bucket)
    if new.owner_id != bucket.owner_id:
        raise AccessDenied
    check_grants(new, store.directory)
    text = None if new == acls.private(bucket.owner_id) else acls.dump(new)
    store.metadata.put_document(bucket.name, access.ACL_DOCUMENT, text, new_op_id())


def refuse_acl_if_enforced(bucket: Bucket) -> None:
    """Raises: AccessControlListNotSupported."""
    if access.is_enforced(bucket):
        raise AccessControlListNotSupported


def check_grants(new: Acl, directory: Directory) -> None:
    """Raises: InvalidArgument (an unknown grantee), MalformedACLError (too many grants)."""
    if len(new.grants) > acls.GRANTS_MAX:
        raise MalformedACLError
    for grant in new.grants:
        if grant.type is GranteeType.GROUP:
            if grant.grantee not in acls.GROUPS:
                raise InvalidArgument("Invalid group uri", ArgumentName="uri", ArgumentValue=grant.grantee)
        elif grant.grantee != new.owner_id and not directory.exists(grant.grantee):
            raise InvalidArgument("Invalid id", ArgumentName="CanonicalUser/ID", ArgumentValue=grant.grantee)


# -- object ownership --------------------------------------------------------------------------------------------


def ownership(bucket: Bucket) -> str:
    """Raises: OwnershipControlsNotFoundError."""
    name = bucket.documents.get(access.OWNERSHIP_DOCUMENT)
    if name is None:
        raise OwnershipControlsNotFoundError(BucketName=bucket.name)
    return name


def put_ownership(store: Store, bucket: Bucket, name: str) -> None:
    """Raises: InvalidArgument, NoSuchBucket, InvalidBucketAclWithObjectOwnership (enforced, but others have grants)."""
    _check_ownership(name)
    if name == access.BUCKET_OWNER_ENFORCED and _grants_others(access.bucket_acl(bucket)):
        raise InvalidBucketAclWithObjectOwnership
    store.metadata.put_document(bucket.name, access.OWNERSHIP_DOCUMENT, name, new_op_id())


def delete_ownership(store: Store, bucket: Bucket) -> None:
    """Raises: NoSuchBucket."""
    store.metadata.put_document(bucket.name, access.OWNERSHIP_DOCUMENT, None, new_op_id())


def _check_ownership(name: str) -> None:
    if name not in OWNERSHIPS:
        raise InvalidArgument(
            f"Invalid x-amz-object-ownership header: {name}",
            ArgumentName="x-amz-object-ownership",
            ArgumentValue=name,
        )


def _grants_others(acl: Acl) -> bool:
    return any(grant.grantee != acl.owner_id for grant in acl.grants)
