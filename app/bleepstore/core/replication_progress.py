"""A destination's counters, its latest scan and what is known about its bucket, stored as JSON in system properties."""

from __future__ import annotations

import enum
import secrets
from collections.abc import Callable
from typing import Any, NamedTuple

from bleepstore.core.store import Store
from bleepstore.domain.config.replication import rules_of
from bleepstore.domain.replication_state import State
from bleepstore.domain.types import Bucket, Version
from bleepstore.metadata import properties
from bleepstore.metadata.base import MetadataStore
from bleepstore.metadata.system_property import Property


class Counts(NamedTuple):
    replicated: int = 0
    replicated_bytes: int = 0
    failed: int = 0
    failed_bytes: int = 0

    def plus(self, other: Counts) -> Counts:
        return Counts(*(own + more for own, more in zip(self, other, strict=True)))

    def since(self, earlier: Counts) -> Counts:
        return Counts(*(own - before for own, before in zip(self, earlier, strict=True)))


class Depth(enum.IntEnum):
    """How much a scan does. Each depth includes the ones before it."""

    WAITING = 1  # send the PENDING and FAILED versions, and the existing ones if the rule says so
    COMPARE = 2  # compare the COMPLETED versions with the destination
    RESYNC = 3  # count replicas as existing versions, so that a site can be refilled from its replica


class Scan(NamedTuple):
    """A pass over all of a bucket's keys."""

    id: str
    started_ms: int
    depth: Depth
    after: str = ""  # the last key that is done
    checked: int = 0  # versions and delete markers
    counts: Counts = Counts()
    ended_ms: int | None = None


class Progress(NamedTuple):
    rules: str = ""  # a digest of the rules for which a scan was last started
    counts: Counts = Counts()
    last_failure: str = ""  # the last version that failed, and why
    scan: Scan | None = None

    @property
    def unfinished_scan(self) -> Scan | None:
        return self.scan if self.scan is not None and self.scan.ended_ms is None else None


class Witness(NamedTuple):
    """A replicated version. If its replica disappears, others have probably been lost too."""

    key: str
    version_id: str
    may_expire: bool = True


class Watch(NamedTuple):
    """The state of watcher.py. It is not a part of `Progress`, because earlier releases refuse unknown fields there."""

    address: str = ""
    created: str = ""  # see `Destination.created`
    restored_ms: int = 0  # the last restore for which a comparison was started
    resynced_ms: int = 0
    witness: Witness | None = None
    refilled_ms: int = 0  # when a lost witness last started a comparison
    has_failures: bool = False  # since the last retry began
    retry: Scan | None = None
    failed_retries: int = 0  # in a row


class Pause(NamedTuple):
    """Whether a replica may have missed a change because no enabled rule selected its version. Stored like `Watch`."""

    has_skipped: bool = False


def read(metadata: MetadataStore, bucket: Bucket, destination_id: str) -> Progress:
    return _stored(bucket, destination_id, Progress()).read(metadata)


def edit(
    metadata: MetadataStore, bucket: Bucket, destination_id: str, change: Callable[[Progress], Progress]
) -> Progress:
    """Store and return the result of `change`, which is called again if another process has changed the record."""
    return _stored(bucket, destination_id, Progress()).update(metadata, change)


def read_watch(metadata: MetadataStore, bucket: Bucket, destination_id: str) -> Watch:
    return _stored(bucket, f"{destination_id}:watch", Watch()).read(metadata)


def set_watch(metadata: MetadataStore, bucket: Bucket, destination_id: str, **fields: Any) -> Watch:
    return _stored(bucket, f"{destination_id}:watch", Watch()).update(metadata, lambda old: old._replace(**fields))


def pause(bucket: Bucket, destination_id: str) -> Property[Pause]:
    return _stored(bucket, f"{destination_id}:pause", Pause())


def restored_ms(metadata: MetadataStore, bucket: Bucket) -> int:
    """Return when a bucket was last restored, or 0 if it never was."""
    moment_ms = int(properties.RESTORED_MS.text(metadata) or 0)
    return moment_ms if moment_ms >= bucket.created_ms else 0


def start_scan(store: Store, bucket: Bucket, destination_id: str, depth: Depth, rules: str | None = None) -> Scan:
    """Have the destination's consumer scan the bucket from the start, at least as deeply as any unfinished scan."""

    def restarted(old: Progress) -> Progress:
        deepest = max(depth, old.unfinished_scan.depth) if old.unfinished_scan else depth
        return old._replace(rules=rules or old.rules, scan=Scan(secrets.token_hex(8), store.now_ms(), deepest))

    scan = edit(store.metadata, bucket, destination_id, restarted).scan
    assert scan is not None
    return scan


def is_in_doubt(metadata: MetadataStore, bucket: Bucket, version: Version) -> bool:
    """Return whether a comparison has yet to reach a version, whose status COMPLETED may therefore be out of date."""
    destinations = rules_of(bucket).enabled.keys() & State.of(version).copies.keys()
    scans = (read(metadata, bucket, each).unfinished_scan for each in destinations)
    return any(scan and scan.depth >= Depth.COMPARE and version.key > scan.after for scan in scans)


def _stored[T](bucket: Bucket, name: str, unset: T) -> Property[T]:
    return properties.REPLICATION.of(f"{bucket.id}:{name}").as_record(unset)
