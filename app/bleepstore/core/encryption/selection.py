"""Chooses how a new object is encrypted, from the request, the bucket's default and the server's default."""

from __future__ import annotations

from functools import lru_cache

from bleepstore.core.buckets import documents
from bleepstore.core.hooks import NodeUpgrades
from bleepstore.core.store import Store
from bleepstore.domain import encryption
from bleepstore.domain.encryption import DOCUMENT, SSE_KMS, SSE_S3, Configuration, Encryption, EncryptionSpec
from bleepstore.domain.errors import AccessDenied, S3NotImplemented
from bleepstore.domain.names import new_op_id
from bleepstore.domain.special_buckets import rules_of
from bleepstore.domain.types import Bucket

CONFIGURATIONS_MAX = 64  # parsed configurations to cache, by their text

configuration = documents.reader(DOCUMENT, lru_cache(CONFIGURATIONS_MAX)(encryption.load_configuration), "encryption")


def configuration_in_force(store: Store, bucket: Bucket) -> Configuration | None:
    """Return the bucket's encryption configuration, falling back to SSE-S3 if the server encrypts everything.

    Raises: InternalError if the configuration cannot be parsed.
    """
    is_encrypted = store.encrypted_at_rest or encrypts_by_default(store, bucket)
    return configuration(bucket) or (Configuration(SSE_S3, has_bucket_key=False) if is_encrypted else None)


def encrypts_by_default(store: Store, bucket: Bucket) -> bool:
    """Return whether the server's default is SSE-S3 in this bucket.

    A default that only a master key implies breaks nothing that works without it: a bucket with an origin could no
    longer copy from it, and a node without the key could not read the objects.
    """
    keys = store.keys
    return keys.by_default or (
        keys.implies_default and rules_of(bucket).attachment is None and store.features[NodeUpgrades].have_master_key()
    )


def put_configuration(store: Store, bucket: Bucket, new: Configuration) -> None:
    """Replace the bucket's encryption configuration. Raises: S3NotImplemented (no master keys), NoSuchBucket."""
    if not store.keys.has(new.kind) and not (new.kind == SSE_S3 and store.encrypted_at_rest):
        raise S3NotImplemented(
            "This server has no master keys, so it cannot encrypt objects. The operator can set encryption.keys."
        )
    if store.keys.has(new.kind):
        rules_of(bucket).require_encryption_allowed()
    store.metadata.put_document(bucket.name, DOCUMENT, encryption.dump_configuration(new), new_op_id())


def delete_configuration(store: Store, bucket: Bucket) -> None:
    """Delete the bucket's encryption configuration. Raises: NoSuchBucket."""
    store.metadata.put_document(bucket.name, DOCUMENT, None, new_op_id())


def choose_encryption(store: Store, bucket: Bucket, requested: EncryptionSpec | None) -> EncryptionSpec | None:
    """Return the encryption for a new object, or None for no encryption.

    The client's request takes precedence, then the bucket's configuration, then the server's default.
    Raises: AccessDenied if the bucket blocks the requested kind of encryption.
    """
    found = configuration(bucket)
    spec = requested
    if found is None:
        spec = requested or (EncryptionSpec(SSE_S3) if encrypts_by_default(store, bucket) else None)
    elif requested is None:
        spec = EncryptionSpec(found.kind, found.key_id)
    elif requested.kind in found.blocked:
        raise AccessDenied(f"The bucket's encryption configuration blocks {requested.kind}.")
    elif requested.kind == found.kind == SSE_KMS and not requested.key_id:
        spec = requested._replace(key_id=found.key_id)
    # A server without master keys accepts SSE-S3 if the operator has declared that the storage is encrypted at rest.
    is_left_to_storage = store.encrypted_at_rest and spec == EncryptionSpec(SSE_S3) and not store.keys.has(SSE_S3)
    return None if is_left_to_storage else spec


def for_copy_of_encrypted(store: Store) -> EncryptionSpec | None:
    """Return the encryption for a copy of an encrypted object, where `choose_encryption` has chosen none."""
    return EncryptionSpec(SSE_S3) if store.keys.has(SSE_S3) else None


def is_md5(described: Encryption | None) -> bool:
    """Return whether an object with this encryption has the MD5 of its bytes as its ETag.

    As at AWS, that is true for unencrypted objects and for SSE-S3.
    """
    return described is None or described.kind == SSE_S3
