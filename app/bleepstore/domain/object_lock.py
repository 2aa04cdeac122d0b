"""Object lock: the retention periods and legal holds that protect versions, and the rules for changing them.

Source: "Locking objects with Object Lock", AWS S3 user guide; specs/object-lock.md.
"""

from __future__ import annotations

import json
from datetime import UTC, datetime
from typing import Final, NamedTuple

from bleepstore.domain.errors import InvalidArgument, InvalidRetentionPeriod, ObjectLocked

DOCUMENT: Final = "object_lock"  # key in `Bucket.documents`; the value is written by `dump_configuration`
GOVERNANCE: Final = "GOVERNANCE"  # callers with the bypass permission can still delete the version
COMPLIANCE: Final = "COMPLIANCE"  # nobody can delete the version
MODES: Final = (GOVERNANCE, COMPLIANCE)
DAYS_MAX: Final = 36_500
YEARS_MAX: Final = 100


class Lock(NamedTuple):
    """A version's retention and legal hold. The two are independent, and each is None if it was never set.

    The version is retained up to and including `until_ms`.
    """

    mode: str | None = None
    until_ms: int | None = None
    legal_hold: bool | None = None

    def retains(self, now_ms: int) -> bool:
        return self.until_ms is not None and now_ms <= self.until_ms

    def protects(self, now_ms: int, *, bypasses_governance: bool = False) -> bool:
        """Return whether a legal hold or a retention period forbids deleting the version at the time `now_ms`."""
        return bool(self.legal_hold) or (self.retains(now_ms) and not (bypasses_governance and self.mode == GOVERNANCE))


class LockChange(NamedTuple):
    """A compare-and-set of a version's lock: `new` is stored only if the current lock still equals `seen`."""

    seen: Lock | None
    new: Lock | None


class Retention(NamedTuple):
    """A bucket's default retention for new objects, in days or in years."""

    mode: str
    days: int | None = None
    years: int | None = None

    def until_ms(self, created_ms: int) -> int:
        if self.years is None:
            return created_ms + (self.days or 0) * 86_400_000
        created = datetime.fromtimestamp(created_ms / 1_000, UTC)
        try:
            until = created.replace(year=created.year + self.years)
        except ValueError:  # 29 February
            until = created.replace(year=created.year + self.years, month=3, day=1)
        return int(until.timestamp() * 1_000)


class Configuration(NamedTuple):
    """A bucket's object lock configuration, with its optional default retention.

    The default retention can be changed, but object lock cannot be disabled once it is enabled.
    """

    retention: Retention | None = None


def check_retention(retention: Retention) -> None:
    """Validate a bucket's default retention period. Raises: InvalidRetentionPeriod, InvalidArgument."""
    period = retention.days if retention.years is None else retention.years
    if (period or 0) < 1:
        raise InvalidRetentionPeriod
    if (retention.days or 0) > DAYS_MAX or (retention.years or 0) > YEARS_MAX:
        raise InvalidArgument("Default retention period is too large.")


def check_until(until_ms: int, now_ms: int) -> None:
    """Raise InvalidArgument unless the retain-until date is in the future."""
    if until_ms <= now_ms:
        raise InvalidArgument(
            "The retain until date must be in the future!", ArgumentName="x-amz-object-lock-retain-until-date"
        )


def check_change(old: Lock | None, new: Lock, now_ms: int, *, bypasses_governance: bool) -> None:
    """Check that a version's lock may be changed from `old` to `new`. Raises: ObjectLocked.

    An active retention cannot be shortened, and its mode cannot be changed. The exception is GOVERNANCE mode, if the
    caller bypasses it.
    """
    if old is None or not old.retains(now_ms) or (bypasses_governance and old.mode == GOVERNANCE):
        return
    if new.mode != old.mode or (new.until_ms or 0) < (old.until_ms or 0):
        raise ObjectLocked


def lock_for_new_object(requested: Lock | None, configuration: Configuration | None, created_ms: int) -> Lock | None:
    """Return the lock for a new object. If the request sets no retention, apply the bucket's default retention."""
    retention = None if configuration is None else configuration.retention
    if retention is None or (requested is not None and requested.mode is not None):
        return requested
    return Lock(retention.mode, retention.until_ms(created_ms), None if requested is None else requested.legal_hold)


# -- Serialisation -------------------------------------------------------------------------------------------------


def dump(lock: Lock | None) -> str | None:
    return None if lock is None else json.dumps(lock, separators=(",", ":"))


def load(text: str | None) -> Lock | None:
    return None if text is None else Lock(*json.loads(text))


def dump_configuration(configuration: Configuration) -> str:
    return json.dumps(configuration.retention, separators=(",", ":"))


def load_configuration(text: str) -> Configuration:
    """Parse the output of `dump_configuration`. Raises: ValueError or TypeError for any other input."""
    retention = json.loads(text)
    return Configuration(None if retention is None else Retention(*retention))
