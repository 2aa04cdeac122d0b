"""A new store on another store's cold tier is empty until `tier rebuild` has run, which clients must not believe."""

from __future__ import annotations

from bleepstore.core.store import Store
from bleepstore.domain.errors import InvalidAccessKeyId, NoSuchBucket, S3Error


def instead_of(error: S3Error, store: Store) -> S3Error:
    """Return the error to send: `error`, unless it denies a bucket or a user that the rebuild may bring."""
    if isinstance(error, NoSuchBucket | InvalidAccessKeyId):
        try:
            store.require_rebuilt()
        except S3Error as reason:
            return reason
    return error
