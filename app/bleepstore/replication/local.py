"""A destination in the same store. A replica shares its source's blobs where it can, as a copy does."""

from __future__ import annotations

from collections.abc import Collection
from contextlib import suppress

from bleepstore.auth.authz import resource as access
from bleepstore.core import object_log
from bleepstore.core.buckets.public_access import refuse_public_acl
from bleepstore.core.encryption.selection import choose_encryption, is_md5
from bleepstore.core.maintenance.move_rows import Rows
from bleepstore.core.objects import copies, read, replicas, write
from bleepstore.core.store import Store
from bleepstore.domain import object_lock, slashes
from bleepstore.domain.acl import Acl
from bleepstore.domain.config.names import LIFECYCLE
from bleepstore.domain.config.replication import Rule, rules_of
from bleepstore.domain.encryption import SSE_C, SSE_KMS, EncryptionSpec
from bleepstore.domain.errors import NoSuchBucket, QuotaExceeded
from bleepstore.domain.object_records import DELETE, WRITE, ObjectRecord
from bleepstore.domain.types import Bucket, NewVersion, Tags, Version, Versioning
from bleepstore.replication import unsent
from bleepstore.replication.comparison import metadata_of
from bleepstore.replication.config import local_id
from bleepstore.replication.destination import Destination, Found, lock_for
from bleepstore.s3_client.errors import Rejected, Unavailable


