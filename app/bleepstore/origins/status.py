"""An attached bucket's pending request, and the result of its last round. One system property stores both."""

from __future__ import annotations

import enum
import logging
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from typing import Final, NamedTuple

from bleepstore.core.mode import Effect
from bleepstore.core.store import Store
from bleepstore.domain.config.origins import Attachment, Fingerprint, State
from bleepstore.domain.errors import S3Error
from bleepstore.domain.types import Bucket
from bleepstore.metadata import properties
from bleepstore.metadata.system_property import Property
from bleepstore.origins.sources.base import OriginUnavailable, Unreadable

EXAMPLES_MAX: Final = 10  # problems of each kind in a status; the log has them all
TEXT_MAX_CHARS: Final = 1_100
OUTAGE_LOGGED_EVERY_S: Final = 10.0

log: Final = logging.getLogger("bleepstore.origins")
_quiet_until_s: dict[str, float] = {}


class Action(enum.StrEnum):
    SCAN = "scan"
    TAKE_OVER = "take-over"
    DETACH = "detach"
    DISCARD = "discard"


class Depth(enum.StrEnum):
    NONE = "none"  # for taking over from an origin that is gone
    QUICK = "quick"  # compares the listings
    FULL = "full"  # also compares headers and tags, whose changes a listing may not show (I15)


class Request(NamedTuple):
    action: Action
    depth: Depth = Depth.QUICK
    accepts_deletions: bool = False
    accepts_location: bool = False
    accepts_skipped: bool = False


class Problem(NamedTuple):
    key: str
    reason: str

    @classmethod
    def of(cls, key: str, reason: str) -> Problem:
        """Return a problem that can be stored and printed, even if the key is not valid."""
        shown = key.encode(errors="surrogateescape").decode(errors="backslashreplace")
        return cls(shown[:TEXT_MAX_CHARS], reason[:TEXT_MAX_CHARS])


class ScanResult(NamedTuple):
    """The last scan that succeeded."""

    finished_ms: int = 0
    objects: int = 0
    added: int = 0
    changed: int = 0
    removed: int = 0
    skipped: int = 0
    skipped_examples: tuple[Problem, ...] = ()
    fingerprint: Fingerprint = Fingerprint()


class Status(NamedTuple):
    round: int = 0  # raising it stops the running round
    request: Request | None = None  # until it is done or has failed
    refusal: str = ""  # why the last request failed
    activity: str = ""  # empty between rounds
    done: int = 0
    total: int = 0  # 0 if it is unknown
    scan: ScanResult | None = None
    listing_ms: int = 0  # how long the last scan took to list and compare
    scan_error: str = ""
    copy_error: str = ""
    failures: int = 0  # the number of rounds in a row that have failed
    uncopied: int | None = None
    uncopied_bytes: int = 0
    copy_after: str = ""  # the key after which copying resumes
    unreadable: tuple[Problem, ...] = ()
    has_started: bool = False

    def is_suspended(self, attachment: Attachment) -> bool:
        """Return whether automatic rounds are suspended, because a restore or an import has dropped the status.

        A scan could otherwise delete the copies that the restore was meant to rescue.
        """
        return not self.has_started and attachment.state in (State.FOLLOWING, State.TAKEN_OVER)


def read(store: Store, bucket: Bucket) -> Status:
    return _property(bucket).read(store.metadata)


def change(store: Store, bucket: Bucket, edit: Callable[[Status], Status]) -> Status:
    return _property(bucket).update(store.metadata, edit)


def report_unreadable(store: Store, bucket: Bucket, key: str, error: S3Error) -> None:
    """Log and record that an uncopied object cannot be read from its origin."""
    problem = Problem.of(key, reason_of(error))
    log.warning("origin.unreadable", extra={"bucket": bucket.name, **problem._asdict()})

    def edit(old: Status) -> Status:
        is_known = any(each.key == key for each in old.unreadable)
        return old if is_known else old._replace(unreadable=(*old.unreadable, problem)[:EXAMPLES_MAX])

    if not store.mode.refusal(Effect.CHANGE):
        change(store, bucket, edit)


@contextmanager
def logging_outage(store: Store, origin: str) -> Iterator[None]:
    """Log why an origin is unavailable, which its clients are not told."""
    try:
        yield
    except OriginUnavailable as error:
        if store.monotonic() >= _quiet_until_s.get(origin, 0.0):
            _quiet_until_s[origin] = store.monotonic() + OUTAGE_LOGGED_EVERY_S
            log.warning("origin.unavailable", extra={"origin": origin, "reason": error.reason})
        raise


def log_skipped(bucket: Bucket, problem: Problem) -> None:
    log.warning("origin.skipped", extra={"bucket": bucket.name, **problem._asdict()})


def reason_of(error: Exception) -> str:
    """Describe a failure for the operator."""
    if isinstance(error, OriginUnavailable | Unreadable):
        return error.reason[:TEXT_MAX_CHARS]
    return (error.message if isinstance(error, S3Error) else f"{type(error).__name__}: {error}")[:TEXT_MAX_CHARS]


def _property(bucket: Bucket) -> Property[Status]:
    return properties.ORIGINS.of(str(bucket.id)).as_record(Status())
