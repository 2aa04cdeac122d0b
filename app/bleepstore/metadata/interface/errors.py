"""The errors that metadata engines raise in addition to S3's own, and two helpers that raise them."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager

from bleepstore.domain.errors import S3Error, ServiceUnavailable, SlowDown

RACES_MAX = 100  # how often a caller tries when concurrent changes keep interfering (`attempts_at`)


class OutcomeUnknown(ServiceUnavailable):
    """The engine cannot tell whether a commit succeeded.

    The caller must not delete the blob that it was publishing, because a version may refer to it. If the commit failed,
    the sweep deletes the blob later (I9).
    """

    default = "The metadata server did not answer. The outcome is unknown."


@contextmanager
def after_commit() -> Iterator[None]:
    """Wrap code that runs after a commit, and convert any S3 error that it raises into OutcomeUnknown.

    Callers assume that any S3 error other than OutcomeUnknown means that the write was rejected. Without this
    conversion, they would delete the blob that the commit has just published.
    """
    try:
        yield
    except S3Error as error:
        raise OutcomeUnknown from error


def attempts_at(what: str) -> Iterator[int]:
    """Yield attempt numbers for a loop that retries an operation after a conflict with a concurrent change.

    The parameter `what` names the contended data in the error message. Raises: SlowDown after RACES_MAX attempts.
    """
    yield from range(RACES_MAX)
    raise SlowDown(f"Other requests or servers keep changing {what}. Please try again.")


class MetadataUnavailable(ServiceUnavailable):
    """The engine cannot read or write at the moment, and nothing has changed. `advice` tells the operator why."""

    def __init__(self, advice: str) -> None:
        super().__init__("The metadata cannot be used at the moment. Please try again.")
        self.advice = advice


class MetadataDenied(MetadataUnavailable):
    """The database server is reachable, but rejects the configured user, password or database."""


class MetadataMissing(MetadataUnavailable):
    """The database server does not contain a store yet. BleepStore creates one at its first start."""


class BlobCondemned(ServiceUnavailable):
    """The blob cannot be published because the sweep has already condemned it (I3). The client may try again."""
