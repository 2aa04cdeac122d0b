"""The errors that metadata engines raise in addition to S3's own, and two helpers that raise them."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager

from bleepstore.domain.errors import S3Error, ServiceUnavailable, SlowDown

RACES_MAX = 100  # how often a caller tries when concurrent changes keep interfering (`attempts_at`)


class OutcomeUnknown(ServiceUnavailable):
    """The metadata engine cannot tell whether a commit succeeded.

    The caller must not delete the blob that it has just written, because an object version may now refer to the blob.
    If the commit failed, garbage collection deletes the blob later. See invariant I9 in app/DESIGN.md.
    """

    default = "The metadata server did not answer. The outcome is unknown."


@contextmanager
def after_commit() -> Iterator[None]:
    """Wrap code that runs after a commit, and convert any S3 error that the code raises into OutcomeUnknown.

    Callers take an ordinary S3 error to mean that the write was rejected, and delete the blob that they wrote. After a
    commit, however, that blob holds the new object's content. OutcomeUnknown tells them to keep it.
    """
    try:
        yield
    except S3Error as error:
        raise OutcomeUnknown from error


def attempts_at(what: str, exhausted: Exception | None = None) -> Iterator[int]:
    """Yield attempt numbers for a loop that retries an operation after a conflict with a concurrent change.

    Raises: SlowDown after RACES_MAX attempts. Its message includes `what`, a description of the data being changed.
    """
    yield from range(RACES_MAX)
    raise exhausted or SlowDown(f"Other requests or servers keep changing {what}. Please try again.")


class MetadataUnavailable(ServiceUnavailable):
    """The engine cannot read or write at the moment, and nothing has changed. `advice` tells the operator why."""

    def __init__(self, advice: str) -> None:
        super().__init__("The metadata cannot be used at the moment. Please try again.")
        self.advice = advice


class MetadataDenied(MetadataUnavailable):
    """The database server is reachable, but rejects the configured user, password or database."""


class MetadataMissing(MetadataUnavailable):
    """The database server does not contain BleepStore's metadata yet. BleepStore creates it at its first start."""


class BlobCondemned(ServiceUnavailable):
    """The write is rejected because garbage collection has already marked its blob for deletion.

    The client may try again. See invariant I3 in app/DESIGN.md.
    """
