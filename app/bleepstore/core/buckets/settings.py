"""Single-value bucket settings: Requester Pays, transfer acceleration, tag-based access control and MFA Delete.

Each setting is stored as a single word in `Bucket.documents`. Default values are not stored, so a request can tell that
a feature is off just from its missing entry. Source: specs/public-access.md.
"""

from __future__ import annotations

from typing import Final

from bleepstore.auth.authz.resource import REQUEST_PAYMENT_DOCUMENT
from bleepstore.core.store import Store
from bleepstore.domain.errors import InvalidRequest
from bleepstore.domain.names import new_op_id
from bleepstore.domain.policy import abac
from bleepstore.domain.types import Bucket

BUCKET_OWNER: Final = "BucketOwner"
ACCELERATION_DOCUMENT: Final = "accelerate"
MFA_DELETE_DOCUMENT: Final = "mfa_delete"


def payer(bucket: Bucket) -> str:
    """Return who pays for requests: "Requester" or "BucketOwner"."""
    return bucket.documents.get(REQUEST_PAYMENT_DOCUMENT, BUCKET_OWNER)


def put_payer(store: Store, bucket: Bucket, new: str) -> None:
    """Set who pays for requests. Raises: NoSuchBucket."""
    _put(store, bucket, REQUEST_PAYMENT_DOCUMENT, None if new == BUCKET_OWNER else new)


def acceleration(bucket: Bucket) -> str | None:
    """Return the transfer acceleration status: "Enabled", "Suspended", or None if it was never set."""
    return bucket.documents.get(ACCELERATION_DOCUMENT)


def put_acceleration(store: Store, bucket: Bucket, new: str) -> None:
    """Set the bucket's transfer acceleration status.

    Raises: NoSuchBucket, InvalidRequest (the bucket name contains a dot, which AWS also rejects).
    """
    if "." in bucket.name:
        raise InvalidRequest("S3 Transfer Acceleration is not supported for buckets with periods (.) in their names")
    _put(store, bucket, ACCELERATION_DOCUMENT, new)


def abac_status(bucket: Bucket) -> str:
    return bucket.documents.get(abac.DOCUMENT, abac.DISABLED)


def put_abac_status(store: Store, bucket: Bucket, new: str) -> None:
    """Enable or disable attribute-based access control (ABAC). Raises: NoSuchBucket."""
    _put(store, bucket, abac.DOCUMENT, None if new == abac.DISABLED else new)


def mfa_delete(bucket: Bucket) -> str | None:
    """Return the bucket's MFA Delete status, or None if it was never set.

    This server cannot enable MFA Delete, so the only possible status is "Disabled".
    """
    return bucket.documents.get(MFA_DELETE_DOCUMENT)


def put_mfa_delete(store: Store, bucket: Bucket, new: str) -> None:
    """Store the MFA Delete status. Raises: NoSuchBucket."""
    _put(store, bucket, MFA_DELETE_DOCUMENT, new)


def _put(store: Store, bucket: Bucket, kind: str, text: str | None) -> None:
    store.metadata.put_document(bucket.name, kind, text, new_op_id())
