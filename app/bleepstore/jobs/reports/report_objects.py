"""Stores a file that the server itself has produced, such as an inventory or a job's report, as an object."""

from __future__ import annotations

from bleepstore.core.buckets import object_lock
from bleepstore.core.encryption.selection import choose_encryption
from bleepstore.core.objects.write import NewObject, Stored, put_object
from bleepstore.core.store import Store
from bleepstore.domain.encryption import EncryptionSpec
from bleepstore.domain.names import check_key
from bleepstore.domain.payload import BytesPayload
from bleepstore.domain.types import Attributes, Bucket


def write_report(
    store: Store,
    bucket: Bucket,
    key: str,
    data: bytes,
    content_type: str,
    *,
    encryption: EncryptionSpec | None = None,
    writer: str | None = None,
) -> Stored:
    """Store `data` as a private object of the bucket's owner. The caller must have authorised the write.

    The bucket's default retention and quota apply, and so does its default encryption unless `encryption` is given.
    `writer` is the `Principal.writer_id` of the user whose quota is charged, or None for the bucket's owner.

    Raises: KeyTooLongError, AccessDenied (the bucket blocks the encryption), and any error of `Keys.make` or
    `put_object`.
    """
    check_key(key)
    spec = choose_encryption(store, bucket, encryption)
    new = NewObject(
        bucket.name,
        key,
        bucket.owner_id,
        Attributes(headers=(("Content-Type", content_type),)),
        object_lock=object_lock.configuration(bucket),
        data_key=None if spec is None else store.keys.make(spec),
        writer=None if writer == bucket.owner_id else writer,
    )
    return put_object(store, new, BytesPayload(data), None, bucket)
