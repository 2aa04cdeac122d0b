"""Maps rejected mutations to S3 errors.

A rejected mutation violates a named CHECK constraint, and the database's error message contains that name.
"""

from __future__ import annotations

from collections.abc import Callable

from bleepstore.domain.errors import (
    BucketAlreadyExists,
    BucketAlreadyOwnedByYou,
    BucketNotEmpty,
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


def refusal_in(message: str) -> str | None:
    """Return the name of the CHECK constraint that rejected a mutation, given the database's error message.

    Return None if the message names none of these constraints.
    """
    name = message.rpartition(" ")[2]
    return name if name in _ERRORS or name in (REPEATED, NOTHING_TO_DO) else None


def s3_error(name: str) -> S3Error:
    return _ERRORS[name]()