class LocalBucket(Destination):
    keeps_ids = True

    def __init__(self, store: Store, name: str, destination_id: str) -> None:
        self._store = store
        self._name = name
        self._id = destination_id

    def confirm(self) -> None:
        self._bucket()

    def put(self, version: Version, rule: Rule) -> str:
        store, bucket = self._store, self._bucket()
        if slashes.affects(bucket, version.key):
            raise Rejected(slashes.refusal(bucket, version.key).message)
        if version.is_delete_marker:
            replicas.add_marker(store, bucket, version.key, version.version_id, version.modified_ms, bucket.owner_id)
            self._audit(DELETE, "DeleteObject", bucket, ObjectRecord(version.key, marker_id=version.version_id))
        elif self._find(version) is None:
            if version.lock is not None and object_lock.DOCUMENT not in bucket.documents:
                raise Rejected("the destination bucket does not have Object Lock")
            try:
                replicas.publish(store, bucket, self._replica(bucket, version, rule))
            except QuotaExceeded as error:
                raise Unavailable(error.message) from None
            self._audit(
                WRITE, "PutObject", bucket, ObjectRecord(version.key, version.version_id, None, version.size_bytes)
            )
        return ""

    def update(self, version: Version, copy_id: str, rule: Rule, subjects: Collection[str]) -> None:
        bucket, replica = self._bucket(), self._find(version)
        if replica is None:
            raise Rejected("the replica no longer exists")
        replicas.update(
            self._store,
            replica,
            tags=version.tags if "tags" in subjects else None,
            acl=_acl(bucket, version, rule) if "acl" in subjects else None,
            lock=lock_for(version, subjects),
        )

    def delete(self, key: str, version_id: str) -> None:
        bucket = self._bucket()
        replicas.check_removal(self._store, bucket, key, version_id)
        removed = write.delete_object(self._store, bucket.name, key, version_id, bucket.owner_id, None)
        self._audit(DELETE, "DeleteObject", bucket, ObjectRecord.of_delete(key, version_id, removed))

    def _audit(self, event: str, operation: str, bucket: Bucket, record: ObjectRecord) -> None:
        object_log.audit(self._store, event, operation, bucket.name, [record], "replication")

    def describe(self, version: Version, copy_id: str) -> Found | None:
        bucket, replica = self._bucket(), self._find(version)
        # A replica that was rewritten has another ETag. Its id and time prove where it came from.
        return replica and _described(bucket, replica)._replace(etag=version.etag)

    def tags(self, version: Version, copy_id: str) -> Tags:
        replica = self._find(version)
        return () if replica is None else replica.tags

    def current(self, key: str) -> Found | None:
        bucket, version = self._bucket(), self._store.metadata.look_up(self._name, key, None).version
        return version and _described(bucket, version)

    def may_send_change(self, version: Version) -> bool:
        return unsent.may_have_change(self._store, self._bucket(), version.version_id)

    def passes_on_deletions(self, rule: Rule) -> bool:
        return any(each.version_deletes for each in rules_of(self._bucket()).rules)

    def _bucket(self) -> Bucket:
        with suppress(NoSuchBucket):
            bucket = self._store.metadata.bucket(self._name)
            if local_id(bucket) == self._id:  # the permission was given for this bucket, not for its name
                if bucket.versioning is not Versioning.ENABLED:
                    raise Unavailable(f"the bucket {self._name} does not have versioning enabled")
                return bucket
        raise Unavailable(f"the bucket {self._name} was deleted; store the replication rules again, and resync")

    def _find(self, version: Version) -> Version | None:
        """Return the replica. An unrelated version can have the same id if that is "null"."""
        found = self._store.metadata.look_up(self._name, version.key, version.version_id).version
        return found if found and (found.modified_ms == version.modified_ms or found.etag == version.etag) else None

    def _replica(self, bucket: Bucket, version: Version, rule: Rule) -> NewVersion:
        store, encryption = self._store, version.encryption
        read.verify_inline(store, version)
        storage_class = rule.destination.storage_class or version.storage_class
        new = NewVersion(
            bucket=bucket.name, key=version.key, version_id=version.version_id, owner_id=bucket.owner_id,
            created_ms=version.modified_ms, size_bytes=version.size_bytes, etag=version.etag, content=version.content,
            attributes=version.attributes._replace(storage_class=storage_class, restored=None), tags=version.tags,
            acl=_acl(bucket, version, rule), checksum=version.checksum, lock=version.lock, encryption=encryption,
        )  # fmt: skip
        if encryption is not None and encryption.kind == SSE_C:
            return new
        source_key = None if encryption is None else store.keys.unwrap(encryption)
        spec = None
        if encryption is not None:
            key_id = (rule.destination.kms_key_id or encryption.key_id) if encryption.kind == SSE_KMS else ""
            spec = EncryptionSpec(encryption.kind, key_id, encryption.context)
        spec = choose_encryption(store, bucket, spec)
        storage = store.storage_for(bucket.name, storage_class)
        rows = Rows(store.metadata, version.bucket).of(version)
        if (spec is None) == (encryption is None) and all(store.storage.holder(row.blob) is storage for row in rows):
            if spec is None or encryption is None or source_key is None:
                return new
            return new._replace(encryption=store.keys.wrap(source_key, spec).encryption._replace(seal=encryption.seal))
        # The bytes leave their backend or origin (I19), or get encrypted. Like a copy, the replica has a single part.
        data_key = None if spec is None else store.keys.make(spec)
        received = copies.rewrite(store, storage, version, source_key, None if data_key is None else data_key.key)
        sealed = None if data_key is None else data_key.encryption._replace(seal=received.seal)
        etag = received.md5_hex if is_md5(sealed) and not version.content.origin_ref else version.etag
        return new._replace(etag=etag, content=received.content, checksum=received.checksum, encryption=sealed)


def _described(bucket: Bucket, version: Version) -> Found:
    return Found(
        version.version_id,
        version.is_delete_marker,
        size_bytes=version.size_bytes,
        etag=version.etag,
        modified_s=version.modified_ms // 1_000,
        metadata=metadata_of(version),
        lock=version.lock or object_lock.Lock(),
        is_encrypted=version.encryption is not None,
        status=version.attributes.replication_status,
        may_expire=LIFECYCLE in bucket.documents,
    )


def _acl(bucket: Bucket, version: Version, rule: Rule) -> Acl | None:
    """Return the ACL of a replica, which belongs to the owner of the destination. Raises: AccessDenied."""
    if version.acl is None or rule.destination.drops_acl or access.is_enforced(bucket):
        return None
    acl = Acl(bucket.owner_id, version.acl.grants)
    refuse_public_acl(bucket, acl)
    return acl
