"""Maps the database's constraint violations to S3 errors.

Each precondition of a metadata write, such as "the bucket exists", is a named CHECK constraint. When a write violates
one, the database's error message contains the constraint's name.
"""

from __future__ import annotations

from collections.abc import Callable

from bleepstore.domain.errors import (
    BucketAlreadyExists,
    BucketAlreadyOwnedByYou,
    BucketNotEmpty,
    BucketReadOnly,
    ConditionalRequestConflict,
    MethodNotAllowed,
    NoSuchBucket,
    NoSuchKey,
    NoSuchUpload,
    NoSuchVersion,
    ObjectLocked,
    PreconditionFailed,
    QuotaExceeded,
    S3Error,
    UserQuotaExceeded,
)
from bleepstore.metadata.base import BlobCondemned

REPEATED = "repeated"
NOTHING_TO_DO = "nothing_to_do"
# A new constraint would need a migration, so read-only buckets borrow one that only `create_bucket` uses otherwise.
BUCKET_READ_ONLY = "bucket_owned"

_ERRORS: dict[str, Callable[[], S3Error]] = {
    "no_such_bucket": NoSuchBucket,
    "bucket_exists": BucketAlreadyExists,
    "bucket_owned": BucketAlreadyOwnedByYou,
    "bucket_not_empty": BucketNotEmpty,
    "no_such_key": NoSuchKey,
    "no_such_version": NoSuchVersion,
    "no_such_upload": NoSuchUpload,
    "is_delete_marker": MethodNotAllowed,
    "precondition_failed": PreconditionFailed,
    "stale_revision": ConditionalRequestConflict,
    "blob_condemned": BlobCondemned,
    "object_locked": ObjectLocked,
    "bucket_quota": QuotaExceeded,
    "user_quota": UserQuotaExceeded,
}


def rejection_in(message: str) -> str | None:
    """Return the name of the CHECK constraint that a write violated, given the database's error message.

    Return None if the message does not name a constraint that this module knows.
    """
    name = message.rpartition(" ")[2]
    return name if name in _ERRORS or name in (REPEATED, NOTHING_TO_DO) else None


def s3_error(name: str, kind: str = "") -> S3Error:
    """Return the error for a mutation of this `kind` that has violated the constraint `name`."""
    if name == BUCKET_READ_ONLY and kind != "create_bucket":
        return BucketReadOnly()
    return _ERRORS[name]()
