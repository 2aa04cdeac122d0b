"""Builds the operation id of a write, which carries the write's description into the change feed."""

from __future__ import annotations

from contextvars import ContextVar
from typing import TYPE_CHECKING, Final

from bleepstore.core.feed.state import Request
from bleepstore.domain.config.names import NOTIFICATION, REPLICATION
from bleepstore.domain.names import new_op_id
from bleepstore.util.lazy_import import LazyModule

if TYPE_CHECKING:
    from bleepstore.core.feed import descriptions
    from bleepstore.core.store import Store
    from bleepstore.domain.config import replication
    from bleepstore.domain.encryption import Encryption
    from bleepstore.domain.types import Attributes, Bucket, NewBucket, Tags, Version
else:
    descriptions = LazyModule("bleepstore.core.feed.descriptions")
    replication = LazyModule("bleepstore.domain.config.replication")


REQUEST: Final[ContextVar[Request | None]] = ContextVar("request", default=None)  # None in background work


def op_id(
    store: Store,
    bucket: Bucket | NewBucket | str,
    *keys: str,
    subject: str = "",
    size_bytes: int | None = None,
    etag: str = "",
    upload_id: str = "",
    part_number: int | None = None,
    operation: str = "",
    attributes: Attributes | None = None,
) -> str:
    """Return the operation id for a write that changes `keys`. The keyword arguments become fields of its `Event`.

    A bucket that is given by name is read from the metadata, unless the current request has already read it. The
    subject "current" stands for a delete without a version id, whose effect depends on the bucket's versioning.

    Raises: NoSuchBucket, and the errors of `subscriptions.subscribe`.
    """
    request = REQUEST.get()
    if isinstance(bucket, str):
        bucket = bucket_of(store, bucket)
    documents = bucket.documents
    if not (store.feed.is_on or NOTIFICATION in documents or REPLICATION in documents):
        return new_op_id()
    if subject == "current":
        subject = "marker" if bucket.versioning else ""
    facts = (size_bytes, etag, upload_id, part_number)
    return descriptions.described_op_id(store, bucket, keys, request, operation, subject, facts, attributes)


def bucket_of(store: Store, name: str) -> Bucket:
    """Return a bucket as the current request has read it, or else read it. Raises: NoSuchBucket."""
    request = REQUEST.get()
    found = None if request is None else request.looked_up
    return found.bucket if found is not None and found.bucket.name == name else store.metadata.bucket(name)


def replication_state(bucket: Bucket, key: str, tags: Tags, encryption: Encryption | None) -> str:
    """Return the replication state that a new version is committed with."""
    document = bucket.documents.get(REPLICATION)
    return "" if document is None else replication.initial_state(document, key, tags, encryption)


def marker_state(bucket: Bucket, key: str) -> str:
    """Return the replication state that a request's delete marker is committed with."""
    document = bucket.documents.get(REPLICATION)
    return "" if document is None else replication.initial_marker_state(document, key)


def removal_op_id(store: Store, bucket: Bucket | str, key: str, version_id: str | None, operation: str = "") -> str:
    """Return the operation id for deleting a version or, without `version_id`, the current object."""
    return op_id(store, bucket, key, subject="current" if version_id is None else "version", operation=operation)


def update_op_id(store: Store, version: Version, subject: str = "") -> str:
    """Return the operation id for a change to an existing version."""
    return op_id(
        store,
        version.bucket,
        version.key,
        subject=subject,
        size_bytes=version.size_bytes,
        etag=version.etag,
        attributes=version.attributes,
    )
