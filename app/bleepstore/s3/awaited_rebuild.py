"""A new store on another store's cold tier is empty until `tier rebuild` has run, which clients must not believe."""

from __future__ import annotations

from bleepstore.core.store import Store
from bleepstore.domain.errors import InvalidAccessKeyId, NoSuchBucket, NoSuchKey, S3Error
from bleepstore.s3.request import S3Request


def check(request: S3Request) -> None:
    """Reject an authorised request if the store waits for its rebuild. Raises: S3Error."""
    if request.rule.operation not in ("IAM", "MinioAdmin"):  # these check once they know the action
        # Reads with a weak consistency go on without a quorum.
        request.store.require_rebuilt(tolerates_outage=True)


def instead_of(error: S3Error, store: Store) -> S3Error:
    """Return the error to send: `error`, unless it denies something that the rebuild may bring."""
    if store.tiered is not None and isinstance(error, NoSuchBucket | NoSuchKey | InvalidAccessKeyId):
        try:
            store.require_rebuilt()
        except S3Error as reason:
            return reason
    return error
