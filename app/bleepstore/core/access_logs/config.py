"""A bucket's access log configuration, and validation of the target bucket that receives the logs."""

from __future__ import annotations

from collections.abc import Callable

from bleepstore.auth.authz import resource as access
from bleepstore.core.access_logs.spool import SpooledRecord
from bleepstore.core.buckets import documents, object_lock, public_access
from bleepstore.core.buckets.crud import check_grants
from bleepstore.core.encryption.selection import choose_encryption
from bleepstore.core.store import Store
from bleepstore.domain.acl import Acl, private
from bleepstore.domain.config import access_logs
from bleepstore.domain.config.access_logs import ABSENT, DOCUMENT, Configuration, Record, Source
from bleepstore.domain.config.names import READ_ONLY
from bleepstore.domain.config.public_access import block_of
from bleepstore.domain.encryption import Encryption
from bleepstore.domain.errors import (
    AccessControlListNotSupported,
    InvalidTargetBucketForLogging,
    NoSuchBucket,
    S3NotImplemented,
)
from bleepstore.domain.names import HOST_ID, check_key, new_op_id, new_request_id
from bleepstore.domain.slashes import require_exact
from bleepstore.domain.types import Bucket, Version

UNIQUE_LENGTH = 16
SERVER_REQUESTER = "AmazonS3"  # the requester that AWS logs for actions that the server itself takes


configuration = documents.reader(DOCUMENT, access_logs.load, "logging")


def put_configuration(
    store: Store, bucket: Bucket, new: Configuration | None, permit: Callable[[Bucket, Version], None] | None = None
) -> None:
    """Replace the bucket's logging configuration. Passing None disables access logging.

    `permit` is an authorisation callback, which raises an error to deny the change. It receives the bucket that the
    logs will be written to, and an example of a log object.

    Raises: InvalidTargetBucketForLogging, AccessControlListNotSupported, AccessDenied, InvalidArgument,
    KeyTooLongError, NoSuchBucket, or S3NotImplemented if the server has no directory for undelivered log records.
    """
    text = None
    if new is not None:
        if store.access_logs is None:
            raise S3NotImplemented(
                "This server has no data directory, so it cannot keep access logs until they are delivered."
            )
        text = access_logs.dump(new)
        source = source_of(bucket, text)
        now_ms = store.now_ms()
        key = access_logs.object_key(source, new, now_ms, now_ms, "0" * UNIQUE_LENGTH)
        check_key(key)
        target = target_for(store, source, new)
        require_exact(target, key)
        if new.grants and access.is_enforced(target):
            raise AccessControlListNotSupported(
                "The target bucket does not allow ACLs, so TargetGrants cannot be used."
            )
        check_grants(Acl(target.owner_id, new.grants), store.directory)
        public_access.refuse_public_acl(target, Acl(target.owner_id, new.grants))
        if permit is not None:
            spec = choose_encryption(store, target, None)
            sealed = None if spec is None else Encryption(spec.kind, "", spec.key_id)
            acl = acl_for(target, new)
            permit(
                target,
                Version(
                    bucket=target.name, key=key, version_id="", sequence=0, is_current=True, is_delete_marker=False,
                    owner_id=target.owner_id, modified_ms=now_ms, acl=acl, encryption=sealed,
                ),
            )  # fmt: skip
    store.metadata.put_document(bucket.name, DOCUMENT, text, new_op_id())


def log_action(store: Store, bucket: Bucket, operation: str, key: str, version_id: str | None = None) -> None:
    """Log an action that the server itself took, such as S3.EXPIRE.OBJECT, if the bucket has access logging."""
    text, spool = bucket.documents.get(DOCUMENT), store.access_logs
    if text is None or spool is None:
        return
    record = Record(
        bucket_owner=bucket.owner_id, bucket=bucket.name, time_ms=store.now_ms(), remote_ip=None,
        requester=SERVER_REQUESTER, request_id=new_request_id(), operation=operation, key=key, request_uri=ABSENT,
        referer=ABSENT, user_agent=ABSENT, version_id=version_id, host_id=HOST_ID, source_region=bucket.region,
    )  # fmt: skip
    spool.add([SpooledRecord(source_of(bucket, text), record.time_ms, record.request_id, record.line())])


def source_of(bucket: Bucket, text: str) -> Source:
    """Return the bucket's details, which are stored with its log records until they are delivered.

    The parameter `text` is the bucket's logging configuration as JSON.
    """
    return Source(bucket.name, bucket.owner_id, bucket.region, text)


def target_for(store: Store, source: Source, config: Configuration) -> Bucket:
    """Return the target bucket, after checking that it can receive logs.

    Raises: InvalidTargetBucketForLogging, InternalError.
    """
    name = config.target_bucket
    try:
        target = store.metadata.bucket(name)
    except NoSuchBucket:
        raise _invalid_target("The target bucket for logging does not exist", name) from None
    if target.owner_id != source.owner_id:
        raise _invalid_target("The owner for the bucket to be logged and the target bucket must be the same.", name)
    if why := target.documents.get(READ_ONLY):
        raise _invalid_target(f"The target bucket for logging is read-only, because {why}.", name)
    lock = object_lock.configuration(target)
    if lock is not None and lock.retention is not None:
        raise _invalid_target("The target bucket for logging must not have a default retention of Object Lock.", name)
    if access.REQUEST_PAYMENT_DOCUMENT in target.documents:
        raise _invalid_target("The target bucket for logging must not have Requester Pays enabled.", name)
    spec = choose_encryption(store, target, None)
    if spec is not None and not store.keys.has(spec.kind):
        raise _invalid_target(
            "The target bucket for logging has a default encryption that this server has no key for.", name
        )
    return target


def acl_for(target: Bucket, config: Configuration) -> Acl | None:
    """Return the ACL for new log objects. Public grants are omitted if the target bucket blocks public ACLs."""
    if not config.grants or access.is_enforced(target):
        return None
    acl = Acl(target.owner_id, (*private(target.owner_id).grants, *config.grants))
    return acl.without_public_grants() if block_of(target.documents).blocks_public_acls else acl


def _invalid_target(message: str, name: str) -> InvalidTargetBucketForLogging:
    return InvalidTargetBucketForLogging(message, TargetBucket=name)
